//! Actors that could once read a message may have a copy of it. From revision 2 on, they learn when to drop that copy.
//!
//! - A write that removes readers from the list leaves the old list behind. The feed shows it to them as a deletion.
//! - An actor that has left a group learns of the deletion of each message that listed the group before it left. It learns nothing of
//!   later messages, not even their keys.

use std::collections::BTreeSet;

use synod_crypto::sha256;
use synod_kv::{KeyCodec, Map, State, Tx, Value};
use synod_types::{ActorId, Digest};

use crate::messages;

/// A message's author and key, and the digest of one of its lists of readers.
pub type ListKey = (ActorId, u64, Digest);

/// The lists that a write has replaced by one without some of their readers.
pub static REPLACED_LISTS: Map<ListKey, Value> = Map::from_static("log.replaced_lists");

/// The lists with groups. An entry is written once, so its version tells since when the message has listed these groups.
static LISTS_WITH_GROUPS: Map<ListKey, bool> = Map::from_static("log.lists_with_groups");

/// By the group's owner, the digest of its name, and an actor that has left it. The version of an entry tells when.
static DEPARTURES: Map<(ActorId, Digest, ActorId), bool> = Map::from_static("log.departures");

/// The key of this list of `readers`.
pub fn list_key(author: ActorId, key: u64, readers: &[u8]) -> ListKey {
    (author, key, sha256(&[readers]))
}

/// Notes that a message is about to be written for these `readers`.
pub fn before_put(tx: &mut Tx<'_>, author: ActorId, key: u64, readers: &str) {
    let listed: BTreeSet<&str> = items(readers.as_bytes()).collect();
    if let Some(old) = messages::readers(tx, author, key)
        && items(old.as_slice()).any(|reader| !listed.contains(reader))
    {
        REPLACED_LISTS.put(tx, &list_key(author, key, old.as_slice()), &old);
    }
    if groups(readers.as_bytes()).next().is_none() {
        return;
    }
    let list = list_key(author, key, readers.as_bytes());
    if !LISTS_WITH_GROUPS.has(tx, &list) {
        LISTS_WITH_GROUPS.put(tx, &list, &true);
    }
}

/// Notes that a group is about to get these `actors`, a list with commas.
pub fn before_set_group(tx: &mut Tx<'_>, owner: ActorId, name: &str, actors: &[u8]) {
    let staying: BTreeSet<ActorId> = items(actors).filter_map(ActorId::from_hex).collect();
    for actor in messages::group_actors(tx, owner, name) {
        if !staying.contains(&actor) {
            DEPARTURES.put(tx, &(owner, sha256(&[name.as_bytes()]), actor), &true);
        }
    }
}

/// Whether `reader` is among the `readers` of this `list`, or has left one of their groups while the message had that list.
pub fn could_read(state: &State, reader: ActorId, list: &ListKey, readers: &Value) -> bool {
    let (author, ..) = *list;
    if messages::is_reader(state, reader, author, readers) {
        return true;
    }
    // A list from before revision 2 has no entry, and is older than every departure.
    let listed_at = state.version(LISTS_WITH_GROUPS.name(), &list.key_bytes());
    groups(readers.as_slice()).any(|name| {
        let departure = (author, sha256(&[name.as_bytes()]), reader);
        state.version(DEPARTURES.name(), &departure.key_bytes()) > listed_at
    })
}

fn items(list: &[u8]) -> impl Iterator<Item = &str> {
    str::from_utf8(list).unwrap_or_default().trim().split_terminator(',')
}

fn groups(readers: &[u8]) -> impl Iterator<Item = &str> {
    items(readers).filter_map(|reader| reader.strip_prefix("group:"))
}
