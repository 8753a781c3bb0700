//! The rotation of the service key, with clients that pin the old one.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use synod_e2e::{Finished, Sandbox, decide, join_node, run, status, wait_until};

/// Uses the commands of members, clients and auditors.
#[test]
fn clients_and_audits_follow_a_service_key_rotation() {
    let sandbox = Sandbox::start();
    let old = copy_of_pin(&sandbox);
    let mut early = sandbox.client(0);
    let before = sandbox.put(1, "before");
    let before = receipt(&sandbox, &before, "before.cose");
    assert_eq!(service(&sandbox, &[]).json()["rotated"], false);

    rotate(&sandbox);
    let first = in_force(&sandbox, "first.crt");
    let after = sandbox.put(2, "after, by a client that pins the old certificate");
    let after = receipt(&sandbox, &after, "after.cose");
    verify(&before, &old).succeeded();
    verify(&after, &first).succeeded();
    let refused = verify(&after, &old);
    assert_eq!(refused.status, 1);
    assert!(refused.stderr.contains("another service") && refused.stderr.contains("synod node service"));
    // The new file also contains the old key and the end of its term.
    let by_old = verify(&before, &first).succeeded().stdout;
    assert!(by_old.contains("the service's key until "), "{by_old}");
    assert!(!verify(&after, &first).succeeded().stdout.contains("until"));
    assert_eq!(early.put("/app/log/3", "over a session of before").expect("it answers").status, 200);

    // A client may pin the new one.
    let pinned = sandbox.dir.join("pinned.json");
    let network = fs::read_to_string(&sandbox.network_file).expect("it can be read");
    fs::write(&pinned, network.replace("service.crt", "first.crt")).expect("a file can be written");
    let pinned = pinned.display().to_string();
    sandbox.synod(&["log", "put", "--key", "4", "--message", "pinned again", "--nodes", &pinned]).succeeded();
    assert_eq!(service(&sandbox, &["--nodes", &pinned]).json()["rotated"], false);
    let (_, add) = join_node(&sandbox, 4, "the-new-node.example.org:7000");
    decide(&sandbox.dir, &add);

    let key = auditor_key(&sandbox, "before.key");
    let stopped = sandbox.stop();
    check_ledgers(&stopped.dir, &key, 1..=3);
    let sandbox = stopped.resume();
    wait_until("the node that joined has caught up", || {
        status(&sandbox)
            .into_iter()
            .find(|node| node.id == 4)?
            .role
            .filter(|role| role == "follower" || role == "leader")
    });
    let again = sandbox.put(5, "after a restart of all");
    verify(&receipt(&sandbox, &again, "again.cose"), &first).succeeded();
    verify(&receipt(&sandbox, &sandbox.put(6, "of before the restart"), "more.cose"), &first).succeeded();

    rotate(&sandbox);
    let second = in_force(&sandbox, "second.crt");
    let last = receipt(&sandbox, &sandbox.put(7, "under the third key"), "last.cose");
    verify(&last, &second).succeeded();
    assert_eq!(verify(&last, &first).status, 1);
    let unchanged = sandbox.dir.join("unchanged.crt");
    fs::copy(&first, &unchanged).expect("a file can be copied");
    let by_first = service(&sandbox, &["--nodes", &pinned]).json();
    assert_eq!(by_first["rotated"], true, "the first new key endorses the second");
    assert_eq!(by_first["endorsements"].as_array().map(Vec::len), Some(2));
    for pinned in [&old, &unchanged, &second] {
        let seen = openssl(&sandbox, pinned);
        assert!(seen.stdout.contains("Verify return code: 0 (ok)"), "{}: {}", pinned.display(), seen.stdout);
    }
    let key = auditor_key(&sandbox, "after.key");
    let stopped = sandbox.stop();
    check_ledgers(&stopped.dir, &key, 1..=4);
}

