//! Random histories, rules, revocations and readers, against a model of the policy.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::common::token::word;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Notes about the subjects whose bits are set.
    Note {
        submitter: u8,
        sender: u8,
        subjects: u8,
    },
    Pay {
        submitter: u8,
        sender: u8,
        recipient: u8,
    },
    Allow {
        subject: U256,
        reader: U256,
        is_allowed: bool,
    },
}

const SUBJECTS: u8 = 3;

fn step() -> impl Strategy<Value = Step> {
    let party = || 1..=3u8;
    let account = || party().prop_map(|account| word(address(account)));
    let subject = prop_oneof![2 => (0..SUBJECTS).prop_map(U256::from), 1 => account()];
    let reader = prop_oneof![party().prop_map(org_word), account()];
    prop_oneof![
        3 => (party(), party(), 0..1u8 << SUBJECTS)
            .prop_map(|(submitter, sender, subjects)| Step::Note { submitter, sender, subjects }),
        1 => (party(), party(), party())
            .prop_map(|(submitter, sender, recipient)| Step::Pay { submitter, sender, recipient }),
        5 => (subject, reader, prop::bool::weighted(0.7))
            .prop_map(|(subject, reader, is_allowed)| Step::Allow { subject, reader, is_allowed }),
    ]
}

/// What one reader may see at the end of a history.
struct Model {
    org: u8,
    account: Option<u8>,
    allowed: BTreeSet<(U256, U256)>,
}

impl Model {
    fn new(org: u8, account: Option<u8>, steps: &[Step]) -> Self {
        let mut allowed = BTreeSet::new();
        for step in steps {
            match *step {
                Step::Allow { subject, reader, is_allowed: true } => allowed.insert((subject, reader)),
                Step::Allow { subject, reader, .. } => allowed.remove(&(subject, reader)),
                _ => continue,
            };
        }
        Self { org, account, allowed }
    }

    fn is_allowed(&self, subject: U256) -> bool {
        let readers = [Some(org_word(self.org)), self.account.map(|account| word(address(account)))];
        readers.into_iter().flatten().any(|reader| self.allowed.contains(&(subject, reader)))
    }

    /// Whether the reader sees the transaction, and the subjects of the logs that it sees.
    fn sees(&self, step: Step) -> (bool, Vec<u8>) {
        let owns = |submitter, sender| submitter == self.org || Some(sender) == self.account;
        match step {
            Step::Note { submitter, sender, subjects } => {
                let sees = |subject| owns(submitter, sender) || self.is_allowed(subject);
                let logs = (0..SUBJECTS).filter(|subject| subjects >> subject & 1 == 1 && sees(U256::from(*subject)));
                (sees(word(address(sender))), logs.collect())
            }
            Step::Pay { submitter, sender, recipient } => {
                (owns(submitter, sender) || Some(recipient) == self.account, vec![])
            }
            Step::Allow { .. } => (false, vec![]),
        }
    }
}

/// What only the input of step `place` contains.
fn secret(place: usize) -> B256 {
    keccak256(place.to_be_bytes())
}

/// Runs a history. A step that is `replaced` becomes a transaction that does nothing but use its nonce.
fn run(revision: u8, blocks: &[Vec<Step>], replaced: impl Fn(Step) -> bool) -> (World, Vec<B256>) {
    let mut settings = settings("confidential");
    settings["revision"] = revision.into();
    let (mut world, mut hashes) = (World::with(&settings), Vec::new());
    for block in blocks {
        let sign = |(place, step): (usize, &Step)| match *step {
            Step::Note { sender, .. } | Step::Pay { sender, .. } if replaced(*step) => {
                (ADMIN, world.sign(sender, address(sender), 0, Bytes::new()))
            }
            Step::Note { submitter, sender, subjects } => {
                (submitter, world.sign(sender, world.notes, 0, note(subjects, secret(place))))
            }
            Step::Pay { submitter, sender, recipient } => {
                (submitter, world.sign(sender, address(recipient), 77, secret(place).into()))
            }
            Step::Allow { subject, reader, is_allowed } => {
                (ADMIN, world.sign(ADMIN, world.notes, 0, allow(subject, reader, is_allowed)))
            }
        };
        let transactions = (hashes.len()..).zip(block).map(sign).collect();
        hashes.extend(world.block(transactions));
    }
    (world, hashes)
}

