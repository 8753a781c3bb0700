//! `synod verify` and `synod measure`: which code nodes run, and who vouches for it.

mod bundle;
mod report;
mod trust;
mod verdict;

use std::collections::BTreeSet;
use std::process::ExitCode;

use synod_attest::{CodeId, Platform};
use synod_client::{Client, NodeEntry, now};
use synod_describe::events;
use synod_governance::Constitution;
use synod_governance::document::Document;
use synod_tee::Build;
use synod_types::NodeId;

use self::bundle::{Bundle, BundledNode};
use self::report::{HybridKeys, report};
use self::trust::{Trusted, parse};
use self::verdict::Scope;
use crate::cli::{MeasureArgs, VerifyBundleArgs, VerifyNodeArgs};
use crate::failure::{Failure, Hint};
use crate::output;

/// Requests fresh evidence from nodes and verifies it. Exit status 1 if a node is refused or does not respond, 4 if one is
/// below the requested assurance.
///
/// # Errors
/// If the network file is unusable, or no node responds.
pub async fn node(args: VerifyNodeArgs, json: bool) -> Result<ExitCode, Failure> {
    let client = args.network.client()?;
    let Trusted { network, constitution, reported } = args.trust.constitution_for(&client).await?;

    let mut bundled = Vec::new();
    for node in chosen(client.nodes(), args.url.as_deref())? {
        let evidence = client.evidence(&node, network).await.map_err(|error| error.to_string());
        bundled.push(BundledNode::new(node.id.0, &node.url, evidence));
    }
    let bundle = Bundle { network: Some(network.to_string()), constitution: reported, nodes: bundled };
    if let Some(file) = &args.save {
        let text = serde_json::to_string_pretty(&bundle).expect("a bundle has a JSON form");
        let network = |toml: &str| Document::parse(toml).ok().map(|document| document.constitution().network.clone());
        let is_older = |old: &[u8]| {
            serde_json::from_slice::<Bundle>(old).is_ok_and(|old| match old.network {
                Some(_) => old.network == bundle.network,
                None => network(&old.constitution) == network(&bundle.constitution),
            })
        };
        crate::overwrite::replace_older(file, text.as_bytes(), "earlier evidence of this network", is_older)?;
    }
    if args.url.is_none() {
        warn_if_outdated(&constitution, &bundle.nodes);
    }
    let scope = if args.url.is_none() { Scope::AllNodes } else { Scope::OneNode };
    let hybrid_keys = hybrid_keys(&client, &bundle.nodes).await;
    report(&constitution, &bundle.nodes, now(), (&args.trust, scope), hybrid_keys, json)
}

/// The weakest protection that one of the nodes with evidence reports, so that no single node can overstate it.
async fn hybrid_keys(client: &Client, nodes: &[BundledNode]) -> Option<HybridKeys> {
    let mut reports = Vec::new();
    for node in nodes.iter().filter(|node| node.evidence().is_ok()) {
        reports.extend(client.status(NodeId(node.id)).await.map(|status| status.protected_from));
    }
    let weakest = reports.into_iter().max_by_key(|first| first.unwrap_or(u64::MAX))?;
    Some(HybridKeys { protected_from: weakest })
}

fn chosen(nodes: Vec<NodeEntry>, url: Option<&str>) -> Result<Vec<NodeEntry>, Failure> {
    let Some(url) = url else { return Ok(nodes) };
    let url = url.trim_end_matches('/');
    let known: Vec<_> = nodes.into_iter().filter(|node| node.url.trim_end_matches('/') == url).collect();
    if known.is_empty() {
        return Err(Failure::new(
            format!("the network file lists no node with the URL {url}"),
            "synod node status lists the nodes",
        ));
    }
    Ok(known)
}

/// Warns if the network file does not list the same nodes as the constitution.
fn warn_if_outdated(constitution: &Constitution, nodes: &[BundledNode]) {
    let listed: BTreeSet<_> = nodes.iter().map(|node| NodeId(node.id)).collect();
    let current: BTreeSet<_> = constitution.nodes.keys().copied().collect();
    for (nodes, what) in [(&current - &listed, "add"), (&listed - &current, "remove")] {
        if !nodes.is_empty() {
            let nodes: Vec<_> = nodes.iter().map(ToString::to_string).collect();
            eprintln!("hint: the network file is outdated: {what} node {}", nodes.join(", "));
        }
    }
}

/// Verifies evidence from a file, as of a given time. Exit status as for [`node`], and 3 if the file is malformed.
///
/// # Errors
/// If a file is unreadable or malformed.
pub fn bundle(args: &VerifyBundleArgs, json: bool) -> Result<ExitCode, Failure> {
    let text = synod_files::text(&args.file, synod_files::LARGE_FILE_BYTES_MAX).map_err(|error| match error {
        synod_files::FileError::Invalid { .. } => Failure::from(error).with_exit(MALFORMED),
        unreadable => unreadable.into(),
    })?;
    let hint = "use a file from `synod verify node --save`";
    let malformed = |failure: Failure| failure.with_exit(MALFORMED);
    let Bundle { constitution, nodes, .. } = serde_json::from_str(&text).hint(hint).map_err(malformed)?;
    let constitution = match args.trust.constitution()? {
        Some(trusted) => trusted,
        None => {
            eprintln!("warning: the rules come from the same file; set those that you trust with --constitution");
            parse(&constitution).map_err(malformed)?
        }
    };
    if constitution.nodes.is_empty() {
        return Err(malformed(Failure::new("the constitution in the file lists no nodes", hint)));
    }
    let at = args.at.unwrap_or_else(now);
    eprintln!("verifying the evidence as of {}", events::time(at));
    report(&constitution, &nodes, at, (&args.trust, Scope::Bundle), None, json)
}

/// The exit status for a malformed file.
const MALFORMED: u8 = 3;

/// Prints the code ID of a program, as members approve it and as evidence of the software platform names it.
///
/// # Errors
/// If the file is unreadable.
pub fn measure(args: &MeasureArgs, json: bool) -> Result<(), Failure> {
    let build = match &args.program {
        Some(path) => Build::of_file(path),
        None => Build::of_this_process(),
    };
    let build = build.hint("name a readable program file")?;
    let code = CodeId::new(Platform::Software, &[&build.0]).to_string();
    output::json_or_text(json, &serde_json::json!({"platform": "software", "code": code}), || code + "\n")
}
