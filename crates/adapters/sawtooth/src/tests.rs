//! The adapter on a state of its own, with an executor that may lie. Addresses repeat one byte.

use bytes::Bytes;
use data_encoding::HEXLOWER;
use prost::Message as _;
use secp256k1::{Message, Secp256k1, SecretKey};
use serde_json::json;
use synod_crypto::{sha256, sha512};
use synod_kv::{Entry, HORIZON, MapName, State, Stored};
use synod_types::{ActorId, Encode, Seqno, Time, View};
use synod_worker::{ActorFacts, ActorKind, BlockEnv, Frontend as _, Method, Plan, Request};

use super::*;
use crate::frontend::SawtoothFrontend;
use crate::query::{Blocks, Entries, Families, Find, Query, ValueAt};

const EXECUTOR: ActorId = ActorId([1; 32]);
const READER: ActorId = ActorId([2; 32]);
const OTHER: ActorId = ActorId([3; 32]);

/// The signature of `header`, and the public key.
fn sign(header: &[u8]) -> (Id, String) {
    let (curve, key) = (Secp256k1::new(), SecretKey::from_byte_array([7; 32]).unwrap());
    let signature = curve.sign_ecdsa(Message::from_digest(sha256(&[header]).0), &key);
    (Id(signature.serialize_compact()), key.public_key(&curve).to_string())
}

fn transaction(payload: &'static str, change: impl FnOnce(&mut TransactionHeader)) -> Transaction {
    let mut header = TransactionHeader {
        batcher_public_key: sign(b"").1,
        family_name: "shop".into(),
        outputs: vec![String::new()],
        payload_sha512: HEXLOWER.encode(&sha512(payload.as_bytes())),
        signer_public_key: sign(b"").1,
        ..TransactionHeader::default()
    };
    change(&mut header);
    let header = header.encode_to_vec();
    Transaction { id: sign(&header).0, header: header.into(), payload: payload.into() }
}

fn execution(transactions: Vec<Transaction>) -> Execution {
    let transaction_ids = transactions.iter().map(|transaction| transaction.id.to_string()).collect();
    let header = BatchHeader { signer_public_key: sign(b"").1, transaction_ids }.encode_to_vec();
    let receipts = vec![Receipt::default(); transactions.len()];
    Execution { batch: Batch { id: sign(&header).0, header: header.into(), transactions }, reads: Vec::new(), receipts }
}

/// A batch that writes its payload, or deletes the value if it is empty.
fn write(address: u8, payload: &'static str) -> Execution {
    let mut execution = execution(vec![transaction(payload, |header| header.nonce = address.to_string())]);
    let value = Some(Bytes::from(payload)).filter(|value| !value.is_empty());
    execution.receipts[0].changes.push(Change { address: Address([address; 35]), value });
    execution
}

struct World {
    state: State,
    seqno: Seqno,
}

impl World {
    fn new() -> Self {
        let family = json!({"namespaces": ["01", "02", "03"], "executors": [EXECUTOR.to_hex()]});
        let settings = json!({"families": {"shop": family}, "readers": [READER.to_hex()]}).to_string();
        let (mut state, empty) = (State::default(), State::default());
        let mut tx = Tx::new(&empty);
        Sawtooth.genesis(&mut tx, settings.as_bytes()).unwrap();
        state.apply(&tx.into_write_set(), Seqno(1));
        Self { state, seqno: Seqno(1) }
    }

    fn post(&mut self, id: ActorId, path: &str, body: &[u8]) -> Reply {
        let (actor, seqno) = (&ActorFacts { id, kind: ActorKind::Participant }, self.seqno.next());
        let call = match SawtoothFrontend
            .plan(actor, &Request { method: Method::Post, path, query: "", body, now: Time(0) })
        {
            Plan::Answer(reply) => return reply,
            Plan::Read(query) => return SawtoothFrontend.read(&self.state, actor, &query),
            Plan::Execute { calls, .. } => calls[0].clone(),
        };
        let block = &BlockEnv { view: View(2), first_seqno: seqno, time: Time(0), seed: [0; 32] };
        let mut tx = Tx::new(&self.state);
        let reply = Sawtooth.execute(&mut tx, &CallContext { block, seqno, actor, request_gas: 0 }, &call);
        let writes = tx.into_write_set();
        if reply.writes {
            self.state.apply(&writes, seqno);
            self.seqno = seqno;
        }
        reply
    }

