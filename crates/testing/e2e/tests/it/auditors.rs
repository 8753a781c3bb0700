//! Auditors read the epochs that they were granted, and no others.

use std::fs;

use synod_e2e::{Finished, Sandbox, decide, run};

/// What the auditor with the key `name`.key reads in a node's ledger.
fn decrypted(sandbox: &Sandbox, name: &str, more: &[&str]) -> Finished {
    let (ledger, key) = (sandbox.dir.join("node-2"), sandbox.dir.join(format!("{name}.key")));
    let arguments = ["audit", "decrypt", &ledger.display().to_string(), "--key", &key.display().to_string()];
    run(arguments.into_iter().chain(more.iter().copied()))
}

fn proposal(sandbox: &Sandbox, name: &str, text: &str) {
    let file = sandbox.dir.join(name);
    fs::write(&file, format!("[[action]]\n{text}")).expect("a file can be written");
    decide(&sandbox.dir, &file);
}

#[test]
fn auditors_read_only_their_epochs() {
    let sandbox = Sandbox::start();
    let path = |name: &str| sandbox.dir.join(name).display().to_string();
    for name in ["eve", "mallory"] {
        sandbox.synod(&["identity", "new", "--name", name, "--out", &path(name)]).succeeded();
    }
    // Each message is in another epoch.
    for epoch in 1..=4 {
        let (key, message) = (epoch.to_string(), format!("written in epoch {epoch}"));
        sandbox.synod(&["log", "put", "--key", &key, "--message", &message]).succeeded();
        proposal(&sandbox, "begin.toml", "action = 'begin_epoch'\n");
    }
    let grant = "action = 'grant_auditor'\nname = 'Eve'\ncertificate_file = 'eve.crt'\npart = 'both'\n\
                 first_epoch = 3\nlast_epoch = 3\n";
    proposal(&sandbox, "grant.toml", grant);
    sandbox.synod(&["log", "put", "--key", "9", "--message", "after the grant"]).succeeded();

    let read = decrypted(&sandbox, "eve", &[]).succeeded();
    assert!(read.stdout.contains("written in epoch 3"), "{}", read.stdout);
    assert!(
        [1, 2, 4].iter().all(|epoch| !read.stdout.contains(&format!("written in epoch {epoch}"))),
        "{}",
        read.stdout
    );
    assert!(read.stderr.contains("not granted: epochs 1, 2, 4"), "{}", read.stderr);
    assert_eq!(decrypted(&sandbox, "mallory", &[]).status, 1);

    let whole_key = std::fs::read_to_string(path("eve.key")).unwrap();
    let (first_block, _) = whole_key.split_once("-----BEGIN SYNOD DECRYPTION KEY").unwrap();
    std::fs::write(path("cut.key"), first_block).unwrap();
    let cut = decrypted(&sandbox, "cut", &[]);
    assert!(cut.status == 1 && cut.stderr.starts_with("error: this key has no decryption key"), "{cut:?}");

    // Two of three organisations give her the second epoch, without a vote.
    let shares = [1, 2].map(|member| {
        let (out, key) = (path(&format!("{member}.json")), path(&format!("members/member-{member}.share")));
        let (ledger, certificate) = (path("node-1"), path("mallory.crt"));
        let to = ["--epoch", "2", "--to", &certificate, "--share-key", &key, "--out", &out];
        let unconfirmed = run(["audit", "share", &ledger].into_iter().chain(to));
        assert!(unconfirmed.status == 1 && unconfirmed.stderr.contains("add --yes"), "{unconfirmed:?}");
        run(["audit", "share", &ledger, "--yes"].into_iter().chain(to)).succeeded();
        out
    });
    let one = decrypted(&sandbox, "mallory", &["--share", &shares[0]]);
    assert_eq!((one.status, one.stdout.as_str()), (1, ""), "one share is not enough");
    let read = decrypted(&sandbox, "mallory", &["--share", &shares[0], "--share", &shares[1]]).succeeded();
    assert!(
        read.stdout.contains("written in epoch 2") && !read.stdout.contains("written in epoch 3"),
        "{}",
        read.stdout
    );
    assert_eq!(decrypted(&sandbox, "eve", &["--share", &shares[0], "--share", &shares[1]]).status, 1, "not for her");
}

#[test]
fn an_audit_from_a_checkpoint_reads_only_the_files_that_it_needs() {
    let sandbox = Sandbox::with_arguments(&["--nodes=1"]);
    let path = |name: &str| sandbox.dir.join(name).display().to_string();
    sandbox.synod(&["identity", "new", "--name", "eve", "--out", &path("eve")]).succeeded();
    let mut client = sandbox.client(0);
    // The first epoch fills the first two files.
    (0..1_100).for_each(|_| assert_eq!(client.put("/app/log/1", "x".repeat(32_000)).unwrap().status, 200));
    for epoch in 2..=3 {
        proposal(&sandbox, "begin.toml", "action = 'begin_epoch'\n");
        sandbox.put(1, &format!("written in epoch {epoch}"));
    }
    let grant = "action = 'grant_auditor'\nname = 'Eve'\ncertificate_file = 'eve.crt'\npart = 'both'\n\
                 first_epoch = 1\nlast_epoch = 3\n";
    proposal(&sandbox, "grant.toml", grant);
    let (ledger, key, checkpoint) = (path("node-1"), path("eve.key"), path("checkpoint"));
    let stopped = sandbox.stop();
    let audit = |more: &[&str]| run([&["ledger", "audit", &ledger, "--key", &key, "--json"], more].concat());
    let decrypt =
        |epoch| run(["audit", "decrypt", &ledger, "--key", &key, "--checkpoint", &checkpoint, "--epoch", epoch]);
    let whole = audit(&["--checkpoint", &checkpoint]).succeeded().stdout;

    let first = stopped.nodes[0].dir.join("ledger").join(synod_types::chunk::file_name(synod_types::LogIndex(1)));
    fs::write(first, "unreadable").unwrap();
    assert_eq!(audit(&[]).status, 1);
    assert_eq!(audit(&["--checkpoint", &checkpoint]).succeeded().stdout, whole);
    let read = decrypt("2").succeeded().stdout;
    assert!(read.contains("written in epoch 2") && !read.contains("written in epoch 3"), "{read}");
    assert_eq!(decrypt("1").status, 1);
    assert!(decrypt("4").stderr.contains("no keys for epoch 4, only for epochs 1, 2, 3"));

    let mut bytes = fs::read(&checkpoint).unwrap();
    bytes[100] ^= 1;
    fs::write(&checkpoint, &bytes).unwrap();
    assert!(decrypt("2").stderr.contains("is not a checkpoint of an audit, or is damaged"));
    assert_eq!(fs::read(&checkpoint).unwrap(), bytes);
}
