//! The adapter on a state of its own. Actors have the number of their ID's bytes.

mod copies;
mod expiry;

use serde_json::{Value, json};
use synod_companion::payloads::{PayloadIds, PayloadQuery};
use synod_kv::State;
use synod_types::{Encode as _, Seqno, Time, View};
use synod_worker::{ActorFacts, ActorKind, BlockEnv, Frontend as _, Method, Plan, Request, Worker};

use super::*;

#[derive(Default)]
struct World {
    state: State,
    seqno: u64,
    view: View,
    time: Time,
}

fn actor(number: u8) -> ActorId {
    ActorId([number; 32])
}

impl World {
    fn new() -> Self {
        let mut world = Self::default();
        world.write(|tx| Payloads.genesis(tx, br#"{"quota_mib": 1}"#).is_ok());
        world
    }

    fn write(&mut self, keep: impl FnOnce(&mut Tx<'_>) -> bool) {
        let mut tx = Tx::new(&self.state);
        if keep(&mut tx) {
            let writes = tx.into_write_set();
            self.seqno += 1;
            self.state.apply(&writes, Seqno(self.seqno));
        }
    }

    fn send(&mut self, number: u8, method: Method, target: &str, body: &Value) -> Value {
        let actor = &ActorFacts { id: actor(number), kind: ActorKind::Participant };
        let ((path, query), body) = (target.split_once('?').unwrap_or((target, "")), body.to_string());
        let reply =
            match PayloadFrontend.plan(actor, &Request { method, path, query, body: body.as_bytes(), now: Time(0) }) {
                Plan::Answer(reply) => reply,
                Plan::Read(query) => PayloadFrontend.read(&self.state, actor, &query),
                Plan::Execute { calls, .. } => {
                    assert!(!PayloadFrontend.may_be_due(&calls[0]), "the calls of clients need their signatures");
                    self.execute(actor, &calls[0])
                }
            };
        serde_json::from_slice(&reply.body).unwrap()
    }

    fn execute(&mut self, actor: &ActorFacts, input: &[u8]) -> Reply {
        let (seqno, mut reply) = (Seqno(self.seqno + 1), None);
        let block = &BlockEnv { view: self.view, first_seqno: seqno, time: self.time, seed: [7; 32] };
        let context = CallContext { block, seqno, actor, request_gas: 0 };
        self.write(|tx| reply.insert(Payloads.execute(tx, &context, input)).writes);
        reply.filter(|reply| reply.is_private == reply.writes).expect("others get no receipt")
    }

    fn create(&mut self, author: u8, holders: &[u8], content: &[u8]) -> Value {
        let holders: Vec<_> = holders.iter().map(|holder| actor(*holder).to_hex()).collect();
        let body = json!({"digest": sha256(&[content]).to_hex(), "size": content.len(), "holders": holders});
        self.send(author, Method::Post, "", &body)
    }

    fn ask(&mut self, number: u8, method: Method, target: &str) -> Value {
        self.send(number, method, target, &Value::Null)
    }

    /// The worker's answer to a node.
    fn answer(&self, query: &PayloadQuery) -> Vec<u8> {
        (COMPANIONS.answer)(&Worker::new(&[]).reader(), &self.state, &query.to_bytes()).unwrap()
    }

    fn held_by(&self, holder: u8) -> Vec<u64> {
        held_by(&self.state, actor(holder)).collect()
    }
}

#[test]
fn a_record_above_the_limit_is_hidden_but_can_be_deleted() {
    let mut world = World::new();
    world.create(1, &[2], b"content");
    for (size, is_found) in [(PAYLOAD_BYTES_MAX, true), (PAYLOAD_BYTES_MAX + 1, false)] {
        let mut forged = record(&world.state, 2).unwrap();
        forged.content.size = size.try_into().unwrap();
        world.write(|tx| {
            RECORDS.put(tx, &2, &forged);
            true
        });
        assert_eq!(record_for(&world.state, actor(2), 2).is_ok(), is_found);
    }
    assert_eq!(world.held_by(2), [2]);
    world.ask(1, Method::Delete, "2");
    assert_eq!(world.held_by(2), [0; 0]);

    // Holders remove their files.
    let ids = PayloadIds([2].into());
    let query = PayloadQuery::Deleted(None, PayloadIds([2, 3].into())).to_bytes();
    assert_eq!((COMPANIONS.answer)(&Worker::new(&[]).reader(), &world.state, &query), Ok(ids.to_bytes()));
}

#[test]
fn hidden_payloads_look_like_absent_ones() {
    let mut world = World::new();
    let created = world.create(1, &[2], b"content");
    for reader in [1, 2] {
        assert_eq!(world.ask(reader, Method::Get, "2"), created);
        assert_eq!(world.ask(reader, Method::Get, "")["payloads"], json!([created]));
    }
    for (method, target) in [(Method::Get, "2"), (Method::Delete, "2"), (Method::Get, ""), (Method::Get, "?after=1")] {
        assert_eq!(world.ask(3, method, target), World::new().ask(3, method, target));
    }
    for after in [2, u64::MAX] {
        assert_eq!(world.ask(1, Method::Get, &format!("?after={after}"))["payloads"], json!([]));
    }
    assert_eq!([1, 2, 3].map(|holder| world.held_by(holder)), [vec![], vec![2], vec![]]);
}

#[test]
fn a_deletion_leaves_the_digest_and_frees_the_quota() {
    let (mut world, large) = (World::new(), vec![0; 1 << 20]);
    let mut expected = world.create(1, &[1, 2], &large);
    assert_eq!(world.create(1, &[2], b"")["error"]["code"], "PayloadQuotaUsedUp");
    let sealed = record(&world.state, 2).unwrap().seal(&large).unwrap();
    expected["deleted_by"] = actor(2).to_hex().into();
    let size = |world: &World| synod_types::Encode::to_bytes(&record(&world.state, 2).unwrap()).len();
    let before = size(&world);
    for reader in [2, 1] {
        assert_eq!(world.ask(reader, Method::Delete, "2"), expected);
    }
    assert_eq!(size(&world), before, "a deletion needs no state quota");
    assert!(world.held_by(1).is_empty() && record(&world.state, 2).unwrap().open(&sealed).is_none());
    let small = (0..).take_while(|_| world.create(1, &[2], b"").get("id").is_some()).count();
    assert_eq!(small as u64, (1 << 20) / CHARGED_BYTES_MIN);
}

#[test]
fn a_recovery_reuses_no_id_once_members_have_decided_that() {
    const NOW: u64 = 1_800_000_000_000_000;
    let first = br#"{"quota_mib": 1}"#;
    assert_eq!(with_defaults(first, 5), None);
    let later = with_defaults(first, 6).unwrap();
    for (settings, protocol, expected) in [(&first[..], 1, [2, 3, 4]), (later.as_bytes(), 6, [2, NOW, NOW + 1])] {
        assert_eq!(Payloads.protocol_needed(settings), protocol);
        let mut world = World { time: Time(NOW), ..World::default() };
        world.write(|tx| Payloads.genesis(tx, settings).is_ok());
        let ids = [View(999), View(1_002), View(1_002)].map(|view| {
            world.view = view;
            world.create(1, &[1], b"invoice")["id"].as_u64().unwrap()
        });
        assert_eq!(ids, expected);
        assert_eq!(world.held_by(1), expected);
    }
}

#[test]
fn files_belong_to_one_payload() {
    let mut world = World::new();
    let [first, second] = [2, 3].map(|id| (world.create(1, &[1], b"same"), record(&world.state, id).unwrap()).1);
    let sealed = first.seal(b"same").unwrap();
    assert_eq!((first.open(&sealed), sealed.len()), (Some(b"same".to_vec()), first.sealed_size()));
    assert!(second.open(&sealed).is_none() && first.seal(b"else").is_none());
}

#[test]
fn invalid_requests_are_refused() {
    let mut world = World::new();
    let (digest, holders) = (Digest::default().to_hex(), [actor(1).to_hex()]);
    for (body, code) in [
        (json!({"digest": digest, "size": 1, "holders": []}), "HoldersNotValid"),
        (json!({"digest": digest, "size": 1, "holders": ["bank"]}), "HoldersNotValid"),
        (json!({"digest": digest, "size": u64::MAX, "holders": holders}), "PayloadTooLarge"),
        (json!({"digest": "", "size": 1, "holders": holders}), "RequestNotValid"),
        (json!({"digest": digest, "size": 1, "holders": holders, "content": ""}), "RequestNotValid"),
    ] {
        assert_eq!(world.send(1, Method::Post, "", &body)["error"]["code"], code, "{body}");
    }
    for (method, target) in [(Method::Put, "2"), (Method::Get, "x"), (Method::Get, "?x"), (Method::Delete, "")] {
        assert_eq!(world.ask(1, method, target)["error"]["code"], "RequestNotValid");
    }
}
