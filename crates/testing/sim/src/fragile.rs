//! The log adapter with calls that panic or are expensive, as a hostile client would send them, and with a journal that moves to disk.

use synod_kv::{AppendOnly, MapName, Tx};
use synod_worker::{Adapter, AdapterKit, CallContext, Reply, SetupError};

/// A call that makes the adapter panic. The normal log adapter rejects it.
pub const PANICS: &[u8] = b"\xfe";

/// A call that uses [`HEAVY_GAS`] and is rejected. The normal log adapter rejects it immediately.
pub const HEAVY: &[u8] = b"\xfd";

/// As much gas as one Ethereum transaction may use: some 30 ms.
pub const HEAVY_GAS: u64 = 30_000_000;

/// The log adapter with these calls.
pub fn kit() -> AdapterKit {
    AdapterKit { adapter: || Box::new(Fragile((synod_log::kit().adapter)())), ..synod_log::kit() }
}

struct Fragile(Box<dyn Adapter>);

impl Adapter for Fragile {
    fn genesis(&mut self, tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), SetupError> {
        self.0.genesis(tx, settings)
    }

    fn configure(&mut self, tx: &mut Tx<'_>, old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        self.0.configure(tx, old, new)
    }

    fn is_repeatable(&self, input: &[u8]) -> bool {
        self.0.is_repeatable(input)
    }

    fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
        match input {
            // Like a panic, but without printing a message.
            PANICS => std::panic::resume_unwind(Box::new("a call that panics")),
            HEAVY => self.0.execute(tx, context, input).with_gas(HEAVY_GAS),
            _ => {
                let reply = self.0.execute(tx, context, input);
                noted(tx, context, input, reply)
            }
        }
    }

    fn complete(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8], reply: Reply) -> Option<Reply> {
        // The log's calls read nothing, so every third transaction stands in for a conflict.
        let reply = self.0.complete(tx, context, input, reply).filter(|_| !context.seqno.0.is_multiple_of(3))?;
        Some(noted(tx, context, input, reply))
    }
}

/// Adds a call to the journal if it writes.
fn noted(tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8], reply: Reply) -> Reply {
    if reply.writes {
        journal().put(tx, context.seqno.0.to_be_bytes(), input);
    }
    reply
}

/// Every call that wrote, by the seqno of its transaction.
pub fn journal() -> AppendOnly {
    AppendOnly::new(MapName::from_static("log._journal"))
}
