//! The two maps that say who must store which payload. The adapter writes them, and a recovery reads them without a worker.

use synod_kv::{Lookup, Map};
use synod_types::ActorId;

use super::Record;

/// The records, by the IDs of their payloads.
pub static RECORDS: Map<u64, Record> = Map::from_static("payloads.records");

/// Each holder with the IDs of the payloads that its nodes must store.
pub static HELD: Map<(ActorId, u64), bool> = Map::from_static("payloads.held");

/// The IDs of the payloads that the nodes of `holder` must store, ascending.
pub fn held_by(view: &impl Lookup, holder: ActorId) -> impl Iterator<Item = u64> {
    HELD.range(view, (holder, 0)..=(holder, u64::MAX)).flatten().map(|((_, id), _)| id)
}

/// The stored `record` of a payload that is not deleted, without the holders that have removed their copies.
pub fn without_former_holders(view: &impl Lookup, id: u64, mut record: Record) -> Record {
    record.content.holders.retain(|holder| HELD.has(view, &(*holder, id)));
    record
}
