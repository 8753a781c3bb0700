//! The writes to the bucket that the archiver shares with the thread that [fills a gap](crate::ledger).

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use synod_types::boundary::LogRecord;
use synod_types::chunk::append_record;
use synod_types::{Encoder, LogIndex, Seqno};

use super::catalog::{Entry, FileEntry};
use super::journal::{copied_pages, page_name};
use super::link::put_checked;
use super::{Archive, ArchivedFile, chunk_name, history, index_name, ownership};

/// A file of the ledger that no longer grows, as it goes to the bucket.
pub struct ClosedFile {
    pub bytes: Bytes,
    /// Its stored index.
    pub index: Bytes,
    pub outline: Vec<LogRecord>,
    pub first_index: LogIndex,
    pub next_index: LogIndex,
    pub first_seqno: Seqno,
    pub next_seqno: Seqno,
}

impl Archive {
    /// Checks that the bucket responds and is this node's own, or claims an unused one. Every other write comes after this.
    pub(crate) fn check_owner(&self) -> io::Result<()> {
        let objects = &**self.link.objects()?;
        let mut copied_pages = self.copied_pages.lock();
        if copied_pages.is_some() {
            return ownership::check(objects, &self.catalog);
        }
        let copied = ownership::claim(objects, &self.catalog, self.archived_bytes() > 0)?;
        // A crash may have left objects that the catalog never had, or has forgotten.
        let listed = objects.list(history::FOLDER)?;
        self.history.state().obsolete.extend(listed.into_iter().map(|(name, _)| name));
        *copied_pages = Some(copied);
        Ok(())
    }

    /// The size of the ledger and the history in the bucket.
    pub(crate) fn archived_bytes(&self) -> u64 {
        self.catalog.ledger_bytes() + self.history.state().archived_bytes()
    }

    /// Uploads a file of the ledger with its index. Returns its entry for the catalog.
    pub(crate) fn upload(&self, file: ClosedFile) -> io::Result<FileEntry> {
        let ClosedFile { bytes, index, outline, first_index, next_index, first_seqno, next_seqno } = file;
        let objects = &**self.link.objects()?;
        let _uploading = self.uploading.lock();
        if self.kept_outline.covers(first_index) {
            return Err(io::Error::other("the file was deleted meanwhile"));
        }
        put_checked(objects, &index_name(first_index), &index)?;
        put_checked(objects, &chunk_name(first_index), &bytes)?;
        let mut encoded = Encoder::default();
        for record in &outline {
            let mut stored = Vec::new();
            append_record(record, &mut stored);
            encoded.bytes(&stored);
        }
        let size = bytes.len() as u64;
        Ok(FileEntry { first_index, next_index, first_seqno, next_seqno, size, outline: encoded.finish().into() })
    }

    /// Brings the bucket's copy of the catalog up to date.
    pub(crate) fn copy_catalog(&self) -> io::Result<()> {
        let objects = &**self.link.objects()?;
        let mut copied = self.copied_pages.lock();
        let copied = copied.as_mut().expect("the owner was checked first");
        let journal = self.catalog.journal();
        let current = journal.numbers();
        let new = current.iter().filter(|number| !copied.contains(number));
        let new: Vec<(u64, Bytes)> =
            new.map(|number| Ok((*number, journal.file(*number)?))).collect::<io::Result<_>>()?;
        drop(journal);
        for (number, file) in new {
            put_checked(objects, &page_name(number), &file)?;
            copied.insert(number);
        }
        for number in Vec::from_iter(copied.iter().copied().filter(|number| !current.contains(number))) {
            objects.delete(&page_name(number))?;
            copied.remove(&number);
        }
        Ok(())
    }

    /// Checks that the bucket responds, and is unused or this node's own, with all its files of the ledger. Writes nothing.
    ///
    /// # Errors
    /// If not.
    pub fn probe(&self) -> io::Result<()> {
        let objects = &**self.link.objects()?;
        if !ownership::is_claimed(objects, &self.catalog, self.archived_bytes() > 0)? {
            return Ok(());
        }
        ownership::check_catalog_is_current(&self.catalog, &copied_pages(objects)?)?;
        let sizes = BTreeMap::from_iter(objects.list("ledger")?);
        for file in self.ledger_files() {
            let name = chunk_name(file.first_index);
            match sizes.get(&name) {
                None => return Err(io::Error::other(format!("the bucket lacks {name}"))),
                Some(size) if *size != file.size => {
                    return Err(io::Error::other(format!("the bucket has {name} with a wrong size")));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Whether `node.toml` names a bucket.
    pub(crate) fn has_bucket(&self) -> bool {
        self.link.objects().is_ok()
    }

    /// Prepares the bucket for the files of a gap.
    pub(crate) fn claim(&self) -> io::Result<()> {
        self.alerting(self.check_owner())
    }

    /// The last file of the open gap that has arrived.
    pub(crate) fn last_gap_file(&self) -> Option<ArchivedFile> {
        self.catalog.gap().last().copied()
    }

    /// The first file of the open gap that ends after the record at `index`.
    pub(crate) fn gap_file_with(&self, index: LogIndex) -> Option<ArchivedFile> {
        let files = self.catalog.gap();
        files.get(files.partition_point(|file| file.next_index <= index)).copied()
    }

    /// Uploads the next file of the open gap.
    pub(crate) fn add_gap_file(&self, file: ClosedFile) -> io::Result<()> {
        self.alerting(self.upload(file).and_then(|file| self.catalog.add(&Entry::GapFile(file))))
    }

    /// Removes the files of the open gap that begin at or after `from`.
    pub(crate) fn truncate_gap(&self, from: LogIndex) -> io::Result<()> {
        let removed =
            Vec::from_iter(self.catalog.gap().iter().map(|file| file.first_index).filter(|first| *first >= from));
        self.catalog.add(&Entry::GapTruncated { from })?;
        let objects = self.link.objects()?;
        // The copy must not name an object that is gone.
        let deleted = self.copy_catalog().and_then(|()| {
            let mut names =
                removed.into_iter().flat_map(|first_index| [chunk_name(first_index), index_name(first_index)]);
            names.try_for_each(|name| objects.delete(&name))
        });
        self.alerting(deleted)
    }

    /// Makes the files of the gap a part of the ledger.
    pub(crate) fn close_gap(&self) -> io::Result<()> {
        self.catalog.add(&Entry::GapClosed)?;
        // The gap is closed in any case, and the archiver copies the catalog too.
        drop(self.alerting(self.copy_catalog()));
        Ok(())
    }

    fn alerting(&self, result: io::Result<()>) -> io::Result<()> {
        result.inspect_err(|error| self.link.note_failure(error))
    }
}
