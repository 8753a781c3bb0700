//! Runs a public transaction on a follower, before its block exists.
//!
//! The follower assumes the block after its own head, at its own time. The leader accepts that if the fork is the same, and so are
//! number and time as far as the transaction has seen them. It then adds the transaction and its receipt to the real block.

use alloy_consensus::Transaction as _;
use alloy_primitives::B256;
use bytes::Bytes;
use synod_kv::{State, Tx};
use synod_types::codec::field::Blob;
use synod_types::{Decode, Encode, Seqno, encode_fields};
use synod_worker::{ContentType, Reply, Speculation, SpeculationContext};

use crate::access_rules::revision::Revision;
use crate::call::{Action, Call};
use crate::chain::{AcceptedTransaction, Chain, OpenBlock, RECEIPT_BYTES_MAX, Runtime, placed};
use crate::formats::account::Account;
use crate::formats::live_header::next_header;
use crate::formats::receipt::Receipt;
use crate::formats::signed::{self, SignedTransaction};
use crate::meter::{self, Meter};
use crate::state::code_cache::CodeCache;
use crate::state::maps::Maps;
use crate::state::settle::put_account;
use crate::state::store;

/// The body of a speculation's reply. The ledger stores it.
pub(crate) struct Speculated {
    /// The number of the fork in `revm`. Another version may only fail to match it.
    fork: u8,
    number: Option<u64>,
    timestamp: Option<u64>,
    /// The encoded [`Receipt`], without a place in a block.
    receipt: Bytes,
}

encode_fields! { Speculated { fork, number, timestamp, receipt: Blob(RECEIPT_BYTES_MAX) } }

/// Whether `input` is a public transaction that may use `gas_min`.
pub(crate) fn may_speculate(input: &[u8], gas_min: u64) -> bool {
    let Ok(Call { action: Action::Transact(transaction), .. }) = Call::from_bytes(input) else { return false };
    signed::decode(&transaction.raw).is_ok_and(|envelope| envelope.gas_limit() >= gas_min)
}

/// See [`synod_worker::Frontend::speculate`].
pub(crate) fn speculate(
    codes: &CodeCache,
    state: &State,
    context: &SpeculationContext,
    input: &[u8],
) -> Option<Speculation> {
    let Ok(Call { instance: name, action: Action::Transact(transaction) }) = Call::from_bytes(input) else {
        return None;
    };
    let chain = Chain::new(&name, store::instance(state, &name).ok()?.filter(|instance| instance.is_live())?);
    let runtime = Runtime { codes, meter: &Meter::default() };
    runtime.meter.spend(meter::CALL_GAS);
    runtime.meter.spend_each(input.len(), meter::BYTE_GAS);
    let header = next_header(&chain.instance, &chain.store(state, runtime).latest().ok()?, context.now, B256::ZERO);
    let block = OpenBlock::new(&chain.instance, header, Seqno(0));

    let state = with_nonce_of(&transaction, &chain, runtime, state)?;
    let mut tx = Tx::recording(&state);
    // The result depends on the instance's settings.
    store::instance(&tx, &name).ok()?;
    let ran = chain.run(&mut tx, runtime, &block, &transaction, Some(context.actor)).ok()?;
    let has_effects_outside =
        crate::live::sources::has_asked(&ran.receipt) || crate::live::burns::may_have_burnt(&ran.receipt.logs);
    if ran.has_seen_randomness || ran.has_seen_history || has_effects_outside {
        return None;
    }
    let speculated = Speculated {
        fork: block.cfg.spec as u8,
        number: ran.has_seen_number.then_some(block.header.number),
        timestamp: ran.has_seen_time.then_some(block.header.timestamp),
        receipt: ran.receipt.encode().into(),
    };
    let reply = Reply::new(200, ContentType::Binary, speculated.to_bytes().into());
    Speculation::new(tx, reply.with_writes().with_gas(runtime.meter.take()))
}

/// `state`, with the sender's nonce raised to that of `transaction`: its earlier transactions may still be on their way. The read set
/// then asks for that nonce.
fn with_nonce_of(transaction: &SignedTransaction, chain: &Chain, runtime: Runtime<'_>, state: &State) -> Option<State> {
    let nonce = signed::decode(&transaction.raw).ok()?.nonce();
    let account = chain.store(state, runtime).account(transaction.sender).ok()?.unwrap_or_default();
    let mut assumed = state.clone();
    if account.nonce < nonce {
        let mut tx = Tx::new(state);
        put_account(&mut tx, &chain.maps, transaction.sender, &Account { nonce, ..account });
        assumed.apply(tx.writes(), Seqno(0));
    }
    Some(assumed)
}

impl Speculated {
    /// Whether `tx` has only the writes that a run of the EVM can make.
    pub(crate) fn are_writes_possible(chain: &Chain, tx: &Tx<'_>) -> bool {
        let Maps { accounts, storage, code, access, .. } = &chain.maps;
        tx.writes().maps().all(|map| [accounts, storage, code, access].contains(&map))
    }

    /// Records `transaction` as the next one of `block`; `None` if it has run in another environment, or is refused.
    pub(crate) fn record(
        &self,
        chain: &Chain,
        tx: &mut Tx<'_>,
        block: &OpenBlock,
        transaction: &SignedTransaction,
    ) -> Option<AcceptedTransaction> {
        let is_as_assumed = self.fork == block.cfg.spec as u8
            && self.number.is_none_or(|number| number == block.header.number)
            && self.timestamp.is_none_or(|timestamp| timestamp == block.header.timestamp);
        let receipt = Receipt::decode(&self.receipt).ok().filter(|_| is_as_assumed)?;
        let envelope = signed::decode(&transaction.raw).ok()?;
        chain.check_policy(&envelope, block).ok()?;
        // The block adds up the gas of its transactions.
        (receipt.gas_used <= chain.instance.limits.gas_limit).then_some(())?;
        // The settings decide this, not the follower: earlier releases ignore the flag.
        let has_account_topics = chain.instance.is_confidential()
            && Revision::of(store::revision(&*tx)).is_some_and(Revision::has_account_topics);
        chain.record(tx, block, transaction, &placed(Receipt { has_account_topics, ..receipt }, block)).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_of_a_speculated_reply_is_unchanged() {
        let speculated = Speculated { fork: 17, number: None, timestamp: Some(9), receipt: Bytes::from_static(b"r") };
        assert_eq!(speculated.to_bytes(), b"\x11\0\x01\x09\0\0\0\0\0\0\0\x01\0\0\0r");
    }
}
