//! New volumes: directories that exist, and contain only `lost+found`.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use bytes::Bytes;
use synod_host::{Host, HostError, LedgerError, begin_ledger, is_vacant, write_ledger};
use synod_types::boundary::LogRecord;

use crate::world::{config, record};

fn mount(path: &Path) {
    fs::create_dir_all(path.join("lost+found")).unwrap();
}

fn records(host: &Host) -> Vec<LogRecord> {
    host.records().map(|record| record.unwrap().check(Ok::<_, ()>).unwrap()).collect()
}

#[test]
fn nodes_begin_on_new_volumes() {
    let directory = tempfile::tempdir().unwrap();
    let settings = config(&directory, "");
    let volumes = [settings.directory.clone(), settings.directory.join("payloads")];
    volumes.iter().for_each(|volume| mount(volume));
    let mut host = Host::open(settings).unwrap();
    for files in [host.snapshots(), host.history(), host.payloads()] {
        assert!(files.list().unwrap().check(Ok::<_, ()>).unwrap().is_empty());
    }
    host.begin(&record(1)).unwrap();
    assert!(host.is_new());
    assert!(volumes.iter().all(|volume| volume.join("lost+found").is_dir()));
}

#[test]
fn recovered_ledgers_are_written_inside_a_volume() {
    let directory = tempfile::tempdir().unwrap();
    let settings = config(&directory, "");
    let (to, network) = (settings.directory.clone(), settings.network);
    let [from, other, draft] = ["from", "other", "draft"].map(|name| directory.path().join(name));
    let write = |from: &Path, last: io::Result<LogRecord>| {
        begin_ledger(from, network, &record(1)).unwrap();
        write_ledger(
            Some(from),
            (&draft, &to),
            network,
            |_| Ok(()),
            |_| [Ok(record(1)), last],
            Bytes::from_static(b"vote"),
        )
    };
    mount(&to);
    write(&from, Err(ErrorKind::Interrupted.into())).unwrap_err();
    assert!(is_vacant(&to), "an interrupted attempt can be repeated");
    assert!(!draft.exists(), "it would be on another file system");
    write(&from, Ok(record(2))).unwrap();
    assert!(matches!(write(&other, Ok(record(2))), Err(HostError::Ledger(LedgerError::NotEmpty { .. }))));

    assert!(to.join("lost+found").is_dir());
    let host = Host::open(settings).unwrap();
    assert_eq!(records(&host), [record(1), record(2)]);
    assert_eq!(host.vote().unwrap().unwrap().check(Ok::<_, ()>).unwrap(), "vote");
}
