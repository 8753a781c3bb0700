//! Messages and their readers. Only its author reads a message, unless it lists readers.
//!
//! Each author has its own keys. In a shared space, a write could destroy a hidden message, and the refund of state would
//! reveal its size.

use std::convert::Infallible;

use bytes::Bytes;
use synod_crypto::sha256;
use synod_kv::{Lookup, Map, MapName, State, Tx, Value};
use synod_types::{ActorId, Digest};
use synod_worker::{Group, Readers, may_read};

use crate::Refusal;

/// The messages by author and key.
pub static MESSAGES: Map<(ActorId, u64), Value> = Map::from_static("log.private");

/// The readers of each message, as the author has listed them. From revision 2 on, a message without readers has no entry.
static READERS: Map<(ActorId, u64), Value> = Map::from_static("log.readers");

const GROUPS: MapName = MapName::from_static("log.groups");

/// The reader that publishes a message to all members and participants.
pub const EVERYONE: &str = "everyone";

/// The digest in the receipt of a write: SHA-256(`synod log private message v1` || author, 32 B || key, 8 B, big-endian || message).
///
/// ```
/// use synod_types::ActorId;
///
/// let digest = synod_log::claims(ActorId([1; 32]), 7, b"hello");
/// assert_ne!(digest, synod_log::claims(ActorId([2; 32]), 7, b"hello"));
/// ```
pub fn claims(author: ActorId, key: u64, message: &[u8]) -> Digest {
    sha256(&[b"synod log private message v1", &author.0, &key.to_be_bytes(), message])
}

/// Stores a message, and returns the digest for its receipt. `readers` is a list with commas, of actor IDs, `group:NAME` and
/// [`EVERYONE`]. It replaces the readers of an earlier message.
pub fn put(
    tx: &mut Tx<'_>,
    author: ActorId,
    key: u64,
    readers: Option<&str>,
    message: &[u8],
) -> Result<Digest, Refusal> {
    match readers {
        Some(readers) => {
            reader_set(author, readers).ok_or(Refusal::ReadersInvalid)?;
            READERS.put(tx, &(author, key), &Value::new(readers.as_bytes()));
        }
        None => remove_readers(tx, author, key),
    }
    MESSAGES.put(tx, &(author, key), &Value::new(message));
    Ok(claims(author, key, message))
}

/// The message of `author` at `key`, if there is one that `reader` may read.
pub fn get(state: &State, reader: ActorId, author: ActorId, key: u64) -> Option<Bytes> {
    if reader != author && !is_reader(state, reader, author, &readers(state, author, key)?) {
        return None;
    }
    Some(MESSAGES.get(state, &(author, key)).ok()??.to_bytes())
}

/// Whether `author` has a message at `key`. Only the author may learn this.
pub fn exists(view: &impl Lookup, author: ActorId, key: u64) -> bool {
    MESSAGES.has(view, &(author, key))
}

/// Whether this list of `readers` publishes a message.
pub fn lists_everyone(readers: &str) -> bool {
    readers.trim().split_terminator(',').any(|reader| reader == EVERYONE)
}

/// Whether `reader` may read a message of `author` with this stored list of `readers`.
pub fn is_reader(state: &State, reader: ActorId, author: ActorId, readers: &Value) -> bool {
    let Ok(readers) = str::from_utf8(readers.as_slice()) else { return false };
    let Some(reader_set) = reader_set(author, readers) else { return false };
    matches!(may_read(state, reader, reader_set, Err), Ok(true))
}

/// The stored list of a message's readers. `None` if there is no message, or it has no list.
pub fn readers(view: &impl Lookup, author: ActorId, key: u64) -> Option<Value> {
    READERS.get(view, &(author, key)).ok()?
}

/// The actors of a group of `owner`, which [`Group`] stores one after the other.
pub fn group_actors(view: &impl Lookup, owner: ActorId, name: &str) -> Vec<ActorId> {
    let Some(actors) = view.get(&GROUPS, &[&owner.0, name.as_bytes()].concat()) else { return Vec::new() };
    actors.as_slice().as_chunks().0.iter().copied().map(ActorId).collect()
}

/// Removes a message and its list of readers.
pub fn remove(tx: &mut Tx<'_>, author: ActorId, key: u64) {
    remove_readers(tx, author, key);
    MESSAGES.remove(tx, &(author, key));
}

/// The removal of an absent entry would still take room in the ledger.
fn remove_readers(tx: &mut Tx<'_>, author: ActorId, key: u64) {
    if READERS.has(tx, &(author, key)) {
        READERS.remove(tx, &(author, key));
    }
}

/// Replaces a group of `owner`. `actors` is a list of actor IDs, with commas.
pub fn set_group(tx: &mut Tx<'_>, owner: ActorId, name: &str, actors: &[u8]) -> Result<(), Refusal> {
    let actors = str::from_utf8(actors).ok().and_then(|actors| list(actors, GROUP_ACTORS_MAX, ActorId::from_hex));
    let (group, actors) = group(owner, name).zip(actors).ok_or(Refusal::GroupInvalid)?;
    group.set(tx, &actors);
    Ok(())
}

/// The author and the listed readers. The log has no rules.
fn reader_set(author: ActorId, readers: &str) -> Option<Vec<Readers<Infallible>>> {
    let mut reader_set = list(readers, READERS_MAX, |reader| match reader.strip_prefix("group:") {
        Some(name) => group(author, name).map(Readers::Group),
        None if reader == EVERYONE => Some(Readers::Everyone),
        None => ActorId::from_hex(reader).map(Readers::Actor),
    })?;
    reader_set.push(Readers::Actor(author));
    Some(reader_set)
}

fn group(owner: ActorId, name: &str) -> Option<Group> {
    is_group_name(name).then(|| Group::new(GROUPS, owner, name))
}

/// Whether `name` can name a group: 1 to 32 lower-case letters, digits and hyphens.
pub fn is_group_name(name: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    (1..=GROUP_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
}

fn list<T>(text: &str, count_max: usize, item: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    let items: Vec<T> = text.trim().split_terminator(',').take(count_max + 1).map(item).collect::<Option<_>>()?;
    (items.len() <= count_max).then_some(items)
}

/// The most actors and groups that a message lists: checking them stays within the padding of a read.
pub const READERS_MAX: usize = 32;

/// The most actors of a group: their IDs take as much as the largest message.
pub const GROUP_ACTORS_MAX: usize = 1_000;

/// The longest name of a group, in bytes: a few words.
pub const GROUP_NAME_BYTES_MAX: usize = 32;
