//! Lists of payloads in the ledger's directory: the name of each payload's file, after a line break.
//!
//! A crash may cut the last name short. It then lacks its suffix, so it cannot pass for the name of another payload.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

use super::names::{file_name, id_in};
use crate::sync::{self, Fsync};

/// Adds payloads to the list with this `name`, and syncs it.
pub(super) fn append(ledger: &Path, name: &str, ids: impl IntoIterator<Item = u64>, fsync: Fsync) -> io::Result<()> {
    let path = ledger.join(name);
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
    for id in ids {
        file.write_all(format!("\n{}", file_name(id)).as_bytes())?;
    }
    sync::data(&file, &path, fsync).map_err(io::Error::other)?;
    if is_new {
        sync::directory(ledger, fsync).map_err(io::Error::other)?;
    }
    Ok(())
}

/// The payloads in the list with this `name`; none if it does not exist.
pub(super) fn read(ledger: &Path, name: &str) -> io::Result<BTreeSet<u64>> {
    match fs::read(ledger.join(name)) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).lines().filter_map(id_in).collect()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(BTreeSet::new()),
        Err(error) => Err(io::Error::new(error.kind(), format!("{name}: {error}"))),
    }
}

const ROOT: u32 = 0;
