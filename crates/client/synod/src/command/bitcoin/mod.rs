//! `synod bitcoin`.

mod recover;

use std::fmt::Write as _;
use std::path::Path;

use ::bitcoin::address::NetworkUnchecked;
use ::bitcoin::{Address, Network, ScriptBuf};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use synod_bitcoin::api::{Deposit, DepositAddress, Reserves, Status, Withdrawal, btc};
use synod_bitcoin::descriptor::Outputs;
use synod_client::{Client, ClientError, Request};
use synod_files::SMALL_FILE_BYTES_MAX;
use synod_governance::{Action, Constitution};
use synod_ledger::adapter_claims;

use super::receipt::Statement;
use crate::cli::{BitcoinAddressArgs, BitcoinCommand, BitcoinListArgs, BitcoinScriptArgs, NetworkArgs};
use crate::failure::{Failure, Hint};
use crate::output;

/// Runs a command for bitcoin.
///
/// # Errors
/// If an argument is not valid, no node responds, or the request is refused.
pub async fn bitcoin(command: BitcoinCommand, json: bool) -> Result<(), Failure> {
    match command {
        BitcoinCommand::Status(network) => {
            let status: Status = get(&network, "status").await?;
            output::json_or_text(json, &status, || describe(&status))
        }
        BitcoinCommand::Address(args) => address(&args, json).await,
        BitcoinCommand::Deposits(args) => {
            let line = |it: &Deposit| {
                let owner = it.account.as_deref().unwrap_or("the reserve");
                format!(
                    "{}  {}  {} for {owner} in {}\n   {}\n",
                    it.number,
                    it.status,
                    btc(it.value),
                    it.outpoint,
                    it.detail
                )
            };
            list(&args, "deposits", json, line).await
        }
        BitcoinCommand::Withdrawals(args) => {
            let line = |it: &Withdrawal| {
                let to = it.address.as_deref().unwrap_or("no address");
                format!(
                    "{}  {}  {} from {} to {to}\n   {}\n",
                    it.number,
                    it.status,
                    btc(it.amount),
                    it.account,
                    it.detail
                )
            };
            list(&args, "withdrawals", json, line).await
        }
        BitcoinCommand::Script(args) => script(&args, json).await,
        BitcoinCommand::Reserves(network) => {
            let stated: Stated<Reserves> = post(&network, "reserves", String::new()).await?;
            output::json_or_text(json, &stated, || {
                format!("transaction {} states that {}\n", stated.txid, words(&stated.value))
            })
        }
        BitcoinCommand::Recover(args) => recover::recover(&args, json),
    }
}

/// Warns if `actions` take away the key of a node while a repair needs it. It is no error, because that key may be stolen.
pub async fn warn_of_repair(client: &Client, constitution: &Constitution, actions: &[Action]) {
    if constitution.adapters.iter().any(|adapter| adapter.name.as_str() == synod_bitcoin::NAME)
        && actions.iter().any(|action| matches!(action, Action::ReplaceNode(_) | Action::RemoveNode(_)))
        && let Ok((Status { repair_awaits: Some(_), .. }, _)) =
            client.send_json(Request { linearizable: true, ..Request::get("/app/bitcoin/status") }).await
    {
        eprintln!(
            "warning: a node still lacks its share of the key for bitcoin; if another loses its own, the vault may be locked"
        );
        eprintln!("hint: wait until synod bitcoin status shows no repair");
    }
}

/// What a receipt proves about the output of `reserves` or `address` in `file`.
pub fn statement(file: &Path) -> Result<Statement, Failure> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "it has neither reserves nor an address")]
    enum Content {
        Reserves(Reserves),
        Address(DepositAddress),
    }
    let content = synod_files::json(file, SMALL_FILE_BYTES_MAX);
    let (claims, words, facts) =
        match content.hint("use the output of synod bitcoin reserves or address, with --json")? {
            Content::Reserves(reserves) => (reserves.claims(), words(&reserves), json!(reserves)),
            Content::Address(it) => {
                let words = format!("deposits to {} mint tokens for {}", it.address, it.account);
                (it.claims(), words, json!({"address": it.address, "account": it.account}))
            }
        };
    Ok(Statement { claims: adapter_claims(synod_bitcoin::NAME, claims), words, facts })
}

/// An answer, and the transaction whose receipt proves it.
#[derive(Serialize)]
struct Stated<T> {
    #[serde(flatten)]
    value: T,
    txid: String,
}

/// Derives the address again: the council finds only payments to the descriptor.
async fn address(BitcoinAddressArgs { network, account }: &BitcoinAddressArgs, json: bool) -> Result<(), Failure> {
    let stated: Stated<DepositAddress> = post(network, "addresses", json!({"account": account}).to_string()).await?;
    let DepositAddress { address, number, descriptor, deposit_min, deposit_max, .. } = &stated.value;
    let derived = Outputs::parse(descriptor).ok().and_then(|outputs| outputs.derive(*number));
    if derived.map(|output| output.script) != Some(parse_address(address)?.1) {
        return Err(Failure::new(
            "the node's address does not follow from its descriptor",
            "report the node to the members",
        ));
    }
    let status: Status = get(network, "status").await?;
    let paused = status.paused.then_some("Members have paused deposits.");
    paused.into_iter().chain(status.alerts.iter().map(String::as_str)).for_each(|alert| eprintln!("warning: {alert}"));
    if !json {
        let (least, most) = (btc(*deposit_min), btc(*deposit_max));
        eprintln!("pay {least} to {most} at a time: a smaller deposit mints nothing, and is not returned");
        eprintln!(
            "hint: this is the word of one node; before a large deposit, use --json and synod receipt verify --bitcoin"
        );
    }
    output::json_or_text(json, &stated, || format!("{address}\n"))
}

