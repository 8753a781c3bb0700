//! CPU time of processes, from /proc.

use synod_client::NodeEntry;

/// The CPU time of each node on this machine, and of this process.
#[derive(Clone, Debug)]
pub(crate) struct Usage {
    nodes: Vec<Option<f64>>,
    own: f64,
}

impl Usage {
    /// The CPU time used until now.
    pub(crate) fn now(nodes: &[NodeEntry]) -> Self {
        let of_node = |node: &NodeEntry| seconds(&node.pid()?.to_string());
        Self { nodes: nodes.iter().map(of_node).collect(), own: seconds("self").unwrap_or_default() }
    }

    /// The CPU time used since `earlier`, by each node and by this process. Restarted nodes count from their start.
    pub(crate) fn since(&self, earlier: &Self) -> (Vec<Option<f64>>, f64) {
        let difference = |(now, before): (&Option<f64>, &Option<f64>)| match (now, before) {
            (Some(now), Some(before)) if now >= before => Some(round(now - before)),
            (Some(now), _) => Some(round(*now)),
            (None, _) => None,
        };
        (self.nodes.iter().zip(&earlier.nodes).map(difference).collect(), round(self.own - earlier.own))
    }
}

fn seconds(process: &str) -> Option<f64> {
    parse(&std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?)
}

/// User and system time from a line of /proc/PID/stat (proc(5)).
fn parse(stat: &str) -> Option<f64> {
    // The second field is the program name in parentheses, which may contain any characters.
    let mut fields = stat.get(stat.rfind(')')? + 1..)?.split_whitespace();
    let user: f64 = fields.nth(11)?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some((user + system) / TICKS_PER_SECOND)
}

fn round(seconds: f64) -> f64 {
    (seconds * 1_000.0).round() / 1_000.0
}

/// USER_HZ: 100 in the interface of Linux on every platform that Synod runs on.
const TICKS_PER_SECOND: f64 = 100.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_found_behind_any_program_name() {
        let line = "42 (a) b (c)) S 1 42 42 0 -1 4194560 1 0 0 0 150 75 0 0 20 0 3 0 1 1 1";
        assert_eq!(parse(line), Some(2.25));
        for broken in ["", "42", "42 (x", "42 (x) S 1", "42 (x) S 1 1 1 1 1 1 1 1 1 1 y z"] {
            assert_eq!(parse(broken), None, "{broken:?}");
        }
    }

    #[test]
    fn only_existing_processes_are_measured() {
        assert!(seconds("self").is_some());
        assert_eq!(seconds("0"), None);
    }

    #[test]
    fn restarted_nodes_count_from_their_start() {
        let before = Usage { nodes: vec![Some(5.0), Some(9.0), None], own: 1.0 };
        let now = Usage { nodes: vec![Some(6.5), Some(0.5), None], own: 1.25 };
        assert_eq!(now.since(&before), (vec![Some(1.5), Some(0.5), None], 0.25));
    }
}
