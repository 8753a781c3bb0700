use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use synod_transport::Lock;
use synod_types::Untrusted;
use synod_types::boundary::SealedFiles;

use crate::handle::files::CheckedFiles;
use crate::protocol::storage::FileRequest::{self, *};

/// A host that checks nothing. It knows only whether each file is listed.
#[derive(Debug, Default)]
struct Host(Lock<BTreeMap<u64, bool>>);

impl SealedFiles for Host {
    fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
        Ok(Untrusted::new(
            self.0.lock().iter().filter(|(_, is_listed)| **is_listed).map(|(number, _)| *number).collect(),
        ))
    }

    fn append(&self, number: u64, _: &[u8]) -> io::Result<()> {
        self.0.lock().insert(number, false);
        Ok(())
    }

    fn complete(&self, number: u64) -> io::Result<()> {
        self.0.lock().insert(number, true);
        Ok(())
    }

    fn read(&self, _: u64, _: u64, _: usize) -> io::Result<Untrusted<Bytes>> {
        Ok(Untrusted::new(Bytes::new()))
    }

    fn remove(&self, number: u64) {
        self.0.lock().remove(&number);
    }

    fn discard(&self, number: u64) {
        self.0.lock().insert(number, false);
    }
}

fn append(number: u64) -> FileRequest {
    Append { number, bytes: "page".into() }
}

#[test]
fn a_worker_cannot_break_the_contract_of_the_host() {
    let files = CheckedFiles::new(Arc::new(Host::default()));
    for (step, (request, is_allowed)) in [
        (Complete(1), false),
        (Append { number: 1, bytes: Bytes::new() }, true),
        (Complete(1), false),
        (append(1), true),
        (Complete(1), true),
        (append(1), false),
        (append(u64::MAX), false),
        (Read { number: 1, offset: 0, size: 4 }, true),
        (Read { number: 1, offset: 0, size: u32::MAX }, false),
        (Read { number: 1, offset: u64::MAX, size: 4 }, false),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(files.respond(request).is_ok(), is_allowed, "step {step}");
    }
    assert!((2..100).any(|number| files.respond(append(number)).is_err()));
}

#[test]
fn an_ended_worker_leaves_only_complete_files() {
    let host = Arc::new(Host::default());
    let files = CheckedFiles::new(host.clone());
    for request in [append(1), Complete(1), append(2), Complete(2), Discard(2), append(3)] {
        files.respond(request).unwrap();
    }
    drop(files);
    assert_eq!(*host.0.lock(), [(1, true)].into());
}
