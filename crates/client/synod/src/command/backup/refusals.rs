//! Explains why the ledger of a backup was not updated.

use std::io;
use std::path::Path;

use synod_daemon::ledger_files::ChunkFile;

use super::chunk_writes;
use super::copy::{Chunk, Copy, Refused, Unusable};
use super::target::Target;
use crate::failure::{Failure, cannot_read};

/// Why an attempt has ended early.
pub(super) enum Interrupted {
    /// A file of the source is damaged, or a new leader has replaced records while they were read.
    Changed(String),
    Failed(Failure),
}

impl From<Failure> for Interrupted {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<synod_daemon::failure::Failure> for Interrupted {
    fn from(failure: synod_daemon::failure::Failure) -> Self {
        Failure::from(failure).into()
    }
}

/// Opens the ledger in `target`, after it has finished any interrupted write.
pub(super) fn open_copy(target: &Target) -> Result<Copy<'_>, Failure> {
    chunk_writes::finish_interrupted(target).map_err(|error| refusal(Refused::Unwritable(error)))?;
    Copy::open(target).map_err(|(path, why)| unusable_copy(&path, &why))
}

/// The failure for a file of the copy.
pub(super) fn unusable_copy(path: &Path, why: &Unusable) -> Failure {
    let what = format!("cannot continue the copy: {}", describe(path, why));
    Failure::new(what, format!("the copy is unchanged; if the next attempt fails too, {NEW_PLACE}"))
}

/// Reads a file of the node.
pub(super) fn read_source(file: &ChunkFile) -> Result<Chunk, Interrupted> {
    let path = &file.path;
    Chunk::read(file).map_err(|why| match why {
        // A new leader's records may need fewer files.
        Unusable::Unreadable(error) if error.kind() != io::ErrorKind::NotFound || path.is_symlink() => {
            let hint = "the copy is incomplete; make the ledger and its archive readable, and run the command again";
            cannot_read(path, hint)(error).into()
        }
        other => Interrupted::Changed(describe(path, &other)),
    })
}

pub(super) fn describe(path: &Path, why: &Unusable) -> String {
    match why {
        Unusable::Unreadable(error) => format!("cannot read {}: {error}", path.display()),
        Unusable::Damaged(damage) => format!("{} is {damage}", path.display()),
        Unusable::Gap => format!("the records after {} are missing", path.display()),
        Unusable::NoHeader => format!("{} ends within its header", path.display()),
    }
}

/// The failure for a source that may not change the copy, or cannot.
pub(super) fn refusal(refused: Refused) -> Failure {
    let what = match refused {
        Refused::OtherNetwork(own) => format!("the copy belongs to another network than the node: {own}"),
        Refused::OtherHistory(index) => {
            format!("the node has another history than the copy: committed record {index} differs")
        }
        Refused::NotNewer(index) => {
            format!("record {index} of the node differs from that of the copy, and the node's ledger is not newer")
        }
        Refused::Unwritable(error) => {
            let remedy = if error.kind() == io::ErrorKind::StorageFull { "free some space" } else { "correct that" };
            let hint = format!("the copy is whole, but not current; {remedy}, and run the command again");
            return Failure::new(format!("cannot write the copy: {error}"), hint);
        }
    };
    Failure::new(what, format!("the copy is unchanged; check --node, or {NEW_PLACE}"))
}

/// The failure for a node that has deleted records during the backup, which the copy would need.
pub(super) fn deleted_meanwhile() -> Failure {
    Failure::new("the node has deleted old records during the backup", "run the command again")
}

pub(super) const NEW_PLACE: &str = "keep this copy and back up into a new directory or prefix";
