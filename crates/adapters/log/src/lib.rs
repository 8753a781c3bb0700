//! The smallest useful application: messages by author and key.
//!
//! | request | answer |
//! |---|---|
//! | `PUT /app/log/<key>?readers=<list>`, any bytes | 200, empty; only the actor and these readers can read the message |
//! | `GET /app/log/<key>?author=<actor ID>` | 200, the message's bytes; 404 if there is none that the actor may read |
//! | `DELETE /app/log/<key>` | 200, empty; 404 if the actor has no message there |
//! | `POST /app/log/<key>/random` | 200, 64 hexadecimal digits: fresh random bytes, stored at `key` |
//! | `PUT /app/log/groups/<name>`, actor IDs | 200; they read the actor's messages that list `group:<name>` |
//!
//! A key is a decimal number of 64 bits, and each author has its own keys. By default, a message has no readers, and an actor reads its
//! own messages. Refusals are JSON: see [`Refusal`].
//!
//! New networks have the settings `{"deletions": true, "revision": 2}`. Before revision 2, these paths mean messages that all
//! actors share, and those of an author are at `private/<key>`. That path still works, and the shared ones remain at `shared/<key>`.
//!
//! A deletion removes a message from the state. The blocks that wrote the message still contain it.
//!
//! Each write has a digest in its receipt, see [`claims`]. With the receipt and the message, anyone can prove that the
//! author wrote the message at that key. The holder of a receipt can also test guesses of the message.
//!
//! A request for random bytes shows an advantage of replicating writes instead of calls: its result is random, yet all nodes
//! store the same bytes.

mod call;
mod deletion;
mod execution;
mod feed;
mod former_readers;
mod frontend;
mod legacy;
mod messages;
pub mod paths;
mod refusal;
mod settings;

use std::sync::Arc;

use synod_kv::Tx;
use synod_worker::{Adapter, AdapterKit, CallContext, Reply, SetupError};

use crate::call::LogCall;
pub use crate::deletion::deletion_claims;
use crate::frontend::LogFrontend;
pub use crate::legacy::{shared_claims, shared_deletion_claims};
pub use crate::messages::{EVERYONE, claims, is_group_name};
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
        let Some(call) = LogCall::decode(input) else { return Refusal::CallMalformed.reply() };
        execution::execute(tx, context, call).unwrap_or_else(Refusal::reply)
    }

    fn complete(&mut self, _: &mut Tx<'_>, _: &CallContext<'_>, input: &[u8], reply: Reply) -> Option<Reply> {
        (reply.gas == 0 && LogCall::decode(input)?.allows_speculation()).then_some(reply)
    }
}
