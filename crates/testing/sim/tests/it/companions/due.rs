use std::sync::Arc;

use synod_companion::{Action, AnswerRefused, Event};
use synod_governance::Tables;
use synod_kv::State;
use synod_sim::swarm::RuleSet;
use synod_types::{ActorId, AdapterId, Encode, NodeId, Time};
use synod_worker::{ActorFacts, AdapterKit, Due, Frontend, Plan, Reply, Request};

use super::{Driver, SECOND, built_in, only};

struct AlwaysDue;

fn due() -> Due {
    Due { actor: ActorId([3; 32]), call: "later".into() }
}

impl Frontend for AlwaysDue {
    fn plan(&self, _: &ActorFacts, _: &Request<'_>) -> Plan {
        unreachable!("no client sends a request")
    }

    fn read(&self, _: &State, _: &ActorFacts, _: &[u8]) -> Reply {
        unreachable!("no client sends a request")
    }

    fn due(&self, _: &State, _: Time) -> Vec<Due> {
        vec![due()]
    }
}

fn driver() -> Driver {
    Driver::new(built_in("due"), AdapterKit { frontend: Arc::new(AlwaysDue), ..synod_log::kit() }, RuleSet::Default)
}

#[test]
fn a_leader_submits_due_calls() {
    let mut driver = driver();
    assert!(driver.commit().is_empty() && driver.sleeps(), "a follower leaves it to the leader");

    driver.is_leader = true;
    let Action::Schedule(calls) = only(driver.commit()) else { panic!("another action") };
    assert_eq!((calls.len(), calls[0].actor, &calls[0].call), (1, due().actor, &due().call));
    let first = driver.now;
    assert!(driver.send(Event::Changed).is_empty(), "commits add no rounds");
    assert!(matches!(only(driver.wait(SECOND)), Action::Schedule(_)));
    assert_eq!(driver.now.since(first), SECOND / 4);

    driver.is_leader = false;
    assert!(driver.commit().is_empty() && driver.sleeps());
}

#[test]
fn no_due_call_goes_to_governance() {
    for adapter in [AdapterId(1), AdapterId::GOVERNANCE] {
        let mut driver = driver();
        driver.is_leader = true;
        driver.handle(Event::Changed).unwrap();
        assert!(matches!(driver.companion.poll_action(), Some(Action::Query(_))));
        let answer = [1u32.to_bytes(), (adapter, due()).to_bytes(), false.to_bytes()].concat();
        assert_eq!(driver.handle(Event::Answered(Some(answer.into()))), Err(AnswerRefused::AdapterUnknown));
        assert!(driver.companion.poll_action().is_none());
        assert!(matches!(only(driver.wait(SECOND)), Action::Schedule(_)), "the next worker is asked");
    }
}

#[test]
fn the_leader_steps_in_only_for_a_removed_actor() {
    let tables = driver().tables;
    let [leader, listed] = [1, 2].map(|node| Tables::new(&tables).node(NodeId(node)).unwrap().unwrap().owner);
    let removed = due().actor;
    assert_ne!(leader, listed);
    for (actor, may_change_actor, expected) in
        [(removed, true, leader), (removed, false, removed), (listed, true, listed)]
    {
        let mut driver = driver();
        driver.is_leader = true;
        driver.handle(Event::Changed).unwrap();
        assert!(matches!(driver.companion.poll_action(), Some(Action::Query(_))));
        let call = (AdapterId(0), Due { actor, ..due() });
        let answer = [1u32.to_bytes(), call.to_bytes(), may_change_actor.to_bytes()].concat();
        let Action::Schedule(calls) = only(driver.send(Event::Answered(Some(answer.into())))) else {
            panic!("another action")
        };
        assert_eq!(calls[0].actor, expected);
    }
}
