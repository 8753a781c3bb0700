//! CPU time of processes, from /proc.

use std::fmt::Display;

use synod_client::NodeEntry;

/// The CPU time of each node on this machine with its worker, and of this process.
#[derive(Clone, Debug)]
pub(crate) struct Usage {
    nodes: Vec<Option<f64>>,
    own: f64,
}

impl Usage {
    /// The CPU time used until now.
    pub(crate) fn now(nodes: &[NodeEntry]) -> Self {
        let processes = Process::all();
        let of_node = |node: &NodeEntry| seconds_with_children(&processes, node.pid()?);
        let own = Process::read("self").map(|own| own.seconds).unwrap_or_default();
        Self { nodes: nodes.iter().map(of_node).collect(), own }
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

#[derive(Debug, PartialEq)]
struct Process {
    id: u32,
    parent: u32,
    /// User and system time, with that of the children that have ended.
    seconds: f64,
}

impl Process {
    /// Not every kernel lists the children of a process, so this reads all of /proc.
    fn all() -> Vec<Self> {
        let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok()).filter_map(Self::read).collect()
    }

    fn read(id: impl Display) -> Option<Self> {
        Self::parse(&std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?)
    }

    /// Parses a line of /proc/PID/stat (proc(5)).
    fn parse(stat: &str) -> Option<Self> {
        // The second field is the program name in parentheses, which may contain any characters.
        let fields: Vec<_> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        let ticks: Option<f64> = fields.get(11..15)?.iter().map(|field| field.parse::<f64>().ok()).sum();
        Some(Self {
            id: stat.split_once(' ')?.0.parse().ok()?,
            parent: fields.get(1)?.parse().ok()?,
            seconds: ticks? / TICKS_PER_SECOND,
        })
    }
}

fn seconds_with_children(processes: &[Process], id: u32) -> Option<f64> {
    let own = processes.iter().find(|process| process.id == id)?;
    let children = processes.iter().filter(|process| process.parent == id);
    Some(own.seconds + children.map(|child| child.seconds).sum::<f64>())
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
        let line = "42 (a) b (c)) S 1 42 42 0 -1 4194560 1 0 0 0 150 75 20 5 20 0 3 0 1 1 1";
        assert_eq!(Process::parse(line), Some(Process { id: 42, parent: 1, seconds: 2.5 }));
        for broken in ["", "42", "42 (x", "42 (x) S 1", "42 (x) S 1 1 1 1 1 1 1 1 1 1 y z 0 0"] {
            assert_eq!(Process::parse(broken), None, "{broken:?}");
        }
    }

    #[test]
    fn only_existing_processes_are_measured() {
        let processes = Process::all();
        assert!(seconds_with_children(&processes, std::process::id()).is_some());
        assert_eq!(seconds_with_children(&processes, 0), None);
    }

    #[test]
    fn a_node_counts_with_its_own_worker() {
        let processes = [(2, 1, 1.0), (3, 2, 2.0), (4, 1, 4.0), (5, 4, 8.0)].map(|(id, parent, seconds)| Process {
            id,
            parent,
            seconds,
        });
        assert_eq!(seconds_with_children(&processes, 2), Some(3.0));
    }

    #[test]
    fn restarted_nodes_count_from_their_start() {
        let before = Usage { nodes: vec![Some(5.0), Some(9.0), None], own: 1.0 };
        let now = Usage { nodes: vec![Some(6.5), Some(0.5), None], own: 1.25 };
        assert_eq!(now.since(&before), (vec![Some(1.5), Some(0.5), None], 0.25));
    }
}
