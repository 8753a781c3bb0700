//! What an executor submits, and the rules for committing it.

use std::collections::BTreeSet;

use bytes::Bytes;

use synod_kv::{Lookup, Tx, Value};
use synod_types::codec::field::{ListOf, Optional};
use synod_types::{ActorId, Digest, Encode, TxId, encode_fields, encode_variants};
use synod_worker::{CallContext, ContentType, Reply};

use crate::codec::{BYTES, ITEMS_MAX, LIST, TEXT};
use crate::refusal::Refusal;
use crate::{Address, Batch, InvalidBatch, Kind, ParsedHeader, Prefix, chain, settings};

/// The largest Sawtooth batch together with its reads and receipts, in bytes. Values are stored twice, and must fit into one call.
pub const EXECUTION_BYTES_MAX: usize = 4 << 20;

/// The most that a Sawtooth batch may overwrite or delete, in bytes: twice what it can write. Every node copies these values to its history.
const REPLACED_BYTES_MAX: usize = 8 << 20;

/// The gas of an ID that may be on disk, and that of an address.
const ID_GAS: u64 = 100_000;
const ADDRESS_GAS: u64 = 3_000;

/// A batch, and what its processors have done.
#[derive(Clone)]
pub struct Execution {
    /// The batch.
    pub batch: Batch,
    /// The values from before the batch that the results depend on.
    pub reads: Vec<Read>,
    /// One for each transaction.
    pub receipts: Vec<Receipt>,
}

/// A value that a processor has read.
#[derive(Clone, Copy)]
pub struct Read {
    /// Where.
    pub address: Address,
    /// The SHA-256 digest of the value; `None` if there was none.
    pub digest: Option<Digest>,
}

/// The effects of one transaction: Sawtooth's `TransactionReceipt`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Receipt {
    /// Applied in this order.
    pub changes: Vec<Change>,
    /// For subscribers.
    pub events: Vec<Event>,
    /// In the format of the family.
    pub data: Vec<Bytes>,
}

/// A write.
#[derive(Clone, PartialEq, Eq)]
pub struct Change {
    /// Where.
    pub address: Address,
    /// `None` deletes the value.
    pub value: Option<Bytes>,
}

/// `Event` of `events.proto`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[prost(skip_debug)]
pub struct Event {
    /// Types that begin with `sawtooth/` are reserved.
    #[prost(string, tag = "1")]
    pub event_type: String,
    /// What subscribers can filter by.
    #[prost(message, repeated, tag = "2")]
    pub attributes: Vec<Attribute>,
    /// In the format of the family.
    #[prost(bytes = "bytes", tag = "3")]
    pub data: Bytes,
}

/// An attribute of an event.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[prost(skip_debug)]
pub struct Attribute {
    /// It may occur several times.
    #[prost(string, tag = "1")]
    pub key: String,
    /// Any text.
    #[prost(string, tag = "2")]
    pub value: String,
}

encode_fields! {
    Execution { batch, reads: LIST, receipts: LIST }
    Read { address, digest }
    Receipt { changes: LIST, events: LIST, data: ListOf(ITEMS_MAX, BYTES) }
    Change { address, value: Optional(BYTES) }
    Event { event_type: TEXT, attributes: LIST, data: BYTES }
    Attribute { key: TEXT, value: TEXT }
}

/// The answer to an [`Execution`].
#[derive(Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The batch is committed, by this request or an earlier one.
    Committed,
    /// A value has changed since it was read. Execute the batch again.
    Conflict,
    /// The batch is refused.
    Invalid(InvalidBatch),
}

impl Execution {
    /// The last segment of the path to which it is posted.
    pub const PATH: &str = "executions";

    /// Writes the batch if all rules allow it.
    pub(crate) fn commit(self, tx: &mut Tx<'_>, context: &CallContext<'_>) -> Result<Reply, Refusal> {
        // The frontend has answered invalid batches.
        let declared = self.batch.parse_headers().map_err(|_| Refusal::RequestNotValid)?;
        let gas = self.gas(&declared) + self.replaced_bytes(tx).min(REPLACED_BYTES_MAX) as u64;
        if let Some(outcome) = self.check(tx, context.actor.id, &declared)? {
            return Ok(outcome.reply().with_gas(gas));
        }
        let claims = crate::claims(self.batch.id);
        chain::append(tx, TxId::new(context.block.view, context.seqno), self.batch, self.receipts)?;
        Ok(Outcome::Committed.reply().with_gas(gas).with_writes().with_claims(claims))
    }

