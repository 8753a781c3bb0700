//! The outline of each chunk file in a bucket, so that a recovery need not download the file to find its governance blocks.
//!
//! ```text
//! ledger_<first index>.<size of the chunk file>.outline = (the size of a record u32, the record as in a chunk file)*
//! ```
//! An outline is only a cache. Without a usable one, a reader scans the chunk file. The reader verifies the blocks in either case.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use synod_enclave::{Outline, OutlineSource};
use synod_host::SealedKind;
use synod_ledger::SealedBlock;
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::{append_record, file_name, read_record};
use synod_types::{Decode, Decoder, Encoder, LogIndex, Untrusted};

use super::chunks::ChunkFile;
use super::deleted::{DeletedPart, check_kept};
use super::folder::{Folder, Listing};
use super::versions;

/// The end of the files' names.
pub const SUFFIX: &str = ".outline";

/// The name of the outline of the chunk file that begins at `first_index`, while that has `size` bytes.
pub fn name(first_index: LogIndex, size: u64) -> String {
    format!("{}.{size}{SUFFIX}", file_name(first_index).trim_end_matches(".chunk"))
}

/// The outline of a chunk file with these `records`.
pub fn encode(records: &[LogRecord]) -> Vec<u8> {
    let mut out = Encoder::default();
    for record in records.iter().filter(|record| is_in_outline(record)) {
        let mut bytes = Vec::new();
        append_record(record, &mut bytes);
        out.bytes(&bytes);
    }
    out.finish()
}

fn decode(bytes: &Bytes) -> Option<Vec<LogRecord>> {
    let mut input = Decoder::new(bytes);
    let mut records = Vec::new();
    while !input.rest().is_empty() {
        records.push(read_record(&bytes.slice_ref(input.bytes(usize::MAX).ok()?)).ok()?);
    }
    Some(records)
}

/// Whether `record` is a block of the outline after the genesis block.
pub fn is_in_outline(record: &LogRecord) -> bool {
    let is_later_block = record.kind == EntryKind::Block && record.index > GENESIS;
    is_later_block && SealedBlock::from_shared(&record.payload).is_ok_and(|block| block.header.kind.is_in_outline())
}

/// Reads the outline of the backup in a bucket, as [`synod_host::RecordReader::outline`] reads that of a directory.
pub(super) fn source(folder: &Folder, listing: &Listing) -> io::Result<OutlineSource> {
    let with_outline = |chunk: ChunkFile| {
        let outline_size = listing.get(&name(chunk.first_index, chunk.size)).copied();
        (chunk, outline_size)
    };
    let chunks: Vec<_> = ChunkFile::listed(folder, listing).into_iter().map(with_outline).collect();
    let deleted_end = DeletedPart::end_in(listing);
    let kept_outlines = versions::files(folder, listing, SealedKind::Outline)?;
    let folder = folder.clone();
    Ok(Arc::new(move |needed, bytes_min| {
        check_kept(needed, deleted_end)?;
        let mut chunks = chunks[..chunks.partition_point(|(chunk, _)| chunk.first_index <= needed)].to_vec();
        // The outline ends with the first record of a file, which must be a block.
        let last = loop {
            let Some((chunk, _)) = chunks.pop().filter(|(chunk, _)| chunk.first_index > GENESIS.next()) else {
                return Ok(None);
            };
            if let Some(first) = chunk.records()?.next().filter(|first| first.kind == EntryKind::Block) {
                break first;
            }
        };
        let size = chunks.iter().fold(0, |sum: u64, (chunk, _)| sum.saturating_add(chunk.size));
        if deleted_end.is_none() && size <= bytes_min {
            return Ok(None);
        }
        // The stored outline of the first file may be from before the deletion.
        chunks.retain(|(chunk, _)| Some(chunk.first_index) >= deleted_end);
        let kept = DeletedPart::read(Arc::clone(&kept_outlines))?.map(|deleted| Ok(deleted.blocks));
        let folder = folder.clone();
        let parts = chunks.into_iter().map(move |(chunk, outline_size)| read(&folder, &chunk, outline_size));
        let parts = kept.into_iter().chain(parts).chain([Ok(vec![last])]);
        let parts = parts.map(|part| Ok(part?.into_iter().map(Untrusted::new).collect()));
        Ok(Some(Box::new(parts) as Outline))
    }))
}

/// The outline of one `chunk`. `outline_size` is that of the stored one.
fn read(folder: &Folder, chunk: &ChunkFile, outline_size: Option<u64>) -> io::Result<Vec<LogRecord>> {
    let stored = outline_size.map(|size| folder.read(&name(chunk.first_index, chunk.size), 0..size)).transpose()?;
    if let Some(records) = stored.as_ref().and_then(decode) {
        return Ok(records);
    }
    // Otherwise, each record would keep the whole file in memory.
    let detached = |record: LogRecord| LogRecord { payload: Bytes::copy_from_slice(&record.payload), ..record };
    Ok(chunk.records()?.filter(is_in_outline).map(detached).collect())
}

const GENESIS: LogIndex = LogIndex(1);
