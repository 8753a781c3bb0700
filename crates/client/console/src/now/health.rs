//! The verdict at the top of the first page.

use synod_client::NodeStatus;
use synod_describe::margins::Margins;

use super::Node;

/// Whether the network works, and what keeps it from being healthy.
pub(super) struct Health {
    /// The class of the notice.
    pub class: &'static str,
    pub verdict: &'static str,
    pub reasons: Vec<String>,
}

impl Health {
    /// `has_leader` is false too if no node responds.
    pub fn of(nodes: &[Node<'_>], has_leader: bool, is_paused: bool, is_accused: bool) -> Self {
        let faults = nodes.iter().filter_map(|node| Some(format!("{} {}.", node.name(), fault(node)?)));
        let mut reasons: Vec<_> = faults.chain(is_accused.then(|| "A node has misbehaved.".into())).collect();
        let stop = if nodes.iter().all(|node| !matches!(node.status, Some(Ok(_)))) {
            reasons.clear();
            Some("No node responds. The table below shows why.")
        } else if !has_leader {
            Some("There is no leader. The nodes elect one if a majority of them runs.")
        } else {
            is_paused.then_some("The network is paused until members vote to resume it: see synod node status.")
        };
        reasons.splice(..0, stop.map(String::from));
        match (stop, reasons.is_empty()) {
            (Some(_), _) => Self { class: "bad", verdict: NO_WRITES, reasons },
            (None, false) => Self { class: "warn", verdict: "The network works, but needs attention.", reasons },
            (None, true) => Self { class: "good", verdict: "The network is healthy.", reasons },
        }
    }

    /// Adds how many more failures the network survives, or why nothing commits although a node may lead.
    pub fn add_margins(&mut self, margins: &Margins) {
        if !margins.causes.is_empty() {
            self.class = "bad";
            self.verdict = NO_WRITES;
        }
        for mut sentence in margins.sentences() {
            // Each begins with a word in ASCII.
            sentence[..1].make_ascii_uppercase();
            self.reasons.push(sentence + ".");
        }
    }
}

const NO_WRITES: &str = "The network accepts no writes.";

fn fault(node: &Node<'_>) -> Option<&'static str> {
    // Members have removed it, and only the network file still lists it.
    if node.is_unlisted {
        return None;
    }
    Some(match (node.status, node.attested) {
        (None, _) => "is not in the network file",
        (Some(Err(_)), _) => "does not respond",
        (_, Some(Err(_))) => "does not prove that it follows the rules",
        (Some(Ok(NodeStatus { disk_stalled: true, .. })), _) => "has a disk that does not respond",
        (Some(Ok(NodeStatus { disk_low: true, .. })), _) => "is low on disk space",
        (Some(Ok(NodeStatus { memory_low: true, .. })), _) => "is low on memory",
        (Some(Ok(NodeStatus { missing_records: Some(_), .. })), _) => "still fetches older records",
        (Some(Ok(status)), _) if status.leader.is_none() || ["joining", "resuming"].contains(&&*status.role) => {
            "does not take part yet"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use synod_types::NodeId;

    use super::*;

    fn verdict(statuses: &[Result<NodeStatus, String>], has_leader: bool) -> (&'static str, String) {
        let node = |(id, status)| Node {
            id: NodeId(id),
            names: None,
            status: Some(status),
            lag: 0,
            attested: None,
            is_unlisted: false,
        };
        let health = Health::of(&(1..).zip(statuses).map(node).collect::<Vec<_>>(), has_leader, false, false);
        (health.class, health.reasons.join(" "))
    }

    #[test]
    fn the_verdict_names_each_fault() {
        let status = r#"{"id": 1, "role": "follower", "view": 2, "leader": 1, "last": "2.3", "committed": "2.3"}"#;
        let well: NodeStatus = serde_json::from_str(status).unwrap();
        let (full, silent) = (Ok(NodeStatus { disk_low: true, ..well.clone() }), Err(String::new()));
        assert_eq!(verdict(&[Ok(well.clone())], true), ("good", String::new()));
        let faults = "node 2 is low on disk space. node 3 does not respond.";
        assert_eq!(verdict(&[Ok(well.clone()), full, silent.clone()], true), ("warn", faults.into()));
        assert_eq!(verdict(&[Ok(well), silent.clone()], false).0, "bad");
        assert_eq!(verdict(&[silent], false), ("bad", "No node responds. The table below shows why.".into()));
    }
}
