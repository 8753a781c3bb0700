//! This build continues the networks of all releases.
//!
//! `releases/COMMIT` has the files of a network that the released program has run, and its answers to some commands. They never
//! change. They contain no private key in the clear: the tests derive those from fixed seeds. Nothing in them expires.
//!
//! Each feature has a module. Its `record` runs once, with the released program. Its `check` shows that the feature still works.
//!
//! What does not combine with that network, such as an older protocol or a deletion, is in the smaller ones of [`scenarios`].

mod access_rules;
mod answers;
mod basics;
mod bonds;
mod history;
mod hybrid_keys;
mod network;
mod privacy_group;
mod receipts;
pub mod scenarios;
mod source;
mod vault;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use synod_e2e::{Finished, Node, Sandbox, run, status, wait_until};

use crate::custody::Custody;
use crate::snapshots::has_confirmed_state;

#[test]
fn the_network_of_3541c2ab_continues() {
    let folder = tempfile::tempdir().unwrap();
    let sandbox = resume("3541c2ab", folder.path());
    basics::check(&sandbox);
    audit(&sandbox);
}

#[test]
fn the_network_of_46d60007_continues() {
    let folder = tempfile::tempdir().unwrap();
    let sandbox = resume("46d60007", folder.path());
    basics::check(&sandbox);
    receipts::check(&sandbox);
    network::write_accounts(&sandbox);
    let Custody { sandbox, chain } = vault::check(sandbox);
    let sandbox = bonds::check(sandbox);
    let sandbox = source::check(sandbox);
    privacy_group::check(&sandbox);
    sandbox.decide("action = 'set_protocol'\nnumber = 6");
    let sandbox = vault::check_after_upgrade(Custody { sandbox, chain });
    audit(&sandbox);
}

#[test]
fn the_network_of_663bfb9e_continues() {
    let folder = tempfile::tempdir().unwrap();
    let release = releases().join("663bfb9e");
    let mut sandbox = resume("663bfb9e", folder.path());
    answers::check_lasting(&sandbox, &release);
    history::check(&sandbox);
    basics::check(&sandbox);
    receipts::check(&sandbox);
    network::write_accounts(&sandbox);
    access_rules::check(&mut sandbox, 70);
    let Custody { mut sandbox, chain } = vault::check(sandbox);

    history::upgrade(&sandbox);
    network::change_ethereum_settings(&sandbox, |settings| settings["revision"] = 4.into());
    network::log_out(&mut sandbox);
    answers::check_lasting(&sandbox, &release);
    receipts::check(&sandbox);
    access_rules::check(&mut sandbox, 71);
    let sandbox = vault::check_after_upgrade(Custody { sandbox, chain });
    let mut sandbox = hybrid_keys::switch(sandbox);

    // These features were recorded under the transparent policy, and their checks do not log in.
    network::change_ethereum_settings(&sandbox, |settings| settings["policy"] = "transparent".into());
    network::log_out(&mut sandbox);
    let sandbox = bonds::check(sandbox);
    let sandbox = source::check(sandbox);
    privacy_group::check(&sandbox);
    audit(&sandbox);
}

#[test]
fn the_network_of_03dd03d0_continues() {
    let folder = tempfile::tempdir().unwrap();
    let release = releases().join("03dd03d0");
    let mut sandbox = resume("03dd03d0", folder.path());
    answers::check_lasting(&sandbox, &release);
    history::check(&sandbox);
    basics::check(&sandbox);
    receipts::check(&sandbox);
    network::write_accounts(&sandbox);
    access_rules::check(&mut sandbox, 70);
    let Custody { mut sandbox, chain } = vault::check(sandbox);

    raise_protocol(&sandbox);
    network::log_out(&mut sandbox);
    answers::check_lasting(&sandbox, &release);
    receipts::check(&sandbox);
    access_rules::check(&mut sandbox, 71);
    let mut sandbox = vault::check_after_upgrade(Custody { sandbox, chain });

    // These features were recorded under the transparent policy, and their checks do not log in.
    network::change_ethereum_settings(&sandbox, |settings| settings["policy"] = "transparent".into());
    network::log_out(&mut sandbox);
    let sandbox = bonds::check(sandbox);
    let sandbox = source::check(sandbox);
    privacy_group::check(&sandbox);
    audit(&sandbox);
}

