//! The record of the payloads that a node has deleted on purpose, in the ledger's directory.
//!
//! A backup has no keys, so only this record lets it tell a deletion from a loss.
//!
//! ```text
//! deleted-payloads.txt      a list of payloads
//! deleted-payloads.old.txt  the same for earlier deletions
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;

use super::lists;
use crate::sync::Fsync;

/// Adds a payload to the record in the directory `ledger`, and syncs it.
pub(super) fn record(ledger: &Path, id: u64, fsync: Fsync) -> io::Result<()> {
    let path = ledger.join(CURRENT);
    if fs::metadata(&path).is_ok_and(|metadata| metadata.len() >= FILE_BYTES_MAX) {
        fs::rename(&path, ledger.join(EARLIER))?;
    }
    lists::append(ledger, CURRENT, [id], fsync)
}

/// The recorded payloads. The node may be running.
pub fn read(ledger: &Path) -> io::Result<BTreeSet<u64>> {
    // In this order, a file that is renamed meanwhile is read twice, and never missed.
    let mut ids = lists::read(ledger, CURRENT)?;
    ids.extend(lists::read(ledger, EARLIER)?);
    Ok(ids)
}

const CURRENT: &str = "deleted-payloads.txt";
const EARLIER: &str = "deleted-payloads.old.txt";

/// The size at which the current file replaces the earlier one. A line has at most 24 bytes, so the record covers at least the last
/// 262,144 deletions, like that on a device.
const FILE_BYTES_MAX: u64 = 6 << 20;

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;
    use std::io::Write;

    use super::*;

    #[test]
    fn a_torn_line_names_no_payload() {
        let ledger = tempfile::tempdir().unwrap();
        fs::write(ledger.path().join(CURRENT), "\n7.sealed\n12").unwrap();
        record(ledger.path(), 3, Fsync::Never).unwrap();
        assert_eq!(read(ledger.path()).unwrap(), [3, 7].into());
    }

    #[test]
    fn only_the_last_two_files_are_kept() {
        let ledger = tempfile::tempdir().unwrap();
        for id in 1..=3 {
            record(ledger.path(), id, Fsync::Never).unwrap();
            let mut file = OpenOptions::new().append(true).open(ledger.path().join(CURRENT)).unwrap();
            file.write_all(b"\n").unwrap();
            file.set_len(FILE_BYTES_MAX).unwrap();
        }
        assert_eq!(read(ledger.path()).unwrap(), [2, 3].into());
    }
}