/// Requests for everything that a reader who knows all hashes could ask for.
fn requests(world: &mut World, blocks: usize, hashes: &[B256]) -> Vec<(&'static str, Value)> {
    let notes = world.notes;
    let mut all =
        vec![("eth_feeHistory", json!([100, "latest", [50]])), ("eth_getLogs", json!([{"fromBlock": "0x0"}]))];
    let tracer = json!({"tracer": "callTracer", "tracerConfig": {"withLog": true}});
    for hash in hashes {
        let methods = [
            "eth_getTransactionByHash",
            "eth_getTransactionReceipt",
            "debug_getRawTransaction",
            "debug_traceTransaction",
        ];
        all.extend(methods.map(|method| (method, json!([hash]))));
        all.push(("debug_traceTransaction", json!([hash, tracer])));
    }
    for number in (0..blocks + 2).map(|number| format!("{number:#x}")) {
        let hash = world.result(&org(ADMIN), "eth_getBlockByNumber", json!([number]))["hash"].take();
        all.extend([
            ("eth_getBlockByNumber", json!([number, true])),
            ("eth_getBlockByHash", json!([hash, false])),
            ("eth_getBlockReceipts", json!([number])),
            ("eth_getBlockTransactionCountByNumber", json!([number])),
            ("eth_getBlockTransactionCountByHash", json!([hash])),
            ("eth_getLogs", json!([{"blockHash": hash, "address": notes}])),
            ("eth_getHeaderByNumber", json!([number])),
            ("debug_getRawBlock", json!([number])),
            ("debug_getRawReceipts", json!([number])),
            ("debug_traceBlockByNumber", json!([number])),
            ("debug_traceBlockByNumber", json!([number, tracer])),
        ]);
        for index in ["0x0", "0x1", "0x2", "0x3"] {
            all.push(("eth_getTransactionByBlockNumberAndIndex", json!([number, index])));
            all.push(("eth_getTransactionByBlockHashAndIndex", json!([hash, index])));
            all.push(("eth_getRawTransactionByBlockNumberAndIndex", json!([number, index])));
        }
        all.extend((1..=3).map(|account| ("eth_getBalance", json!([address(account), number]))));
    }
    for subject in (0..SUBJECTS).map(B256::with_last_byte) {
        all.push(("eth_getLogs", json!([{"fromBlock": "0x0", "topics": [null, subject]}])));
        let slot = keccak256([subject.0, [0; 32]].concat());
        all.push(("eth_getStorageAt", json!([notes, slot, "latest"])));
        all.extend([
            ("eth_getStorageValues", json!([{notes.to_string(): [slot]}])),
            ("eth_getProof", json!([notes, [slot]])),
        ]);
        for from in (1..=3).map(address) {
            let call = json!({"from": from, "to": notes, "data": input("read(uint256)", &[subject.into()])});
            all.extend(
                ["eth_call", "eth_estimateGas", "eth_fillTransaction", "eth_createAccessList", "debug_traceCall"]
                    .map(|method| (method, json!([call]))),
            );
            all.push(("debug_traceCall", json!([call, "latest", tracer])));
            all.push(("eth_simulateV1", json!([{"blockStateCalls": [{"calls": [call]}]}])));
            // Code that returns the balance of `from`.
            all.push(("eth_call", json!([{"data": format!("0x73{from:x}315f5260205ff3")}])));
        }
    }
    all
}

