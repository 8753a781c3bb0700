//! Chunk files: the format of log records on disk.
//!
//! A ledger directory contains files named by [`file_name`]. Each starts with a [`FileHeader`], followed by one
//! record per log index without gaps. Files are appended to, never preallocated, and truncated only when a new leader
//! replaces records.
//!
//! ```text
//! file    64 B header: "SYNODLOG", version u16, 6 zeros, first index u64, network 32 B, 4 zeros, CRC u32
//! record  48 B header: "SYNR", payload size u32, index u64, view u64, first seqno u64, count u32, kind u8,
//!                      3 zeros, payload CRC u32, header CRC u32
//!         the payload, then "END\n"
//! ```
//! Integers are little-endian; CRCs are CRC-32C over the bytes before them (the payload's over the payload).
//!
//! # Torn or damaged?
//! A crash may leave the last write incomplete: the file ends early, or in zeros where data had not reached the disk.
//! This is [`Tail::Torn`]. The write was never acknowledged, so it is truncated. Any other mismatch is [`Damage`],
//! and never truncated silently. Two CRCs and the end mark distinguish the cases. A wrong length does not look like a
//! short file, because the header has its own CRC. One changed byte does not make a complete record look like a tail
//! of zeros, because it cannot clear the end mark. CRCs detect accidents; the ledger's signatures detect deliberate
//! changes.

mod format;
mod scan;

pub use format::{
    FILE_HEADER_SIZE, FileHeader, RECORD_OVERHEAD, START_SIZE, append_record, file_name, parse_file_name,
};
pub use scan::{Damage, DamageReason, Placed, Scan, Tail, find_record, read_record, read_start};
