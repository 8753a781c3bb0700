//! How the process ends.

use std::process::Command;

use crate::text;

/// Those of AWS-LC would abort a node whose threads are still at work.
#[test]
fn a_node_runs_no_exit_handlers() {
    let dir = tempfile::tempdir().unwrap();
    let run = |arguments: &[&str]| {
        // glibc's loader then reports each step.
        let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
        let output = command.args(arguments).current_dir(&dir).env("LD_DEBUG", "files").output().unwrap();
        (output.status.code(), text(&output.stderr))
    };
    assert!(run(&["--version"]).1.contains("calling fini"));

    let (status, said) = run(&["node", "run", "--dir", "missing"]);
    assert!(status == Some(1) && said.contains("hint: set --dir"), "{said}");
    assert!(!said.contains("calling fini"), "{said}");
}
