//! Restores the [abridged](crate::abridged) write sets in the block of another node.
//!
//! A lying leader can send any note. Expanding reads nothing that differs between nodes, and has a budget. If it fails, the write set
//! applies as it is, with its notes, the worker counts the failure, and validators convict the leader.

use bytes::Bytes;
use synod_kv::{EncodedWriteSet, HORIZON, Payer, RUN_BYTES, State, WriteSet};
use synod_types::limits::BLOCK_BYTES_MAX;
use synod_types::{ActorId, Encode, Seqno};

use crate::abridged::{CALL_NOTE, CLOSING_NOTE, INPUT, restore_call, restore_closing};
use crate::failure::guard;
use crate::slot::{ABRIDGED_PREFIX, Slot, is_own};
use crate::{AbridgedCall, AdapterKit, Apply, ContentType, Reply, usage};

/// Expands the transactions of one block, in order.
pub struct Expansion<'w> {
    slots: &'w [Slot],
    /// The adapters whose note for the end of the block has been read.
    closed: Vec<&'static str>,
    /// The size of the expanded writes of calls. That of a correct leader's is below the limit of a block.
    bytes: usize,
}

impl<'w> Expansion<'w> {
    pub const fn new(slots: &'w [Slot]) -> Self {
        Self { slots, closed: Vec::new(), bytes: 0 }
    }

    /// The writes that the transaction `seqno` stands for, on the state before it. Restores `reply`, if there is one.
    ///
    /// `None` if the transaction has no notes, or none that can be expanded.
    pub fn next(
        &mut self,
        tip: &State,
        (seqno, actor): (Seqno, ActorId),
        stored: &EncodedWriteSet,
        reply: Option<&mut Reply>,
    ) -> Option<EncodedWriteSet> {
        let adapter = stored.find_map_name(adapter_of_notes)?;
        let slot = self.slots.iter().find(|slot| slot.name == adapter)?;
        let (map, mut writes) = (slot.notes.as_ref()?, WriteSet::from(stored));
        let (notes, counters) = (writes.take_map(map), writes.take_map(usage::USED.name()));
        let note = |key: [u8; 1]| Some(notes.get(map, &key)??.as_slice());
        if let Some((input, note)) = note(INPUT).zip(note(CALL_NOTE)) {
            if self.bytes > BLOCK_BYTES_MAX {
                return None;
            }
            let mut unused = Reply::new(200, ContentType::Binary, Bytes::new());
            let (call, reply) = (AbridgedCall { seqno, actor, input }, reply.unwrap_or(&mut unused));
            // Those that stay may include the writes of a closing adapter, which have a limit of their own.
            let kept_bytes = writes.encoded_size();
            writes = guard(|| restore_call(&*slot.adapter, writes, (call, note), reply)).ok()??;
            self.bytes += writes.encoded_size().saturating_sub(kept_bytes);
        }
        if let Some(note) = note(CLOSING_NOTE) {
            if self.closed.contains(&slot.name) {
                return None;
            }
            self.closed.push(slot.name);
            writes = guard(|| restore_closing(&*slot.adapter, tip, writes, note)).ok()??;
        }
        if !is_own(adapter, &writes) {
            return None;
        }
        writes.merge(counters);
        EncodedWriteSet::new(writes.to_bytes().into()).ok()
    }
}

impl Apply {
    /// Whether a transaction has notes.
    pub fn is_abridged(&self) -> bool {
        self.first_abridging_adapter().is_some()
    }

    /// Whether a transaction sets the horizon or the size of runs. Each node derives these writes from governance, so no block records them.
    pub fn has_decided_writes(&self) -> bool {
        let is_decided = |map| (map == HORIZON.name().as_str() || map == RUN_BYTES.name().as_str()).then_some(());
        self.write_sets.iter().any(|(_, writes)| writes.find_map_name(is_decided).is_some())
    }

    /// The name of the adapter to which the first note belongs.
    pub(crate) fn first_abridging_adapter(&self) -> Option<&str> {
        self.write_sets.iter().find_map(|(_, writes)| writes.find_map_name(adapter_of_notes))
    }

    /// The complete writes of each transaction, for readers of a ledger who have no state. Restores their `replies` too. The results of unknown
    /// adapters stay abridged.
    pub fn expanded(&self, adapters: &[AdapterKit], replies: &mut [Reply]) -> Vec<WriteSet> {
        let slots: Vec<_> = adapters.iter().map(Slot::new).collect();
        let (mut expansion, mut state, mut replies) = (Expansion::new(&slots), State::default(), replies.iter_mut());
        let expand = |(seqno, (actor, stored)): (Seqno, &(ActorId, EncodedWriteSet))| {
            let expanded = expansion.next(&state, (seqno, *actor), stored, replies.next());
            let writes = expanded.as_ref().unwrap_or(stored);
            state.apply_for(Payer::NONE, writes, seqno);
            writes.into()
        };
        (self.first_seqno.0..).map(Seqno).zip(self.write_sets.iter()).map(expand).collect()
    }
}

/// Whether a transaction has notes.
pub fn is_abridged(stored: &EncodedWriteSet) -> bool {
    stored.find_map_name(adapter_of_notes).is_some()
}

fn adapter_of_notes(map: &str) -> Option<&str> {
    map.strip_prefix(ABRIDGED_PREFIX)
}
