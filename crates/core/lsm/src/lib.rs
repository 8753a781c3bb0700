//! The older entries of append-only maps, in sorted files on the untrusted host: a log-structured merge tree (O'Neil et al.,
//! 1996).
//!
//! [`Store`] writes each full generation of a state to a new file. Four files of one level are merged into one of the next
//! level, so a lookup searches few files. [`SortedFiles`] is the set of files at one time, which is a part of the state.
//!
//! Each file is an immutable B+ tree ([`file`]) of pages, which are [tables](synod_kv::Table). Each page is sealed with a key of
//! the file. The keys and the roots are in the manifest, which is a part of the node's snapshots. So the host cannot change,
//! exchange or omit entries.

mod copy;
mod file;
mod files;
mod sequence;
mod store;

pub use copy::{CopyPart, FilesCopy};
pub use files::{CACHE_BYTES, SortedFiles};
pub use sequence::{SequenceWriter, read_sequence};
pub use store::{Latest, ManifestRefused, Snapshots, Store};
