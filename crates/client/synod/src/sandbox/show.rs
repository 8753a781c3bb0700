//! The summary of a running sandbox.

use std::env;
use std::path::Path;

use serde_json::{Value, json};
use synod_client::Network;
use synod_crypto::Certificate;

use super::Urls;
use super::accounts::{DEV_ACCOUNTS, DevAccount};
use super::members::MemberUrl;
use crate::failure::{Failure, Hint};
use crate::local_network::{ACCOUNTS, NetworkDir};
use crate::output;

/// Prints nodes, service identity, accounts, URLs and the location of keys.
///
/// # Errors
/// If the service's certificate is unreadable.
pub fn show(dir: &NetworkDir, network: &Network, urls: &Urls, is_temporary: bool, json: bool) -> Result<(), Failure> {
    let service = Certificate::from_der(network.service.to_vec()).hint("create a new network in another --dir")?;
    let digest = service.spki_digest().to_hex();
    output::announcement(if json {
        output::json_line(&as_json(dir, network, urls, &digest))
    } else {
        as_text(dir, network, urls, &digest, is_temporary)
    });
    Ok(())
}

fn as_json(dir: &NetworkDir, network: &Network, urls: &Urls, digest: &str) -> Value {
    let node = |node: &synod_client::NodeEntry| json!({"id": node.id.0, "url": node.url, "dir": node.dir});
    let member_urls: Value = members(urls).iter().map(|member| (member.name.as_str(), member.url.as_str())).collect();
    json!({
        "rpc_url": urls.rpc,
        "member_urls": member_urls,
        "console_url": urls.console,
        "service_digest": digest,
        "nodes": network.nodes.iter().map(node).collect::<Vec<_>>(),
        "accounts": accounts(dir),
        "dir": dir.path(),
        "network_file": dir.network_file(),
        "members": dir.identities("members"),
        "participants": dir.identities("participants"),
    })
}

/// The members' URLs are shown only for a network with Ethereum.
fn members(urls: &Urls) -> &[MemberUrl] {
    if urls.rpc.is_some() { &urls.members } else { &[] }
}

/// The development accounts. Networks created from a constitution file have none.
fn accounts(dir: &NetworkDir) -> &'static [DevAccount] {
    if dir.path().join(ACCOUNTS).exists() { &DEV_ACCOUNTS } else { &[] }
}

/// The shell command that configures another terminal for this network.
fn environment(dir: &NetworkDir, urls: &Urls) -> String {
    let (path, file) = (dir.path().display(), dir.network_file());
    let program = env::current_exe().unwrap_or_default();
    let folder = program.parent().unwrap_or(Path::new("."));
    let variables = Vec::from_iter(urls.variables().into_iter().map(|(name, url)| format!("{name}='{url}' "))).concat();
    format!("export SYNOD_DIR='{path}' SYNOD_NODES='{}' {variables}PATH=\"{}:$PATH\"", file.display(), folder.display())
}

fn as_text(dir: &NetworkDir, network: &Network, urls: &Urls, digest: &str, is_temporary: bool) -> String {
    let mut text = urls.rpc.as_ref().map(|url| format!("Ethereum JSON-RPC   {url}\n")).unwrap_or_default();
    for MemberUrl { name, url } in members(urls) {
        text += &format!("  as {name:<15}{url}\n");
    }
    text += &format!("console             {}\n", urls.console);
    text += &format!("service identity    {digest}\n\nnodes\n");
    for node in &network.nodes {
        text += &format!("  {}  {}\n", node.id, node.url);
    }
    let accounts = accounts(dir);
    if !accounts.is_empty() {
        text += "\naccounts, each with 10,000 ETH; their keys are public: never use them outside a sandbox\n";
    }
    for account in accounts {
        text += &format!("  {}  {}\n", account.address, account.private_key);
    }
    let path = dir.path().display();
    let members = dir.identities("members");
    let whose = if members.is_empty() { "nodes" } else { "members, participants and nodes" };
    text += &format!("\nkeys of {whose} are in {path}\n");
    for kind in ["members", "participants"] {
        let names = dir.identities(kind);
        text += &match &names[..] {
            [] => String::new(),
            [one] => format!("  {path}/{one}\n"),
            [first, .., last] => format!("  {path}/{first} to {path}/{last}\n"),
        };
    }
    text += &format!("to use the network in another terminal, run this command there:\n  {}\n", environment(dir, urls));
    text += &match members.first() {
        Some(first) => format!("to govern: synod proposal list --identity {path}/{first}\n"),
        None => "to govern with a member's PATH.crt and PATH.key: synod proposal list --identity PATH\n".to_owned(),
    };
    text += &match is_temporary {
        true => "stop with Ctrl-C; the directory is then removed (keep one with --dir)\n".to_owned(),
        false => format!("stop with Ctrl-C; synod sandbox --dir {path} starts the network again\n"),
    };
    text
}
