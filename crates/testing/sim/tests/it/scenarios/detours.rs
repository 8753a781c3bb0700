//! Co-signed reads around broken links.

use synod_sim::scenario::calm_with_rules;
use synod_sim::swarm::RuleSet;
use synod_sim::world::World;
use synod_types::NodeId;

/// Whether a read at `node` is confirmed before its question is repeated.
fn reads_at_once(world: &mut World, node: NodeId) -> bool {
    let before = world.probes().read_indexes;
    world.read_index_at(node);
    world.run_for(50_000);
    world.probes().read_indexes > before
}

#[test]
fn every_node_of_a_star_reads_at_once() {
    let mut world = calm_with_rules(4, RuleSet::Cosigned);
    let leader = world.await_leader();
    let followers = world.others(leader);
    for (a, b) in [(leader, followers[0]), (leader, followers[1]), (followers[0], followers[1])] {
        world.sever(a, b);
    }
    world.run_for(8_000_000);
    for node in world.nodes().to_vec() {
        assert!(reads_at_once(&mut world, node), "node {node}");
    }
    world.end_well();
}

#[test]
fn a_proxy_that_drops_reads_delays_only_the_first() {
    for place in 0..2 {
        let mut world = calm_with_rules(4, RuleSet::Cosigned);
        let leader = world.await_leader();
        let [reader, far, other] = world.others(leader)[..] else { panic!("there are three followers") };
        world.sever(reader, far);
        world.withhold_reads([leader, other][place]);
        world.run_for(3_000_000);
        assert!(!reads_at_once(&mut world, reader), "the voters with a channel do not suffice");
        world.run_for(300_000);
        assert_eq!(world.probes().read_indexes, 1);
        assert!((0..20).all(|_| reads_at_once(&mut world, reader)));
    }
}
