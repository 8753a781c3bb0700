//! Opens a block from the ledger and finds the data that a client asked for.
//!
//! Opening and hashing the largest block takes tens of milliseconds. Every write passes the node's thread several
//! times, so another thread does this work: [`Action::Open`](crate::Action::Open) starts it, and [`Event::Opened`]
//! returns the result.

use std::sync::Arc;

use bytes::Bytes;
use synod_crypto::SessionKeys;
use synod_ledger::{CallRecord, KeyHistory, MaySign, Opened, Receipt, RequestRecord, SealedBlock};
use synod_types::boundary::{LogRecord, Ticket};
use synod_types::{ActorId, Decode, Digest, RequestId, Seqno, TxId, Untrusted};
use synod_worker::Reply;

use crate::event::Event;
use crate::governance;
use crate::keys::epochs::KeyRing;
use crate::log::sealing::{Seals, decode};
use crate::types::{Answer, ClaimedCall, answer_of};

/// A block from the ledger, the keys to open it, and the data to find.
pub struct Opening {
    pub(crate) ticket: Ticket,
    /// The committed transaction that the block must contain.
    pub(crate) txid: TxId,
    pub(crate) wanted: Wanted,
    pub(crate) record: Untrusted<LogRecord>,
    pub(crate) keys: BlockKeys,
}

/// The data to find in a block.
pub(crate) enum Wanted {
    /// The transaction's receipt, for this actor.
    Receipt(ActorId),
    /// The response to this request.
    Answer(ActorId, RequestId),
}

/// The data found in a block.
pub enum Found {
    /// A COSE receipt, and the call about which the adapter must be asked first.
    Receipt(Bytes, Option<ClaimedCall>),
    /// The receipt is private to another actor.
    Private,
    /// The response to an earlier request.
    Answer(Answer),
}

/// The keys that open blocks and verify their receipts.
pub(crate) struct BlockKeys {
    ring: KeyRing,
    history: Arc<KeyHistory>,
    network: Digest,
}

impl Opening {
    /// Opens the block. Send the returned event to the node.
    pub fn run(self) -> Event {
        let Self { ticket, txid, wanted, record, keys } = self;
        // The host may have returned any data.
        let covering = record.check(|record| keys.covering(&record, txid).ok_or(())).ok();
        let found = covering.and_then(|(block, opened, session)| match wanted {
            Wanted::Receipt(actor) => {
                let receipt = || keys.receipt(&block, &opened, session, txid.seqno);
                for_reader(&block, &opened, txid.seqno, actor, receipt)
            }
            Wanted::Answer(actor, id) => answer(opened, actor, id, txid).map(Found::Answer),
        });
        Event::Opened { ticket, found }
    }
}

/// The request and the call of the application's transaction `seqno`.
fn find_call<'o>(block: &SealedBlock, opened: &'o Opened, seqno: Seqno) -> Option<(&'o RequestRecord, &'o CallRecord)> {
    let requests = opened.content.iter().flat_map(|content| &content.requests);
    let calls = requests.flat_map(|request| request.calls.iter().map(move |call| (request, call)));
    let mut transactions = (block.header.first_seqno.0..).zip(calls.filter(|(_, call)| call.write_set.is_some()));
    transactions.find(|(at, _)| *at == seqno.0).map(|(_, found)| found)
}

/// What `reader` gets of the transaction `seqno`. `receipt` builds its receipt.
fn for_reader(
    block: &SealedBlock,
    opened: &Opened,
    seqno: Seqno,
    reader: ActorId,
    receipt: impl FnOnce() -> Option<Bytes>,
) -> Option<Found> {
    let of_another = find_call(block, opened, seqno).filter(|(request, _)| request.actor.id != reader);
    let Some((request, call)) = of_another else { return Some(Found::Receipt(receipt()?, None)) };
    if Reply::from_bytes(&call.reply).map_or(true, |reply| reply.is_private) {
        return Some(Found::Private);
    }
    // Receipts from before protocol 7 keep their readers.
    let needs_consent = call.claims.is_some() && opened.content.as_ref().is_some_and(|content| content.is_salted);
    let claimed = needs_consent.then(|| ClaimedCall { adapter: request.adapter, input: call.input.clone() });
    Some(Found::Receipt(receipt()?, claimed))
}

fn answer(opened: Opened, actor: ActorId, id: RequestId, txid: TxId) -> Option<Answer> {
    let content = match opened.admin {
        Some(admin) => governance::content(&admin).ok(),
        None => opened.content,
    };
    let done = content?.requests.into_iter().find(|done| done.actor.id == actor && done.request_id == id)?;
    answer_of(&done, txid).ok()
}

impl BlockKeys {
    /// The keys for opening committed blocks on another thread.
    pub(crate) fn new(seals: &Seals) -> Self {
        Self { ring: seals.ring.clone(), history: Arc::clone(&seals.key_history), network: seals.network() }
    }

    /// The block of `record` with its session keys, if it contains the committed transaction `txid` of this network. Only one block ever
    /// committed with that view and seqno, and decryption proves that an enclave sealed it.
    fn covering(&self, record: &LogRecord, txid: TxId) -> Option<(SealedBlock, Opened, &SessionKeys)> {
        let block = decode(record).ok()?;
        let header = &block.header;
        let holds = (header.first_seqno..=header.last_seqno()).contains(&txid.seqno) && header.view == txid.view;
        if !holds || header.network != self.network {
            return None;
        }
        let (opened, session) = self.ring.open(&block)?;
        Some((block, opened, session))
    }

    /// The receipt of transaction `seqno`; `None` if it does not verify with any key of the service. Decryption proves
    /// everything except the signatures.
    fn receipt(&self, block: &SealedBlock, opened: &Opened, session: &SessionKeys, seqno: Seqno) -> Option<Bytes> {
        let receipt = Receipt::build(block, opened, seqno, session)?;
        self.history.service_keys().find_map(|service| {
            let receipt = receipt.to_cose(service);
            Receipt::verify(&receipt, service).ok().map(|_| Bytes::from(receipt))
        })
    }
}