async fn script(BitcoinScriptArgs { network, address }: &BitcoinScriptArgs, json: bool) -> Result<(), Failure> {
    let (parsed, script) = parse_address(address)?;
    let name = get::<Status>(network, "status").await?.network;
    if !Network::from_core_arg(&name).is_ok_and(|network| parsed.is_valid_for_network(network)) {
        return Err(Failure::new(
            format!("{address} is not an address of the network {name}"),
            "ask the recipient for another",
        ));
    }
    let script = format!("0x{}", script.to_hex_string());
    output::json_or_text(json, &json!({"script": script}), || format!("{script}\n"))
}

fn parse_address(text: &str) -> Result<(Address<NetworkUnchecked>, ScriptBuf), Failure> {
    let parsed = text.trim().parse::<Address<NetworkUnchecked>>().ok();
    let with_script = parsed.map(|address| (address.clone(), address.assume_checked().script_pubkey()));
    with_script.filter(|(_, script)| synod_bitcoin::is_standard(script)).ok_or_else(|| {
        Failure::new(
            format!("{text:?} is not a standard Bitcoin address"),
            "copy it again: its checksum catches mistakes",
        )
    })
}

async fn list<T: DeserializeOwned + Serialize>(
    BitcoinListArgs { network, before }: &BitcoinListArgs,
    what: &str,
    json: bool,
    line: impl Fn(&T) -> String,
) -> Result<(), Failure> {
    let all: Vec<T> = get(network, &format!("{what}?before={}", before.unwrap_or(u64::MAX))).await?;
    if all.is_empty() && !json {
        eprintln!("there are no {what} that this identity may read");
    }
    output::json_or_text(json, &json!({what: all}), || all.iter().map(line).collect())
}

fn describe(status: &Status) -> String {
    let mut text = String::new();
    let mut row = |name: &str, value: String| writeln!(text, "{name:12} {value}").expect("a string has room");
    row("network", format!("{}, at block {}", status.network, status.tip.height));
    if let Some(vault) = &status.vault {
        row("vault", format!("{} in {}, {} hours old", btc(vault.value), vault.outpoint, vault.age_seconds / 3_600));
        row("reserve", btc(vault.reserve));
    }
    row("tokens", format!("{} of {} on instance {}", btc(status.supply), status.token, status.instance));
    row("unpaid", btc(status.unpaid));
    row("fee rate", format!("{} sat/vB", status.fee_rate));
    if let Some(it) = &status.transaction {
        let state =
            if it.signed.is_some() { format!("{} confirmations", it.confirmations) } else { "not signed yet".into() };
        row("in flight", format!("{} at {} sat/vB, {state}", it.txid, it.fee_rate));
    }
    for (number, key) in status.keys.iter().enumerate().rev() {
        row(&format!("key {number}"), format!("{} of {} organisations sign", key.threshold, key.holders));
        let has_vault = status.vault.as_ref().is_some_and(|vault| vault.address == key.vault_address);
        row(
            "  address",
            format!("{} (for the vault{})", key.vault_address, if has_vault { ", which is here" } else { "" }),
        );
        row("  descriptor", key.descriptor.clone());
    }
    row("addresses", status.addresses.to_string());
    for (name, awaited) in [("new key", &status.key_awaits), ("repair", &status.repair_awaits)] {
        awaited.iter().for_each(|awaited| row(name, format!("waits for the nodes of {}", awaited.join(", "))));
    }
    if status.paused {
        row("paused", "by the members".into());
    }
    status.alerts.iter().for_each(|alert| row("alert", alert.clone()));
    text
}

fn words(Reserves { network, block, height, vault, value, spent_by, supply, unpaid, .. }: &Reserves) -> String {
    let spent =
        spent_by.as_ref().map_or_else(String::new, |txid| format!(". Transaction {txid} spends it, and is not final"));
    let (value, supply, unpaid) = (btc(*value), btc(*supply), btc(*unpaid));
    format!(
        "at block {height} ({block}) of the network {network}, the vault {vault} has {value} for {supply} of tokens and \
         {unpaid} of unpaid withdrawals{spent}"
    )
}

async fn get<T: DeserializeOwned>(network: &NetworkArgs, path: &str) -> Result<T, Failure> {
    let request = Request { linearizable: true, ..Request::get(format!("/app/bitcoin/{path}")) };
    Ok(network.client()?.send_json(request).await.map_err(explain)?.0)
}

async fn post<T: DeserializeOwned>(network: &NetworkArgs, path: &str, body: String) -> Result<Stated<T>, Failure> {
    let (value, txid) =
        network.client()?.send_json(Request::post(format!("/app/bitcoin/{path}"), body)).await.map_err(explain)?;
    Ok(Stated { value, txid: txid.map(|txid| txid.to_string()).unwrap_or_default() })
}

/// The adapter itself never answers with status 404.
fn explain(error: ClientError) -> Failure {
    match error {
        ClientError::Refused { status: 404, .. } => Failure::new(
            "this network lacks the adapter bitcoin",
            "members add it with set_adapter; to try it, run synod sandbox --cosigned --bitcoin",
        ),
        other => other.into(),
    }
}
