//! The file in a ledger's directory that leads back to its node.
//!
//! A user may name a ledger that lies outside its node's directory. Only that node's `node.toml` knows whether the ledger is still in
//! use. The file also has the ledger's own path, because a copy or a snapshot of the file system contains the file too, and such a copy
//! is no ledger that the node has left.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::failure::{Failure, Hint, unreadable};
use crate::file::{Access, write};
use crate::log;
use crate::node_dir::NodeDir;

/// Absolute paths at the last start with this ledger.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The node's directory.
    pub node: PathBuf,
    /// The ledger's directory.
    pub ledger: PathBuf,
}

/// Notes that the node in `dir` runs with `ledger`. A failure does not stop the node, which does not need the file.
pub fn record(dir: &NodeDir, ledger: &Path) {
    // The ledger of a VM is a device.
    if ledger.is_dir()
        && let Err(failure) = write_if_changed(dir, ledger)
    {
        let hint = "pass the node's directory to synod backup, and not that of its ledger";
        tracing::warn!(target: log::RUN, error = failure.message(), hint, "cannot note which node uses the ledger");
    }
}

fn write_if_changed(dir: &Path, ledger: &Path) -> Result<(), Failure> {
    let resolve = |path: &Path| fs::canonicalize(path).map_err(unreadable(path));
    let origin = Origin { node: resolve(dir)?, ledger: resolve(ledger)? };
    if read(ledger).as_ref() == Some(&origin) {
        return Ok(());
    }
    let text = toml::to_string(&origin).hint("use paths in UTF-8")?;
    write(&ledger.join(ORIGIN), text.as_bytes(), Access::Public)
}

/// `None` if no node has noted its use of `ledger`, as none of release 0.2.0 does.
pub fn read(ledger: &Path) -> Option<Origin> {
    let text = synod_files::text(&ledger.join(ORIGIN), synod_files::SMALL_FILE_BYTES_MAX).ok()?;
    toml::from_str(&text).ok()
}

const ORIGIN: &str = "origin.toml";
