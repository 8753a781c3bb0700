//! The JSON of resources. It is protobuf's: bytes in base64, and 64-bit numbers as strings.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost::Message as _;
use serde_json::{Value, json};
use synod_sawtooth::query::Entry;
use synod_sawtooth::{Batch, BatchHeader, Block, Change, Event, Id, Kind, Receipt, Transaction, TransactionHeader};

use crate::sawtooth::events::NULL_BLOCK_ID;
use crate::sawtooth::queue::{BatchStatus, Rejection};

/// A block, or a part of one.
pub(super) enum Item<'a> {
    Block(&'a Block),
    Batch(&'a Batch),
    Transaction(&'a Transaction),
}

impl<'a> Item<'a> {
    /// The items of one kind in `block`.
    pub fn all(kind: Kind, block: &'a Block) -> Vec<Self> {
        match kind {
            Kind::Block => vec![Self::Block(block)],
            Kind::Batch => block.batch.iter().map(Self::Batch).collect(),
            Kind::Transaction => {
                block.batch.iter().flat_map(|batch| &batch.transactions).map(Self::Transaction).collect()
            }
        }
    }

    pub const fn id(&self) -> Id {
        match self {
            Self::Block(block) => block.head.id,
            Self::Batch(batch) => batch.id,
            Self::Transaction(transaction) => transaction.id,
        }
    }

    /// The parameter `start` of a page that begins with it.
    pub fn position(&self) -> String {
        match self {
            Self::Block(block) => format!("0x{:016x}", block.head.number),
            _ => self.id().to_string(),
        }
    }

    pub fn json(&self) -> Value {
        match self {
            Self::Block(it) => block(it),
            Self::Batch(it) => batch(it),
            Self::Transaction(it) => transaction(it),
        }
    }
}

fn block(block: &Block) -> Value {
    let header = json!({
        "batch_ids": block.batch.iter().map(|batch| batch.id.to_string()).collect::<Value>(),
        "block_num": block.head.number.to_string(),
        "consensus": base64(b"Synod"),
        "previous_block_id": block.previous.map_or(NULL_BLOCK_ID.into(), |id| id.to_string()),
        "signer_public_key": "",
        "state_root_hash": block.head.state_hash.to_hex(),
    });
    json!({"header": header, "header_signature": block.head.id.to_string(), "batches": block.batch.iter().map(batch).collect::<Value>()})
}

/// The nodes have parsed the headers of committed batches.
fn batch(batch: &Batch) -> Value {
    let header = BatchHeader::decode(&batch.header[..]).unwrap_or_default();
    json!({
        "header": {"signer_public_key": header.signer_public_key, "transaction_ids": header.transaction_ids},
        "header_signature": batch.id.to_string(),
        "trace": false,
        "transactions": batch.transactions.iter().map(transaction).collect::<Value>(),
    })
}

fn transaction(transaction: &Transaction) -> Value {
    let header = TransactionHeader::decode(&transaction.header[..]).unwrap_or_default();
    let header = json!({
        "batcher_public_key": header.batcher_public_key,
        "dependencies": header.dependencies,
        "family_name": header.family_name,
        "family_version": header.family_version,
        "inputs": header.inputs,
        "nonce": header.nonce,
        "outputs": header.outputs,
        "payload_sha512": header.payload_sha512,
        "signer_public_key": header.signer_public_key,
    });
    json!({"header": header, "header_signature": transaction.id.to_string(), "payload": base64(&transaction.payload)})
}

/// Sawtooth sends `id`, and its description says `transaction_id`.
pub(super) fn receipt(id: Id, receipt: &Receipt) -> Value {
    let change = |Change { address, value }: &Change| match value {
        Some(value) => json!({"address": address.to_string(), "type": "SET", "value": base64(value)}),
        None => json!({"address": address.to_string(), "type": "DELETE"}),
    };
    let event = |event: &Event| {
        let attributes: Value = event.attributes.iter().map(|it| json!({"key": it.key, "value": it.value})).collect();
        json!({"event_type": event.event_type, "attributes": attributes, "data": base64(&event.data)})
    };
    json!({
        "id": id.to_string(),
        "transaction_id": id.to_string(),
        "state_changes": receipt.changes.iter().map(change).collect::<Value>(),
        "events": receipt.events.iter().map(event).collect::<Value>(),
        "data": receipt.data.iter().map(|data| base64(data)).collect::<Value>(),
    })
}

/// The status of a batch; `None` if it is committed. A fault of a whole batch is listed under the batch's ID.
pub(super) fn status(id: Id, status: Option<BatchStatus>) -> Value {
    let (name, invalid) = match status {
        None => ("COMMITTED", json!([])),
        Some(BatchStatus::Pending) => ("PENDING", json!([])),
        Some(BatchStatus::Unknown) => ("UNKNOWN", json!([])),
        Some(BatchStatus::Invalid(Rejection { invalid, extended_data })) => {
            let id = invalid.transaction.unwrap_or(id).to_string();
            ("INVALID", json!([{"id": id, "message": invalid.message, "extended_data": base64(&extended_data)}]))
        }
    };
    json!({"id": id.to_string(), "status": name, "invalid_transactions": invalid})
}

pub(super) fn entry(entry: &Entry) -> Value {
    json!({"address": entry.address.to_string(), "data": base64(&entry.data)})
}

pub(super) fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}
