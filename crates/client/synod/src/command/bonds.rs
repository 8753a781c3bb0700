//! `synod node bonds`.

use serde_json::json;
use synod_client::governance::Governance;
use synod_client::now;
use synod_describe::proposal::duration;
use synod_evm::BONDS_ADDRESS;
use synod_governance::entries::{BondRule, BondStatus};
use synod_governance::view::{BondList, BondView, MissingBond};
use synod_types::Time;

use crate::cli::NetworkArgs;
use crate::failure::Failure;
use crate::output;

/// Lists the bonds, and the nodes that lack one.
///
/// # Errors
/// If no node responds.
pub async fn list(args: NetworkArgs, json: bool) -> Result<(), Failure> {
    let BondList { rule, bonds, missing } = Governance::on(&args.client()?.governance()).bonds().await?.view;
    let contract = format!("{BONDS_ADDRESS:#x}");
    if json {
        return output::json(&json!({"contract": contract, "rule": rule, "bonds": bonds, "missing": missing}));
    }
    let Some(BondRule { instance, token, amount, .. }) = rule else {
        return output::text("nodes need no bond; members require one with set_bond\n");
    };
    let needed = if amount.0 == 0 { "nodes need none".into() } else { format!("each node needs {amount}") };
    output::text(&format!("{needed} of the token {token}, in the contract {contract} on {instance}\n"))?;
    let width = bonds.iter().map(|bond| bond.amount.to_string().len()).fold("amount".len(), usize::max);
    let row = |node: &str, status: &str, amount: &str, key: &str, remark: &str| {
        output::text(&format!(
            "{}\n",
            format!("{node:>4}  {status:<9}  {amount:>width$}  {key:<64}  {remark}").trim_end()
        ))
    };
    output::text("\n")?;
    row("node", "status", "amount", "key", "")?;
    for BondView { key, amount: held, status, node, release_at } in &bonds {
        let remark = match (missing.iter().find(|it| it.key == *key && !status.has_ended()), release_at) {
            (Some(missing), _) => format!("{} short; {}", amount.0.saturating_sub(held.0), consequence(missing)),
            (None, Some(at)) => format!("released {}", from_now(*at)),
            (None, None) => String::new(),
        };
        row(
            &node.map_or("-".into(), |node| node.to_string()),
            status.name(),
            &held.to_string(),
            &key.to_hex(),
            &remark,
        )?;
    }
    let has_none = |missing: &&MissingBond| bonds.iter().all(|bond| bond.key != missing.key || bond.status.has_ended());
    for missing in missing.iter().filter(has_none) {
        row(&missing.node.to_string(), "missing", "-", &missing.key.to_hex(), &consequence(missing))?;
    }
    let has = |is_wanted: fn(BondStatus) -> bool| bonds.iter().any(|bond| is_wanted(bond.status));
    let hints = [
        (!missing.is_empty(), "approve the amount for the contract, then call its lock(bytes32) with the key"),
        (has(|status| status == BondStatus::Frozen), "members decide on a frozen bond with the action settle_bond"),
        (
            has(BondStatus::has_ended),
            "the contract's payOut(bytes32) pays a released or forfeited bond once; it stays listed",
        ),
    ];
    hints.iter().filter(|(applies, _)| *applies).for_each(|(_, hint)| eprintln!("hint: {hint}"));
    Ok(())
}

fn consequence(missing: &MissingBond) -> String {
    match missing.is_needed {
        true => "not suspended while too few voters would remain".into(),
        false => format!("suspended {}", from_now(missing.deadline)),
    }
}

fn from_now(at: u64) -> String {
    match Time(at).since(now()).as_secs() {
        0 => "now, unless an open proposal or a failed node prevents that".into(),
        seconds => format!("in {}", duration(seconds)),
    }
}
