//! Payloads with an expiry.

use synod_worker::feed::{Page, Subscriber};

use super::*;
use crate::expiry::EXPIRIES_PER_ROUND_MAX;

const NOW: u64 = 1_800_000_000_000_000;

const ON: &str = r#"{"quota_mib": 4, "expiry": true}"#;

fn participant(number: u8) -> ActorFacts {
    ActorFacts { id: actor(number), kind: ActorKind::Participant }
}

impl World {
    fn with_settings(settings: &str) -> Self {
        let mut world = Self { time: Time(NOW), ..Self::default() };
        world.configure(settings);
        world
    }

    fn configure(&mut self, settings: &str) {
        self.write(|tx| Payloads.configure(tx, b"", settings.as_bytes()).is_ok());
    }

    /// Actor 1 stores a payload with actor 2.
    fn create_until(&mut self, expires_at: u64) -> Value {
        let digest = sha256(&[b"content"]).to_hex();
        let body = json!({"digest": digest, "size": 7, "holders": [actor(2).to_hex()], "expires_at": expires_at});
        self.send(1, Method::Post, "", &body)
    }

    /// Executes one round of due calls at `time`, and returns their number.
    fn run_due(&mut self, time: u64) -> usize {
        self.time = Time(time);
        let due = PayloadFrontend.due(&self.state, self.time);
        for call in &due {
            assert!(PayloadFrontend.may_be_due(&call.call) && Payloads.is_repeatable(&call.call));
            assert!(self.execute(&ActorFacts { id: call.actor, kind: ActorKind::Participant }, &call.call).writes);
        }
        due.len()
    }

    fn feed(&self, number: u8) -> Vec<Value> {
        let state = self.state.with_budget(synod_kv::ReadBudget::new(synod_kv::ReadBudget::PADDING_STEPS).into());
        let subscriber = Subscriber { actor: participant(number), now: self.time, only: Vec::new() };
        let mut page = Page::new(Seqno(1)..=Seqno(self.seqno), 100);
        PayloadFrontend.changes(&state, &subscriber, &mut page).unwrap();
        page.changes().map(|change| serde_json::from_str::<Value>(change).unwrap()["data"].take()).collect()
    }
}

#[test]
fn an_expiry_leaves_the_same_state_as_the_authors_deletion() {
    let mut expired = World::with_settings(ON);
    let mut expected = expired.create_until(NOW + 10);
    assert_eq!(expected["expires_at"], NOW + 10);
    assert_eq!(expired.run_due(NOW + 9), 0);
    assert_eq!(expired.ask(2, Method::Get, "2"), expected);
    assert_eq!(PayloadFrontend.due(&expired.state, Time(NOW + 10))[0].actor, actor(1));
    assert_eq!(expired.run_due(NOW + 10), 1);

    expected["deleted_by"] = actor(1).to_hex().into();
    assert_eq!(expired.ask(2, Method::Get, "")["payloads"], json!([expected]));
    assert_eq!(expired.feed(2), [expected.clone()]);
    assert_eq!((used(&expired.state, actor(1)), expired.held_by(2)), (0, vec![]));

    let mut deleted = World::with_settings(ON);
    deleted.create_until(NOW + 10);
    assert_eq!(deleted.ask(1, Method::Delete, "2"), expected);
    assert_eq!(deleted.state.digest(), expired.state.digest());
    assert_eq!(deleted.run_due(u64::MAX), 0);
}

#[test]
fn an_invented_call_deletes_nothing_early() {
    let mut world = World::with_settings(ON);
    world.create_until(NOW + 10);
    world.create(1, &[2], b"for ever");
    world.time = Time(NOW + 9);
    for (expires_at, id) in [(NOW + 10, 2), (NOW + 9, 2), (0, 2), (0, 3), (NOW, 3), (NOW, 4)] {
        let reply = world.execute(&participant(1), &Call::Expire(Time(expires_at), id).to_bytes());
        assert_eq!(reply, Refusal::PayloadNotFound.reply(), "{expires_at}, {id}");
    }
    assert_eq!(world.held_by(2), [2, 3]);
}

/// The leader makes the call for its own owner once members have removed the author. It may order a call twice.
#[test]
fn any_actor_expires_a_payload_once_and_learns_nothing() {
    let mut world = World::with_settings(ON);
    world.create_until(NOW + 10);
    world.create(1, &[2], b"for ever");
    world.time = Time(NOW + 10);
    let call = PayloadFrontend.due(&world.state, world.time).remove(0).call;
    let reply = world.execute(&participant(3), &call);
    assert!(reply.writes && reply.body.is_empty() && reply.claims.is_none());
    assert_eq!(world.ask(2, Method::Get, "2")["deleted_by"], actor(1).to_hex());
    assert_eq!(world.execute(&participant(3), &call), Refusal::PayloadNotFound.reply());
    assert_eq!(used(&world.state, actor(1)), CHARGED_BYTES_MIN);
}

