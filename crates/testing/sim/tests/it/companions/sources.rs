use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use synod_companion::{Action, AnswerRefused, Event, Ticket};
use synod_governance::entries::SourceEntry;
use synod_kv::{Map, State};
use synod_sim::consortium::ACTORS;
use synod_sim::swarm::RuleSet;
use synod_types::Encode;
use synod_worker::Method;
use synod_worker::sources::{Failure, Question, Report, ask};

use super::{Driver, SECOND, built_in, only};

const SOURCES: Map<String, SourceEntry> = Map::from_static("gov.sources");

const CURRENT: Event = Event::CaughtUp { is_current: true };

/// A leader whose network has the source `prices`.
fn leader(requests_per_minute: u32) -> Driver {
    let mut driver = node(RuleSet::Default, requests_per_minute);
    driver.is_leader = true;
    driver
}

fn node(rules: RuleSet, requests_per_minute: u32) -> Driver {
    let mut driver = Driver::new(built_in("sources"), synod_log::kit(), rules);
    let source = json!({
        "name": "prices", "origin": "https://prices.example", "paths": ["/"], "askers": ["log"], "roots": [],
        "requests_per_minute": requests_per_minute,
    });
    let source = serde_json::from_str(&source.to_string()).unwrap();
    driver.govern(|tx| SOURCES.put(tx, &"prices".to_owned(), &source));
    driver
}

/// Commits a question of the actor with this number. Its path is that number.
fn put_question(driver: &mut Driver, actor: usize, source: &str) {
    let question = Question {
        source: source.into(),
        method: Method::Get,
        path: format!("/{actor}"),
        body: Bytes::new(),
        pointer: String::new(),
        asker: "test".into(),
        token: Bytes::new(),
    };
    driver.execute(driver.consortium.actors[actor], |tx, context| ask(tx, "log", context, question).unwrap());
}

/// Lets the question that has its turn reach the source.
fn fetch(driver: &mut Driver, actions: Vec<Action>) -> (Ticket, String) {
    assert!(matches!(only(actions), Action::CatchUp));
    let Action::Fetch(ticket, fetch) = only(driver.send(CURRENT)) else { panic!("another action") };
    (ticket, fetch.question.path)
}

fn fetch_next(driver: &mut Driver) -> Ticket {
    put_question(driver, 0, "prices");
    let actions = driver.commit();
    fetch(driver, actions).0
}

fn reported_failure(actions: Vec<Action>) -> Option<Failure> {
    let Action::Submit(_, report) = only(actions) else { panic!("another action") };
    Report::of_call(&report.call).unwrap().fetched.observation.err()
}

#[test]
fn an_idle_node_does_not_wake() {
    let mut driver = leader(600);
    assert!(driver.commit().is_empty() && driver.sleeps());
    assert_eq!(driver.queries, 1);
}

#[test]
fn a_busy_node_asks_ten_times_a_second() {
    let mut driver = leader(600);
    for _ in 0..999 {
        driver.send(Event::Changed);
        driver.wait(Duration::from_millis(1));
    }
    assert_eq!(driver.queries, 10);
}

#[test]
fn nothing_is_fetched_from_an_old_disk() {
    let mut driver = leader(600);
    put_question(&mut driver, 0, "prices");
    assert!(matches!(only(driver.commit()), Action::CatchUp));
    for _ in 0..3 {
        assert!(driver.send(Event::CaughtUp { is_current: false }).is_empty(), "the host hides the network");
        assert!(matches!(only(driver.wait(SECOND)), Action::CatchUp));
    }
    // The network has answered the question long ago.
    driver.state = State::default();
    assert!(driver.send(CURRENT).is_empty());
    assert!(driver.wait(60 * SECOND).is_empty() && driver.sleeps());
}

#[test]
fn nothing_is_fetched_under_an_old_approval() {
    let mut driver = leader(600);
    put_question(&mut driver, 0, "prices");
    assert!(matches!(only(driver.commit()), Action::CatchUp));
    driver.govern(|tx| SOURCES.remove(tx, &"prices".to_owned()));
    assert_eq!(reported_failure(driver.send(CURRENT)), Some(Failure::SourceUnknown));
}

#[test]
fn a_question_catches_up_after_its_own_turn() {
    let mut driver = leader(600);
    put_question(&mut driver, 0, "prices");
    put_question(&mut driver, 0, "prices");
    assert!(matches!(only(driver.commit()), Action::CatchUp));
    assert!(driver.wait(SECOND).is_empty(), "the second question gets its turn meanwhile");
    assert!(matches!(driver.send(CURRENT)[..], [Action::Fetch(Ticket(0), _), Action::CatchUp]));
    assert!(matches!(only(driver.send(CURRENT)), Action::Fetch(Ticket(1), _)));
}

