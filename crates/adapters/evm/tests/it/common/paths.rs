//! The adapter with only one of its two paths, and calls that need no keys.

use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, Signature, U256};
use bytes::Bytes;
use synod_kv::{Tx, WriteSet};
use synod_types::Encoder;
use synod_worker::flat::FlatAdapter;
use synod_worker::{
    Abridged, AbridgedCall, Adapter, AdapterKit, BlockEnv, CallContext, Reply, SetupError, ToWorker, Worker,
    WorkerSnapshot,
};

/// The adapter without its flat path.
pub fn ordinary_kit() -> AdapterKit {
    AdapterKit {
        adapter: || Box::new(OnePath { adapter: (synod_evm::kit().adapter)(), is_flat: false }),
        ..synod_evm::kit()
    }
}

/// The adapter that can abridge and expand calls only on its flat path.
pub fn flat_kit() -> AdapterKit {
    AdapterKit {
        adapter: || Box::new(OnePath { adapter: (synod_evm::kit().adapter)(), is_flat: true }),
        ..synod_evm::kit()
    }
}

pub fn restored(kit: AdapterKit, snapshot: &WorkerSnapshot) -> Worker {
    let mut worker = Worker::new(&[kit]);
    worker.handle(ToWorker::Restore(snapshot.clone()));
    worker
}

/// The call of a transaction with a made-up signature. The executor believes the sender that a call names.
pub fn unsigned_call(instance: &str, sender: Address, transaction: TxEip1559) -> Bytes {
    let signature = Signature::new(!U256::from_be_slice(sender.as_slice()), U256::MAX >> 2, false);
    let mut call = call_head(instance, 0);
    call.raw(sender.as_slice());
    call.bytes(&transaction.into_signed(signature).encoded_2718());
    call.finish().into()
}

/// The start of a call whose action has this number.
pub fn call_head(instance: &str, action: u8) -> Encoder {
    let mut call = Encoder::default();
    call.raw(&[2]);
    call.bytes(instance.as_bytes());
    call.raw(&[action]);
    call
}

struct OnePath {
    adapter: Box<dyn Adapter>,
    is_flat: bool,
}

impl Adapter for OnePath {
    fn flat(&mut self) -> Option<&mut dyn FlatAdapter> {
        if self.is_flat { self.adapter.flat() } else { None }
    }

    fn expand(&self, tx: &mut Tx<'_>, call: &AbridgedCall<'_>, note: &[u8], reply: &mut Reply) -> Option<()> {
        if self.is_flat { None } else { self.adapter.expand(tx, call, note, reply) }
    }

    fn genesis(&mut self, tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), SetupError> {
        self.adapter.genesis(tx, settings)
    }

    fn configure(&mut self, tx: &mut Tx<'_>, old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        self.adapter.configure(tx, old, new)
    }

    fn open(&mut self, tx: &mut Tx<'_>, block: &BlockEnv) {
        self.adapter.open(tx, block);
    }

    fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
        self.adapter.execute(tx, context, input)
    }

    fn close(&mut self, tx: &mut Tx<'_>, block: &BlockEnv) {
        self.adapter.close(tx, block);
    }

    fn abridge(&self, input: &[u8], writes: &WriteSet, reply: &mut Reply) -> Option<Abridged> {
        self.adapter.abridge(input, writes, reply)
    }

    fn abridge_closing(&self, writes: &WriteSet) -> Option<Abridged> {
        self.adapter.abridge_closing(writes)
    }

    fn expand_closing(&self, tx: &mut Tx<'_>, note: &[u8]) -> Option<()> {
        self.adapter.expand_closing(tx, note)
    }
}
