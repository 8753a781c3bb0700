//! Members notarise random transactions of Corda. Many of them use states that are spent, or that have never existed.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use synod_corda::NAME;
use synod_types::Digest;

use super::think;
use crate::adapters::{NOTARY, NOTARY_GROUP};
use crate::check::{Checked, violated};
use crate::prng::Prng;
use crate::users::{Http, Task, User};

const TRANSACTIONS: u64 = 8;

/// How many states each transaction creates.
const OUTPUTS: u64 = 3;

/// The number of a transaction, and the index of its output.
type State = (u64, u64);

struct Transaction {
    number: u64,
    inputs: BTreeSet<State>,
    references: BTreeSet<State>,
}

/// What a notary must remember.
#[derive(Default)]
struct Notary {
    created: BTreeSet<State>,
    spent: BTreeSet<State>,
}

pub async fn run(task: &Task<'_>) -> Checked {
    let mut notary = Notary::default();
    let mut decided = Vec::new();
    for number in 1..=TRANSACTIONS {
        think(task, TRANSACTIONS).await;
        let user = task.user(number as usize % 2);
        let transaction = notary.draw(number, &mut task.prng());
        let result = notary.decide(&transaction);
        user.send(&Http::post(NAME, "uniqueness-checker", uniqueness_check(&transaction))).await?;
        check_decision(user, number, result).await?;
        task.world().probes.double_spends_refused += u64::from(result == "InputStateConflict");
        decided.push((user, number, result));
    }
    task.until_calm().await;
    for (user, number, result) in decided {
        check_decision(user, number, result).await?;
    }
    Ok(())
}

impl Notary {
    fn draw(&self, number: u64, prng: &mut Prng) -> Transaction {
        let created = Vec::from_iter(&self.created);
        let states = |count: u64, prng: &mut Prng| -> BTreeSet<State> {
            if created.is_empty() {
                return BTreeSet::new();
            }
            let state = |_| if prng.chance(50_000) { (number - 1, OUTPUTS) } else { **prng.pick(&created) };
            (0..count).map(state).collect()
        };
        let inputs = states(prng.between(1, 3), prng);
        let references = &states(prng.below(2), prng) - &inputs;
        Transaction { number, inputs, references }
    }

    /// The result by Corda's rules, in their order.
    fn decide(&mut self, Transaction { number, inputs, references }: &Transaction) -> &'static str {
        if !inputs.is_subset(&self.created) {
            return "InputStateUnknown";
        }
        if !references.is_subset(&self.created) {
            return "ReferenceStateUnknown";
        }
        if !inputs.is_disjoint(&self.spent) {
            return "InputStateConflict";
        }
        if !references.is_disjoint(&self.spent) {
            return "ReferenceStateConflict";
        }
        self.spent.extend(inputs);
        self.created.extend((0..OUTPUTS).map(|index| (*number, index)));
        "Success"
    }
}

async fn check_decision(user: User<'_>, number: u64, expected: &str) -> Checked {
    let body = json!({"notary": NOTARY, "group": NOTARY_GROUP, "transaction": id_of(number)});
    let reply = user.send(&Http::post(NAME, "decision", body.to_string())).await?;
    let decision: Value = serde_json::from_slice(&reply.body).expect("the adapter responds with JSON");
    if decision["result"] == expected {
        return Ok(());
    }
    violated("a state is spent once", format!("transaction {number} has {decision} in place of {expected}"))
}

fn id_of(number: u64) -> String {
    format!("SHA-256:{number:02}")
}

/// A `UniquenessCheckRequestAvro` in its envelope.
fn uniqueness_check(Transaction { number, inputs, references }: &Transaction) -> Vec<u8> {
    let flow = [bytes(NOTARY), bytes(NOTARY_GROUP), bytes("request"), bytes("flow"), array(&BTreeSet::new())];
    let states = [bytes(id_of(*number)), bytes(NOTARY), array(inputs), array(references), long(OUTPUTS)];
    let no_lower_bound = long(0);
    let write = long(0);
    let request = [flow.concat(), states.concat(), no_lower_bound, long(UPPER_BOUND_MS), write].concat();
    let fingerprint = Digest::from_hex(FINGERPRINT).expect("it is a digest");
    let no_compression = long(0);
    [b"corda\x01\0\0".to_vec(), fingerprint.0.to_vec(), no_compression, bytes(request)].concat()
}

/// Avro's `array`, with one block for each state.
fn array(states: &BTreeSet<State>) -> Vec<u8> {
    let blocks = states.iter().flat_map(|(number, index)| [long(1), bytes(format!("{}:{index}", id_of(*number)))]);
    blocks.chain([long(0)]).flatten().collect()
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
