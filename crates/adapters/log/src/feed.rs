//! Messages in the change feed.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;
use synod_kv::State;
use synod_types::ActorId;
use synod_worker::feed::Page;

use crate::deletion::{TOMBSTONES, TOMBSTONES_WITH_READERS};
use crate::former_readers::{REPLACED_LISTS, could_read};
use crate::{NAME, legacy, messages};

/// Adds the messages that `reader` may read, each at its latest write, and the deletions of such messages.
pub fn add_messages(state: &State, reader: ActorId, page: &mut Page) {
    add_shared_messages(state, page);
    let written = messages::MESSAGES.writes_in(state, page.range());
    let deleted = TOMBSTONES.writes_in(state, page.range());
    let deleted_with_readers = TOMBSTONES_WITH_READERS.writes_in(state, page.range());
    let replaced = REPLACED_LISTS.writes_in(state, page.range());
    let add_readable = || {
        for (seqno, (author, key)) in written {
            if !page.covers(seqno) {
                break;
            }
            if let Some(message) = messages::get(state, reader, author, key) {
                page.add(seqno, NAME, &change(Some(author), key, &message));
            }
        }
        for (seqno, (author, key)) in deleted {
            if !page.covers(seqno) {
                break;
            }
            if author == reader {
                page.add(seqno, NAME, &deletion(Some(author), key));
            }
        }
        for (seqno, tombstone @ (author, key, _)) in deleted_with_readers {
            if !page.covers(seqno) {
                break;
            }
            if let Ok(Some(readers)) = TOMBSTONES_WITH_READERS.get(state, &tombstone)
                && could_read(state, reader, &tombstone, &readers)
            {
                page.add(seqno, NAME, &deletion(Some(author), key));
            }
        }
        for (seqno, list @ (author, key, _)) in replaced {
            if !page.covers(seqno) {
                break;
            }
            if let Ok(Some(readers)) = REPLACED_LISTS.get(state, &list)
                && could_read(state, reader, &list, &readers)
                && messages::get(state, reader, author, key).is_none()
            {
                page.add(seqno, NAME, &deletion(Some(author), key));
            }
        }
    };
    state.budget().padded(add_readable, |()| false).expect("each adapter has a whole budget");
}

/// Shared messages have no author.
fn add_shared_messages(state: &State, page: &mut Page) {
    for (seqno, key) in legacy::MESSAGES.writes_in(state, page.range()) {
        if !page.covers(seqno) {
            break;
        }
        if let Some(message) = legacy::get(state, key) {
            page.add(seqno, NAME, &change(None, key, &message));
        }
    }
    for (seqno, key) in legacy::TOMBSTONES.writes_in(state, page.range()) {
        if !page.covers(seqno) {
            break;
        }
        page.add(seqno, NAME, &deletion(None, key));
    }
}

/// The key is a text, because JavaScript would round it.
fn change(author: Option<ActorId>, key: u64, message: &[u8]) -> String {
    let (message, encoding) = match str::from_utf8(message) {
        Ok(text) => (text.to_owned(), "utf8"),
        Err(_) => (BASE64_STANDARD.encode(message), "base64"),
    };
    let author = author.as_ref().map(ActorId::to_hex);
    json!({"author": author, "key": key.to_string(), "message": message, "encoding": encoding}).to_string()
}

/// A deletion has the fields of an empty message. So a subscriber that does not know `deleted` still overwrites its copy of the text.
fn deletion(author: Option<ActorId>, key: u64) -> String {
    let author = author.as_ref().map(ActorId::to_hex);
    json!({"author": author, "key": key.to_string(), "message": "", "encoding": "utf8", "deleted": true}).to_string()
}
