//! Follows the records of payloads without a worker, so that a recovery can tell which files belong on its new node.

use std::collections::BTreeMap;

use synod_companion::payloads::{HELD, RECORDS, Record, held_by, without_former_holders};
use synod_kv::{Entry, MapName, State, WriteSet};
use synod_types::{ActorId, Seqno};
use synod_worker::Apply;

/// The records of the payloads that one actor holds, by their IDs.
pub type HeldPayloads = BTreeMap<u64, Record>;

/// The two maps of the adapter `payloads` that say who must store what.
#[derive(Default)]
pub struct PayloadRecords(State);

impl PayloadRecords {
    /// Takes an entry of a snapshot.
    pub fn insert(&mut self, entry: Entry<'_>) {
        self.write(entry.map, entry.key, Some(entry.value));
    }

    /// Takes the writes of the next block.
    pub fn apply(&mut self, block: &Apply) {
        for (_, writes) in block.write_sets.iter() {
            writes.for_each_map(|map, entries| entries.for_each(|(key, value)| self.write(map, key, value)));
        }
    }

    /// The payloads that the nodes of `holder` must store. Their records omit the holders that have removed their copies.
    pub fn held_by(&self, holder: ActorId) -> HeldPayloads {
        // Only a lying leader writes a malformed entry, and the adapter skips it too.
        let records = held_by(&self.0, holder).filter_map(|id| Some((id, RECORDS.get(&self.0, &id).ok()??)));
        records.map(|(id, record)| (id, without_former_holders(&self.0, id, record))).collect()
    }

    fn write(&mut self, map: &str, key: &[u8], value: Option<&[u8]>) {
        let followed: [&MapName; 2] = [RECORDS.name(), HELD.name()];
        let Some(name) = followed.into_iter().find(|name| name.as_str() == map) else { return };
        let mut writes = WriteSet::default();
        match value {
            Some(value) => writes.put(name, key, value),
            None => writes.remove(name, key),
        }
        self.0.apply(&writes, Seqno(1));
    }
}