/// The responses of all routes, each with the steps that it has taken from the budget for reads.
fn observe(world: &mut World, model: &Model, blocks: usize, hashes: &[B256]) -> Vec<(String, u64)> {
    let client = model.account.map_or(org(model.org), |account| world.log_in(model.org, account));
    let steps_left = |world: &World| world.network.worker.reader().latest().state.budget().left();
    let text = |reply: Reply| String::from_utf8(reply.body.to_vec()).unwrap();
    let mut seen = Vec::new();
    for (method, params) in requests(world, blocks, hashes) {
        let before = steps_left(world);
        let reply = world.post(&client, &json!({"id": method, "method": method, "params": params}));
        seen.push((text(reply), before - steps_left(world)));
    }
    for path in (0..blocks + 2).map(|number| format!("main/blocks/{number}")).chain([String::new()]) {
        let described = text(world.network.request(Method::Get, &path, b""));
        assert!(!described.contains(r#""transactions""#), "{described}");
        seen.push((described, 0));
    }
    seen
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn all_routes_together_show_what_the_policy_allows(
        blocks in prop::collection::vec(prop::collection::vec(step(), 1..5), 1..14),
        org in 1..=4u8,
        account in prop::option::of(1..=3u8),
        revision in 2..=3u8,
    ) {
        let steps = blocks.concat();
        let model = Model::new(org, account, &steps);
        let (mut world, hashes) = run(revision, &blocks, |_| false);
        let seen = observe(&mut world, &model, blocks.len(), &hashes);
        let union: String = seen.iter().map(|(body, _)| body.as_str()).collect();
        let shows = |word: B256| union.contains(&hex::encode(word));
        for (place, step) in steps.iter().enumerate() {
            let (transaction, logs) = model.sees(*step);
            let shown: Vec<_> = (0..SUBJECTS).filter(|subject| shows(text(secret(place), *subject))).collect();
            prop_assert_eq!(shows(secret(place)), transaction, "the input of {:?}", step);
            prop_assert_eq!(shows(hashes[place]), transaction || !logs.is_empty(), "the hash of {:?}", step);
            prop_assert_eq!(shown, logs, "the logs of {:?}", step);
        }

        let counts = seen.iter().filter(|(body, _)| body.contains("eth_getBlockTransactionCountByNumber")).skip(2);
        for ((body, _), block) in counts.zip(&blocks) {
            // The reader of a log gets a blank transaction.
            let count = block.iter().filter(|step| model.sees(**step) != (false, vec![])).count();
            prop_assert!(body.contains(&format!(r#""result":"{count:#x}""#)), "{} in {}", count, body);
        }

        // In the twin, the hidden hashes, inputs, logs and payments do not exist. Only nonces and positions are the same.
        let (mut twin, _) = run(revision, &blocks, |step| model.sees(step) == (false, vec![]));
        for (hidden, absent) in seen.iter().zip(observe(&mut twin, &model, blocks.len(), &hashes)) {
            prop_assert_eq!(without_own_gas(&hidden.0), without_own_gas(&absent.0));
            prop_assert_eq!(hidden.1, absent.1);
        }
    }
}

/// The gas of a reader's own transaction depends on the storage that it overwrites.
/// `docs/src/concepts/disclosure.md` lists that.
fn without_own_gas(body: &str) -> Value {
    let mut answer: Value = serde_json::from_str(body).unwrap();
    if let Some(root) = answer["result"].get_mut("receiptsRoot") {
        *root = Value::Null;
    }
    let is_trace = answer["id"].as_str().is_some_and(|method| method.starts_with("debug_trace"));
    let receipts = match &mut answer["result"] {
        Value::Array(list) => &mut list[..],
        one => std::slice::from_mut(one),
    };
    for trace in receipts.iter_mut().filter(|trace| is_trace && trace.is_object()) {
        trace["gasUsed"] = Value::Null;
        trace["result"]["gasUsed"] = Value::Null;
    }
    for receipt in receipts.iter_mut().filter(|receipt| receipt["status"].is_string()) {
        assert_eq!(receipt["cumulativeGasUsed"].take(), receipt["gasUsed"].take());
    }
    answer
}
