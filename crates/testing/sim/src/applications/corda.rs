//! Two members try to spend the same state of Corda.

use serde_json::{Value, json};
use synod_corda::NAME;
use synod_types::Digest;

use super::think;
use crate::adapters::{NOTARY, NOTARY_GROUP};
use crate::check::{Checked, violated};
use crate::users::{Http, Task, User};

pub async fn run(task: &Task<'_>) -> Checked {
    let decisions = [
        (task.user(0), "SHA-256:01", None, "Success"),
        (task.user(1), "SHA-256:02", Some("SHA-256:01:0"), "Success"),
        (task.user(0), "SHA-256:03", Some("SHA-256:01:0"), "InputStateConflict"),
    ];
    for (user, transaction, input, result) in decisions {
        think(task, decisions.len() as u64).await;
        user.send(&Http::post(NAME, "uniqueness-checker", uniqueness_check(transaction, input))).await?;
        check_decision(user, transaction, result).await?;
    }
    task.world().probes.double_spends_refused += 1;
    task.until_calm().await;
    for (user, transaction, _, result) in decisions {
        check_decision(user, transaction, result).await?;
    }
    Ok(())
}

async fn check_decision(user: User<'_>, transaction: &str, expected: &str) -> Checked {
    let body = json!({"notary": NOTARY, "group": NOTARY_GROUP, "transaction": transaction});
    let reply = user.send(&Http::post(NAME, "decision", body.to_string())).await?;
    let decision: Value = serde_json::from_slice(&reply.body).expect("the adapter responds with JSON");
    if decision["result"] == expected {
        return Ok(());
    }
    violated("a state is spent once", format!("{transaction} has {decision} in place of {expected}"))
}

/// A `UniquenessCheckRequestAvro` in its envelope, for a transaction with one output.
fn uniqueness_check(transaction: &str, input: Option<&str>) -> Vec<u8> {
    let end_of_array = long(0);
    let inputs = input.map(|state| [long(1), bytes(state)].concat()).unwrap_or_default();
    let flow = [bytes(NOTARY), bytes(NOTARY_GROUP), bytes("request"), bytes("flow"), end_of_array.clone()];
    let states = [bytes(transaction), bytes(NOTARY), inputs, end_of_array.clone(), end_of_array, long(1)];
    let no_lower_bound = long(0);
    let write = long(0);
    let request = [flow.concat(), states.concat(), no_lower_bound, long(UPPER_BOUND_MS), write].concat();
    let fingerprint = Digest::from_hex(FINGERPRINT).expect("it is a digest");
    let no_compression = long(0);
    [b"corda\x01\0\0".to_vec(), fingerprint.0.to_vec(), no_compression, bytes(request)].concat()
}

/// Avro's `long`, for a number that is not negative.
fn long(number: u64) -> Vec<u8> {
    let mut encoded = Vec::new();
    prost::encoding::encode_varint(2 * number, &mut encoded);
    encoded
}

/// Avro's `bytes` or `string`.
fn bytes(value: impl AsRef<[u8]>) -> Vec<u8> {
    [&long(value.as_ref().len() as u64), value.as_ref()].concat()
}

/// The fingerprint of the request's schema in Corda 5.2.
const FINGERPRINT: &str = "6ee34fa9f74c29313cd07a3bc2349b5f3e7b6c0f69fd160c9243b11b9fe32cd1";

/// The end of each time window: the year 2200.
const UPPER_BOUND_MS: u64 = 7_258_118_400_000;
