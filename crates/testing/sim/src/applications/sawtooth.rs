//! Two executors of Sawtooth write one address. Some of their batches have read an outdated value, or repeat a transaction.

use alloy_primitives::hex;
use bytes::Bytes;
use prost::Message as _;
use secp256k1::{Message, Secp256k1, SecretKey};
use synod_crypto::{sha256, sha512};
use synod_sawtooth::query::{self, Query as _, ValueAt};
use synod_sawtooth::{
    Address, Batch, BatchHeader, Change, Execution, Id, NAME, Outcome, Read, Receipt, Transaction, TransactionHeader,
};
use synod_types::{Decode, Encode};

use super::think;
use crate::adapters::FAMILY;
use crate::check::secrecy::MARKER;
use crate::check::{Checked, violated};
use crate::users::{Http, Task, User};

const BATCHES: u64 = 6;

pub async fn run(task: &Task<'_>) -> Checked {
    // The values that the address has had, each from a transaction of its own.
    let mut written: Vec<Bytes> = Vec::new();
    for number in 0..BATCHES {
        think(task, BATCHES).await;
        let mut read = written.last();
        let mut values = vec![Bytes::from(format!("{MARKER} {number}"))];
        let flaw = if written.is_empty() {
            None
        } else {
            *task.prng().pick(&[None, Some(Flaw::OutdatedRead), Some(Flaw::Repetition)])
        };
        match flaw {
            Some(Flaw::OutdatedRead) => read = written.iter().rev().nth(1),
            Some(Flaw::Repetition) => values.push(task.prng().pick(&written).clone()),
            None => {}
        }
        let request = Http::post(NAME, Execution::PATH, execution(read, &values).to_bytes());
        let reply = task.user(number as usize % 2).send(&request).await?;
        match (Outcome::from_bytes(&reply.body), flaw) {
            (Ok(Outcome::Committed), None) => written.extend(values),
            (Ok(Outcome::Conflict), Some(Flaw::OutdatedRead)) => task.world().probes.batches_in_conflict += 1,
            (Ok(Outcome::Invalid(_)), Some(Flaw::Repetition)) => {}
            _ => return violated("a batch commits if it is new and current", format!("{flaw:?}: {:?}", reply.body)),
        }
    }
    task.until_calm().await;
    let stored = value_at_address(task.user(1)).await?;
    if stored.as_ref() != written.last() {
        return violated("a refused batch writes nothing", format!("the value is {stored:?}"));
    }
    Ok(())
}

#[derive(Clone, Copy, Debug)]
enum Flaw {
    OutdatedRead,
    /// Its second transaction is already committed.
    Repetition,
}

async fn value_at_address(user: User<'_>) -> Checked<Option<Bytes>> {
    let query = ValueAt { address: ADDRESS, block: None };
    let reply = user.send(&Http::post(NAME, ValueAt::PATH, query.to_bytes())).await?;
    match query::decode::<ValueAt>(&reply.body) {
        Ok((_, value)) => Ok(value),
        Err(error) => violated("an executor can read the state", error.to_string()),
    }
}

/// A signed batch that has read `read`, with one transaction for each of the new `values`.
fn execution(read: Option<&Bytes>, values: &[Bytes]) -> Execution {
    let curve = Secp256k1::signing_only();
    let key = SecretKey::from_byte_array([7; 32]).expect("it is a key");
    let public_key = key.public_key(&curve).to_string();
    let sign =
        |header: &[u8]| Id(curve.sign_ecdsa(Message::from_digest(sha256(&[header]).0), &key).serialize_compact());
    let transaction = |value: &Bytes| {
        let header = TransactionHeader {
            batcher_public_key: public_key.clone(),
            family_name: FAMILY.into(),
            outputs: vec![hex::encode(ADDRESS.0)],
            payload_sha512: hex::encode(sha512(value)),
            signer_public_key: public_key.clone(),
            ..TransactionHeader::default()
        };
        let header = header.encode_to_vec();
        Transaction { id: sign(&header), header: header.into(), payload: value.clone() }
    };
    let transactions: Vec<_> = values.iter().map(transaction).collect();
    let transaction_ids = transactions.iter().map(|transaction| transaction.id.to_string()).collect();
    let header = BatchHeader { signer_public_key: public_key, transaction_ids }.encode_to_vec();
    let receipt = |value: &Bytes| Receipt {
        changes: vec![Change { address: ADDRESS, value: Some(value.clone()) }],
        ..Receipt::default()
    };
    Execution {
        batch: Batch { id: sign(&header), header: header.into(), transactions },
        reads: vec![Read { address: ADDRESS, digest: read.map(|read| sha256(&[read])) }],
        receipts: values.iter().map(receipt).collect(),
    }
}

const ADDRESS: Address = Address([1; 35]);
