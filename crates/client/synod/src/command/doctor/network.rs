//! The checks of a node's ports, its peers, and what the running nodes say.

use std::io;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use synod_client::{Client, ClientOptions, Network, NodeStatus, now};
use synod_crypto::Certificate;
use synod_daemon::node_dir::NodeDir;
use synod_daemon::rehearsal::host_failure;
use synod_host::{NodeConfig, dial, rehearsal};
use synod_types::NodeId;
use tokio::time::timeout;

use super::machine::validity;
use super::{Finding, Outcome, health};
use crate::command::node::metrics;
use crate::command::node::protection::{LOST_KEY_HINT, lost_decryption_key};

/// Whether a stopped node could listen, or a running one does.
pub(super) async fn ports(config: &NodeConfig, is_running: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    // A node listens at both addresses at once.
    let mut listeners = Vec::new();
    for (name, address) in [("client_address", &config.client_address), ("peer_address", &config.peer_address)] {
        let finding = if is_running {
            match connect(address).await {
                Ok(()) => Finding::ok("ports", format!("{name} {address} is open")),
                Err(error) => {
                    let hint = "restart the node: node.toml has changed since its start";
                    Finding::new("ports", Outcome::Failed, format!("{name} {address}: {error}"), hint)
                }
            }
        } else {
            match rehearsal::listen(address) {
                Ok(sockets) => {
                    listeners.push(sockets);
                    Finding::ok("ports", format!("{name} {address} is free"))
                }
                Err(error) => {
                    let failure = host_failure(&error);
                    Finding::new("ports", Outcome::Failed, format!("{name}: {}", failure.message()), failure.hint())
                }
            }
        };
        findings.push(finding);
    }
    findings
}

/// Whether something listens at the address of each peer.
pub(super) async fn peers(dir: &NodeDir, config: &NodeConfig) -> Vec<Finding> {
    let others = config.other_peers(dir.slot());
    let check = async |(slot, address): (&NodeId, &String)| match connect(address).await {
        Ok(()) => Finding::ok("peers", format!("node {slot} at {address} accepts connections")),
        Err(error) => {
            let hint = match error.kind() {
                io::ErrorKind::ConnectionRefused => "that node does not run, or it has another peer port",
                io::ErrorKind::TimedOut => "check the firewalls on both sides",
                _ => "check the name and the route to it",
            };
            Finding::new("peers", Outcome::Failed, format!("node {slot} at {address}: {error}"), hint)
        }
    };
    let mut findings = join_all(others.iter().map(check)).await;
    if findings.is_empty() {
        findings.push(Finding::new(
            "peers",
            Outcome::Warning,
            "node.toml lists no other node",
            "unless it is the only one, add them under [peers]",
        ));
    }
    findings
}

/// The identity, the clock, the network's health, and the node's own status. `identity` replaces that of the network file.
pub(super) async fn running_nodes(
    node: Option<(&NodeDir, &NodeConfig)>,
    network_file: Option<&Path>,
    identity: Option<&Path>,
    is_running: bool,
) -> Vec<Finding> {
    let Some(path) = network_file else {
        let hint = "set --nodes, to compare it with the other nodes'";
        let clock = Finding::new("clock", Outcome::Skipped, "there is no network file", hint);
        return vec![clock, health::without_network_file()];
    };
    let options = ClientOptions { response_timeout: RESPONSE_TIME_MAX, ..ClientOptions::default() };
    let client = match Network::load_as(path, identity).and_then(|network| Client::with_options(network, options)) {
        Ok(client) => client,
        Err(error) => {
            return vec![Finding::new("network file", Outcome::Failed, synod_host::explained(&error), error.hint())];
        }
    };
    let identity = client.identity();
    let chain: Vec<_> =
        identity.certificates().iter().filter_map(|der| Certificate::from_der(der.to_vec()).ok()).collect();
    let mut findings = vec![validity(
        "the identity",
        &chain,
        "issue a new one with synod identity new --issuer; for the CA, see synod identity renew",
    )];
    let own = node.and_then(|(dir, _)| dir.slot());
    let (of_this_machine, of_nodes) = tokio::join!(clock(&client, own), super::clocks::of_nodes(&client, own));
    findings.push(of_this_machine);
    findings.extend(of_nodes);
    findings.extend(health::of_network(&client, is_running || node.is_none()).await);
    let Some((_, config)) = node else {
        findings.push(access(&client).await);
        return findings;
    };
    if let Some(own) = own {
        findings.extend(omitted_peers(&client, config, own).await);
    }
    let Some(own) = own.filter(|_| is_running) else {
        findings.push(Finding::new(
            "node",
            Outcome::Warning,
            "it does not run, or still waits for the keys",
            "start it with synod node run; its log says for whom it waits",
        ));
        return findings;
    };
    if config.bucket().is_some() {
        findings.extend(health::of_bucket(&client, own).await);
    }
    let status = client.status(own).await;
    let loss = status.as_ref().ok().and_then(lost_decryption_key);
    findings.extend(loss.map(|loss| Finding::new("decryption key", Outcome::Warning, loss, LOST_KEY_HINT)));
    findings.push(match status {
        Ok(status) => role(own, &status),
        Err(error) if crate::command::node::is_unknown_issuer(&error) => Finding::new(
            "node",
            Outcome::Failed,
            format!("node {own} presents a certificate that the network file does not trust"),
            "its log says whether it is waiting for a vote; otherwise, check the file's URL and service certificate",
        ),
        Err(error) => Finding::new(
            "node",
            Outcome::Failed,
            format!("node {own} does not respond: {error}"),
            "check its URL in the network file, and the identity",
        ),
    });
    findings
}

