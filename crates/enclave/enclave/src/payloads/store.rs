//! The files with the content of payloads. All calls block.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use synod_companion::payloads::{Record, Refusal};
use synod_types::boundary::SealedFiles;

/// One file for each payload, with its ID as the number.
pub struct Store {
    files: Arc<dyn SealedFiles>,
    /// Whether the last write has failed. Clients cause writes, and must not fill the log.
    is_failing: AtomicBool,
}

impl Store {
    pub const fn new(files: Arc<dyn SealedFiles>) -> Self {
        Self { files, is_failing: AtomicBool::new(false) }
    }

    /// The IDs of the files.
    pub fn list(&self) -> io::Result<BTreeSet<u64>> {
        let ids = self.files.list()?.danger_unchecked("only names: each file is authenticated when it is read");
        Ok(ids.into_iter().collect())
    }

    /// The content, if this node has it and can read it.
    pub fn read(&self, id: u64, record: &Record) -> Option<Bytes> {
        self.try_read(id, record).ok().flatten()
    }

    /// `None` if the file is absent. A damaged one is removed, so that it counts as missing.
    fn try_read(&self, id: u64, record: &Record) -> io::Result<Option<Bytes>> {
        let content = match self.files.read(id, 0, record.sealed_size()) {
            Ok(sealed) => sealed.check(|sealed| record.open(&sealed).ok_or(())).ok(),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => None,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        if content.is_none() {
            self.files.discard(id);
        }
        Ok(content.map(Bytes::from))
    }

    /// Checks the content, and syncs it to disk.
    pub fn write(&self, id: u64, record: &Record, content: &[u8]) -> Result<(), Refusal> {
        let sealed = record.seal(content).ok_or(Refusal::ContentDiffers)?;
        let written = match self.try_read(id, record) {
            Ok(None) => {
                let written = self.files.append(id, &sealed).and_then(|()| self.files.complete(id));
                // A removal would tell backups that the payload was deleted.
                written.inspect_err(|_| self.files.discard(id))
            }
            // An unreadable file stays: it may be the only copy, and readable later.
            present => present.map(drop),
        };
        let was_failing = self.is_failing.swap(written.is_err(), Ordering::Relaxed);
        written.map_err(|error| {
            if !was_failing {
                tracing::warn!(%error, hint = "check the disk of the ledger", "cannot store a payload");
            }
            Refusal::ContentNotStored
        })
    }

    /// Removes a deleted payload. The host records that, so backups remove it too.
    pub fn remove(&self, id: u64) {
        self.files.remove(id);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use synod_crypto::sha256;
    use synod_types::{ActorId, Decode, Digest, Encode, Untrusted};

    use super::*;

    /// One file on a disk that may fail.
    #[derive(Debug, Default)]
    struct Disk {
        file: Mutex<Option<Bytes>>,
        is_failing: AtomicBool,
    }

    impl Disk {
        fn check(&self) -> io::Result<()> {
            if self.is_failing.load(Ordering::Relaxed) { Err(io::Error::other("as asked")) } else { Ok(()) }
        }
    }

    impl SealedFiles for Disk {
        fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
            Ok(Untrusted::new(self.file.lock().unwrap().iter().map(|_| 7).collect()))
        }

        fn append(&self, _: u64, bytes: &[u8]) -> io::Result<()> {
            self.check().map(|()| *self.file.lock().unwrap() = Some(Bytes::copy_from_slice(bytes)))
        }

        fn complete(&self, _: u64) -> io::Result<()> {
            self.check()
        }

        fn read(&self, _: u64, _: u64, _: usize) -> io::Result<Untrusted<Bytes>> {
            self.check()?;
            Ok(Untrusted::new(self.file.lock().unwrap().clone().ok_or(ErrorKind::NotFound)?))
        }

        fn remove(&self, _: u64) {
            self.file.lock().unwrap().take();
        }

        fn discard(&self, id: u64) {
            self.remove(id);
        }
    }

    #[test]
    fn only_damage_removes_a_file() {
        let content =
            synod_companion::payloads::Content { digest: sha256(&[b"only copy"]), size: 9, holders: BTreeSet::new() };
        let record = [ActorId::default().to_bytes(), content.to_bytes(), vec![0], Digest([1; 32]).to_bytes()].concat();
        let (record, disk) = (Record::from_bytes(&record).unwrap(), Arc::<Disk>::default());
        let store = Store::new(Arc::clone(&disk) as _);
        store.write(7, &record, b"only copy").unwrap();

        disk.is_failing.store(true, Ordering::Relaxed);
        assert_eq!(
            (store.write(7, &record, b"only copy"), store.read(7, &record)),
            (Err(Refusal::ContentNotStored), None)
        );
        disk.is_failing.store(false, Ordering::Relaxed);
        assert_eq!(store.read(7, &record).unwrap(), "only copy");

        disk.append(7, b"damaged").unwrap();
        assert!(store.read(7, &record).is_none() && store.list().unwrap().is_empty());
    }
}