    fn submit_as(&mut self, actor: ActorId, execution: &Execution) -> String {
        let reply = self.post(actor, Execution::PATH, &execution.to_bytes());
        match (Outcome::from_bytes(&reply.body).unwrap(), reply.writes) {
            (Outcome::Committed, true) => "written".into(),
            (Outcome::Committed, false) => "committed before".into(),
            (Outcome::Conflict, false) => "conflict".into(),
            (Outcome::Invalid(invalid), false) => invalid.message,
            (_, true) => panic!("a refused batch has written"),
        }
    }

    #[track_caller]
    fn check(&mut self, execution: &Execution, expected: &str) {
        let outcome = self.submit_as(EXECUTOR, execution);
        assert!(outcome.contains(expected), "{outcome}");
    }

    fn ask<Q: Query>(&mut self, query: &Q) -> Q::Found {
        query::decode::<Q>(&self.post(READER, Q::PATH, &query.to_bytes()).body).unwrap().1
    }
}

impl World {
    /// Moves the horizon to the next transaction. With `is_dropped`, the state loses all history that the adapter does not keep.
    fn move_horizon(&mut self, is_dropped: bool) {
        self.seqno = self.seqno.next();
        let mut tx = Tx::new(&self.state);
        HORIZON.put(&mut tx, &(), &self.seqno.0);
        let writes = tx.into_write_set();
        self.state.apply(&writes, self.seqno);

        let mut remaining = State::default();
        for Entry { map, key, version, payer, value } in self.state.entries() {
            let name = MapName::new(map).unwrap();
            if !is_dropped || !name.is_append_only() || Sawtooth.reads_history(map, &[][..]..=&[u8::MAX][..]) {
                remaining.insert(&name, key.into(), Stored { version, payer, value: value.into() });
            }
        }
        self.state = remaining;
    }

    #[track_caller]
    fn assert_deleted<Q: Query>(&mut self, query: &Q) {
        let reply = self.post(READER, Q::PATH, &query.to_bytes());
        let body: serde_json::Value = serde_json::from_slice(&reply.body).unwrap();
        assert_eq!(reply.status, 410);
        assert_eq!(body["error"]["code"], "Deleted");
    }
}

#[test]
fn blocks_before_the_horizon_are_refused() {
    for is_dropped in [false, true] {
        let mut world = World::new();
        world.check(&write(1, "a"), "written");
        world.check(&write(1, "b"), "written");
        world.move_horizon(is_dropped);
        world.check(&write(1, "c"), "written");
        world.check(&write(1, "d"), "written");

        let address = Address([1; 35]);
        world.assert_deleted(&Blocks { first: 2, last: 2, limit: 1 });
        world.assert_deleted(&Blocks { first: 0, last: 4, limit: 10 });
        world.assert_deleted(&ValueAt { address, block: Some(0) });
        world.assert_deleted(&ValueAt { address, block: Some(2) });
        assert_eq!(world.ask(&ValueAt { address, block: Some(3) }).unwrap(), "c");
        assert_eq!(world.ask(&Blocks { first: 0, last: 0, limit: 1 }).items.len(), 1);

        let page = world.ask(&Blocks { first: 4, last: 0, limit: 10 });
        assert_eq!(page.items.iter().map(|block| block.head.number).collect::<Vec<_>>(), [4, 3]);
        assert!(!page.is_last);
        world.assert_deleted(&Blocks { first: 3, last: 0, limit: 10 });
    }
}

#[test]
fn no_batch_runs_twice_after_a_deletion() {
    for is_dropped in [false, true] {
        let mut world = World::new();
        let old = write(1, "a");
        world.check(&old, "written");
        world.move_horizon(is_dropped);

        for block in [None, Some(1)] {
            assert_eq!(world.ask(&ValueAt { address: Address([1; 35]), block }).unwrap(), "a");
        }
        assert_eq!(world.ask(&Find { kind: Kind::Batch, ids: vec![old.batch.id] }), [Some(1)]);
        world.check(&old, "committed before");
        world.check(&write(1, "b"), "written");
    }
}