/// No member asks for the rotation, and no client for the new certificate.
#[test]
fn clients_refuse_the_key_of_a_removed_operator() {
    let sandbox = Sandbox::start();
    let old = copy_of_pin(&sandbox);
    let pinned = sandbox.dir.join("service.crt");
    let before = receipt(&sandbox, &sandbox.put(1, "before"), "before.cose");

    sandbox.decide("action = 'remove_node'\nnode = 3\n");
    wait_until("an ordinary command has stored the new key", || {
        sandbox.put(2, "meanwhile");
        (fs::read(&pinned).unwrap() != fs::read(&old).unwrap()).then_some(())
    });
    let after = receipt(&sandbox, &sandbox.put(3, "after"), "after.cose");
    verify(&before, &pinned).succeeded();
    verify(&after, &pinned).succeeded();
    let outdated = verify(&after, &old);
    assert_eq!(outdated.status, 1);
    assert!(outdated.stderr.contains("synod node service --out"), "{}", outdated.stderr);

    // The removed node still runs, and presents the old key.
    assert_eq!(sandbox.client(2).get("/node/status").expect("it answers").status, 200);
    let statuses = sandbox.synod(&["node", "status"]);
    assert!(statuses.stderr.contains("node 3") && statuses.stderr.contains("certificate"), "{}", statuses.stderr);
    assert_eq!(status(&sandbox).into_iter().find(|node| node.id == 3).expect("it is listed").role, None);
}

/// The service's file of a verifier that never connects.
fn copy_of_pin(sandbox: &Sandbox) -> PathBuf {
    let copy = sandbox.dir.join("old.crt");
    fs::copy(sandbox.dir.join("service.crt"), &copy).expect("a file can be copied");
    copy
}

/// Members decide; waits until nodes report another key.
pub fn rotate(sandbox: &Sandbox) {
    let digest = || service(sandbox, &[]).json()["service_digest"].clone();
    let before = digest();
    let proposal = sandbox.dir.join("rotate.toml");
    fs::write(&proposal, "[[action]]\naction = 'rotate_service_identity'\n").expect("a file can be written");
    decide(&sandbox.dir, &proposal);
    wait_until("most nodes have the new key", || (digest() != before).then_some(()));
}

/// `synod node service --json` with more arguments.
fn service(sandbox: &Sandbox, more: &[&str]) -> Finished {
    sandbox.synod(&[&["node", "service", "--json"], more].concat()).succeeded()
}

fn in_force(sandbox: &Sandbox, name: &str) -> PathBuf {
    let file = sandbox.dir.join(name);
    let path = file.display().to_string();
    sandbox.synod(&["node", "service", "--out", &path]).succeeded();
    file
}

fn receipt(sandbox: &Sandbox, txid: &str, name: &str) -> PathBuf {
    let file = sandbox.dir.join(name);
    sandbox.synod(&["receipt", "get", txid, "--out", &file.display().to_string()]).succeeded();
    file
}

fn verify(receipt: &Path, service: &Path) -> Finished {
    run(["receipt".as_ref(), "verify".as_ref(), receipt.as_os_str(), "--service".as_ref(), service.as_os_str()])
}

/// Connects with a TLS library that has no part in the network's and goes other ways from certificate to certificate.
fn openssl(sandbox: &Sandbox, pinned: &Path) -> Finished {
    let mut command = synod_tools::command("openssl");
    command.args(["s_client", "-tls1_3", "-connect", &sandbox.nodes[0].address, "-CAfile"]).arg(pinned);
    for (option, file) in [("-cert", "participant-1.crt"), ("-key", "participant-1.key")] {
        command.arg(option).arg(sandbox.dir.join("participants").join(file));
    }
    command.stdin(Stdio::null()).output().expect("openssl runs").into()
}

/// Exports the auditor's keys of all epochs.
fn auditor_key(sandbox: &Sandbox, name: &str) -> PathBuf {
    let (node, file) = (sandbox.dir.join("node-1").display().to_string(), sandbox.dir.join(name));
    sandbox.synod(&["node", "auditor-key", "--dir", &node, "--out", &file.display().to_string()]).succeeded();
    file
}

fn check_ledgers(dir: &Path, key: &Path, nodes: std::ops::RangeInclusive<u64>) {
    for node in nodes {
        let ledger = dir.join(format!("node-{node}"));
        run(["ledger".as_ref(), "verify".as_ref(), ledger.as_os_str()]).succeeded();
        run(["ledger".as_ref(), "audit".as_ref(), ledger.as_os_str(), "--key".as_ref(), key.as_os_str()]).succeeded();
    }
}
