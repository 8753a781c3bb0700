//! The adapter on a state of its own. The end-to-end tests have the scenarios, with Apache Avro as the other side.

use serde_json::{Value, json};
use synod_crypto::sha256;
use synod_kv::State;
use synod_types::{Seqno, Time, View};
use synod_worker::{ActorFacts, ActorKind, BlockEnv, Frontend as _, Method, Plan};

use super::*;
use crate::avro::Writer;
use crate::frontend::CordaFrontend;
use crate::response::CheckResult;

const NOTARY: &str = "O=Notary, L=London, C=GB";
const BANK: ActorId = ActorId([1; 32]);

/// The time of all blocks, in milliseconds.
const NOW: i64 = 1_000;

#[derive(Clone)]
struct Sent {
    transaction: String,
    inputs: Vec<String>,
    outputs: i64,
    window: (Option<i64>, i64),
    is_read: bool,
}

impl Sent {
    fn new(transaction: &str, inputs: &[&str], outputs: i64) -> Self {
        let inputs = inputs.iter().map(|state| state.to_string()).collect();
        Self { transaction: transaction.into(), inputs, outputs, window: (None, 7_258_118_400_000), is_read: false }
    }

    fn envelope(&self) -> Vec<u8> {
        let context = Writer::default().bytes(NOTARY).bytes("g").bytes("r").bytes("f").strings(&[]);
        let states =
            context.bytes(&self.transaction).bytes("O=Alice, L=London, C=GB").strings(&self.inputs).strings(&[]);
        let avro = states.long(self.outputs).optional(self.window.0).long(self.window.1).long(self.is_read.into());
        avro.envelope(request::FINGERPRINT)
    }
}

struct World(State);

impl World {
    fn new() -> Self {
        let (mut state, empty) = (State::default(), State::default());
        let mut tx = Tx::new(&empty);
        let settings = json!({"notaries": [{"name": NOTARY, "group": "g", "actors": [BANK.to_hex()]}]});
        Corda.genesis(&mut tx, settings.to_string().as_bytes()).unwrap();
        state.apply(&tx.into_write_set(), Seqno(1));
        Self(state)
    }

    fn post(&mut self, id: ActorId, path: &str, body: &[u8]) -> Reply {
        let (actor, now) = (&ActorFacts { id, kind: ActorKind::Participant }, Time(NOW as u64 * 1_000));
        let call = match CordaFrontend
            .plan(actor, &synod_worker::Request { method: Method::Post, path, query: "", body, now })
        {
            Plan::Answer(reply) => return reply,
            Plan::Read(query) => return CordaFrontend.read(&self.0, actor, &query),
            Plan::Execute { calls, .. } => calls[0].clone(),
        };
        let block = &BlockEnv { view: View(2), first_seqno: Seqno(2), time: now, seed: [0; 32] };
        let mut tx = Tx::new(&self.0);
        let reply = Corda.execute(&mut tx, &CallContext { block, seqno: Seqno(2), actor, request_gas: 0 }, &call);
        let writes = tx.into_write_set();
        if reply.writes {
            self.0.apply(&writes, Seqno(2));
        }
        reply
    }

    /// Returns whether the call wrote.
    #[track_caller]
    fn check(&mut self, sent: &Sent, expected: CheckResult) -> bool {
        let envelope = sent.envelope();
        let reply = self.post(BANK, "uniqueness-checker", &envelope);
        assert_eq!(
            reply.body,
            Request::decode(&envelope).unwrap().reply(&expected.encode(), Time(NOW as u64 * 1_000)).body
        );
        reply.writes
    }
}

fn json(reply: &Reply) -> Value {
    serde_json::from_slice(&reply.body).unwrap()
}

const SUCCESS: CheckResult = CheckResult::Success { at: NOW };

#[test]
fn the_request_is_that_of_apache_avro() {
    let id = |digit: &str| format!("SHA-256:{}", digit.repeat(64));
    let envelope = Sent::new(&id("0"), &[&(id("1") + ":0")], 1).envelope();
    let expected = "bb4c1d5dec08ee5e86a8696b26223573edc402c3dd8e7b19b66d90328cb657d9";
    assert_eq!((envelope.len(), &*sha256(&[&envelope]).to_hex()), (262, expected));
    assert!(Request::decode(&envelope).is_ok_and(|request| request.check().is_ok()));
    assert!((0..envelope.len()).all(|size| Request::decode(&envelope[..size]).is_err()));
    for (place, refusal) in
        [(0, Refusal::RequestNotValid), (8, Refusal::SchemaNotSupported), (40, Refusal::CompressionNotSupported)]
    {
        let mut changed = envelope.clone();
        changed[place] ^= 2;
        assert_eq!(Request::decode(&changed).err(), Some(refusal));
    }
}

#[test]
fn another_spelling_is_the_same_state() {
    let mut world = World::new();
    world.check(&Sent::new("A:ab", &[], 2), SUCCESS);
    world.check(&Sent::new("A:01", &["A:AB:1"], 0), SUCCESS);
    world.check(&Sent::new("A:02", &["A:aB:+01"], 0), CheckResult::InputStateConflict(vec!["A:AB:1".into()]));
    let twice = CheckResult::MalformedRequest("the transaction names the state A:AB:0 twice".into());
    assert!(!world.check(&Sent::new("A:03", &["A:ab:0", "A:AB:00"], 0), twice));
}

