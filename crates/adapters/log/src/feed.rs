//! Messages in the change feed.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;
use synod_kv::State;
use synod_types::ActorId;
use synod_worker::feed::Page;

use crate::{MESSAGES, NAME, private};

/// Adds the messages that `reader` may read, each at its latest write.
pub fn add_messages(state: &State, reader: ActorId, page: &mut Page) {
    for (seqno, key) in MESSAGES.writes_in(state, page.range()) {
        if !page.covers(seqno) {
            break;
        }
        if let Ok(Some(message)) = MESSAGES.get(state, &key) {
            page.add(seqno, NAME, &change(None, key, message.as_slice()));
        }
    }
    let written = private::MESSAGES.writes_in(state, page.range());
    let add_private = || {
        for (seqno, (author, key)) in written {
            if !page.covers(seqno) {
                break;
            }
            if let Some(message) = private::get(state, reader, author, key) {
                page.add(seqno, NAME, &change(Some(author), key, &message));
            }
        }
    };
    state.budget().padded(add_private, |()| false).expect("each adapter has a whole budget");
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