/// Each network has a test of its own, so that they run in parallel. This one fails for a folder without a test.
#[test]
fn networks_of_all_releases_continue() {
    let listed = Command::new(env::current_exe().unwrap()).arg("--list").output().unwrap();
    let tests = Finished::from(listed).succeeded().stdout;
    let folders: Vec<_> = fs::read_dir(releases()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert!(!folders.is_empty());
    for folder in folders {
        let name = folder.to_str().unwrap();
        let test = format!("the_network_of_{name}_continues");
        assert!(tests.contains(&format!("::{test}: test")), "releases/{name} has no test\nhint: add {test}");
    }
}

/// `deploy/RELEASING.md` says when to run this.
#[test]
#[ignore = "writes into the repository, once for each release"]
fn record_the_network_of_this_release() {
    let release = releases().join(released_commit());
    assert!(!release.exists(), "{} is recorded, and must not change", release.display());

    let folder = tempfile::tempdir().unwrap();
    let sandbox = network::found(folder.path());
    basics::record(&sandbox);
    network::register_share_keys(&sandbox);
    network::write_accounts(&sandbox);
    privacy_group::record(&sandbox);
    let sandbox = source::record(sandbox);
    let mut sandbox = bonds::record(sandbox);
    access_rules::record(&mut sandbox);
    let sandbox = vault::record(sandbox);
    // From here on, the receipts and the source's secret are under earlier keys.
    sandbox.decide("action = 'begin_epoch'");
    sandbox.decide("action = 'rotate_service_identity'");
    // The snapshot comes late, so that it has the state of all features. Its writes are not signed.
    let sandbox = history::record(sandbox);
    sandbox.decide("action = 'set_signed_requests'\nvalue = true");
    sandbox.put(2, "last");

    fs::create_dir(&release).unwrap();
    answers::record(&sandbox, &release);
    network::stop_and_trim(sandbox);
    network::pack(folder.path(), &release);
}

/// The commit of the program that the tests run, which must be a released one.
fn released_commit() -> String {
    let program = fs::read(synod_e2e::synod()).unwrap();
    let can_lie = memchr::memmem::find(&program, b"SYNOD_TEST_ADVERSARY").is_some();
    assert!(!can_lie, "set SYNOD_BIN to the released program");
    env::var("SYNOD_RELEASE").expect("set SYNOD_RELEASE to the first eight digits of the released commit")
}

fn releases() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("releases")
}

/// Starts the network of `commit` in `folder`, and compares its answers with the recorded ones.
fn resume(commit: &str, folder: &Path) -> Sandbox {
    let release = releases().join(commit);
    let sandbox = network::start(&network::unpack(&release, folder));
    answers::check(&sandbox, &release);
    assert!(has_confirmed_state(&mut sandbox.client(0)), "states have the digests that the release has recorded");
    // Only node 1 has the release's snapshot. If a version ignores such snapshots, it needs another check of the digest.
    let log = sandbox.nodes[0].log();
    assert!(log.contains("starting from a snapshot"), "{log}");
    sandbox
}

/// Has members vote for the highest protocol that the program knows, unless the network has it.
fn raise_protocol(sandbox: &Sandbox) {
    let protocol = sandbox.synod(&["node", "status", "--json"]).json()["nodes"][0]["protocol"].take();
    let known = protocol["known"].as_u64().unwrap();
    if protocol["in_force"] != known {
        sandbox.decide(&format!("action = 'set_protocol'\nnumber = {known}"));
    }
}

/// Checks that all nodes have kept up without an error. Then executes and audits the whole ledger again.
fn audit(sandbox: &Sandbox) {
    write_to_all_nodes(sandbox);
    let node = sandbox.nodes.last().unwrap();
    replay(node);
    audit_governance(sandbox, node);
}

/// Checks that all nodes take a write, and have logged no error.
fn write_to_all_nodes(sandbox: &Sandbox) {
    let last = sandbox.put(4, "continued").parse().unwrap();
    wait_until("all nodes have the last write", || {
        status(sandbox).iter().all(|node| node.committed >= Some(last)).then_some(())
    });
    for node in &sandbox.nodes {
        let log = node.log();
        assert!(!log.contains("ERROR"), "node {}: {log}", node.id);
    }
}

fn replay(node: &Node) {
    let replayed = run(["ledger", "replay", "--json", node.dir.to_str().unwrap()]).succeeded().json();
    assert_eq!(replayed["confirmed"], replayed["transactions"], "adapters write what the release wrote");
}

fn audit_governance(sandbox: &Sandbox, node: &Node) {
    let dir = node.dir.to_str().unwrap();
    let key = sandbox.dir.join("auditor.key").display().to_string();
    run(["node", "auditor-key", "--dir", dir, "--out", &key]).succeeded();
    run(["ledger", "audit", dir, "--key", &key]).succeeded();
}