/// The voters that `node.toml` lacks. A new voter dials the older ones, so only a full restart would show that.
async fn omitted_peers(client: &Client, config: &NodeConfig, own: NodeId) -> Vec<Finding> {
    let statuses = client.statuses().await.into_iter().filter_map(|(_, status)| status.ok());
    let latest = statuses.filter(|status| status.role == "leader").max_by_key(|status| status.view);
    let voters = latest.into_iter().flat_map(|status| status.voters).map(NodeId);
    let omitted = voters.filter(|voter| *voter != own && !config.peers.contains_key(voter));
    let hint = "add its address under [peers]: this node needs it after a restart of all nodes";
    omitted
        .map(|voter| Finding::new("peers", Outcome::Warning, format!("node.toml lacks the voter {voter}"), hint))
        .collect()
}

/// Whether a node serves this identity.
async fn access(client: &Client) -> Finding {
    let nodes = client.nodes();
    let mut reason = "the network file lists no node".to_owned();
    for (node, status) in nodes.iter().zip(join_all(nodes.iter().map(|node| client.status(node.id))).await) {
        match status {
            Ok(_) => return Finding::ok("access", format!("node {} serves this identity", node.id)),
            Err(error) => reason = error.to_string(),
        }
    }
    Finding::new(
        "access",
        Outcome::Failed,
        reason,
        "check that the nodes run, and that members have voted to admit you",
    )
}

fn role(own: NodeId, status: &NodeStatus) -> Finding {
    let message = format!("node {own} is {}, and has committed {}", status.role, status.committed);
    match (status.leader, status.missing_records) {
        (None, _) => Finding::new(
            "node",
            Outcome::Failed,
            format!("{message}, but knows no leader"),
            "start more nodes, and check that [peers] in node.toml lists every current node",
        ),
        (_, Some(missing)) => Finding::new(
            "node",
            Outcome::Warning,
            format!("{message}, but lacks {missing} older records"),
            "keep the other nodes running",
        ),
        _ => Finding::ok("node", message),
    }
}

/// Compares this machine's clock with that of the other nodes.
async fn clock(client: &Client, own: Option<NodeId>) -> Finding {
    let offset = async |node: NodeId| {
        let before = now().seconds();
        let time = metrics::clock_seconds(client, node).await?;
        Some(time.abs_diff(time.clamp(before, now().seconds().max(before))))
    };
    let others = client.nodes().into_iter().map(|node| node.id).filter(|node| Some(*node) != own);
    let mut offsets: Vec<_> = join_all(others.map(offset)).await.into_iter().flatten().collect();
    offsets.sort_unstable();
    match offsets.get(offsets.len().saturating_sub(1) / 2) {
        None => Finding::new(
            "clock",
            Outcome::Skipped,
            "no other node responds to this identity",
            "if they run, check the clock and the identity",
        ),
        Some(..=OFFSET_SECONDS_MAX) => Finding::ok("clock", "it agrees with the other nodes"),
        Some(seconds) => Finding::new(
            "clock",
            Outcome::Failed,
            format!("it differs from the other nodes by {seconds} s"),
            "synchronise it, such as with chrony",
        ),
    }
}

async fn connect(address: &str) -> io::Result<()> {
    timeout(RESPONSE_TIME_MAX, dial(address)).await?.map(drop)
}

/// How long `synod doctor` waits for a node.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(3);

/// `synod doctor` accepts this difference between clocks, in seconds. Nodes report whole ones.
const OFFSET_SECONDS_MAX: u64 = synod_types::tolerances::NODE_CLOCK_ERROR_MAX.as_secs();
