//! A lying leader adds an adapter to the worker's state. The driver fails if a companion refuses an answer of the honest worker.

use std::sync::Arc;

use bytes::Bytes;
use synod_kv::State;
use synod_sim::swarm::RuleSet;
use synod_types::{ActorId, Time};
use synod_worker::sources::{QUESTIONS_LISTED_MAX, Question, ask};
use synod_worker::{ActorFacts, AdapterKit, Due, Frontend, Method, Plan, Reply, Request, Worker};

use super::{Driver, built_in};

const UNLISTED: &str = "unlisted";

struct AlwaysDue;

impl Frontend for AlwaysDue {
    fn plan(&self, _: &ActorFacts, _: &Request<'_>) -> Plan {
        unreachable!("no client sends a request")
    }

    fn read(&self, _: &State, _: &ActorFacts, _: &[u8]) -> Reply {
        unreachable!("no client sends a request")
    }

    fn due(&self, _: &State, _: Time) -> Vec<Due> {
        vec![Due { actor: ActorId([3; 32]), call: "later".into() }]
    }
}

/// A leader whose worker has one adapter more than its governance tables.
fn leader(companion: &str) -> Driver {
    let unlisted = AdapterKit { name: UNLISTED, frontend: Arc::new(AlwaysDue), ..synod_log::kit() };
    let mut driver = Driver::new(built_in(companion), synod_log::kit(), RuleSet::Default);
    driver.reader = Worker::new(&[synod_log::kit(), unlisted]).reader();
    driver.is_leader = true;
    driver
}

#[test]
fn their_due_calls_are_left_out() {
    let mut driver = leader("due");
    assert!(driver.commit().is_empty());
    assert!(driver.queries > 0);
}

/// Lets the actor with this number ask a question through `adapter`.
fn ask_as(driver: &mut Driver, number: usize, adapter: &str) {
    let id = ActorId(synod_crypto::sha256(&[&number.to_le_bytes()]).0);
    let actor = ActorFacts { id, ..driver.consortium.actors[0] };
    let question = Question {
        source: "prices".into(),
        method: Method::Get,
        path: "/".into(),
        body: Bytes::new(),
        pointer: String::new(),
        asker: "test".into(),
        token: Bytes::new(),
    };
    driver.execute(actor, |tx, context| ask(tx, adapter, context, question).unwrap());
}

#[test]
fn their_questions_are_left_out() {
    let mut driver = leader("sources");
    ask_as(&mut driver, 0, UNLISTED);
    assert!(driver.commit().is_empty());
    assert!(driver.queries > 0);
}

/// The list begins with the first question of each actor. So those of the unlisted adapter would fill it before a second one.
#[test]
fn their_questions_displace_no_others() {
    let mut driver = leader("sources");
    for number in 0..QUESTIONS_LISTED_MAX {
        ask_as(&mut driver, number, UNLISTED);
    }
    ask_as(&mut driver, 0, synod_log::kit().name);
    ask_as(&mut driver, 0, synod_log::kit().name);
    assert_eq!(driver.reader.questions(&driver.state).len(), QUESTIONS_LISTED_MAX);
    assert_eq!(driver.reader.questions_of_first(&driver.state, 1).len(), 2);
}
