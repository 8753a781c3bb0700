//! Two executors of Sawtooth write one address. One of them has read an outdated value.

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

pub async fn run(task: &Task<'_>) -> Checked {
    let [first, second, late] = ["first", "second", "late"].map(|name| Bytes::from(format!("{MARKER} {name}")));
    // Each batch with the value that it has read, and whether that is current.
    let batches = [(0, None, &first, true), (1, Some(&first), &second, true), (0, Some(&first), &late, false)];
    for (executor, read, value, is_current) in batches {
        think(task, batches.len() as u64).await;
        let request = Http::post(NAME, Execution::PATH, execution(read, value).to_bytes());
        let reply = task.user(executor).send(&request).await?;
        match Outcome::from_bytes(&reply.body) {
            Ok(Outcome::Committed) if is_current => {}
            Ok(Outcome::Conflict) if !is_current => task.world().probes.batches_in_conflict += 1,
            _ => return violated("a batch commits if its reads are current", format!("{value:?}: {:?}", reply.body)),
        }
    }
    task.until_calm().await;
    let stored = value_at_address(task.user(1)).await?;
    if stored.as_ref() != Some(&second) {
        return violated("a batch with an outdated read writes nothing", format!("the value is {stored:?}"));
    }
    Ok(())
}

async fn value_at_address(user: User<'_>) -> Checked<Option<Bytes>> {
    let query = ValueAt { address: ADDRESS, block: None };
    let reply = user.send(&Http::post(NAME, ValueAt::PATH, query.to_bytes())).await?;
    match query::decode::<ValueAt>(&reply.body) {
        Ok((_, value)) => Ok(value),
        Err(error) => violated("an executor can read the state", error.to_string()),
    }
}

/// A signed batch whose only transaction replaces `read` with `value`.
fn execution(read: Option<&Bytes>, value: &Bytes) -> Execution {
    let curve = Secp256k1::signing_only();
    let key = SecretKey::from_byte_array([7; 32]).expect("it is a key");
    let public_key = key.public_key(&curve).to_string();
    let sign =
        |header: &[u8]| Id(curve.sign_ecdsa(Message::from_digest(sha256(&[header]).0), &key).serialize_compact());
    let header = TransactionHeader {
        batcher_public_key: public_key.clone(),
        family_name: FAMILY.into(),
        outputs: vec![hex::encode(ADDRESS.0)],
        payload_sha512: hex::encode(sha512(value)),
        signer_public_key: public_key.clone(),
        ..TransactionHeader::default()
    };
    let header = header.encode_to_vec();
    let transaction = Transaction { id: sign(&header), header: header.into(), payload: value.clone() };
    let header = BatchHeader { signer_public_key: public_key, transaction_ids: vec![transaction.id.to_string()] };
    let header = header.encode_to_vec();
    let changes = vec![Change { address: ADDRESS, value: Some(value.clone()) }];
    Execution {
        batch: Batch { id: sign(&header), header: header.into(), transactions: vec![transaction] },
        reads: vec![Read { address: ADDRESS, digest: read.map(|read| sha256(&[read])) }],
        receipts: vec![Receipt { changes, ..Receipt::default() }],
    }
}

const ADDRESS: Address = Address([1; 35]);
