//! A copy of a ledger that grows at its end. Only a [deletion](super::deletion) removes its oldest records.
//!
//! Each block covers all earlier records with its chain digest. So a source that has one of the copy's committed blocks has all
//! records before it, and only the copy's last files are compared. New records are appended to the copy's own bytes, and each
//! change replaces or removes one file: after a crash, the copy is a ledger with everything that it knew as committed.
//!
//! A new leader may have replaced records at the end. The copy cannot prove that they were never committed, so it keeps them in a
//! file beside the ledger.

use std::io;
use std::path::PathBuf;

use bytes::Bytes;
use synod_daemon::ledger_files::{ChunkFile, PendingDeletion, outlines};
use synod_ledger::SealedBlock;
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::{Damage, FileHeader, Scan, append_record, file_name};
use synod_types::{Decode, Digest, LogIndex, Seqno, TxId, View};

use super::chunk_writes;
use super::target::Target;

/// The complete records of one file.
#[derive(Clone)]
pub struct Chunk {
    /// The file's header.
    pub header: FileHeader,
    /// The records.
    pub records: Vec<LogRecord>,
}

/// Why a file has no usable records.
#[derive(Debug)]
pub enum Unusable {
    /// The system cannot read it.
    Unreadable(io::Error),
    /// It is damaged, or changed while it was read.
    Damaged(Damage),
    /// It ends within its header.
    NoHeader,
    /// The next file does not continue it.
    Gap,
}

impl Chunk {
    /// Reads a file, without an incomplete write at its end.
    pub fn read(file: &ChunkFile) -> Result<Self, Unusable> {
        Self::parse(file.read().map_err(Unusable::Unreadable)?)
    }

    /// Like [`Self::read`], for the content of a file.
    pub fn parse(file: Bytes) -> Result<Self, Unusable> {
        let scan = Scan::new(file).map_err(Unusable::Damaged)?;
        let header = *scan.header().ok_or(Unusable::NoHeader)?;
        let records = scan.map(|placed| placed.map(|placed| placed.record)).collect::<Result<_, _>>();
        Ok(Self { header, records: records.map_err(Unusable::Damaged)? })
    }

    /// The index after its last record.
    pub fn next_index(&self) -> LogIndex {
        self.records.last().map_or(self.header.first_index, |last| last.index.next())
    }

    /// The content of its file.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.header.to_bytes().to_vec();
        self.records.iter().for_each(|record| append_record(record, &mut bytes));
        bytes
    }
}

/// Why a source may not change the copy.
#[derive(Debug)]
pub enum Refused {
    /// The copy belongs to this other network.
    OtherNetwork(Digest),
    /// The source has another record at this index, and the copy's is committed.
    OtherHistory(LogIndex),
    /// The source has another record at this index, and no later view.
    NotNewer(LogIndex),
    /// The copy is not writable.
    Unwritable(io::Error),
}

impl From<io::Error> for Refused {
    fn from(error: io::Error) -> Self {
        Self::Unwritable(error)
    }
}

/// The ledger in a backup.
pub struct Copy<'t> {
    target: &'t Target,
    /// The record from which on it has all others. A deleted part or the end of an older ledger may come before.
    start: LogIndex,
    /// The last files, from one with a committed transaction on. Empty for a new copy.
    end: Vec<Chunk>,
    /// The last transaction that its blocks declare committed.
    committed: Seqno,
    /// Its last transaction.
    pub last: TxId,
    /// The number of files that were written.
    pub files_written: usize,
    /// Their size in bytes.
    pub bytes_written: usize,
    /// The file with the records that the source has replaced, if any.
    pub replaced: Option<PathBuf>,
}

