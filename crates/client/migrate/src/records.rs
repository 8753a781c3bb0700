//! Reads the blocks of one ledger from its chunk files.

use std::fs;
use std::path::{Path, PathBuf};

use synod_crypto::SessionKeys;
use synod_types::chunk::{Damage, Placed, Scan, parse_file_name};
use synod_types::{LogIndex, View};

use crate::error::{Flaw, MigrateError};
use crate::verify::{Block, Verifier};

/// The verified blocks of a ledger. An incomplete write at the end is ignored, as by a starting node.
pub(crate) struct Blocks {
    files: std::vec::IntoIter<PathBuf>,
    file: PathBuf,
    scan: Option<Scan>,
    verifier: Verifier,
    /// The size of the records so far, in bytes.
    pub(crate) bytes_read: u64,
}

/// The chunk files in `ledger`, in order.
pub(crate) fn files(ledger: &Path) -> Result<Vec<PathBuf>, MigrateError> {
    let mut files = Vec::new();
    for entry in fs::read_dir(ledger).map_err(MigrateError::unreadable(ledger))? {
        let entry = entry.map_err(MigrateError::unreadable(ledger))?;
        if parse_file_name(&entry.file_name().to_string_lossy()).is_some() {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

impl Blocks {
    /// The blocks in the directory `ledger`, which one of `keys` opens.
    pub(crate) fn open(ledger: &Path, keys: &[SessionKeys]) -> Result<Self, MigrateError> {
        let (files, verifier) = (files(ledger)?.into_iter(), Verifier::new(keys));
        Ok(Self { files, file: ledger.into(), scan: None, verifier, bytes_read: 0 })
    }

    /// The next block with transactions.
    pub(crate) fn next_block(&mut self) -> Result<Option<Block>, MigrateError> {
        while let Some(Placed { offset, size, record }) = self.next_record()? {
            self.bytes_read += size as u64;
            let block = self.verifier.record(&record).map_err(|flaw| self.invalid(offset, flaw))?;
            if let Some(block) = block.filter(|block| block.header.count > 0) {
                return Ok(Some(block));
            }
        }
        Ok(None)
    }

    /// The last entry so far.
    pub(crate) const fn end(&self) -> (View, LogIndex) {
        self.verifier.end
    }

    fn invalid(&self, offset: usize, flaw: Flaw) -> MigrateError {
        MigrateError::Invalid { file: self.file.clone(), offset, flaw }
    }

    fn next_record(&mut self) -> Result<Option<Placed>, MigrateError> {
        loop {
            if let Some(placed) = self.scan.as_mut().and_then(Iterator::next) {
                return placed.map(Some).map_err(|damage| self.damaged(damage));
            }
            let Some(file) = self.files.next() else { return Ok(None) };
            let bytes = fs::read(&file).map_err(MigrateError::unreadable(&file))?;
            self.file = file;
            self.scan = Some(Scan::new(bytes.into()).map_err(|damage| self.damaged(damage))?);
        }
    }

    fn damaged(&self, damage: Damage) -> MigrateError {
        self.invalid(damage.offset, damage.reason.into())
    }
}
