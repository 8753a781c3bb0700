//! A holder removes only its own copy of a payload. The author and the expiry remove all copies.
//!
//! The stored record keeps all holders, because a deletion must be confirmed by all nodes that ever had the file. A holder that has
//! removed its copy only lacks its entry in [`HELD`]. So the removal needs no state quota.

use synod_companion::payloads::without_former_holders;
use synod_kv::{Lookup, Map, Tx};
use synod_types::ActorId;

use crate::{HELD, RECORDS, Record};

/// Present once members have decided revision 2. No later settings take that back.
pub static OWN_COPIES: Map<(), bool> = Map::from_static("payloads.own_copies");

/// Whether a deletion by `actor` leaves no copy of this stored `record`.
pub fn deletes_all(view: &impl Lookup, actor: ActorId, id: u64, record: &Record) -> bool {
    if actor == record.author || !OWN_COPIES.has(view, &()) {
        return true;
    }
    let mut others = record.content.holders.iter().filter(|holder| **holder != actor);
    !others.any(|holder| HELD.has(view, &(*holder, id)))
}

/// Removes the copy of `holder`. Its nodes then remove their files. Returns the record as that holder sees it.
pub fn remove(tx: &mut Tx<'_>, holder: ActorId, id: u64, record: Record) -> Record {
    HELD.remove(tx, &(holder, id));
    // The change feed reports the records that were written.
    RECORDS.put(tx, &id, &record);
    seen_by(tx, holder, id, record)
}

/// Whether `actor` has removed its copy of this stored `record`, while other holders keep theirs.
pub fn has_removed(view: &impl Lookup, actor: ActorId, id: u64, record: &Record) -> bool {
    record.deleted_by().is_none() && record.content.holders.contains(&actor) && !HELD.has(view, &(actor, id))
}

/// The stored `record` without the holders that have removed their copies.
pub fn with_current_holders(view: &impl Lookup, id: u64, record: Record) -> Record {
    if record.deleted_by().is_none() && OWN_COPIES.has(view, &()) {
        return without_former_holders(view, id, record);
    }
    record
}

/// The stored `record` for `reader`. After the removal of its copy, that is a deleted payload with itself as the only holder.
pub fn seen_by(view: &impl Lookup, reader: ActorId, id: u64, mut record: Record) -> Record {
    if !has_removed(view, reader, id, &record) {
        return with_current_holders(view, id, record);
    }
    record.content.holders = [reader].into();
    record.deleted(reader)
}