#[test]
fn hidden_expiries_look_like_absent_payloads() {
    let observe = |world: &mut World| {
        let requests = [(Method::Get, "2"), (Method::Delete, "2"), (Method::Get, "")];
        (requests.map(|(method, target)| world.ask(3, method, target)), world.feed(3))
    };
    let absent = observe(&mut World::with_settings(ON));
    let mut world = World::with_settings(ON);
    world.create_until(NOW + 10);
    assert_eq!(observe(&mut world), absent);
    world.run_due(NOW + 10);
    assert_eq!(observe(&mut world), absent);
}

#[test]
fn many_payloads_expire_in_rounds_earliest_first() {
    let mut world = World::with_settings(ON);
    let latest = world.create_until(NOW + 20)["id"].as_u64().unwrap();
    for _ in 0..EXPIRIES_PER_ROUND_MAX {
        world.create_until(NOW + 10);
    }
    assert_eq!(world.run_due(NOW + 20), EXPIRIES_PER_ROUND_MAX);
    assert_eq!(world.held_by(2), [latest]);
    assert_eq!([world.run_due(NOW + 20), world.run_due(NOW + 20)], [1, 0]);
}

#[test]
fn an_expiry_without_a_record_does_not_stay_due() {
    let mut world = World::with_settings(ON);
    world.write(|tx| {
        crate::expiry::schedule(tx, 99, Time(0));
        true
    });
    assert_eq!([world.run_due(NOW), world.run_due(NOW)], [1, 0]);
}

#[test]
fn times_in_other_units_are_refused() {
    let mut world = World::with_settings(ON);
    for expires_at in [0, NOW / 1_000_000, NOW / 1_000, NOW, 1 << 53, NOW * 1_000] {
        assert_eq!(world.create_until(expires_at)["error"]["code"], "PayloadExpiryNotValid", "{expires_at}");
    }
    assert!(!has_records(&world.state));
}

#[test]
fn the_setting_decides_only_about_new_payloads() {
    let mut world = World::with_settings(ON);
    world.create_until(NOW + 10);
    for settings in [r#"{"quota_mib": 4}"#, r#"{"quota_mib": 4, "expiry": false}"#] {
        world.configure(settings);
        assert_eq!(world.create_until(NOW + 10)["error"]["code"], "RequestNotValid");
    }
    assert_eq!(world.run_due(NOW + 10), 1);
}

#[test]
fn earlier_settings_and_calls_write_no_new_map() {
    let mut world = World::default();
    let mut tx = Tx::new(&world.state);
    Payloads.genesis(&mut tx, br#"{"quota_mib": 1}"#).unwrap();
    assert!(tx.into_write_set().iter().map(|(map, ..)| map.as_str()).eq(["payloads.quota"]));

    world = World::new();
    assert_eq!(world.create(1, &[2], b"content").get("expires_at"), None);
    let mut tx = Tx::new(&world.state);
    delete(&mut tx, actor(1), 2).unwrap();
    let maps = ["payloads.held", "payloads.records", "payloads.used"];
    assert!(tx.into_write_set().iter().map(|(map, ..)| map.as_str()).eq(maps));
}

#[test]
fn the_setting_needs_protocol_7() {
    let all = r#"{"quota_mib": 1, "unique_ids": true, "expiry": true}"#;
    let refused = r#"{"quota_mib": 1, "unique_ids": true, "expiry": false}"#;
    let rows = [
        (r#"{"quota_mib": 1}"#, 7, Some(all)),
        (r#"{"quota_mib": 1, "unique_ids": true}"#, 7, Some(all)),
        (r#"{"quota_mib": 1, "unique_ids": true}"#, 6, None),
        (r#"{"quota_mib": 1, "expiry": false}"#, 7, Some(refused)),
        (r#"{"quota_mib": 1, "expiry": true}"#, 6, None),
        (refused, 7, None),
    ];
    for (settings, protocol, expected) in rows {
        assert_eq!(with_defaults(settings.as_bytes(), protocol).as_deref(), expected, "{settings}");
    }
    assert_eq!([all, refused].map(|settings| Payloads.protocol_needed(settings.as_bytes())), [7, 7]);
}

#[test]
fn clients_read_nothing_between_the_expiry_and_its_commit() {
    let mut world = World::with_settings(ON);
    let id = world.create_until(NOW + 10)["id"].as_u64().unwrap();
    for (now, deleted_by) in [(NOW + 9, None), (NOW + 10, Some(actor(1)))] {
        let answer = world.answer(&PayloadQuery::RecordAt(actor(2), id, Time(now)));
        assert_eq!(synod_companion::payloads::read_record(&answer).unwrap().unwrap().deleted_by(), deleted_by);
    }
    assert_eq!(world.held_by(2), [id], "only the ledger's time removes files");
}