#[test]
fn a_refused_transaction_creates_and_spends_nothing() {
    let mut world = World::new();
    world.check(&Sent::new("A:01", &[], 1), SUCCESS);
    world.check(&Sent::new("A:02", &["A:01:0", "A:01:1"], 1), CheckResult::InputStateUnknown(vec!["A:01:1".into()]));
    world.check(&Sent::new("A:03", &["A:02:0"], 0), CheckResult::InputStateUnknown(vec!["A:02:0".into()]));
    world.check(&Sent::new("A:04", &["A:01:0"], 0), SUCCESS);
}

#[test]
fn a_window_includes_only_its_lower_bound() {
    let mut world = World::new();
    world.check(&Sent { window: (Some(NOW), NOW + 1), ..Sent::new("A:01", &[], 0) }, SUCCESS);
    let window = request::TimeWindow { lower: None, upper: NOW };
    let late = Sent { window: (None, NOW), ..Sent::new("A:02", &[], 0) };
    world.check(&late, CheckResult::TimeWindowOutOfBounds { at: NOW, window });
}

#[test]
fn reads_decide_nothing() {
    let (mut world, write) = (World::new(), Sent::new("A:01", &[], 0));
    let read = |window| Sent { is_read: true, window, ..write.clone() };
    assert!(!world.check(&read((None, NOW + 1)), CheckResult::NotPreviouslySeenTransaction));
    assert!(
        !world.check(
            &read((Some(NOW + 1), NOW + 2)),
            CheckResult::TimeWindowBeforeLowerBound { at: NOW, lower: NOW + 1 }
        )
    );
    let window = request::TimeWindow { lower: None, upper: NOW };
    let is_time_recorded = world.check(&read((None, NOW)), CheckResult::TimeWindowOutOfBounds { at: NOW, window });
    assert!(is_time_recorded);
    world.check(&write, SUCCESS);
    world.check(&read((None, NOW)), SUCCESS);
}

#[test]
fn only_the_actors_of_a_notary_use_it() {
    let (mut world, other) = (World::new(), ActorId([2; 32]));
    let (check, lookup) = (
        Sent::new("A:01", &[], 0).envelope(),
        json!({"notary": NOTARY, "group": "g", "transaction": "A:01"}).to_string(),
    );
    assert_eq!(json(&world.post(other, "uniqueness-checker", &check))["error"]["code"], "NotaryNotAllowed");
    assert_eq!(json(&world.post(BANK, "decision", lookup.as_bytes()))["error"]["code"], "DecisionNotFound");
    assert_eq!(
        ("Success", world.post(BANK, "uniqueness-checker", &check).claims.unwrap()),
        claims(NOTARY, "g", "A:01")[0]
    );
    assert_eq!(json(&world.post(BANK, "decision", lookup.as_bytes())), json!({"result": "Success", "txid": "2.2"}));
    assert_eq!(json(&world.post(other, "decision", lookup.as_bytes()))["error"]["code"], "NotaryNotAllowed");
}

#[test]
fn only_the_actors_of_a_notary_may_read_its_claims() {
    let world = World::new();
    let may_read =
        |id, input: &[u8]| CordaFrontend.may_read_claims(&world.0, &ActorFacts { id, kind: ActorKind::Member }, input);
    let check = Sent::new("A:01", &[], 0).envelope();
    assert!(may_read(BANK, &check));
    assert!(!may_read(ActorId([2; 32]), &check));
    assert!(!may_read(BANK, b"no request"));
}

#[test]
fn notaries_and_their_actors_are_listed_once() {
    let notary =
        |group: &str, count: usize| json!({"name": NOTARY, "group": group, "actors": vec![BANK.to_hex(); count]});
    let review = |notaries: &[Value]| Corda.review(b"", json!({"notaries": notaries}).to_string().as_bytes());
    assert_eq!(review(&[notary("g", 1), notary("h", 1)]), Ok(()));
    for twice in [vec![notary("g", 1), notary("g", 0)], vec![notary("g", 2)]] {
        assert!(review(&twice).unwrap_err().reason.ends_with("is listed twice"), "{twice:?}");
    }
}

/// Only its decision shows that a state was spent, and only a decision keeps a repeated transaction from creating its outputs again.
#[test]
fn decisions_outlive_the_horizon() {
    let mut world = World::new();
    assert!(world.check(&Sent::new(&format!("SHA-256:{}", "0".repeat(64)), &[], 1), SUCCESS));
    let is_history = |map: &&str| synod_kv::MapName::new(map).unwrap().is_append_only();
    let history: Vec<&str> = world.0.entries().map(|entry| entry.map).filter(is_history).collect();
    assert_eq!(history, ["corda._decisions"]);
    assert!(Corda.reads_history(history[0], &[][..]..=&[u8::MAX][..]));
}
