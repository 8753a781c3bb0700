//! Abridged write sets: a packed block leaves out the writes that an adapter can derive again.
//!
//! ```text
//! worker.abridged.<adapter>    0: the input of the call    1: the note for the call    2: the note for the end of the block
//! ```
//! This map is in write sets, but not in the state. The input takes no space, because a block stores it only once.
//!
//! The leader expands each note, and uses it only if that restores the writes. So a defect of an adapter costs bytes, and not agreement.

use synod_kv::{EncodedWriteSet, MapName, Payer, State, Tx, WriteSet};
use synod_types::limits::VALUE_BYTES_MAX;
use synod_types::{ActorId, Seqno};

use crate::block::{Slot, is_own};
use crate::failure::guard;
use crate::{Abridged, AbridgedCall, Adapter, AdapterKit, Apply, Reply};

/// The names of the maps with notes begin with this, and end with the name of an adapter.
pub const ABRIDGED_PREFIX: &str = "worker.abridged.";

const INPUT: [u8; 1] = [0];
const CALL_NOTE: [u8; 1] = [1];
const CLOSING_NOTE: [u8; 1] = [2];

/// The map with the notes of `adapter`; `None` if its name is too long.
pub fn notes_of(adapter: &str) -> Option<MapName> {
    MapName::new(&[ABRIDGED_PREFIX, adapter].concat()).ok()
}

/// A shorter form of the `writes` of `call`, which is executed on `tip`.
pub fn abridge_call(
    slot: &Slot,
    tip: &State,
    call: AbridgedCall<'_>,
    writes: &WriteSet,
    reply: &mut Reply,
) -> Option<WriteSet> {
    let notes = slot.notes.as_ref().filter(|_| call.input.len() <= VALUE_BYTES_MAX)?;
    let Abridged { mut kept, note } = slot.adapter.abridge(call.input, writes, reply)?;
    let expanded = restore(&*slot.adapter, tip, kept.clone(), Some((call, &note)), None)?;
    if expanded != *writes || note.len() > VALUE_BYTES_MAX {
        return None;
    }
    kept.put(notes, INPUT, call.input);
    kept.put(notes, CALL_NOTE, note);
    (kept.encoded_size() < writes.encoded_size()).then_some(kept)
}

/// A shorter form of the `writes` of [`Adapter::close`] on `tip`.
pub fn abridge_closing(slot: &Slot, tip: &State, writes: &WriteSet) -> Option<WriteSet> {
    let notes = slot.notes.as_ref()?;
    let Abridged { mut kept, note } = slot.adapter.abridge_closing(writes)?;
    if restore(&*slot.adapter, tip, kept.clone(), None, Some(&note))? != *writes || note.len() > VALUE_BYTES_MAX {
        return None;
    }
    kept.put(notes, CLOSING_NOTE, note);
    (kept.encoded_size() < writes.encoded_size()).then_some(kept)
}

/// The writes that the transaction `seqno` stands for, on the state before it.
///
/// `None` if it has no notes, or none that can be expanded. It then applies as it is, and validators convict its leader.
pub fn expand(
    slots: &[Slot],
    tip: &State,
    (seqno, actor): (Seqno, ActorId),
    stored: &EncodedWriteSet,
) -> Option<WriteSet> {
    let adapter = stored.find_map_name(|name| name.strip_prefix(ABRIDGED_PREFIX))?;
    let slot = slots.iter().find(|slot| slot.name == adapter)?;
    let (map, mut kept) = (slot.notes.as_ref()?, WriteSet::from(stored));
    let [input, call, closing] = [INPUT, CALL_NOTE, CLOSING_NOTE].map(|key| kept.get(map, &key).flatten().cloned());
    kept.clear_map(map);
    let call = input.as_ref().zip(call.as_ref());
    let call = call.map(|(input, note)| (AbridgedCall { seqno, actor, input: input.as_slice() }, note.as_slice()));
    let mut expanded =
        guard(|| restore(&*slot.adapter, tip, kept, call, closing.as_ref().map(AsRef::as_ref))).ok()??;
    // The counters of the last transaction are the worker's.
    let counters = expanded.clear_map(crate::usage::USED.name());
    is_own(adapter, &expanded).then(|| {
        expanded.merge(counters);
        expanded
    })
}

fn restore(
    adapter: &dyn Adapter,
    tip: &State,
    kept: WriteSet,
    call: Option<(AbridgedCall<'_>, &[u8])>,
    closing: Option<&[u8]>,
) -> Option<WriteSet> {
    let mut tx = Tx::resume(tip, kept.clone());
    if let Some((call, note)) = call {
        adapter.expand(&mut tx, &call, note)?;
    }
    // What the end of the block has written replaces the writes of its last call.
    let mut writes = tx.into_write_set();
    writes.merge(kept);
    let mut tx = Tx::resume(tip, writes);
    if let Some(note) = closing {
        adapter.expand_closing(&mut tx, note)?;
    }
    Some(tx.into_write_set())
}

impl Apply {
    /// The complete writes of each transaction, for readers of a ledger who have no state. Those of unknown adapters stay abridged.
    pub fn expanded(&self, adapters: &[AdapterKit]) -> Vec<WriteSet> {
        let slots: Vec<_> = adapters.iter().map(Slot::new).collect();
        let mut state = State::default();
        let expand = |(seqno, (actor, stored)): (u64, &(ActorId, EncodedWriteSet))| {
            let writes = expand(&slots, &state, (Seqno(seqno), *actor), stored).unwrap_or_else(|| stored.into());
            state.apply_for(Payer::NONE, &(&writes).into(), Seqno(seqno));
            writes
        };
        (self.first_seqno.0..).zip(self.write_sets.iter()).map(expand).collect()
    }
}