#[test]
fn a_failed_worker_confirms_nothing() {
    let mut driver = leader(600);
    put_question(&mut driver, 0, "prices");
    assert!(matches!(only(driver.commit()), Action::CatchUp));
    driver.is_worker_down = true;
    assert!(driver.send(CURRENT).is_empty());
    driver.is_worker_down = false;
    let actions = driver.wait(SECOND);
    fetch(&mut driver, actions);
}

#[test]
fn a_worker_may_not_list_a_question_twice() {
    let mut driver = leader(600);
    put_question(&mut driver, 0, "prices");
    driver.handle(Event::Changed).unwrap();
    assert!(matches!(driver.companion.poll_action(), Some(Action::Query(_))));
    let question = driver.reader.questions(&driver.state)[0].to_bytes();
    let answer = [&2u32.to_bytes()[..], &question, &question].concat();
    assert_eq!(driver.handle(Event::Answered(Some(answer.into()))), Err(AnswerRefused::QuestionRepeated));
    assert!(matches!(only(driver.wait(SECOND)), Action::CatchUp), "the next worker is asked");
}

#[test]
fn a_report_is_repeated_while_its_question_is_open() {
    let mut driver = leader(600);
    let ticket = fetch_next(&mut driver);
    let mut actions = driver.send(Event::Fetched(ticket, Err(Failure::TimedOut)));
    for seconds in [1, 2, 4, 8, 8] {
        assert_eq!(reported_failure(actions), Some(Failure::TimedOut));
        assert!(driver.send(Event::Submitted(ticket)).is_empty());
        let submitted = driver.now;
        actions = driver.wait(60 * SECOND);
        assert_eq!(driver.now.since(submitted), seconds * SECOND);
    }
    driver.state = State::default();
    assert!(driver.commit().is_empty());
    assert!(driver.send(Event::Submitted(ticket)).is_empty() && driver.sleeps());
}

#[test]
fn followers_fetch_only_with_cosignatures() {
    let mut follower = node(RuleSet::Default, 600);
    put_question(&mut follower, 0, "prices");
    assert!(follower.commit().is_empty() && follower.queries == 0);

    let ticket = fetch_next(&mut node(RuleSet::Cosigned, 600));
    assert_eq!(ticket, Ticket(0));
}

#[test]
fn a_former_leader_ends_its_fetches() {
    let mut driver = leader(600);
    let ticket = fetch_next(&mut driver);
    driver.is_leader = false;
    assert!(matches!(only(driver.commit()), Action::CancelFetch(cancelled) if cancelled == ticket));
    assert!(driver.send(Event::Fetched(ticket, Err(Failure::TimedOut))).is_empty() && driver.sleeps());
}

#[test]
fn refused_questions_reach_no_source() {
    let mut driver = leader(600);
    put_question(&mut driver, ACTORS, "prices");
    assert!(driver.commit().is_empty() && driver.sleeps(), "this actor is not in the tables");
    put_question(&mut driver, 0, "weather");
    assert_eq!(reported_failure(driver.commit()), Some(Failure::SourceUnknown));
}

#[test]
fn actors_share_the_rate_of_a_source() {
    let mut driver = leader(6);
    for actor in [1, 1, 1, 1, 2] {
        put_question(&mut driver, actor, "prices");
    }
    let mut actions = driver.commit();
    let mut paths = Vec::new();
    for turn in 0..5 {
        assert_eq!(driver.now.seconds(), 10 * turn);
        paths.push(fetch(&mut driver, actions).1);
        actions = driver.wait(60 * SECOND);
    }
    assert!(paths[..2].contains(&"/2".to_owned()), "{paths:?}");
}

#[test]
fn a_source_gets_a_bounded_number_of_connections() {
    let mut driver = leader(6_000);
    for question in 0..40 {
        put_question(&mut driver, question % ACTORS, "prices");
    }
    let mut actions = driver.commit();
    let mut tickets = Vec::new();
    while !actions.is_empty() {
        tickets.push(fetch(&mut driver, actions).0);
        actions = driver.wait(60 * SECOND);
    }
    assert_eq!(tickets.len(), 32);
    let actions = driver.send(Event::Fetched(tickets[0], Err(Failure::TimedOut)));
    assert!(matches!(actions[..], [Action::Submit(..), Action::CatchUp]));
}