impl<'t> Copy<'t> {
    /// Reads the end of the ledger in `target`.
    pub fn open(target: &'t Target) -> Result<Self, (PathBuf, Unusable)> {
        let detached = PendingDeletion::find(&target.listing()).filter(|pending| pending.is_detached());
        let start = detached.map(|pending| pending.end).or(target.deleted_end()).unwrap_or(LogIndex(1));
        let mut end = Vec::<Chunk>::new();
        let mut committed = Seqno(0);
        for file in files_from(target, start).iter().rev() {
            let chunk = Chunk::read(file).map_err(|why| (file.path.clone(), why))?;
            if end.first().is_some_and(|next| next.header.first_index != chunk.next_index()) {
                return Err((file.path.clone(), Unusable::Gap));
            }
            committed = chunk.records.iter().filter_map(declared_committed).fold(committed, Seqno::max);
            let has_committed = chunk.records.iter().any(|record| record.count > 0 && record.first_seqno <= committed);
            end.insert(0, chunk);
            if has_committed {
                break;
            }
        }
        Ok(Self {
            target,
            start,
            last: end.iter().rev().find_map(last_transaction).unwrap_or_default(),
            end,
            committed,
            files_written: 0,
            bytes_written: 0,
            replaced: None,
        })
    }

    /// Also counts what an `earlier` update in the same command has done.
    pub fn after(mut self, earlier: &Self) -> Self {
        self.files_written += earlier.files_written;
        self.bytes_written += earlier.bytes_written;
        self.replaced = self.replaced.or_else(|| earlier.replaced.clone());
        self
    }

    /// The network, unless the copy is new.
    pub fn network(&self) -> Option<Digest> {
        self.end.first().map(|chunk| chunk.header.network)
    }

    /// The record from which on it has all others.
    pub const fn start(&self) -> LogIndex {
        self.start
    }

    /// Its files from the [start](Self::start) on.
    pub fn files(&self) -> Vec<ChunkFile> {
        files_from(self.target, self.start)
    }

    /// The last transaction that its blocks declared committed when it was opened.
    pub const fn committed(&self) -> Seqno {
        self.committed
    }

    /// The first record that a source must have, unless it has deleted that one.
    pub fn compared_from(&self) -> LogIndex {
        self.end.first().map_or(self.start, |chunk| chunk.header.first_index)
    }

    /// The index after its last record.
    pub fn next_index(&self) -> LogIndex {
        self.end.last().map_or(self.start, Chunk::next_index)
    }

    /// The first record to read from a source whose deleted part has this `end`. `None` if the copy does not reach that far.
    pub fn first_to_compare(&self, end: Option<LogIndex>) -> Option<LogIndex> {
        match end {
            Some(end) if self.compared_from() < end => (end < self.next_index()).then_some(end),
            _ => Some(self.compared_from()),
        }
    }

    /// Adds what is new in the next file of a source whose last record has `source_view`.
    pub fn add(&mut self, source: &Chunk, source_view: View) -> Result<(), Refused> {
        if let Some(own) = self.network().filter(|own| *own != source.header.network) {
            return Err(Refused::OtherNetwork(own));
        }
        let from = self.compared_from();
        let is_new = |record: &LogRecord| record.index >= from && self.record(record.index) != Some(record);
        let Some(first_new) = source.records.iter().position(is_new) else { return Ok(()) };
        let new = &source.records[first_new..];
        if let Some(own) = self.record(new[0].index) {
            // The rule of Raft's elections (dissertation, section 3.6.1): the log whose last entry has the later view is newer.
            let last_view = self.records().next_back().map(|last| last.view);
            // A follower writes a block before it checks the signatures, but writes nothing after one that fails.
            let is_corrected = own.index.next() == self.next_index() && new.len() > 1 && have_same_header(own, &new[0]);
            match last_view {
                _ if own.first_seqno <= self.committed => return Err(Refused::OtherHistory(own.index)),
                Some(last) if last >= source_view && !is_corrected => return Err(Refused::NotNewer(own.index)),
                _ => self.truncate(own.index)?,
            }
        }
        Ok(self.append(source.header, new)?)
    }

    /// Writes a file before the copy's end, of a source that has continued the copy.
    pub fn restore(&mut self, chunk: &Chunk) -> Result<(), Refused> {
        Ok(self.write_chunk(chunk)?)
    }

