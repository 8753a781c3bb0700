//! Applies the block of another node on the [flat path](crate::flat).
//!
//! That path applies writes map by map, and history later. The result equals that of [`crate::expansion`] only if the rest of the
//! block leaves those maps alone. So this module first checks the whole block, and leaves all unusual ones to that module.
//!
//! All followers get the same block, so a panic here would end all their workers, and again after each restart. The ordinary path
//! therefore takes over after any panic of the adapter, even one on the thread that builds the history.

use std::collections::BTreeSet;

use synod_kv::{Append, Appended, Charges, Derivation, EncodedWriteSet, MapName, State, Write, WriteSet};
use synod_types::limits::VALUE_BYTES_MAX;
use synod_types::{ActorId, Seqno};

use crate::abridged::{CALL_NOTE, CLOSING_NOTE, INPUT};
use crate::failure::{AdapterFailed, ExpansionFailures};
use crate::flat::{FlatAdapter, FlatBlock, NotedCall, NotedWrite};
use crate::slot::{ABRIDGED_PREFIX, Slot, is_governance_map, is_own_map};
use crate::usage::{Payers, USED};
use crate::{AdapterKit, Apply};

/// Applies `block`, which has notes of the adapter in `slot`. Returns what completes its history. With `None`, nothing has changed.
pub fn apply(
    slot: &mut Slot,
    block: &Apply,
    tip: &mut State,
    payers: &mut Payers,
    failures: &ExpansionFailures,
) -> Option<Derivation> {
    run(slot, failures, |_| Some(()))?;
    let mut parts = Parts::default();
    for (seqno, (actor, stored)) in (block.first_seqno.0..).map(Seqno).zip(block.write_sets.iter()) {
        parts.add(slot, seqno, *actor, stored)?;
    }
    let Parts { calls, closing_note, plain_writes, plain_maps } = parts;
    // Only a lying leader writes to these maps. The ordinary path drops such writes.
    if plain_maps.iter().any(|map| is_governance_map(map)) {
        return None;
    }
    let FlatBlock { writes, derived_maps, derive } =
        run(slot, failures, |flat| flat.expand_block(&calls, closing_note?))?;
    let mut noted_maps = writes.iter().map(|(map, _)| map).chain(&derived_maps);
    if noted_maps.any(|map| plain_maps.contains(map.as_str()) || !is_own_map(slot.name, map.as_str())) {
        return None;
    }
    if !writes.iter().flat_map(|(_, noted)| noted).all(|write| fits(block, write)) {
        failures.add_one();
        return None;
    }

    let writers: Vec<_> = block.write_sets.iter().map(|(actor, _)| payers.number(actor)).collect();
    let writer_of = |seqno: Seqno| writers[(seqno.0 - block.first_seqno.0) as usize];
    for (map, noted) in writes {
        let noted = noted.iter().map(|write| Write {
            key: write.key.as_slice(),
            value: write.value,
            version: write.seqno,
            writer: writer_of(write.seqno),
        });
        // The leader's counters are among the plain writes.
        tip.apply_to_map(map.as_str(), noted, &mut Charges::new());
    }
    for (seqno, plain) in plain_writes {
        tip.apply_for(writer_of(seqno), &plain, seqno);
    }

    let kit = slot.kit();
    let block = block.clone();
    let failures = failures.clone();
    Some(Box::new(move |history| {
        if failures.guard(|| derive(&calls, history)).is_err() {
            // After a second panic, the block lacks its history. The job must still end, because other threads wait for it.
            let _ = failures.guard(|| derive_one_by_one(kit, &block, &derived_maps, history));
        }
    }))
}

/// Runs a `step` of the adapter's flat path. `None` if it has no such path, or panics.
fn run<T>(
    slot: &mut Slot,
    failures: &ExpansionFailures,
    step: impl FnOnce(&dyn FlatAdapter) -> Option<T>,
) -> Option<T> {
    failures.guard(|| step(slot.adapter.flat()?)).unwrap_or_else(|AdapterFailed| {
        slot.renew();
        None
    })
}

