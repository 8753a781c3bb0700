//! The log adapter with calls that panic or are expensive, as a hostile client would send them, with counters, and with a journal that
//! moves to disk.

use std::sync::Arc;

use bytes::Bytes;
use synod_kv::{AppendOnly, Map, MapName, State, Tx};
use synod_worker::{
    ActorFacts, Adapter, AdapterKit, CallContext, ContentType, Frontend, Plan, Reply, Request, SetupError, Speculation,
    SpeculationContext, Then,
};

/// A call that makes the adapter panic. The normal log adapter rejects it.
pub const PANICS: &[u8] = b"\xfe";

/// A call that uses [`HEAVY_GAS`] and is rejected. The normal log adapter rejects it immediately.
pub const HEAVY: &[u8] = b"\xfd";

/// As much gas as one Ethereum transaction may use: some 30 ms.
pub const HEAVY_GAS: u64 = 30_000_000;

/// The call that raises a counter, and responds with its new value. Unlike those of the log, its result depends on what it reads.
pub fn count(counter: u16) -> Bytes {
    // A last byte without its top bit stands in for a valid signature.
    [&[COUNT][..], &counter.to_le_bytes(), &[0]].concat().into()
}

/// The counter that `input` raises, if it is such a call.
pub fn counter_in(input: &[u8]) -> Option<u16> {
    match *input {
        [COUNT, low, high, 0] => Some(u16::from_le_bytes([low, high])),
        _ => None,
    }
}

/// The first byte of a [`count`].
const COUNT: u8 = 0xfc;

static COUNTERS: Map<u64, u64> = Map::from_static("log.counters");

fn raise(tx: &mut Tx<'_>, counter: u16) -> Reply {
    let value = COUNTERS.get(tx, &counter.into()).expect("only this function writes the map").unwrap_or(0) + 1;
    COUNTERS.put(tx, &counter.into(), &value);
    Reply::new(200, ContentType::Binary, value.to_string().into()).with_writes()
}

/// The log adapter with these calls.
pub fn kit() -> AdapterKit {
    let AdapterKit { name, frontend, .. } = synod_log::kit();
    AdapterKit {
        name,
        adapter: || Box::new(Fragile((synod_log::kit().adapter)())),
        frontend: Arc::new(Batches(frontend)),
    }
}

/// The path that takes a [`batch`].
pub const BATCH: &str = "batch";

/// The body of a request with these calls: each after its size.
pub fn batch(calls: &[Bytes]) -> Bytes {
    calls.iter().flat_map(|call| (call.len() as u32).to_le_bytes().into_iter().chain(call.iter().copied())).collect()
}

/// The log's frontend, which also plans batches.
struct Batches(Arc<dyn Frontend>);

impl Frontend for Batches {
    fn plan(&self, actor: &ActorFacts, request: &Request<'_>) -> Plan {
        if request.path != BATCH {
            return self.0.plan(actor, request);
        }
        let mut rest = request.body;
        let next = || {
            let (size, after) = rest.split_first_chunk()?;
            let call;
            (call, rest) = after.split_at_checked(u32::from_le_bytes(*size) as usize)?;
            Some(Bytes::copy_from_slice(call))
        };
        Plan::Execute { calls: std::iter::from_fn(next).collect(), then: Then::Reply }
    }

    /// The top bit of the last byte stands in for the signature of an Ethereum transaction. Only calls of one byte have it set.
    fn verify(&self, input: &[u8]) -> bool {
        input.last().is_some_and(|last| (*last >= 0x80) == (input.len() == 1))
    }

    fn read(&self, state: &State, actor: &ActorFacts, query: &[u8]) -> Reply {
        self.0.read(state, actor, query)
    }

    fn may_speculate(&self, input: &[u8], gas_min: u64) -> bool {
        counter_in(input).is_some() || self.0.may_speculate(input, gas_min)
    }

    fn speculate(&self, state: &State, context: &SpeculationContext, input: &[u8]) -> Option<Speculation> {
        let Some(counter) = counter_in(input) else { return self.0.speculate(state, context, input) };
        let mut tx = Tx::recording(state);
        let reply = raise(&mut tx, counter);
        Speculation::new(tx, reply)
    }
}

struct Fragile(Box<dyn Adapter>);

impl Adapter for Fragile {
    fn genesis(&mut self, tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), SetupError> {
        self.0.genesis(tx, settings)
    }

    fn configure(&mut self, tx: &mut Tx<'_>, old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        self.0.configure(tx, old, new)
    }

    fn protocol_needed(&self, settings: &[u8]) -> u32 {
        self.0.protocol_needed(settings)
    }

    fn is_repeatable(&self, input: &[u8]) -> bool {
        counter_in(input).is_some() || self.0.is_repeatable(input)
    }

    fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
        match input {
            // Like a panic, but without printing a message.
            PANICS => std::panic::resume_unwind(Box::new("a call that panics")),
            HEAVY => self.0.execute(tx, context, input).with_gas(HEAVY_GAS),
            _ => {
                let reply = match counter_in(input) {
                    Some(counter) => raise(tx, counter),
                    None => self.0.execute(tx, context, input),
                };
                noted(tx, context, input, reply)
            }
        }
    }

    fn complete(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8], reply: Reply) -> Option<Reply> {
        if counter_in(input).is_some() {
            return Some(noted(tx, context, input, reply));
        }
        // The log's calls rarely conflict, so every third transaction stands in for a conflict.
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
