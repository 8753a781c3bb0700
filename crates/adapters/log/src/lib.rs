//! The smallest useful application: messages by key.
//!
//! | request | answer |
//! |---|---|
//! | `PUT /app/log/<key>`, any bytes | 200, empty, once the message at `key` has committed |
//! | `GET /app/log/<key>` | 200, the message's bytes; 404 if there is none |
//! | `DELETE /app/log/<key>` | 200, empty; 404 if there is no message |
//! | `POST /app/log/<key>/random` | 200, 64 hexadecimal digits: fresh random bytes, stored at `key` |
//! | `PUT /app/log/private/<key>?readers=<list>` | 200; only the actor and these readers can read the message |
//! | `GET /app/log/private/<key>?author=<actor ID>` | 200, the message; 404 if there is none that the actor may read |
//! | `DELETE /app/log/private/<key>` | 200, empty; 404 if the actor has no message there |
//! | `PUT /app/log/groups/<name>`, actor IDs | 200; they read the actor's messages that list `group:<name>` |
//!
//! A key is a decimal number of 64 bits. Refusals are JSON: see [`Refusal`].
//!
//! Deletions need the settings `{"deletions": true}`, and these need protocol 7. A deletion removes a message from the state. The
//! blocks that wrote the message still contain it. With `"revision": 2`, which needs protocol 8, the change feed also tells former readers.
//!
//! Each write has a digest in its receipt, see [`claims`]. With the receipt and the message, anyone can prove that the
//! message was written at that key. The holder of a receipt can also test guesses of the message.
//!
//! A request for random bytes shows an advantage of replicating writes instead of calls: its result is random, yet all nodes
//! store the same bytes.

mod call;
mod deletion;
mod feed;
mod former_readers;
mod frontend;
mod private;
mod refusal;
mod settings;

use std::sync::Arc;

use bytes::Bytes;
use synod_crypto::sha256;
use synod_kv::{Map, Tx, Value};
use synod_types::{ActorId, Digest};
use synod_worker::{Adapter, AdapterKit, CallContext, ContentType, Reply, SetupError};

use crate::call::LogCall;
pub use crate::deletion::{deletion_claims, private_deletion_claims};
use crate::frontend::LogFrontend;
pub use crate::private::is_group_name;
pub use crate::refusal::Refusal;
use crate::settings::Settings;
pub use crate::settings::with_defaults;

/// The adapter's name in paths and in the genesis document.
pub const NAME: &str = "log";

/// The largest message, in bytes: the benchmark's are small, and a letter fits.
pub const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// The adapter, for a worker.
pub fn kit() -> AdapterKit {
    AdapterKit { name: NAME, adapter: || Box::new(Log), frontend: Arc::new(LogFrontend) }
}

/// The digest in the receipt of a write: SHA-256(`synod log message v1` || key, 8 B, big-endian || message).
///
/// ```
/// let digest = synod_log::claims(7, b"hello");
/// assert_ne!(digest, synod_log::claims(8, b"hello"));
/// ```
pub fn claims(key: u64, message: &[u8]) -> Digest {
    sha256(&[b"synod log message v1", &key.to_be_bytes(), message])
}

/// The digest in the receipt of a private message: SHA-256(`synod log private message v1` || author, 32 B || key, 8 B,
/// big-endian || message).
pub fn private_claims(author: ActorId, key: u64, message: &[u8]) -> Digest {
    sha256(&[b"synod log private message v1", &author.0, &key.to_be_bytes(), message])
}

/// The messages that all actors read and write.
static MESSAGES: Map<u64, Value> = Map::from_static("log.messages");

/// The ordered part.
struct Log;

impl Adapter for Log {
    fn genesis(&mut self, tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), SetupError> {
        let Some(settings) = Settings::parse(settings) else {
            // Ledgers contain the reasons of refusals, so this is the text of the first release.
            return Err(SetupError { adapter: NAME, reason: "the log has no settings".into() });
        };
        settings.store(tx);
        Ok(())
    }

    fn configure(&mut self, tx: &mut Tx<'_>, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        self.genesis(tx, new)
    }

    fn protocol_needed(&self, settings: &[u8]) -> u32 {
        settings::protocol_needed(settings)
    }

    fn is_repeatable(&self, _input: &[u8]) -> bool {
        true
    }

    fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
        let actor = context.actor.id;
        match LogCall::decode(input) {
            Some(LogCall::Random { key }) => {
                let drawn = draw(context);
                MESSAGES.put(tx, &key, &Value::new(&drawn.0));
                Reply::text(200, drawn.to_hex()).with_writes().with_claims(claims(key, &drawn.0))
            }
            Some(LogCall::Delete { key }) => deletion::delete(tx, key),
            Some(LogCall::DeletePrivate { key }) => deletion::delete_private(tx, actor, key),
            call @ Some(LogCall::PutPrivate { key, readers, .. }) if settings::tells_former_readers(tx) => {
                former_readers::before_put(tx, actor, key, readers);
                write(tx, actor, call)
            }
            call @ Some(LogCall::SetGroup { name, actors }) if settings::tells_former_readers(tx) => {
                former_readers::before_set_group(tx, actor, name, actors);
                write(tx, actor, call)
            }
            call => write(tx, actor, call),
        }
    }

    fn complete(&mut self, tx: &mut Tx<'_>, _: &CallContext<'_>, input: &[u8], reply: Reply) -> Option<Reply> {
        let call = LogCall::decode(input)?;
        // A speculation notes no former readers.
        if !matches!(call, LogCall::Put { .. }) && settings::tells_former_readers(tx) {
            return None;
        }
        (reply.gas == 0 && call.allows_speculation()).then_some(reply)
    }
}

/// Executes a call that [allows speculation](LogCall::allows_speculation), as a follower can too. Refuses all others.
fn write(tx: &mut Tx<'_>, actor: ActorId, call: Option<LogCall<'_>>) -> Reply {
    let written = || Reply::new(200, ContentType::Binary, Bytes::new()).with_writes();
    match call {
        Some(LogCall::Put { key, message }) => {
            MESSAGES.put(tx, &key, &Value::new(message));
            written().with_claims(claims(key, message))
        }
        Some(LogCall::PutPrivate { key, readers, message }) => match private::put(tx, actor, key, readers, message) {
            Ok(()) => written().private().with_claims(private_claims(actor, key, message)),
            Err(refusal) => refusal.reply(),
        },
        Some(LogCall::SetGroup { name, actors }) => match private::set_group(tx, actor, name, actors) {
            Ok(()) => written().private(),
            Err(refusal) => refusal.reply(),
        },
        Some(LogCall::Random { .. } | LogCall::Delete { .. } | LogCall::DeletePrivate { .. }) | None => {
            Refusal::CallMalformed.reply()
        }
    }
}

/// Randomness for this transaction: the transactions of a block share its seed, but not their seqno.
fn draw(context: &CallContext<'_>) -> Digest {
    sha256(&[&context.block.seed, &context.seqno.0.to_le_bytes()])
}
