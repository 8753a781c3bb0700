//! A backup contains snapshots, and members recover from one of them.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde_json::Value;
use synod_e2e::{Finished, RunningNode, Sandbox, free_ports, wait_until};
use synod_types::trailer::TRAILER_BYTES;

use crate::segments::{client_of, confirm_next_snapshot, first_blocks, wait_for_signatures, with_history};
use crate::snapshots::sealed;

fn shell(sandbox: &Sandbox, lines: &str) -> Finished {
    sandbox.shell(&format!("set -e; cd \"$SYNOD_DIR\"\n{lines}")).succeeded()
}

/// Recovers from the backup `copy` into the node `copy`-rescue. Returns the output of all steps, with the JSON of the last one.
/// The plan gets these `options`.
fn recover(sandbox: &Sandbox, copy: &str, options: &str) -> Finished {
    let [client, peer] = free_ports();
    let lines = format!(
        "synod node vouch --dir {copy}-rescue --issuer members/member-1 >&2
        synod node init --dir {copy}-rescue --name rescue --owner members/member-1.crt --address 127.0.0.1:{client} \
            --client-address 127.0.0.1:{client} --peer-address 127.0.0.1:{peer} > {copy}.toml
        synod recover plan --ledger {copy} --node {copy}.toml --out {copy}.json {options} >&2
        for n in 1 2 3; do
            synod recover approve {copy}.json --ledger {copy} --identity members/member-$n --share-key members/member-$n.share \
                --out {copy}-$n.json --yes >&2
        done
        synod recover finish {copy}.json --ledger {copy} --dir {copy}-rescue {copy}-?.json --json"
    );
    shell(sandbox, &lines)
}

fn json(finished: &Finished) -> Value {
    serde_json::from_str(&finished.stdout).unwrap()
}

/// Starts the node that was recovered from `copy`, and compares its history with that of the lost network.
fn start(sandbox: &Sandbox, copy: &str) -> RunningNode {
    let dir = sandbox.dir.join(format!("{copy}-rescue"));
    let node = RunningNode::start(&dir);
    assert_eq!(first_blocks(&mut client_of(&dir, &sandbox.identity)), first_blocks(&mut sandbox.client(0)));
    node
}

fn assert_used_snapshot(node: &RunningNode) {
    let said = node.said();
    assert!(said.contains("starting from a snapshot") && !said.contains("whole ledger"), "{said}");
}

fn files(dir: &Path, prefix: &str, extension: &str) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.retain(|path| path.file_name().unwrap().to_str().unwrap().starts_with(prefix));
    files.retain(|path| path.extension().is_some_and(|own| own == extension));
    files.sort();
    files
}

/// Recovers from a new backup after `spoil` has changed it. No snapshot is usable, for this `reason`.
fn assert_whole_ledger_is_applied(sandbox: &Sandbox, copy: &str, spoil: impl FnOnce(&Path), reason: &str) {
    shell(sandbox, &format!("synod backup {copy} --node node-1"));
    spoil(&sandbox.dir.join(copy));
    let finished = json(&recover(sandbox, copy, "--accept-losses"));
    assert!(finished["snapshot"].is_null(), "{finished}");
    assert!(finished["unusable_snapshots"][0]["reason"].as_str().unwrap().contains(reason), "{finished}");
    start(sandbox, copy);
}

