//! The upload of a ledger whose oldest records are deleted. Their outline comes first, and waits in memory for the first kept record.

use bytes::Bytes;
use synod_host::{FilePart, Host, HostError, KeptOutline};
use synod_types::LogIndex;
use synod_types::boundary::{Append, LogRecord};

use crate::failure::{Failure, Hint};
use crate::ledger_files::DeletedPart;

/// The outline of an upload, as far as it has arrived.
#[derive(Default)]
pub(super) struct UploadedOutline {
    bytes: Vec<u8>,
    /// The outline of the next upload.
    next: Option<DeletedPart>,
    /// The outline of the upload that has begun.
    current: Option<DeletedPart>,
}

impl UploadedOutline {
    /// Adds a part of the outline before the record `end`.
    pub fn add(&mut self, end: LogIndex, part: &FilePart) -> Result<(), Failure> {
        if part.offset == 0 {
            self.bytes.clear();
        }
        if part.file_size > OUTLINE_BYTES_MAX {
            return Err(Failure::new("the outline is too large", "synod ledger verify checks the copy"));
        }
        if part.offset != self.bytes.len() as u64 {
            return Err(Failure::new("this is not the next part of the outline", "run the command again"));
        }
        self.bytes.extend_from_slice(&part.bytes);
        if self.bytes.len() as u64 >= part.file_size {
            let blocks = KeptOutline::blocks_in(&Bytes::from(std::mem::take(&mut self.bytes)));
            let blocks = blocks.filter(|blocks| end > LogIndex(2) && blocks.iter().all(|block| block.index < end));
            let blocks = blocks.ok_or("the outline is damaged").hint("synod ledger verify checks the copy")?;
            self.next = Some(DeletedPart { end, blocks });
        }
        Ok(())
    }

    /// Notes that an upload begins with its first file. Only an outline that has arrived since the last one belongs to it.
    pub fn begin_upload(&mut self) {
        self.current = self.next.take();
    }

    /// The first record after the deleted part; `None` if the upload has none.
    pub fn end(&self) -> Option<LogIndex> {
        self.current.as_ref().map(|deleted| deleted.end)
    }

    /// Stores an uploaded file that begins at `first`, in place of the records from there on.
    pub fn store(&self, first: LogIndex, mut records: Vec<LogRecord>, host: &mut Host) -> Result<(), HostError> {
        let Some(deleted) = self.current.as_ref().filter(|deleted| first <= deleted.end) else {
            return replace_from(first, records, host);
        };
        // An earlier attempt has stored the outline, and the two records around it.
        let is_repeated = host.deleted_end().is_some();
        if first == LogIndex(1) && !is_repeated {
            // A backup may not have cut its first file down to the genesis block yet.
            records.truncate(1);
            return replace_from(first, records, host);
        }
        if first < deleted.end || records.is_empty() {
            return Ok(());
        }
        let first_kept = records.remove(0);
        if !is_repeated {
            host.begin_after_deleted(&deleted.blocks, &first_kept)?;
        }
        replace_from(first.next(), records, host)
    }
}

fn replace_from(first: LogIndex, records: Vec<LogRecord>, host: &mut Host) -> Result<(), HostError> {
    let is_stored = host.next_index().is_some_and(|next| first < next);
    host.write(&Append { truncate_from: is_stored.then_some(first), records, ..Append::default() })
}

/// The largest outline that a node keeps in memory. A governance block has a few kilobytes.
const OUTLINE_BYTES_MAX: u64 = 4 << 30;
