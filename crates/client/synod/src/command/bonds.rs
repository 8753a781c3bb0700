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
    output::text(&format!(
        "each node needs {amount} of the token {token}, in the contract {contract} on {instance}\n"
    ))?;
    output::text("\nnode  status     amount  key\n")?;
    for BondView { key, amount, status, node, release_at } in &bonds {
        let node = node.map_or("-".into(), |node| node.to_string());
        let notice = release_at.map_or(String::new(), |at| format!(", released {}", from_now(at)));
        output::text(&format!("{node:>4}  {:<9}  {amount:>6}  0x{key}{notice}\n", status.name()))?;
    }
    for MissingBond { node, key, deadline } in &missing {
        output::text(&format!("{:>4}  missing         -  0x{key}, suspended {}\n", node.0, from_now(*deadline)))?;
    }
    if !missing.is_empty() {
        eprintln!("hint: approve the amount for the contract, then call its lock(bytes32) with the key");
    }
    if bonds.iter().any(|bond| bond.status == BondStatus::Frozen) {
        eprintln!("hint: members decide on a frozen bond with the action settle_bond");
    }
    Ok(())
}

fn from_now(at: u64) -> String {
    match Time(at).since(now()).as_secs() {
        0 => "as soon as the rules allow".into(),
        seconds => format!("in {}", duration(seconds)),
    }
}
