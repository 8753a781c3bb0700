//! The runner, with a shell script in place of a test program.

#![allow(clippy::unwrap_used, reason = "these are tests")]

use std::fs;
use std::process::Command;

use serde_json::json;

/// Each test notes its name in the file `ran`.
const PROGRAM: &str = r#"#!/bin/sh
case "$*" in
--list*--ignored) echo 'nightly::soak: test' ;;
--list*) printf '%s: test\n' good::one good::skips slow::two bad::panics bad::uses_jq nightly::soak ;;
*)
    echo "$2" >>ran
    case $2 in
    good::skips) echo 'good::skips: no data' >>"$SYNOD_SKIPPED" ;;
    bad::panics) printf 'thread panicked at here\nthe cause\n' >&2; exit 101 ;;
    bad::uses_jq) jq --version ;;
    esac
esac
"#;

struct Run {
    status: i32,
    printed: String,
    ran: Vec<String>,
    skipped: String,
}

fn run(plan: &str, arguments: &str) -> Run {
    let folder = tempfile::tempdir().unwrap();
    let file = |name| folder.path().join(name);
    // A child writes the script. If this process did, a fork in another thread could keep the file open for writing.
    let mut write = Command::new("sh");
    write.args(["-c", r#"printf %s "$0" >program && chmod +x program"#, PROGRAM]).current_dir(&folder);
    assert!(write.status().unwrap().success());
    let message = json!({
        "package_id": "path+file:///crates/fake#synod-fake@0.2.0",
        "manifest_path": file("Cargo.toml"),
        "profile": { "test": true },
        "executable": file("program"),
    });
    fs::write(file("build"), message.to_string()).unwrap();
    fs::write(file("plan"), plan).unwrap();

    let mut runner = Command::new(env!("CARGO_BIN_EXE_synod-runner"));
    runner.args(["--build=build", "--plan=plan", "--times=times"]).args(arguments.split_whitespace());
    let output = runner.env("SYNOD_SKIPPED", file("skipped")).current_dir(&folder).output().unwrap();
    let mut ran: Vec<_> = fs::read_to_string(file("ran")).unwrap_or_default().lines().map(String::from).collect();
    ran.sort();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let skipped = fs::read_to_string(file("skipped")).unwrap_or_default();
    Run { status: output.status.code().unwrap(), printed, ran, skipped }
}

const PLAN: &str = "\u{feff}# a comment\r\nsynod-fake * long\nsynod-fake slow:: alone early\nsynod-fake good:: quick computes  # another\n";

#[test]
fn options_and_filters_choose_the_tests() {
    let rows: [(&str, &[&str]); 6] = [
        ("", &["good::one", "good::skips"]),
        ("one two", &["good::one"]),
        ("--all one two", &["good::one", "slow::two"]),
        ("--all --without-quick one two", &["slow::two"]),
        ("--all --ignored synod-fake", &["nightly::soak"]),
        ("--all --list", &[]),
    ];
    for (arguments, expected) in rows {
        let run = run(PLAN, arguments);
        assert_eq!(run.status, 0, "{arguments}: {}", run.printed);
        assert_eq!(run.ran, expected, "{arguments}");
    }
}

#[test]
fn nightly_tests_run_only_on_request() {
    let plan = "synod-fake * nightly\nsynod-fake good::one quick\nsynod-fake good::skips long";
    let rows: [(&str, &[&str]); 5] = [
        ("", &["good::one"]),
        ("--all", &["good::one", "good::skips"]),
        ("one two", &["good::one"]),
        ("--all one two", &["good::one", "slow::two"]),
        ("--nightly good:: two", &["slow::two"]),
    ];
    for (arguments, expected) in rows {
        let run = run(plan, arguments);
        assert_eq!(run.status, 0, "{arguments}: {}", run.printed);
        assert_eq!(run.ran, expected, "{arguments}");
    }
}

#[test]
fn all_and_nightly_together_leave_out_no_test() {
    let plan = "synod-fake bad:: nightly\nsynod-fake slow:: long";
    let all = "synod-fake good::one quick\nsynod-fake good::skips quick\nsynod-fake slow::two long\n\
               ./test.sh --nightly --list runs 2 more\n";
    assert_eq!(run(plan, "--all --list").printed, all);
    let nightly =
        "synod-fake bad::panics nightly\nsynod-fake bad::uses_jq nightly\n./test.sh --all --list runs 1 more\n";
    assert_eq!(run(plan, "--nightly --list").printed, nightly);
}

#[test]
fn a_failure_fails_the_run_and_stops_no_other_test() {
    let run = run(PLAN, "--all good:: panics");
    assert_eq!(run.status, 1);
    let summary = "  good::skips: no data\n\nFailed: synod-fake bad::panics (exit status: 101)\n  \
                   thread panicked at here\n  the cause\n\n2 passed, 1 failed\n";
    assert!(run.printed.ends_with(summary), "{}", run.printed);
    assert_eq!(run.skipped, "good::skips: no data\n");
}

#[test]
fn a_test_cannot_use_a_tool_that_the_plan_omits() {
    let run = run(PLAN, "--all uses_jq");
    assert_eq!(run.status, 1);
    assert!(run.printed.contains("this test needs jq"), "{}", run.printed);
}

#[test]
fn a_test_with_a_tool_is_not_quick() {
    let run = run("synod-fake bad::uses_jq jq", "--list bad::");
    assert!(
        run.printed.starts_with("synod-fake bad::panics quick\n./test.sh --all --list bad:: runs 1 more"),
        "{}",
        run.printed
    );
}

#[test]
fn a_wrong_plan_or_filter_runs_nothing() {
    let rows = [
        ("\nsynod-fake gone:: long", "", "plan:2: no test matches this line"),
        ("synod-fake * lung", "", "plan:1: lung is neither"),
        ("synod-fake long", "", "plan:1: expected a package"),
        (PLAN, "good:: misspelt", "no test matches \"misspelt\""),
        (PLAN, "soak", "the options leave out every test"),
        (PLAN, "slow::", "hint: run ./test.sh --all slow::"),
        ("synod-fake slow:: nightly", "slow::", "hint: run ./test.sh --nightly slow::"),
    ];
    for (plan, arguments, message) in rows {
        let run = run(plan, arguments);
        assert_eq!(run.status, 2, "{message}");
        assert!(run.printed.contains(message), "{}", run.printed);
        assert!(run.ran.is_empty());
    }
}
