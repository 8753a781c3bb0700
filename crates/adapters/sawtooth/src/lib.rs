//! Hyperledger Sawtooth's state and batches.
//!
//! Transaction processors are programs outside the enclave. An *executor* is an actor that members trust to run them for a family. It
//! submits an [`Execution`]: a signed batch, the digests of the values that its processors have read, and what they have written. The
//! adapter commits the writes if those values are still current. Processors read only single addresses, so equal values mean an equal
//! result. This is optimistic concurrency control (Kung and Robinson, 1981).
//!
//! The adapter checks signatures, dependencies, duplicates and where a family may write. **It cannot check that the writes follow from
//! the payload.**
//!
//! | request | answer |
//! |---|---|
//! | `POST /app/sawtooth/executions`, an [`Execution`] | 200, an [`Outcome`] |
//! | `POST /app/sawtooth/<path>`, a [`query::Query`] | 200, the [`Head`] and what the query finds |
//!
//! Bodies are in Synod's codec. The gateway speaks Sawtooth's own protocols.
//!
//! Settings: `{"families": {NAME: {"namespaces": [PREFIX], "executors": [ID]}}, "readers": [ID]}`. Executors and readers can read
//! everything in this adapter, and other actors nothing.

mod batch;
mod chain;
mod codec;
mod execution;
mod frontend;
mod ids;
pub mod query;
mod refusal;
mod settings;

use std::sync::Arc;

use synod_kv::Tx;
use synod_types::{Decode as _, Digest};
use synod_worker::{Adapter, AdapterKit, CallContext, Reply, SetupError};

pub use crate::batch::{
    BATCH_BYTES_MAX, BATCH_IDS_MAX, Batch, BatchHeader, InvalidBatch, ParsedHeader, Transaction, TransactionHeader,
};
pub use crate::chain::{Block, Head, Kind};
pub use crate::codec::ITEMS_MAX;
pub use crate::execution::{Attribute, Change, EXECUTION_BYTES_MAX, Event, Execution, Outcome, Read, Receipt};
pub use crate::ids::{Address, Id, Prefix};
use crate::refusal::Refusal;

/// The adapter's name in paths and in the constitution.
pub const NAME: &str = "sawtooth";

/// The adapter, for a worker.
pub fn kit() -> AdapterKit {
    AdapterKit { name: NAME, adapter: || Box::new(Sawtooth), frontend: Arc::new(frontend::SawtoothFrontend) }
}

/// The digest in the receipt of a committed batch: SHA-256(`synod sawtooth v1` || ID of the batch, 64 B).
pub fn claims(batch: Id) -> Digest {
    synod_crypto::sha256(&[b"synod sawtooth v1", &batch.0])
}

/// The ordered part. A call is an [`Execution`] whose signatures the frontend has verified.
struct Sawtooth;

impl Adapter for Sawtooth {
    fn genesis(&mut self, tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), SetupError> {
        chain::begin(tx);
        self.configure(tx, b"", settings)
    }

    /// So the index of IDs outlives the horizon, and no batch runs twice.
    fn reads_history(&self, map: &str, keys: std::ops::RangeInclusive<&[u8]>) -> bool {
        chain::has_executed_ids(map, keys.end())
    }

    fn configure(&mut self, tx: &mut Tx<'_>, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        settings::store(tx, new).map_err(|reason| SetupError { adapter: NAME, reason })
    }

    fn review(&self, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        settings::review(new).map_err(|reason| SetupError { adapter: NAME, reason })
    }

    fn is_repeatable(&self, _input: &[u8]) -> bool {
        true
    }

    fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
        let reply = settings::check_reader(tx, context.actor.id)
            .and_then(|()| Execution::from_bytes(input).map_err(|_| Refusal::RequestNotValid))
            .and_then(|execution| execution.commit(tx, context));
        let reply = reply.unwrap_or_else(Refusal::reply);
        let gas = reply.gas + BYTE_GAS * input.len() as u64;
        reply.with_gas(gas)
    }
}

/// The gas for parsing and hashing a byte of a call.
const BYTE_GAS: u64 = 10;

#[cfg(test)]
mod tests;