    fn records(&self) -> impl DoubleEndedIterator<Item = &LogRecord> {
        self.end.iter().flat_map(|chunk| &chunk.records)
    }

    /// The record at `index`, if it is in the last files.
    pub fn record(&self, index: LogIndex) -> Option<&LogRecord> {
        let chunk = self.end.iter().rfind(|chunk| chunk.header.first_index <= index)?;
        chunk.records.get(usize::try_from(index.0 - chunk.header.first_index.0).ok()?)
    }

    /// Moves the records from `index` on out of the ledger.
    pub fn truncate(&mut self, index: LogIndex) -> io::Result<()> {
        let records: Vec<_> = self.records().filter(|record| record.index >= index).cloned().collect();
        let replaced = Chunk { header: FileHeader { first_index: index, ..self.end[0].header }, records }.to_bytes();
        let digest = synod_crypto::sha256(&[&replaced]).to_hex();
        let name = format!("replaced_{index}_{}", &digest[..8]);
        self.target.write(&name, replaced.into())?;
        self.replaced = Some(self.target.place().join(name));
        while let Some(later) = self.end.pop_if(|chunk| chunk.header.first_index >= index) {
            self.target.remove(&file_name(later.header.first_index))?;
        }
        let Some(mut last) = self.end.pop() else { return Ok(()) };
        last.records.retain(|record| record.index < index);
        self.store(last)
    }

    /// Appends records of the source's file with this header. Nodes may begin their files at different records.
    fn append(&mut self, source: FileHeader, new: &[LogRecord]) -> io::Result<()> {
        // A part of the source's file is no larger than a file may be.
        let continued = self.end.pop_if(|last| last.header.first_index >= source.first_index);
        let begun = || Chunk { header: FileHeader { first_index: new[0].index, ..source }, records: Vec::new() };
        let mut chunk = continued.unwrap_or_else(begun);
        chunk.records.extend_from_slice(new);
        // All later records of the source are new, too.
        self.end.clear();
        self.store(chunk)
    }

    /// Writes the copy's last file.
    fn store(&mut self, chunk: Chunk) -> io::Result<()> {
        self.write_chunk(&chunk)?;
        self.end.push(chunk);
        self.last = self.end.iter().rev().find_map(last_transaction).unwrap_or(self.last);
        Ok(())
    }

    fn write_chunk(&mut self, chunk: &Chunk) -> io::Result<()> {
        let bytes = chunk.to_bytes();
        let first_index = chunk.header.first_index;
        let size = bytes.len();
        // It comes first, so that the outline of an earlier file with this name and size cannot outlast that file.
        if self.target.is_bucket() {
            self.target.write(&outlines::name(first_index, size as u64), outlines::encode(&chunk.records).into())?;
        }
        chunk_writes::write(self.target, &file_name(first_index), bytes.into())?;
        self.files_written += 1;
        self.bytes_written += size;
        Ok(())
    }
}

/// The files from the record `start` on, also those that a pending deletion hides from readers.
fn files_from(target: &Target, start: LogIndex) -> Vec<ChunkFile> {
    let mut files = ChunkFile::listed_with_ignored(target.folder(), &target.listing());
    files.retain(|file| file.first_index >= start);
    files
}

fn have_same_header(one: &LogRecord, other: &LogRecord) -> bool {
    let blocks = [one, other].map(|record| SealedBlock::from_shared(&record.payload));
    matches!(blocks, [Ok(one), Ok(other)] if one.header == other.header)
}

fn declared_committed(record: &LogRecord) -> Option<Seqno> {
    let block = (record.kind == EntryKind::Block).then(|| SealedBlock::from_shared(&record.payload))?;
    Some(block.ok()?.header.committed)
}

/// The last transaction in a file.
pub fn last_transaction(chunk: &Chunk) -> Option<TxId> {
    let block = chunk.records.iter().rfind(|record| record.count > 0)?;
    Some(TxId::new(block.view, Seqno(block.first_seqno.0.saturating_add(u64::from(block.count) - 1))))
}
