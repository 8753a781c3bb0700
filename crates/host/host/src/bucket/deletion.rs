//! The bucket's part of a deletion.

use std::io;

use synod_types::LogIndex;
use synod_types::boundary::LogRecord;
use synod_types::chunk::parse_file_name;

use super::Archive;

impl Archive {
    /// Deletes the records before `end`, whose outline consists of these `blocks`. Their files and objects remain to be removed.
    pub(crate) fn delete_before(&self, end: LogIndex, blocks: &[LogRecord]) -> io::Result<()> {
        self.kept_outline.replace(blocks, end)?;
        self.catalog.forget_before(end);
        Ok(())
    }

    /// Removes the objects with the records before `end`. Returns whether the archiver has also removed all history that the node has dropped.
    pub(crate) fn erase_before(&self, end: Option<LogIndex>) -> io::Result<bool> {
        if !self.is_begun() {
            return Ok(true);
        }
        self.claim()?;
        if let Some(end) = end {
            self.remove_objects_before(end).inspect_err(|error| self.link.note_failure(error))?;
        }
        Ok(self.history.state().obsolete.is_empty())
    }

    fn remove_objects_before(&self, end: LogIndex) -> io::Result<()> {
        // Later uploads see the deletion.
        drop(self.uploading.lock());
        let objects = self.link.objects()?;
        // The list also has what a crash has kept out of the catalog.
        for (name, _) in objects.list(FOLDER)? {
            let file = name.strip_prefix(FOLDER).and_then(|rest| rest.strip_prefix('/')).unwrap_or_default();
            if parse_file_name(&file.replace(".index", ".chunk")).is_some_and(|first_index| first_index < end) {
                objects.delete(&name).map_err(|error| io::Error::other(format!("cannot delete {name}: {error}")))?;
            }
        }
        self.catalog.forget_before(end);
        Ok(())
    }
}

const FOLDER: &str = "ledger";