    /// Checks what needs no state.
    pub(crate) fn verify(&self) -> Result<(), InvalidBatch> {
        if self.receipts.len() != self.batch.transactions.len() || self.items() > ITEMS_MAX {
            return Err(InvalidBatch::batch(format!(
                "a batch has a receipt for each transaction, and at most {ITEMS_MAX} writes, events and attributes"
            )));
        }
        let declared = self.batch.verify()?;
        for ((transaction, declared), receipt) in self.batch.transactions.iter().zip(declared).zip(&self.receipts) {
            let invalid = |message| Err(InvalidBatch::transaction(transaction.id, message));
            if let Some(address) = receipt.write_outside(&declared.outputs) {
                return invalid(format!("the address {address} is not among the outputs"));
            }
            // Otherwise one family could show subscribers changes in the namespace of another.
            if receipt.events.iter().any(|event| event.event_type.starts_with("sawtooth/")) {
                return invalid("types of events that begin with sawtooth/ are reserved".into());
            }
        }
        Ok(())
    }

    /// The outcome, if the batch must not be written.
    fn check(&self, view: &impl Lookup, actor: ActorId, declared: &[ParsedHeader]) -> Result<Option<Outcome>, Refusal> {
        if chain::find(view, Kind::Batch, self.batch.id)?.is_some() {
            return Ok(Some(Outcome::Committed));
        }
        if !Read::are_current(view, &self.reads) {
            return Ok(Some(Outcome::Conflict));
        }
        if self.replaced_bytes(view) > REPLACED_BYTES_MAX {
            let message = format!("a batch overwrites or deletes at most {REPLACED_BYTES_MAX} bytes");
            return Ok(Some(Outcome::Invalid(InvalidBatch::batch(message))));
        }
        for ((transaction, declared), receipt) in self.batch.transactions.iter().zip(declared).zip(&self.receipts) {
            let invalid = |message| Ok(Some(Outcome::Invalid(InvalidBatch::transaction(transaction.id, message))));
            let family = &declared.header.family_name;
            let Some(namespaces) = settings::namespaces(view, actor, family) else {
                return invalid(format!("this actor is not an executor of the family {family:.256}"));
            };
            if let Some(address) = receipt.write_outside(&namespaces) {
                return invalid(format!("the address {address} is not in a namespace of the family {family}"));
            }
            if chain::find(view, Kind::Transaction, transaction.id)?.is_some() {
                return invalid("the transaction is already committed in another batch".into());
            }
            for dependency in &declared.dependencies {
                if chain::find(view, Kind::Transaction, *dependency)?.is_none() {
                    return invalid(format!("the dependency {dependency} is not committed"));
                }
            }
        }
        Ok(None)
    }

    fn replaced_bytes(&self, view: &impl Lookup) -> usize {
        let written: BTreeSet<_> =
            self.receipts.iter().flat_map(|receipt| &receipt.changes).map(|change| change.address).collect();
        written.iter().filter_map(|address| view.get(&chain::STATE, &address.0)).map(Value::size).sum()
    }

    /// Writes, events with their attributes, and receipt data.
    fn items(&self) -> usize {
        let of_events = |events: &[Event]| events.iter().map(|event| 1 + event.attributes.len()).sum::<usize>();
        self.receipts
            .iter()
            .map(|receipt| receipt.changes.len() + of_events(&receipt.events) + receipt.data.len())
            .sum()
    }

    fn gas(&self, declared: &[ParsedHeader]) -> u64 {
        let ids = 1 + declared.iter().map(|declared| 1 + declared.dependencies.len()).sum::<usize>();
        ID_GAS * ids as u64 + ADDRESS_GAS * (self.reads.len() + self.items()) as u64
    }
}

impl Read {
    pub(crate) fn are_current(view: &impl Lookup, reads: &[Self]) -> bool {
        reads.iter().all(|read| chain::digest_at(view, &read.address) == read.digest)
    }
}

impl Receipt {
    fn write_outside(&self, prefixes: &[Prefix]) -> Option<Address> {
        self.changes.iter().map(|change| change.address).find(|address| !Prefix::covers(prefixes, address))
    }
}

impl Outcome {
    pub(crate) fn reply(&self) -> Reply {
        Reply::new(200, ContentType::Binary, self.to_bytes().into())
    }
}

encode_variants! { Outcome as "outcome" { 0 => Committed, 1 => Conflict, 2 => Invalid(batch) } }
