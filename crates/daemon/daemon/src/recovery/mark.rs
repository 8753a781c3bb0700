//! Marks a backup as continued, because two new nodes would fork the ledger. The ledger of a node gets the same file from the host.
//!
//! Before a recovery writes the new ledger, it stores the *claim* `recoveries/<ID of the new node's key>`, and then looks for other
//! claims. So of two recoveries, at least one sees the other. Afterwards, it replaces its claim with the mark. A killed recovery leaves
//! its claim behind, which lets only the same node try again.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use synod_host::Objects;
use synod_types::ActorId;

use crate::failure::{Failure, cannot_read};
use crate::ledger_files::Folder;

/// Fails if a recovery has continued the backup in this bucket.
pub(super) fn check(folder: &Folder) -> Result<(), Failure> {
    let Some(bucket) = folder.bucket() else { return Ok(()) };
    let path = folder.place().join(NAME);
    match bucket.get(NAME, 0..TEXT_BYTES_MAX) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(cannot_read(&path, RETRY)(error)),
        Ok(text) => Err(already_continued(&path, &text)),
    }
}

/// Fails if a recovery has continued the backup or the node's ledger in `folder`.
///
/// # Errors
/// Also if its mark is unreadable.
pub fn check_not_continued(folder: &Folder) -> Result<(), Failure> {
    if folder.bucket().is_some() {
        return check(folder);
    }
    let path = folder.place().join(NAME);
    match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(cannot_read(&path, "make it readable, or use another copy")(error)),
        // A node also writes this file for other reasons, such as a failed sync.
        Ok(text) if String::from_utf8_lossy(&text).contains(CONTINUED) => Err(already_continued(&path, &text)),
        Ok(_) => Ok(()),
    }
}

/// A backup in a directory, or a ledger that is read-only. A mark that cannot be written is no error: it must be usable in a disaster.
pub(super) struct LockedDirectory<'f> {
    folder: &'f Folder,
    lock: File,
    /// Whether the claim was written.
    is_claimed: bool,
}

impl<'f> LockedDirectory<'f> {
    /// Keeps backups and other recoveries out, and claims the backup for the node with this `key`. Fails if another node has claimed it, or
    /// any node has continued it.
    pub fn claim(folder: &'f Folder, key: ActorId) -> Result<Self, Failure> {
        let place = folder.place();
        let hint = "use a directory that no backup and no other recovery uses";
        let lock = File::open(place).map_err(cannot_read(place, hint))?;
        lock.try_lock().map_err(|error| Failure::new(format!("cannot lock {}: {error}", place.display()), hint))?;
        let path = place.join(NAME);
        let claim =
            format!("the recovery of the node with the key {} has begun to continue this ledger\n", key.to_hex());
        match fs::read(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(cannot_read(&path, hint)(error)),
            Ok(text) if text != claim.as_bytes() => return Err(already_continued(&path, &text)),
            _ => {}
        }
        let mut locked = Self { folder, lock, is_claimed: false };
        locked.is_claimed = locked.write(&claim).is_ok();
        Ok(locked)
    }

    /// Replaces the claim with the mark.
    pub fn complete(self, new_ledger: &Path) {
        if let Err(error) = self.write(&mark_text(new_ledger)) {
            warn_unmarked(self.folder, "continued", &error);
        }
    }

    fn write(&self, text: &str) -> io::Result<()> {
        let mut file = File::create(self.folder.place().join(NAME))?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        self.lock.sync_all()
    }

    /// Removes the claim.
    pub fn release(self) {
        let path = self.folder.place().join(NAME);
        if let Err(error) = fs::remove_file(&path)
            && self.is_claimed
        {
            eprintln!("warning: cannot remove {}: {error}", path.display());
        }
    }
}

fn already_continued(mark: &Path, text: &[u8]) -> Failure {
    Failure::new(
        format!("{} says: {}", mark.display(), String::from_utf8_lossy(text).trim()),
        "use the latest backup of the new node. Remove that mark only if the new node has no backup, or has written this one",
    )
}

fn mark_text(new_ledger: &Path) -> String {
    format!("{CONTINUED} in {}\n", new_ledger.display())
}

/// The claim of one new node to a backup. It does nothing for a directory.
pub(super) struct Claim<'f> {
    folder: &'f Folder,
    name: String,
    /// Whether the bucket has confirmed it.
    is_stored: bool,
}

impl<'f> Claim<'f> {
    /// Claims the backup for the node with this `key`. Fails if another node has claimed or continued it.
    ///
    /// A claim that cannot be stored is no error, because credentials that can only read must suffice in a disaster.
    pub fn take(folder: &'f Folder, key: ActorId, new_ledger: &Path) -> Result<Self, Failure> {
        let mut claim = Self { folder, name: format!("{CLAIMS}/{}", key.to_hex()), is_stored: false };
        let Some(bucket) = folder.bucket() else { return Ok(claim) };
        let text = format!("a recovery has begun to continue this ledger in {}\n", new_ledger.display());
        match bucket.put(&claim.name, text.into()) {
            Ok(()) => claim.is_stored = true,
            Err(error) => warn_unmarked(folder, "claimed", &error),
        }
        // Another recovery sets the mark before it removes its claim. So this order misses neither.
        if let Err(failure) = claim.refuse_others(bucket).and_then(|()| check(folder)) {
            claim.release();
            return Err(failure);
        }
        Ok(claim)
    }

