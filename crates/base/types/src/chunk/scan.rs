//! Reads chunk files, and distinguishes torn tails from damage.

use bytes::Bytes;

use crate::boundary::LogRecord;
use crate::{LogIndex, Seqno};

use super::format::{
    FILE_HEADER_SIZE, FileHeader, RECORD_HEADER_SIZE, RECORD_MAGIC, RECORD_OVERHEAD, RecordHeader, START_SIZE,
};

/// An iterator over the records of a chunk file.
///
/// ```
/// use bytes::Bytes;
/// use synod_types::boundary::{EntryKind, LogRecord};
/// use synod_types::chunk::{FileHeader, Scan, Tail, append_record};
/// use synod_types::{Digest, LogIndex, Seqno, View};
///
/// let record = LogRecord {
///     index: LogIndex(7),
///     view: View(2),
///     kind: EntryKind::Block,
///     first_seqno: Seqno(5),
///     count: 1,
///     payload: Bytes::from_static(b"sealed"),
/// };
/// let mut file = FileHeader { network: Digest([9; 32]), first_index: LogIndex(7) }.to_bytes().to_vec();
/// append_record(&record, &mut file);
/// let whole = file.len();
/// file.extend_from_slice(b"SYNR"); // a write that a crash cut short
///
/// let mut scan = Scan::new(Bytes::from(file))?;
/// assert_eq!(scan.next().expect("one record is there")?.record, record);
/// assert!(scan.next().is_none());
/// assert_eq!(scan.tail(), Tail::Torn { offset: whole });
/// # Ok::<(), synod_types::chunk::Damage>(())
/// ```
#[derive(Debug)]
pub struct Scan {
    file: Bytes,
    header: Option<FileHeader>,
    next_index: LogIndex,
    offset: usize,
    tail: Tail,
}

/// A record and its position in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed {
    /// The offset of the record's first byte.
    pub offset: usize,
    /// Its size in bytes.
    pub size: usize,
    /// The record.
    pub record: LogRecord,
}

/// The end of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tail {
    /// The file ends with a complete record, or after its header.
    Whole,
    /// The file ends with an incomplete write, which must be truncated.
    Torn {
        /// The offset after the last complete record.
        offset: usize,
    },
}

/// Bytes that are neither a record nor a torn tail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("damaged at byte {offset} (within {size} bytes): {reason}")]
pub struct Damage {
    /// The offset of the damaged header, payload or end mark.
    pub offset: usize,
    /// Its size in bytes.
    pub size: usize,
    /// The kind of damage.
    pub reason: DamageReason,
}

/// Kinds of damage in a chunk file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DamageReason {
    /// The file does not start with the magic bytes.
    #[error("not a chunk file")]
    NotAChunkFile,
    /// The version of the file format is not supported.
    #[error("chunk file version {version} is not supported")]
    VersionUnknown {
        /// The version in the file.
        version: u16,
    },
    /// The CRC of a header does not match.
    #[error("header changed after it was written")]
    HeaderChanged,
    /// The CRC of a header matches, but a field has an invalid value.
    #[error("header contains an invalid value")]
    HeaderFieldNotAllowed,
    /// The CRC of a payload does not match.
    #[error("payload changed after it was written")]
    PayloadChanged,
    /// The end mark is missing.
    #[error("end mark changed after it was written")]
    EndMarkChanged,
    /// The record is out of order.
    #[error("found record {found} instead of {expected}")]
    IndexOutOfOrder {
        /// The expected index.
        expected: LogIndex,
        /// The index found.
        found: LogIndex,
    },
}

impl Scan {
    /// Starts at the beginning of `file`.
    ///
    /// # Errors
    /// If the file header is damaged.
    pub fn new(file: Bytes) -> Result<Self, Damage> {
        let mut scan =
            Self { file, header: None, next_index: LogIndex(0), offset: FILE_HEADER_SIZE, tail: Tail::Whole };
        let Some(bytes) = scan.file.first_chunk() else {
            scan.tear(0);
            return Ok(scan);
        };
        match FileHeader::parse(bytes) {
            Ok(header) => {
                scan.header = Some(header);
                scan.next_index = header.first_index;
            }
            Err(_) if scan.ends_in_zeros_from_within(FILE_HEADER_SIZE) => scan.tear(0),
            Err(reason) => return Err(Damage { offset: 0, size: FILE_HEADER_SIZE, reason }),
        }
        Ok(scan)
    }

    /// The file's header; `None` if the file is shorter than a header.
    pub const fn header(&self) -> Option<&FileHeader> {
        self.header.as_ref()
    }

    /// The index of the record after the last one read.
    pub const fn next_index(&self) -> LogIndex {
        self.next_index
    }

    /// The end of the file. Valid after the last record was read.
    pub const fn tail(&self) -> Tail {
        self.tail
    }

    fn tear(&mut self, offset: usize) {
        self.tail = Tail::Torn { offset };
        self.offset = self.file.len();
    }

