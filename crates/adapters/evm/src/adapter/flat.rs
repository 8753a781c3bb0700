//! The [flat path](synod_worker::flat) of transactions on live instances, except for those of privacy groups.
//! `tests/it/flat` compares it with the ordinary one.

use alloy_consensus::Transaction as _;
use bytes::Bytes;
use synod_kv::{Appended, Tx};
use synod_types::Digest;
use synod_worker::flat::{Draft, FlatAdapter, FlatBlock, FlatClosing, NotedCall, Prepared, Preparer};
use synod_worker::threads::Threads;
use synod_worker::{BlockEnv, CallContext, ContentType, Reply};

use super::{EvmAdapter, LIVE_REQUEST_GAS_FULL};
use crate::abridged::block::{closing_note, expand};
use crate::abridged::note::{self, Ends};
use crate::call::TransactCall;
use crate::chain::Runtime;
use crate::formats::claims::{Origin, claims};
use crate::formats::refusal::TxRefused;
use crate::formats::signed::{DecodedTransaction, SignedTransaction};
use crate::live::LiveBlock;
use crate::rpc::error::RpcError;
use crate::rpc::render;
use crate::state::store;

struct PreparedTransaction {
    instance: String,
    input_size: usize,
    transaction: DecodedTransaction,
    /// The body of the reply: the hash.
    body: Bytes,
    /// Most transactions succeed.
    claims_of_success: Digest,
}

fn prepare(input: &Bytes) -> Option<Prepared> {
    let TransactCall { instance, sender, raw } = TransactCall::of(input)?;
    let transaction = DecodedTransaction::new(SignedTransaction { sender, raw: input.slice_ref(raw) }).ok()?;
    Some(Box::new(PreparedTransaction {
        instance: instance.to_owned(),
        input_size: input.len(),
        body: Bytes::from_owner(transaction.hash),
        claims_of_success: claims(instance, Origin::Live, transaction.hash, true),
        transaction,
    }))
}

impl FlatAdapter for EvmAdapter {
    fn preparer(&self) -> Preparer {
        prepare
    }

    fn execute_flat(
        &mut self,
        tx: &mut Tx<'_>,
        context: &CallContext<'_>,
        call: &Prepared,
        draft: &mut Draft,
    ) -> Reply {
        let call: &PreparedTransaction = call.downcast_ref().expect("this adapter has prepared the call");
        self.begin_metering(call.input_size);
        let reply = self
            .transact_flat(tx, context, call, draft)
            .unwrap_or_else(|error| render::call_error(&error, store::revision(tx)));
        reply.with_gas(self.meter.take())
    }

    fn close_flat(&mut self, tx: &mut Tx<'_>, block: &BlockEnv, threads: Option<&dyn Threads>) -> Option<FlatClosing> {
        let closed = self.close_live_blocks(tx, block, threads);
        if closed.is_empty() {
            return None;
        }
        // The note is shorter than even one hash in the index, so the ordinary path uses it too.
        let note = closing_note(closed.iter().map(|block| (&block.maps, block.number, block.receipts.len())));
        let derive = move |history: &mut Appended| closed.iter().for_each(|block| block.write_index(history));
        Some(FlatClosing { note, derivation: Box::new(derive) })
    }

    fn expand_block<'c>(&self, calls: &'c [NotedCall], closing_note: &[u8]) -> Option<FlatBlock<'c>> {
        expand(calls, closing_note)
    }
}

impl EvmAdapter {
    fn transact_flat(
        &mut self,
        tx: &mut Tx<'_>,
        context: &CallContext<'_>,
        call: &PreparedTransaction,
        draft: &mut Draft,
    ) -> Result<Reply, RpcError> {
        // The client sends it again.
        if context.request_gas >= LIVE_REQUEST_GAS_FULL {
            return Ok(Reply::json(503, ""));
        }
        let PreparedTransaction { instance, transaction, .. } = call;
        let chain = self.live_chain(tx, instance)?;
        let take = |live: &mut LiveBlock, tx: &mut Tx<'_>, runtime: Runtime<'_>| -> Result<_, TxRefused> {
            let taken = live.take_decoded((instance, &chain), tx, runtime, context, transaction, draft)?;
            let ends = Ends { sender: transaction.signed.sender, recipient: transaction.envelope.to() };
            let recorded = live.latest().expect("the block has just taken the transaction");
            draft.kept = note::write(&mut draft.note, ends, recorded, &chain.maps, tx.writes());
            Ok(taken)
        };
        let taken = self.in_live_block(tx, context.block, instance, &chain, take)??;
        let claims =
            if taken.success { call.claims_of_success } else { claims(instance, Origin::Live, taken.hash, false) };
        let reply = Reply::new(200, ContentType::Binary, call.body.clone()).with_writes().with_claims(claims);
        Ok(if taken.is_private { reply.private() } else { reply })
    }
}