    /// Replaces the claim with the mark. If that fails, the claim stays, and still keeps other nodes out.
    pub fn complete(self, new_ledger: &Path) {
        let Some(bucket) = self.folder.bucket() else { return };
        match bucket.put(NAME, mark_text(new_ledger).into()) {
            Ok(()) => self.release(),
            Err(error) => warn_unmarked(self.folder, "continued", &error),
        }
    }

    /// Removes the claim.
    pub fn release(self) {
        let Some(bucket) = self.folder.bucket() else { return };
        // The bucket may have stored a claim without confirming it.
        if let Err(error) = bucket.delete(&self.name)
            && self.is_stored
        {
            eprintln!("warning: cannot remove {}: {error}", self.folder.place().join(&self.name).display());
        }
    }

    fn refuse_others(&self, bucket: &dyn Objects) -> Result<(), Failure> {
        let place = self.folder.place();
        let claims = bucket.list(CLAIMS).map_err(cannot_read(place, RETRY))?;
        let Some((other, _)) = claims.iter().find(|(name, _)| *name != self.name) else { return Ok(()) };
        Err(Failure::new(
            format!("the recovery of another node has claimed this backup with {}", place.join(other).display()),
            "finish that recovery. Remove that object only if its node will never start",
        ))
    }
}

fn warn_unmarked(folder: &Folder, state: &str, error: &io::Error) {
    eprintln!("warning: cannot mark {} as {state}: {error}", folder.place().display());
    eprintln!("hint: make sure that no other node continues it, because two new nodes would fork the ledger");
}

const NAME: &str = "refused";

/// The start of the text of a mark. The host writes the same words.
const CONTINUED: &str = "the network was recovered, and a new node continues this ledger";

/// The folder with the claims.
const CLAIMS: &str = "recoveries";

/// More than the text of a mark takes.
const TEXT_BYTES_MAX: u64 = 4_096;

const RETRY: &str = "check that the bucket responds, and run the command again";

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::ops::Range;
    use std::sync::{Arc, Mutex};

    use bytes::Bytes;

    use super::*;

    #[derive(Debug, Default)]
    struct Bucket {
        objects: Mutex<BTreeMap<String, Bytes>>,
        is_read_only: bool,
    }

    impl Objects for Bucket {
        fn put(&self, name: &str, bytes: Bytes) -> io::Result<()> {
            if self.is_read_only {
                return Err(ErrorKind::PermissionDenied.into());
            }
            self.objects.lock().unwrap().insert(name.into(), bytes);
            Ok(())
        }

        fn get(&self, name: &str, _: Range<u64>) -> io::Result<Bytes> {
            Ok(self.objects.lock().unwrap().get(name).cloned().ok_or(ErrorKind::NotFound)?)
        }

        fn delete(&self, name: &str) -> io::Result<()> {
            self.objects.lock().unwrap().remove(name);
            Ok(())
        }

        fn list(&self, folder: &str) -> io::Result<Vec<(String, u64)>> {
            let objects = self.objects.lock().unwrap();
            let listed = objects.iter().filter(|(name, _)| name.starts_with(folder));
            Ok(listed.map(|(name, bytes)| (name.clone(), bytes.len() as u64)).collect())
        }
    }

    fn take(folder: &Folder, node: u8) -> Result<Claim<'_>, String> {
        Claim::take(folder, ActorId([node; 32]), Path::new("ledger")).map_err(|failure| failure.message())
    }

    #[test]
    fn only_the_same_node_repeats_a_killed_recovery() {
        let folder = Folder::in_bucket("s3://memory/copy", Arc::new(Bucket::default()));
        let _killed = take(&folder, 1).unwrap();
        assert!(take(&folder, 2).err().unwrap().contains("has claimed this backup"));
        take(&folder, 1).unwrap().complete(Path::new("ledger"));
        for node in [1, 2] {
            assert!(take(&folder, node).err().unwrap().contains("the network was recovered"));
        }
        assert_eq!(Vec::from_iter(folder.list().unwrap().into_keys()), [NAME]);
    }

    #[test]
    fn a_failed_recovery_lets_another_node_try() {
        let folder = Folder::in_bucket("s3://memory/copy", Arc::new(Bucket::default()));
        take(&folder, 1).unwrap().release();
        assert!(take(&folder, 2).is_ok());
    }

    #[test]
    fn credentials_that_can_only_read_suffice() {
        let bucket = Bucket { is_read_only: true, ..Bucket::default() };
        let folder = Folder::in_bucket("s3://memory/copy", Arc::new(bucket));
        take(&folder, 1).unwrap().complete(Path::new("ledger"));
    }
}
