//! The checks of what only running nodes know: whether the network serves, whether it can be recovered, and whether an archive works.

use synod_client::Client;
use synod_types::NodeId;

use super::{Finding, Outcome};
use crate::command::key_holders::SHARE_KEY_HINT;
use crate::command::node::{self, metrics};

/// Whether the network serves applications, and whether backups can recover it.
///
/// Before a node's start, the network may lack a quorum, or not run at all. That is a failure only if it `should_run`.
pub(super) async fn of_network(client: &Client, should_run: bool) -> Vec<Finding> {
    let if_down = if should_run { Outcome::Failed } else { Outcome::Warning };
    let mut nodes = node::ask(client).await;
    nodes.add_keys_and_margins(client).await;
    let (Some(keys), Some(margins)) = (&nodes.keys, &nodes.margins) else {
        return vec![Finding::new("network", if_down, NOT_ASKED, "synod node status shows which nodes respond")];
    };
    let service = if nodes.pause.is_some() {
        let hint = "synod node status prints the proposal with which members resume it";
        Finding::new("network", Outcome::Failed, "it is paused, and serves no applications", hint)
    } else if margins.causes.is_empty() {
        Finding::ok("network", "it serves applications")
    } else {
        Finding::new("network", if_down, margins.sentences().join("; "), "synod node status shows all nodes")
    };
    let recovery = match keys.recovery_problem() {
        Some(problem) => Finding::new("recovery", Outcome::Failed, problem, SHARE_KEY_HINT),
        None => Finding::ok("recovery", "enough organisations have registered a share key"),
    };
    vec![service, recovery]
}

/// The finding if there is no way to ask the nodes.
pub(super) fn without_network_file() -> Finding {
    Finding::new("network", Outcome::Warning, NOT_ASKED, "name the network file with --nodes")
}

/// What the running node `own` reports about its bucket, unless that works. A bucket may serve reads, and refuse the node's writes.
pub(super) async fn of_bucket(client: &Client, own: NodeId) -> Option<Finding> {
    let message = match metrics::is_archive_failing(client, own).await {
        Some(false) => return None,
        Some(true) => format!("node {own} reports that its archive is failing"),
        None => format!("node {own} could not be asked whether its archive works"),
    };
    Some(Finding::new("archive", Outcome::Failed, message, "read the node's log"))
}

const NOT_ASKED: &str = "no node could be asked whether it serves applications, and can be recovered";
