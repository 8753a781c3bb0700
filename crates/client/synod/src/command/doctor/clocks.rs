//! The check of the clocks that the running nodes have compared.

use synod_client::Client;
use synod_types::NodeId;

use super::{Finding, Outcome};
use crate::command::node::clocks;

/// Names each node whose machine has a wrong clock. Only that of the `own` node is a failure: its operator can correct no other.
pub(super) async fn of_nodes(client: &Client, own: Option<NodeId>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for clock in clocks::wrong_by(&client.statuses().await) {
        let outcome = if own == Some(NodeId(clock.node)) { Outcome::Failed } else { Outcome::Warning };
        findings.push(Finding::new("clock", outcome, clocks::describe(&clock), clocks::HINT));
    }
    findings
}
