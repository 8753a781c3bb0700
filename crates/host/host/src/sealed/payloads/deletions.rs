//! The record of the payloads that a node has deleted on purpose, in the ledger's directory.
//!
//! A backup has no keys, so only this record lets it tell a deletion from a loss.
//!
//! ```text
//! deleted-payloads.txt      the name of each payload's file, after a line break
//! deleted-payloads.old.txt  the same for earlier deletions
//! ```
//! A crash may cut the last name short. It then lacks its suffix, so it cannot pass for the name of another payload.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

use super::names::{file_name, id_in};
use crate::sync::{self, Fsync};

/// Adds a payload to the record in the directory `ledger`, and syncs it.
pub(super) fn record(ledger: &Path, id: u64, fsync: Fsync) -> io::Result<()> {
    let path = ledger.join(CURRENT);
    if fs::metadata(&path).is_ok_and(|metadata| metadata.len() >= FILE_BYTES_MAX) {
        fs::rename(&path, ledger.join(EARLIER))?;
    }
    let mut file = OpenOptions::new().create(true).append(true).open(&path)?;
    let metadata = file.metadata()?;
    let is_new = metadata.len() == 0;
    if is_new && metadata.uid() == ROOT {
        // Root may run `synod payload prune`, and the node must still be able to append.
        let owner = fs::metadata(ledger)?;
        if let Err(error) = fchown(&file, Some(owner.uid()), Some(owner.gid())) {
            tracing::warn!(file = %path.display(), %error, "cannot give a file to the owner of the ledger");
        }
    }
    file.write_all(format!("\n{}", file_name(id)).as_bytes())?;
    sync::data(&file, &path, fsync).map_err(io::Error::other)?;
    if is_new {
        sync::directory(ledger, fsync).map_err(io::Error::other)?;
    }
    Ok(())
}

/// The recorded payloads. The node may be running.
pub fn read(ledger: &Path) -> io::Result<BTreeSet<u64>> {
    let mut ids = BTreeSet::new();
    // In this order, a file that is renamed meanwhile is read twice, and never missed.
    for name in [CURRENT, EARLIER] {
        match fs::read(ledger.join(name)) {
            Ok(bytes) => ids.extend(String::from_utf8_lossy(&bytes).lines().filter_map(id_in)),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(io::Error::new(error.kind(), format!("{name}: {error}"))),
        }
    }
    Ok(ids)
}

const CURRENT: &str = "deleted-payloads.txt";
const EARLIER: &str = "deleted-payloads.old.txt";

/// The size at which the current file replaces the earlier one. A line has at most 24 bytes, so the record covers at least the last
/// 262,144 deletions, like that on a device.
const FILE_BYTES_MAX: u64 = 6 << 20;

const ROOT: u32 = 0;

#[cfg(test)]
mod tests {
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
