//! What `synod node status` says about the workers of nodes.

use synod_client::NodeWorker;

/// The warning for a worker that is down or not jailed.
pub fn warning(node: u64, worker: NodeWorker) -> Option<String> {
    let (problem, hint) = if worker.stalled {
        (
            "does not respond, so the node serves no applications",
            "the node replaces it within a minute, and lets another voter lead; check the machine's memory and load",
        )
    } else if !worker.running {
        ("does not respond", "the node replaces it within a minute")
    } else if !worker.seccomp {
        (
            "is not jailed",
            "use a kernel with seccomp filters, and allow the node the system calls seccomp and landlock_*",
        )
    } else {
        return None;
    };
    Some(format!("warning: the worker of node {node} {problem}\nhint: {hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_workers_that_are_down_or_not_jailed_get_a_warning() {
        for (running, seccomp, expected) in [
            (true, true, None),
            (true, false, Some("warning: the worker of node 2 is not jailed")),
            (false, true, Some("warning: the worker of node 2 does not respond")),
        ] {
            let worker =
                serde_json::json!({ "running": running, "seccomp": seccomp, "landlock": false, "restarts": 1 });
            let warning = warning(2, serde_json::from_value(worker).unwrap());
            assert_eq!(warning.as_deref().and_then(|text| text.lines().next()), expected);
        }
    }

    #[test]
    fn a_stalled_worker_is_named_with_its_consequence() {
        let worker =
            serde_json::json!({ "running": false, "stalled": true, "seccomp": true, "landlock": true, "restarts": 0 });
        let warning = warning(2, serde_json::from_value(worker).unwrap()).unwrap();
        assert!(warning.contains("node 2 does not respond, so the node serves no applications"), "{warning}");
    }
}