#[test]
fn reads_are_checked_by_value() {
    let mut world = World::new();
    let after = |value: Option<&str>, payload| {
        let digest = value.map(|value| sha256(&[value.as_bytes()]));
        Execution { reads: vec![Read { address: Address([1; 35]), digest }], ..write(1, payload) }
    };
    world.check(&after(Some(""), "a"), "conflict");
    world.check(&after(None, "a"), "written");
    world.check(&after(None, "b"), "conflict");
    world.check(&after(Some("a"), "b"), "written");
    world.check(&after(Some("a"), "c"), "conflict");
    world.check(&after(Some("b"), ""), "written");
    world.check(&after(None, "c"), "written");
    world.check(&after(None, "a"), "committed before");
}

#[test]
fn an_executor_stays_within_its_family() {
    let mut world = World::new();
    world.check(&write(4, "a"), "not in a namespace");
    world.check(&execution(vec![transaction("a", |header| header.family_name = "bank".into())]), "not an executor");
    let narrow = execution(vec![transaction("a", |header| header.outputs = vec!["02".into()])]);
    world.check(&Execution { receipts: write(1, "a").receipts, ..narrow }, "not among the outputs");
    let mut forged = write(1, "a");
    forged.receipts[0].events.push(Event { event_type: "sawtooth/state-delta".into(), ..Event::default() });
    world.check(&forged, "reserved");
    world.check(&Execution { receipts: Vec::new(), ..write(1, "a") }, "a receipt for each");
    assert!(world.submit_as(READER, &write(1, "a")).contains("not an executor"));
}

#[test]
fn unlisted_actors_learn_nothing() {
    let mut world = World::new();
    assert_eq!(world.post(OTHER, Families::PATH, b"").status, 403);
    assert_eq!(world.post(OTHER, Execution::PATH, &write(1, "a").to_bytes()).status, 403);
    assert_eq!(world.ask(&Families {}), [""; 0]);
}

#[test]
fn every_signed_byte_counts() {
    let mut world = World::new();
    let encoded = write(1, "a").to_bytes();
    for place in 0..write(1, "a").batch.to_bytes().len() {
        let mut changed = encoded.clone();
        changed[place] ^= 1;
        assert!(!world.post(EXECUTOR, Execution::PATH, &changed).writes, "byte {place}");
        assert_eq!(world.post(EXECUTOR, Execution::PATH, &encoded[..place]).status, 400);
    }
    let other_batcher = transaction("a", |header| header.batcher_public_key = "02".repeat(33));
    world.check(&execution(vec![other_batcher]), "not the signer of the batch");
    world.check(&execution(Vec::new()), "at least one");
}

#[test]
fn a_transaction_is_committed_once() {
    let (mut world, first) = (World::new(), transaction("a", |_| {}));
    world.check(&execution(vec![first.clone(), first.clone()]), "twice");
    world.check(&execution(vec![first.clone()]), "written");
    world.check(&execution(vec![transaction("b", |_| {}), first.clone()]), "already committed");

    // The other valid signature of the same header: (r, n - s).
    let mut twin = first;
    let s = SecretKey::from_byte_array(twin.id.0[32..].try_into().unwrap()).unwrap();
    twin.id.0[32..].copy_from_slice(&s.negate().secret_bytes());
    world.check(&execution(vec![twin]), "the signature does not match");
}

#[test]
fn dependencies_come_first() {
    let (mut world, first) = (World::new(), transaction("a", |_| {}));
    let after = |payload| transaction(payload, |header| header.dependencies = vec![first.id.to_string()]);
    world.check(&execution(vec![after("b"), first.clone()]), "is not committed");
    world.check(&execution(vec![first.clone(), after("b")]), "written");
    world.check(&execution(vec![after("c")]), "written");
    let many = transaction("d", |header| header.dependencies = vec![first.id.to_string(); BATCH_IDS_MAX]);
    world.check(&execution(vec![many]), "at most 1000 transactions and dependencies");
}

#[test]
fn earlier_states_stay_readable() {
    let mut world = World::new();
    for execution in [write(1, "a"), write(2, "b"), write(3, "c"), write(1, ""), write(2, "d")] {
        world.check(&execution, "written");
    }
    let values = [0, 2, 5].map(|block| world.ask(&ValueAt { address: Address([2; 35]), block: Some(block) }));
    assert_eq!(values, [None, Some("b".into()), Some("d".into())]);
    for (block, prefix, start, is_reversed, expected) in [
        (None, "", None, false, "dc"),
        (Some(3), "", None, false, "ab…"),
        (Some(3), "", Some(2), false, "bc"),
        (Some(3), "", Some(2), true, "ba"),
        (None, "", None, true, "cd"),
        (Some(3), "02", None, true, "b"),
        (Some(3), "02", Some(3), false, ""),
    ] {
        let (prefix, start) = (Prefix::parse(prefix).unwrap(), start.map(|byte| Address([byte; 35])));
        let page = world.ask(&Entries { prefix, start, is_reversed, limit: 2, block });
        let found: String = page.items.iter().map(|entry| char::from(entry.data[0])).collect();
        assert_eq!(found + if page.is_last { "" } else { "…" }, expected);
    }
}

