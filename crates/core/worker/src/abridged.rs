//! Abridged write sets: a packed block leaves out the writes that an adapter can derive again.
//!
//! ```text
//! worker.abridged.<adapter>    0: the input of the call    1: the note for the call    2: the note for the end of the block
//! ```
//! The input takes no space, because a block stores it only once. The leader expands each note, and uses it only if that restores the result.
//! The [flat path](crate::flat) skips that check.

use std::sync::LazyLock;

use synod_kv::{EncodedWriteSet, State, Tx, WriteSet};
use synod_types::limits::VALUE_BYTES_MAX;

use crate::flat::Draft;
use crate::slot::Slot;
use crate::{Abridged, AbridgedCall, Adapter, Reply};

pub const INPUT: [u8; 1] = [0];
pub const CALL_NOTE: [u8; 1] = [1];
pub const CLOSING_NOTE: [u8; 1] = [2];

/// A shorter form of the `writes` and the `reply` of `call`.
pub fn abridge_call(
    slot: &Slot,
    call: AbridgedCall<'_>,
    writes: &WriteSet,
    reply: &Reply,
) -> Option<(WriteSet, Reply)> {
    let (notes, mut short) = (slot.notes.as_ref().filter(|_| call.input.len() <= VALUE_BYTES_MAX)?, reply.clone());
    let Abridged { mut kept, note } = slot.adapter.abridge(call.input, writes, &mut short)?;
    let mut restored = short.clone();
    let expanded = restore_call(&*slot.adapter, kept.clone(), (call, &note), &mut restored)?;
    if (&expanded, &restored) != (writes, reply) || note.len() > VALUE_BYTES_MAX {
        return None;
    }
    kept.put(notes, INPUT, call.input);
    kept.put(notes, CALL_NOTE, note);
    (kept.encoded_size() < writes.encoded_size()).then_some((kept, short))
}

/// Like [`abridge_call`], for a call that has filled `draft`. All its writes would take `whole_size` bytes.
pub fn abridge_draft(slot: &Slot, input: &[u8], draft: &Draft, whole_size: usize) -> Option<EncodedWriteSet> {
    let notes = slot.notes.as_ref().filter(|_| !draft.note.is_empty())?;
    let mut stored = EncodedWriteSet::of_map(notes, &[(&INPUT, input), (&CALL_NOTE, &draft.note)])?;
    if !draft.kept.is_empty() {
        merge(&mut stored, draft.kept.clone());
    }
    (stored.bytes().len() < whole_size).then_some(stored)
}

/// Adds `later` writes to those of a transaction.
pub fn merge(writes: &mut EncodedWriteSet, later: WriteSet) {
    let mut merged = WriteSet::from(&*writes);
    merged.merge(later);
    *writes = (&merged).into();
}

/// A shorter form of the `writes` of [`Adapter::close`] on `tip`.
pub fn abridge_closing(slot: &Slot, tip: &State, writes: &WriteSet) -> Option<WriteSet> {
    let notes = slot.notes.as_ref()?;
    let Abridged { mut kept, note } = slot.adapter.abridge_closing(writes)?;
    if restore_closing(&*slot.adapter, tip, kept.clone(), &note)? != *writes || note.len() > VALUE_BYTES_MAX {
        return None;
    }
    kept.put(notes, CLOSING_NOTE, note);
    (kept.encoded_size() < writes.encoded_size()).then_some(kept)
}

/// The writes of a call, from its note and those that were `kept`.
pub fn restore_call(
    adapter: &dyn Adapter,
    kept: WriteSet,
    (call, note): (AbridgedCall<'_>, &[u8]),
    reply: &mut Reply,
) -> Option<WriteSet> {
    static EMPTY: LazyLock<State> = LazyLock::new(State::default);
    let mut tx = Tx::new(&EMPTY);
    adapter.expand(&mut tx, &call, note, reply)?;
    // What the end of the block has written replaces the writes of its last call.
    let mut writes = tx.into_write_set();
    writes.merge(kept);
    Some(writes)
}

/// The writes of a closing adapter, from its note and those that were `kept`.
pub fn restore_closing(adapter: &dyn Adapter, tip: &State, kept: WriteSet, note: &[u8]) -> Option<WriteSet> {
    let appended = tip.appended_in_block();
    let mut tx = Tx::resume(&appended, kept);
    adapter.expand_closing(&mut tx, note)?;
    Some(tx.into_write_set())
}
