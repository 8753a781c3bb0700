//! Linearizable reads.

use super::*;

fn answers(network: &Network) -> Vec<(NodeId, u64, LogIndex)> {
    let answer = |(node, effect): &(NodeId, Effect)| match effect {
        Effect::ReadReady { context, index } => Some((*node, *context, *index)),
        _ => None,
    };
    network.told.iter().filter_map(answer).collect()
}

#[test]
fn read_indexes_cover_earlier_commits() {
    let (mut network, leader, others) = Network::elected(3);
    let record = network.propose(leader, b"block");
    network.run();
    for node in [leader, others[0]] {
        network.node(node).read_index(7).unwrap();
        network.node(node).read_index(8).unwrap();
        network.run();
    }
    let expected = [(leader, 7), (leader, 8), (others[0], 7), (others[0], 8)];
    assert_eq!(answers(&network), expected.map(|(node, context)| (node, context, record.index)));
}

#[test]
fn possibly_deposed_leaders_serve_no_reads() {
    let (mut network, leader, others) = Network::elected(3);
    network.cut = vec![leader];
    network.node(leader).read_index(1).unwrap();
    let next = network.elect();
    let record = network.propose(next, b"newer");
    network.run();
    network.pass(2_000);
    assert_eq!(answers(&network), []);
    assert!(others.contains(&next));
    // The follower repeats its request at the new leader immediately.
    network.cut.clear();
    network.pass(1_000);
    assert_eq!(answers(&network), [(leader, 1, record.index)]);
}

#[test]
fn reads_wait_for_a_leader() {
    let mut network = Network::new(3);
    network.node(NodeId(2)).read_index(5).unwrap();
    network.elect();
    network.pass(400);
    let answers = answers(&network);
    assert_eq!(answers.len(), 1);
    assert_eq!((answers[0].0, answers[0].1), (NodeId(2), 5));
    assert!(answers[0].2 >= LogIndex(2), "the leader's own entry is committed first");
}

#[test]
fn single_nodes_confirm_reads_immediately() {
    let mut network = Network::new(1);
    network.elect();
    network.node(NodeId(1)).read_index(5).unwrap();
    network.run();
    assert_eq!(answers(&network), [(NodeId(1), 5, LogIndex(2))]);
}
