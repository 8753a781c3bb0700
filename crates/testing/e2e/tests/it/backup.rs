//! Copies of a running node's ledger.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::SystemTime;

use synod_e2e::{Sandbox, run};

/// The largest message. A chunk file has room for five hundred.
const MESSAGE_BYTES: usize = 64 << 10;

#[test]
fn backups_of_running_nodes_add_only_what_is_new() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let copy = sandbox.dir.with_file_name("copy");
    let target = copy.to_string_lossy().into_owned();
    let mut client = sandbox.client(0);
    let mut write = |keys: std::ops::Range<u64>| {
        let mut last = String::new();
        for key in keys {
            let answer = client.put(&format!("/app/log/{key}"), "x".repeat(MESSAGE_BYTES)).expect("the node answers");
            assert_eq!(answer.status, 200, "{}", answer.text());
            last = answer.header("synod-txid").expect("a write has an ID").to_owned();
        }
        last
    };
    let backup = || sandbox.synod(&["backup", &target, "--json"]).succeeded().json();

    let last = write(0..1_100);
    let first = backup();
    assert_eq!(first["last"], last);
    verify(&copy);
    let before = files(&copy);
    assert!(before.len() >= 3, "{before:?}");

    let last = write(1_100..1_120);
    let second = backup();
    assert_eq!(second["last"], last);
    assert!(second["bytes"].as_u64() < first["bytes"].as_u64(), "{first} {second}");
    verify(&copy);
    let after = files(&copy);
    let oldest = before.keys().find(|name| name.starts_with("ledger_")).expect("there are files");
    assert_eq!(after[oldest], before[oldest], "a file without new records is not written again");
    sandbox.stop();
}

fn verify(copy: &Path) {
    run(["ledger".as_ref(), "verify".as_ref(), copy.as_os_str()]).succeeded();
}

/// The files and when each was written.
fn files(copy: &Path) -> BTreeMap<String, SystemTime> {
    let entries = fs::read_dir(copy).expect("the copy exists").map(|entry| entry.expect("an entry is readable"));
    let written =
        |entry: &fs::DirEntry| entry.metadata().and_then(|metadata| metadata.modified()).expect("it has a time");
    entries.map(|entry| (entry.file_name().to_string_lossy().into_owned(), written(&entry))).collect()
}