    /// Whether the file ends in at least two zeros that start before `end`.
    ///
    /// A complete file ends with an end mark, so a single changed byte cannot cause this.
    fn ends_in_zeros_from_within(&self, end: usize) -> bool {
        let zeros = self.file.iter().rev().take_while(|byte| **byte == 0).count();
        zeros >= 2 && self.file.len() - zeros < end
    }

    /// Reads the next record; `None` if it is torn.
    fn read(&mut self) -> Result<Option<Placed>, Damage> {
        let start = self.offset;
        let Some(header) = self.file[start..].first_chunk::<RECORD_HEADER_SIZE>() else { return Ok(None) };
        let payload_at = start + RECORD_HEADER_SIZE;
        let header = match RecordHeader::parse(header) {
            Ok(header) => header,
            Err(_) if self.ends_in_zeros_from_within(payload_at) => return Ok(None),
            Err(reason) => return Err(Damage { offset: start, size: RECORD_HEADER_SIZE, reason }),
        };
        let size = RECORD_OVERHEAD + header.payload_size;
        let Some(body) = self.file.get(payload_at..start + size) else { return Ok(None) };
        let (payload, end) = body.split_at(header.payload_size);
        if let Err(reason) = header.check_payload(payload, end) {
            if self.ends_in_zeros_from_within(start + size) {
                return Ok(None);
            }
            return Err(Damage { offset: payload_at, size: body.len(), reason });
        }
        if header.index != self.next_index {
            let reason = DamageReason::IndexOutOfOrder { expected: self.next_index, found: header.index };
            return Err(Damage { offset: start, size: RECORD_HEADER_SIZE, reason });
        }
        let payload = self.file.slice(payload_at..payload_at + header.payload_size);
        self.offset = start + size;
        self.next_index = header.index.next();
        Ok(Some(Placed { offset: start, size, record: header.into_record(payload) }))
    }
}

impl Iterator for Scan {
    type Item = Result<Placed, Damage>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.offset >= self.file.len() {
            return None;
        }
        let read = self.read();
        match read {
            Ok(Some(_)) => {}
            Ok(None) => self.tear(self.offset),
            Err(_) => self.offset = self.file.len(),
        }
        read.transpose()
    }
}

/// Decodes the one record in `bytes`, which was read at an indexed offset.
///
/// # Errors
/// If `bytes` is anything else.
pub fn read_record(bytes: &Bytes) -> Result<LogRecord, Damage> {
    let changed = |size, reason| Damage { offset: 0, size, reason };
    let Some(header) = bytes.first_chunk() else {
        return Err(changed(bytes.len(), DamageReason::HeaderChanged));
    };
    let header = RecordHeader::parse(header).map_err(|reason| changed(RECORD_HEADER_SIZE, reason))?;
    let payload_end = RECORD_HEADER_SIZE + header.payload_size;
    if bytes.len() != RECORD_OVERHEAD + header.payload_size {
        return Err(changed(bytes.len(), DamageReason::PayloadChanged));
    }
    let payload = bytes.slice(RECORD_HEADER_SIZE..payload_end);
    header.check_payload(&payload, &bytes[payload_end..]).map_err(|reason| changed(bytes.len(), reason))?;
    Ok(header.into_record(payload))
}

/// The first intact record that begins at or after the offset `from`. Unlike [`Scan`], this continues behind damage.
pub fn find_record(file: &Bytes, from: usize) -> Option<Placed> {
    for offset in from..file.len() {
        let Some(header) = file[offset..].first_chunk::<RECORD_HEADER_SIZE>() else { break };
        if !header.starts_with(RECORD_MAGIC) {
            continue;
        }
        let Ok(header) = RecordHeader::parse(header) else { continue };
        let size = RECORD_OVERHEAD + header.payload_size;
        if offset + size > file.len() {
            continue;
        }
        if let Ok(record) = read_record(&file.slice(offset..offset + size)) {
            return Some(Placed { offset, size, record });
        }
    }
    None
}

/// The header of a file and the first seqno of its first record, from the first [`START_SIZE`] bytes.
///
/// # Errors
/// If a header is damaged.
pub fn read_start(bytes: &[u8; START_SIZE]) -> Result<(FileHeader, Seqno), Damage> {
    let (file, record) = bytes.split_at(FILE_HEADER_SIZE);
    let file = file.first_chunk().expect("split at the size of a file header");
    let file = FileHeader::parse(file).map_err(|reason| Damage { offset: 0, size: FILE_HEADER_SIZE, reason })?;
    let record = record.first_chunk().expect("the rest has the size of a record header");
    let damage = |reason| Damage { offset: FILE_HEADER_SIZE, size: RECORD_HEADER_SIZE, reason };
    let record = RecordHeader::parse(record).map_err(damage)?;
    if record.index != file.first_index {
        return Err(damage(DamageReason::IndexOutOfOrder { expected: file.first_index, found: record.index }));
    }
    Ok((file, record.first_seqno))
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
