//! The check of the clocks that the running nodes have compared.

use synod_client::Client;
use synod_types::NodeId;

use super::{Finding, Outcome};
use crate::command::node::clocks;

/// Names each node whose machine has a wrong clock. Only that of the `own` node is a failure: its operator can correct no other.
pub(super) async fn of_nodes(client: &Client, own: Option<NodeId>) -> Vec<Finding> {
    let nodes: Vec<_> = client.nodes().into_iter().map(|node| node.id).collect();
    let mut findings = Vec::new();
    for clock in clocks::ask(client, &nodes).await {
        let outcome = if own == Some(NodeId(clock.node)) { Outcome::Failed } else { Outcome::Warning };
        findings.push(Finding::new("clock", outcome, clocks::describe(&clock), clocks::HINT));
    }
    findings
}
