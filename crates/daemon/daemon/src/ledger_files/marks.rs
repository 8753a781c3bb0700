//! What a node notes about its snapshots for its next start, and for backups, which lack the keys to find it out.
//!
//! A mark is a file among the co-signers' signatures, with a number that no snapshot has. So it lasts wherever the ledger does, also on a VM's disk.

use std::io;

use synod_types::boundary::SealedFiles;

/// A fact about the snapshots of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// They list files with history that the node may lack, so they cannot recover the network.
    HistoryMissing = 0,
    /// The network has deleted history or blocks that the node needs to continue from them. Its next start copies a newer one.
    Outdated = 1,
}

impl Mark {
    /// Whether the node with these `signatures` has this mark.
    ///
    /// # Errors
    /// If the files cannot be listed.
    pub fn is_set(self, signatures: &dyn SealedFiles) -> io::Result<bool> {
        let numbers = signatures.list()?.danger_unchecked("a false mark only causes or prevents a copy");
        Ok(numbers.contains(&(self as u64)))
    }

    /// Stores this mark. It is on disk when this returns.
    ///
    /// # Errors
    /// If the disk is not writable.
    pub fn set(self, signatures: &dyn SealedFiles) -> io::Result<()> {
        if self.is_set(signatures)? {
            return Ok(());
        }
        // A device stores no empty file.
        let stored = signatures.append(self as u64, b"mark\n").and_then(|()| signatures.complete(self as u64));
        stored.inspect_err(|_| self.clear(signatures))
    }

    /// Removes this mark.
    pub fn clear(self, signatures: &dyn SealedFiles) {
        signatures.remove(self as u64);
    }
}