#[test]
fn pages_of_large_blocks_end_early() {
    let mut world = World::new();
    for payload in ["a", "b", "c", "d"] {
        let mut large = write(1, payload);
        large.receipts[0].data.push(vec![0; 3 << 20].into());
        world.check(&large, "written");
    }
    let mut numbers = |first, last| {
        let page = world.ask(&Blocks { first, last, limit: u64::MAX });
        (page.items.iter().map(|block| block.head.number).collect::<Vec<_>>(), page.is_last)
    };
    assert_eq!(numbers(u64::MAX, 0), (vec![4, 3], false));
    assert_eq!(numbers(3, u64::MAX), (vec![3, 4], true));
    assert_eq!(numbers(5, u64::MAX), (vec![], true));
}

#[test]
fn only_executors_and_readers_may_read_claims() {
    let world = World::new();
    let input = write(1, "a").to_bytes();
    let may_read =
        |id| SawtoothFrontend.may_read_claims(&world.state, &ActorFacts { id, kind: ActorKind::Member }, &input);
    assert_eq!([EXECUTOR, READER, OTHER].map(may_read), [true, true, false]);
}

#[test]
fn stored_blocks_and_claims_match_their_vectors() {
    let (mut world, execution) = (World::new(), write(1, "a"));
    let claims = world.post(EXECUTOR, Execution::PATH, &execution.to_bytes()).claims.unwrap();
    let block = world.ask(&Blocks { first: 1, last: 1, limit: 1 }).items.remove(0);
    assert!(block.batch == Some(execution.batch) && block.receipts == execution.receipts);
    assert_eq!(
        [sha256(&[&block.to_bytes()]), claims].map(|digest| digest.to_hex()),
        [
            "141b8042ca3330594785eb3e0d7ba7fc70246a51b20598d626ca1f39c3a79425",
            "f4770b26420e2148413ba5f219e2e1cc74044eba479dfafa43b682e4f17e74d4"
        ]
    );
}

#[test]
fn a_transaction_does_not_sign_a_batch_of_its_dependencies() {
    let first = transaction("pay", |_| {});
    let second = transaction("deliver", |header| header.dependencies = vec![first.id.to_string()]);
    let batch = Batch { header: second.header, id: second.id, transactions: vec![first] };
    World::new().check(&Execution { batch, ..write(1, "a") }, "fields that a BatchHeader does not have");
}

#[test]
fn small_calls_cause_little_work() {
    let (mut world, mut deletion) = (World::new(), write(1, ""));
    for address in 1..=3 {
        let mut large = write(address, "a");
        large.receipts[0].changes[0].value = Some(vec![0; 3 << 20].into());
        world.check(&large, "written");
        deletion.receipts[0].changes.push(Change { address: Address([address; 35]), value: None });
    }
    world.check(&deletion, "overwrites or deletes at most");
    let event = Event { attributes: vec![Attribute::default(); ITEMS_MAX / 2], ..Event::default() };
    let mut noisy = write(1, "b");
    noisy.receipts[0].events = vec![event; 2];
    world.check(&noisy, "events and attributes");
}

#[test]
fn families_and_actors_are_listed_once() {
    let review = |other: &str, executors: usize, readers: usize| {
        let family = json!({"namespaces": ["01"], "executors": vec![EXECUTOR.to_hex(); executors]});
        let readers = json!(vec![READER.to_hex(); readers]);
        let settings = format!(r#"{{"families": {{"shop": {family}, "{other}": {family}}}, "readers": {readers}}}"#);
        Sawtooth.review(b"", settings.as_bytes())
    };
    assert_eq!(review("bank", 1, 1), Ok(()));
    for refused in [review("shop", 1, 1), review("bank", 2, 1), review("bank", 1, 2)] {
        assert!(refused.unwrap_err().reason.contains("is listed twice"));
    }
}
