//! Marks a backup in a bucket as continued, because two new nodes would fork the ledger. A directory gets the same file from the host.

use std::io::ErrorKind;
use std::path::Path;

use crate::failure::{Failure, cannot_read};
use crate::ledger_files::Folder;

/// Fails if a recovery has continued the backup in this bucket.
pub(super) fn check(folder: &Folder) -> Result<(), Failure> {
    let Some(bucket) = folder.bucket() else { return Ok(()) };
    let path = folder.place().join(NAME);
    match bucket.get(NAME, 0..TEXT_BYTES_MAX) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(cannot_read(&path, "check that the bucket responds, and run the command again")(error)),
        Ok(text) => Err(Failure::new(
            format!("{} says: {}", path.display(), String::from_utf8_lossy(&text).trim()),
            "use the latest backup of the new node. Remove that object only if the new node has no backup, or has written this one",
        )),
    }
}

/// Marks the backup in a bucket. A failure is no error, because credentials that can only read must suffice in a disaster.
pub(super) fn set(folder: &Folder, new_ledger: &Path) {
    let Some(bucket) = folder.bucket() else { return };
    let text = format!("the network was recovered, and a new node continues this ledger in {}\n", new_ledger.display());
    if let Err(error) = bucket.put(NAME, text.into()) {
        eprintln!("warning: cannot mark {} as continued: {error}", folder.place().display());
        eprintln!("hint: make sure that no other node continues it, because two new nodes would fork the ledger");
    }
}

const NAME: &str = "refused";

/// More than the text of a mark takes.
const TEXT_BYTES_MAX: u64 = 4_096;