#[test]
fn a_recovery_reads_only_the_end_of_an_old_ledger() {
    let sandbox = with_history(&[]);
    let fill_files = |count: usize| {
        while files(&sandbox.nodes[0].dir.join("ledger"), "ledger", "chunk").len() <= count {
            sandbox.put(2, &"x".repeat(60_000));
        }
    };
    shell(&sandbox, "synod backup early --node node-1 --ledger-only");
    assert_eq!(files(&sandbox.dir.join("early"), "", "sealed"), Vec::<PathBuf>::new());
    fill_files(2);
    sandbox.decide("action = 'begin_epoch'");
    fill_files(3);
    confirm_next_snapshot(&sandbox);
    let backup = json(&shell(&sandbox, "synod backup copy --node node-1 --json"));
    assert!(backup["snapshot_bytes"].as_u64() > Some(0), "{backup}");
    assert_eq!(json(&shell(&sandbox, "synod backup copy --node node-1 --json"))["snapshot_bytes"], 0);

    // Only a plan that accepts losses leaves this file unread.
    let chunks = files(&sandbox.dir.join("copy"), "ledger", "chunk");
    let whole = fs::read(&chunks[1]).unwrap();
    let mut damaged = whole.clone();
    damaged[whole.len() / 2] ^= 1;
    fs::write(&chunks[1], damaged).unwrap();
    let refused = sandbox.shell(
        "cd \"$SYNOD_DIR\"; synod node vouch --dir unused --issuer members/member-1
        synod node init --dir unused --name unused --owner members/member-1.crt --address rescue.test:7000 \
            --client-address 127.0.0.1:0 --peer-address 127.0.0.1:0 > unused.toml
        synod recover plan --ledger copy --node unused.toml --out unused.json",
    );
    assert!(refused.status == 1 && refused.stderr.contains("has damage in ledger_"), "{refused:?}");
    let finished = recover(&sandbox, "copy", "--accept-losses");
    assert!(finished.stderr.contains("only governance was verified"), "{finished:?}");
    assert_eq!(json(&finished)["snapshot"], backup["snapshot"]);
    assert_eq!(fs::metadata(&chunks[1]).unwrap().nlink(), 2, "the old files are not copied");

    // An older copy is compared with verified blocks only.
    fs::remove_file(sandbox.dir.join("copy/refused")).unwrap();
    let plan = "synod recover plan --ledger copy --ledger early --node copy.toml --out second.json";
    let refused = sandbox.shell(&format!("cd \"$SYNOD_DIR\"; {plan}"));
    assert!(
        refused.status == 1 && refused.stderr.contains(chunks[1].file_name().unwrap().to_str().unwrap()),
        "{refused:?}"
    );
    fs::write(&chunks[1], whole).unwrap();
    assert!(shell(&sandbox, plan).stderr.contains("early is older"));

    assert_used_snapshot(&start(&sandbox, "copy"));
    shell(&sandbox, "synod ledger verify copy; synod ledger verify copy-rescue");
}

#[test]
fn a_recovery_applies_the_ledger_if_no_snapshot_is_usable() {
    let sandbox = with_history(&[]);
    let truncate_all = |prefix: &'static str| {
        move |copy: &Path| {
            for file in files(copy, prefix, "sealed") {
                let bytes = fs::read(&file).unwrap();
                fs::write(file, &bytes[..bytes.len() - TRAILER_BYTES - 5]).unwrap();
            }
        }
    };
    assert_whole_ledger_is_applied(&sandbox, "one", truncate_all("history"), "of its history is missing or damaged");
    assert_whole_ledger_is_applied(&sandbox, "two", truncate_all("snapshot"), "the snapshot cannot be read");
}

#[test]
fn a_cosigned_recovery_needs_the_signatures_of_a_quorum() {
    let sandbox = with_history(&["--cosigned", "--signed-requests=false"]);
    wait_for_signatures(&sandbox.nodes[0].dir);
    let falsify_two = |copy: &Path| {
        for file in files(copy, "signatures", "sealed") {
            let mut bytes = fs::read(&file).unwrap();
            bytes.iter_mut().rev().step_by(96).take(2).for_each(|byte| *byte ^= 1);
            fs::write(file, bytes).unwrap();
        }
    };
    assert_whole_ledger_is_applied(&sandbox, "forged", falsify_two, "too few co-signers");

    let backup = json(&shell(&sandbox, "synod backup copy --node node-1 --json"));
    assert_eq!(json(&recover(&sandbox, "copy", ""))["snapshot"], backup["snapshot"]);
    let node = start(&sandbox, "copy");
    assert_used_snapshot(&node);
    // Nodes that join need one which the new co-signer can confirm.
    let rescue = sandbox.dir.join("copy-rescue");
    wait_until("the node has a snapshot from after the recovery", || {
        (sealed(&rescue, "snapshot").len() > 1).then_some(())
    });
}