/// Whether `write` belongs to a transaction of `block`, and the state can hold it.
fn fits(block: &Apply, write: &NotedWrite<'_>) -> bool {
    let seqnos = block.first_seqno..block.first_seqno.plus(block.write_sets.len() as u64);
    seqnos.contains(&write.seqno) && write.value.is_none_or(|value| value.len() <= VALUE_BYTES_MAX)
}

/// Appends what the ordinary path writes to `maps`. These entries replace those that a failed derivation has left under their keys.
fn derive_one_by_one(kit: AdapterKit, block: &Apply, maps: &[MapName], history: &mut Appended) {
    for writes in block.expanded(&[kit], &mut []) {
        for (map, key, value) in writes.iter() {
            if let Some(value) = value
                && maps.contains(map)
            {
                history.append(map, key.as_slice(), |out| out.extend_from_slice(value.as_slice()));
            }
        }
    }
}

/// A block, split into the notes of one adapter and all other writes.
#[derive(Default)]
struct Parts<'b> {
    calls: Vec<NotedCall>,
    closing_note: Option<&'b [u8]>,
    plain_writes: Vec<(Seqno, EncodedWriteSet)>,
    /// The maps of `plain_writes`.
    plain_maps: BTreeSet<&'b str>,
}

impl<'b> Parts<'b> {
    /// Adds the next transaction. `None` if it has notes of another adapter, or in a form that no correct leader writes.
    fn add(&mut self, slot: &Slot, seqno: Seqno, actor: ActorId, stored: &'b EncodedWriteSet) -> Option<()> {
        let notes_map = slot.notes.as_ref()?;
        let mut found = Found::default();
        stored.for_each_map(|map, entries| {
            if map == notes_map.as_str() {
                entries.for_each(|(key, value)| found.add_note(key, value));
            } else {
                found.add_plain_map(slot.name, map);
                self.plain_maps.insert(map);
            }
        });
        if found.has_unknown_notes || found.input.is_some() != found.call_note.is_some() {
            return None;
        }
        if found.call_note.is_none() && found.closing_note.is_none() {
            self.plain_writes.push((seqno, stored.clone()));
            return Some(());
        }
        // The closing note is the last one.
        if found.has_foreign_maps || self.closing_note.is_some() {
            return None;
        }
        self.closing_note = found.closing_note;
        if let Some((input, note)) = found.input.zip(found.call_note) {
            let bytes = stored.bytes();
            self.calls.push(NotedCall { seqno, actor, input: bytes.slice_ref(input), note: bytes.slice_ref(note) });
        }
        if found.has_plain_maps {
            let mut kept = WriteSet::from(stored);
            kept.take_map(notes_map);
            self.plain_writes.push((seqno, (&kept).into()));
        }
        Some(())
    }
}

/// What one write set contains.
#[derive(Default)]
struct Found<'b> {
    input: Option<&'b [u8]>,
    call_note: Option<&'b [u8]>,
    closing_note: Option<&'b [u8]>,
    has_unknown_notes: bool,
    has_plain_maps: bool,
    /// Whether it writes to a map that belongs neither to the adapter nor to the counters of usage.
    has_foreign_maps: bool,
}

impl<'b> Found<'b> {
    fn add_note(&mut self, key: &[u8], value: Option<&'b [u8]>) {
        match (key.try_into(), value) {
            (Ok(INPUT), Some(_)) => self.input = value,
            (Ok(CALL_NOTE), Some(_)) => self.call_note = value,
            (Ok(CLOSING_NOTE), Some(_)) => self.closing_note = value,
            _ => self.has_unknown_notes = true,
        }
    }

    fn add_plain_map(&mut self, adapter: &str, map: &str) {
        self.has_plain_maps = true;
        self.has_unknown_notes |= map.starts_with(ABRIDGED_PREFIX);
        self.has_foreign_maps |= !is_own_map(adapter, map) && map != USED.name().as_str();
    }
}
