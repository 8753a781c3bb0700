//! One wrong clock, or one lie about the time, in networks whose clients sign with the true time.

use synod_sim::sabotage::Sabotage;
use synod_sim::swarm::{ClockFault, Decision, Fault, RuleSet, Target};
use synod_sim::wrong_clocks::NO_CLOCK_STOPS_WRITES;
use synod_sim::{Failure, Swarm, World, simulate_swarm};

use super::ONE;

/// Four voters with signed requests and short turns, so that each leads within a run.
fn signed(rules: RuleSet) -> Swarm {
    Swarm { rules, faults_last: 4_000_000, decisions: vec![(0, Decision::ShortenTurns)], ..Swarm::calm(4) }
}

/// The first of a few seeds that fails.
fn first_failure(swarm: impl Fn(u64) -> Swarm) -> Option<Failure> {
    (0..4).find_map(|seed| simulate_swarm(seed, swarm(seed), false).err())
}

fn assert_writes_stop(failure: Option<Failure>) {
    let failure = failure.expect("the fault stays unnoticed");
    let claims = [NO_CLOCK_STOPS_WRITES, "a cluster without faults serves everyone"];
    assert!(claims.contains(&failure.violation.claim), "{failure}");
}

#[test]
fn a_node_with_a_wrong_clock_leads_and_serves_signed_writes() {
    for seconds in [35, -35, 100_000_000, -100_000_000] {
        let swarm = Swarm { has_true_time: true, reports_protocols: true, ..signed(RuleSet::SignedWithProtocol6) };
        let mut world = World::new(1, swarm, false);
        let leader = world.await_leader();
        let wrong = world.others(leader)[0];
        world.await_decisions();
        world.set_wrong_clock(wrong, ClockFault::AtStart, seconds);
        world.run_to("the node leads", |world| world.leader() == Some(wrong));
        for node in [wrong, leader] {
            let request = world.ask_at(ONE, node);
            world.await_answer(request);
        }
        assert_eq!(world.probes().refused, 0, "with a clock that is {seconds} s ahead");
        world.end_well();
    }
}

#[test]
fn no_kind_of_wrong_clock_stops_signed_writes() {
    assert_eq!(first_failure(|seed| signed(RuleSet::Signed).with_wrong_clock(seed)), None);
}

/// With protocol 7, the voters would also refuse the blocks of the fast node.
#[test]
fn a_wrong_clock_stops_writes_only_without_comparisons() {
    let run = |sabotage| {
        let fault = Fault::WrongClock { target: Target::Anyone, kind: ClockFault::AtStart, seconds: 55 };
        let faults = vec![(1_000_000, fault)];
        let calm = signed(RuleSet::SignedWithProtocol6);
        simulate_swarm(1, Swarm { has_true_time: true, reports_protocols: true, faults, sabotage, ..calm }, false).err()
    };
    assert_eq!(run(None), None);
    assert_writes_stop(run(Some(Sabotage::ComparesNoClocks)));
}

#[test]
fn a_hurrying_liar_stops_writes_only_with_protocol_6() {
    assert_eq!(first_failure(|seed| signed(RuleSet::Signed).with_hurrying_liar(seed)), None);
    assert_writes_stop(first_failure(|seed| signed(RuleSet::SignedWithProtocol6).with_hurrying_liar(seed)));
}

/// Protocol 6 without comparisons is the behaviour of release 0.2.0.
#[test]
fn ordinary_seeds_notice_if_both_safeguards_are_missing() {
    let swarms = (0..200).map(|seed| (seed, Swarm::draw_cosigned(seed).with_wrong_times(seed)));
    let mut swarms = swarms.filter(|(_, swarm)| swarm.has_true_time && swarm.rules == RuleSet::Signed);
    assert_writes_stop(swarms.find_map(|(seed, swarm)| {
        let sabotage = Some(Sabotage::ComparesNoClocks);
        simulate_swarm(seed, Swarm { rules: RuleSet::SignedWithProtocol6, sabotage, ..swarm }, false).err()
    }));
}
