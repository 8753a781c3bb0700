//! The flat path: a faster way to the results of [abridging](super::Adapter::abridge) and [expanding](super::Adapter::expand).
//!
//! ```text
//!             before, on any thread    on the executor                     afterwards, on another thread
//! leader      decode and hash calls    execute, write notes and records    derive the indexes
//! follower                             apply the notes to the state        derive the records and the indexes
//! ```
//! The ordinary methods of the adapter define the results, and this path must give the same bytes. The worker does not compare
//! them, so an adapter needs a differential test. For that reason, this interface is internal, and may change in any release.

use std::any::Any;
use std::ops::Range;

use bytes::Bytes;
use synod_kv::{Append, Appended, Derivation, EncodedWriteSet, Key, MapName, Tx, WriteSet};
use synod_types::{ActorId, Seqno};

use super::{BlockEnv, CallContext, Reply};
use crate::threads::Threads;

/// An adapter with a flat path. The worker uses it only in packed blocks.
pub trait FlatAdapter {
    /// The function that prepares this adapter's calls.
    fn preparer(&self) -> Preparer;

    /// Like [`Adapter::execute`](super::Adapter::execute). A call that writes also fills the empty `draft`. The ledger then
    /// stores its reply without body and claims.
    fn execute_flat(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, call: &Prepared, draft: &mut Draft)
    -> Reply;

    /// Like [`Adapter::close`](super::Adapter::close), but writes only what abridging would keep. `None` if that is everything.
    fn close_flat(&mut self, tx: &mut Tx<'_>, block: &BlockEnv, threads: Option<&dyn Threads>) -> Option<FlatClosing>;

    /// Expands all notes in the block of another node. With `None`, the worker expands them one by one.
    ///
    /// The leader may lie. The result must be `None` unless each note would expand, within the limits of a write set and a block.
    fn expand_block<'c>(&self, calls: &'c [NotedCall], closing_note: &[u8]) -> Option<FlatBlock<'c>>;
}

/// Does the work of a call that needs no state. With `None`, the call takes the ordinary path.
pub type Preparer = fn(input: &Bytes) -> Option<Prepared>;

/// A call in the form that its adapter prefers.
pub type Prepared = Box<dyn Any + Send + Sync>;

/// What a call leaves beside the writes in its transaction. The calls of a block share its buffers.
///
/// A call may [append](Append) one entry to each append-only map to which its transaction does not write.
#[derive(Default)]
pub struct Draft {
    /// See [`Abridged::kept`](super::Abridged::kept).
    pub kept: WriteSet,
    /// See [`Abridged::note`](super::Abridged::note).
    pub note: Vec<u8>,
    /// The appended entries, each with the place of its value in `values`.
    entries: Vec<(MapName, Key, Range<usize>)>,
    values: Vec<u8>,
}

/// The abridged end of a block.
pub struct FlatClosing {
    /// See [`Abridged::note`](super::Abridged::note).
    pub note: Vec<u8>,
    /// Adds what the note stands for.
    pub derivation: Derivation,
}

/// A call in the block of another node.
pub struct NotedCall {
    /// Its transaction.
    pub seqno: Seqno,
    /// The actor that sent it.
    pub actor: ActorId,
    /// Its input.
    pub input: Bytes,
    /// Its note.
    pub note: Bytes,
}

/// What the notes of a block stand for.
pub struct FlatBlock<'c> {
    /// The writes to each ordinary map, in order. No call writes a key twice.
    pub writes: Vec<(MapName, Vec<NotedWrite<'c>>)>,
    /// The append-only maps to which `derive` writes.
    pub derived_maps: Vec<MapName>,
    /// Gets the same calls again.
    pub derive: DeriveFromCalls,
}

/// A [`Derivation`] that borrows the calls of its block.
pub type DeriveFromCalls = Box<dyn FnOnce(&[NotedCall], &mut Appended) + Send>;

/// A write in a note.
pub struct NotedWrite<'c> {
    /// The transaction of its call.
    pub seqno: Seqno,
    /// The key.
    pub key: Key,
    /// The new value, or `None` for a removal.
    pub value: Option<&'c [u8]>,
}

impl Append for Draft {
    fn append(&mut self, map: &MapName, key: &[u8], write_value: impl FnOnce(&mut Vec<u8>)) {
        let start = self.values.len();
        write_value(&mut self.values);
        self.entries.push((map.clone(), key.into(), start..self.values.len()));
    }
}

impl Draft {
    pub(crate) fn clear(&mut self) {
        self.kept = WriteSet::default();
        self.note.clear();
        self.entries.clear();
        self.values.clear();
    }

    /// The map, the key and the value of each appended entry.
    pub(crate) fn appended(&self) -> impl Iterator<Item = (&MapName, &[u8], &[u8])> {
        self.entries.iter().map(|(map, key, value)| (map, key.as_slice(), &self.values[value.clone()]))
    }

    /// The bytes that the appended entries would add to the call's write set. Budgets and quotas count them.
    pub(crate) fn appended_size(&self) -> usize {
        self.appended().map(|(map, key, value)| EncodedWriteSet::size_of_map(map, &[(key, value)])).sum()
    }
}
