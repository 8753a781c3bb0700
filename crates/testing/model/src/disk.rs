//! Where a node keeps the agreement's record.

use std::cell::OnceCell;
use std::fmt::Debug;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::rc::Rc;

use synod_agreement::{Agreement, Record};
use synod_types::{LogIndex, NodeId};

#[derive(Clone, Default)]
pub struct Disk {
    /// What a crash leaves.
    synced: Rc<Version>,
    /// The last write, until its sync.
    written: Option<Rc<Version>>,
    /// The last record that the agreement has handed over since the start.
    latest: Option<Rc<Version>>,
}

#[derive(Default)]
struct Version {
    record: Record,
    fingerprint: OnceCell<u64>,
}

impl Disk {
    /// Takes the result of [`Agreement::take_record`].
    pub fn note(&mut self, record: Record, must_write: bool) {
        record.assert_follows(&self.latest.as_ref().unwrap_or(&self.synced).record);
        self.latest = Some(Rc::new(Version { record, fingerprint: OnceCell::new() }));
        if must_write {
            self.write_latest();
        }
    }

    pub fn write_latest(&mut self) {
        self.written.clone_from(&self.latest);
    }

    pub const fn is_writing(&self) -> bool {
        self.written.is_some()
    }

    pub fn sync(&mut self) {
        if let Some(written) = self.written.take() {
            self.synced = written;
        }
    }

    pub fn lose_write(&mut self) {
        self.written = None;
    }

    /// Loses all that is not synced, and returns the rest.
    pub fn crash(&mut self) -> Record {
        self.written = None;
        self.latest = None;
        self.synced.record.clone()
    }

    /// Two disks with the same identity behave alike.
    pub fn identity(&self) -> impl Debug + Eq + use<> {
        (self.synced.fingerprint(), self.written.as_deref().map(Version::fingerprint), self.latest.is_some())
    }
}

impl Version {
    /// Two records count as equal if the machines that start from them do.
    fn fingerprint(&self) -> u64 {
        *self.fingerprint.get_or_init(|| {
            let started = Agreement::new(NodeId(0), self.record.clone(), LogIndex(0), 0);
            fingerprint(&started.decisive_state())
        })
    }
}

/// A hash of the `Debug` output, which omits the bytes of signatures.
pub fn fingerprint(value: &impl Debug) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(format!("{value:?}"))
}
