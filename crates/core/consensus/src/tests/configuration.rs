//! Configuration changes.

use synod_types::{Configuration, ConfigurationChange, ConfigurationStep, NodeId, Untrusted};

use super::{Network, config, effects, genesis};
use crate::ChangeError::{Leader, NotAStep, NotNow, Pending};
use crate::{Config, ConfigError, EntryKind, LogRecord, Raft, Restored, Role};
use crate::{Consensus, Status};

const fn change(step: ConfigurationStep, node: NodeId) -> ConfigurationChange {
    ConfigurationChange { step, node }
}

const fn add(node: u64) -> ConfigurationChange {
    change(ConfigurationStep::AddLearner, NodeId(node))
}

const fn promote(node: u64) -> ConfigurationChange {
    change(ConfigurationStep::Promote, NodeId(node))
}

const fn remove(node: NodeId) -> ConfigurationChange {
    change(ConfigurationStep::Remove, node)
}

/// A network with `voters` initial voters and some further nodes. The leader has committed a block.
fn with_new_nodes(voters: u64, new_nodes: u64) -> (Network, NodeId) {
    let new_node = |id| Config { id: NodeId(id), ..config(1, voters) };
    let mut network = Network::with((1..=voters + new_nodes).map(new_node));
    network.cut = (voters + 1..=voters + new_nodes).map(NodeId).collect();
    let leader = network.elect();
    network.cut.clear();
    network.propose(leader, b"first");
    network.run();
    (network, leader)
}

impl Network {
    fn change(&mut self, leader: NodeId, change: ConfigurationChange) -> LogRecord {
        let record = self.node(leader).change_configuration(change).unwrap();
        self.run();
        self.pass(600);
        record
    }

    fn all_agree_on(&self, nodes: impl IntoIterator<Item = u64>, expected: &Configuration) {
        for id in nodes {
            assert_eq!(self.nodes[id as usize - 1].configuration(), expected, "node {id}");
        }
    }
}

#[test]
fn learners_receive_the_log_before_they_vote() {
    let (mut network, leader) = with_new_nodes(3, 1);
    let record = network.change(leader, add(4));
    assert_eq!(record.kind, EntryKind::Configuration);
    let mut expected = Configuration::of([1, 2, 3].map(NodeId));
    expected.learners.insert(NodeId(4));
    network.all_agree_on(1..=4, &expected);
    assert_eq!(network.logs[3], network.logs[leader.0 as usize - 1]);

    // A learner does not count: one voter and the learner cannot commit.
    let others: Vec<_> = (1..=3).map(NodeId).filter(|node| *node != leader).collect();
    network.cut = others.clone();
    let block = network.propose(leader, b"not enough");
    network.run();
    assert_ne!(network.last_committed(leader), &block);
    network.cut.clear();
    network.pass(600);
    assert_eq!(network.last_committed(leader), &block);

    network.change(leader, promote(4));
    network.all_agree_on(1..=4, &Configuration::of([1, 2, 3, 4].map(NodeId)));
    // Four voters: three are a majority, and the new node is one of them.
    network.cut = vec![others[0]];
    let block = network.propose(leader, b"with the new_node");
    network.run();
    assert_eq!(network.last_committed(NodeId(4)), &block);
}

#[test]
fn added_nodes_can_lead_and_removed_nodes_do_not_disturb() {
    let (mut network, leader) = with_new_nodes(3, 1);
    network.change(leader, add(4));
    network.change(leader, promote(4));
    network.node(leader).transfer_leadership(NodeId(4)).unwrap();
    network.run();
    network.pass(600);
    assert_eq!(network.node(NodeId(4)).role(), Role::Leader);
    network.propose(NodeId(4), b"of the new_node");
    network.run();

    network.change(NodeId(4), remove(leader));
    let stay: Vec<_> = (1..=4).filter(|id| NodeId(*id) != leader).collect();
    network.all_agree_on(stay.iter().copied(), &Configuration::of(stay.iter().copied().map(NodeId)));
    let view = network.node(NodeId(4)).view();
    network.pass(5_000);
    assert_eq!((network.node(NodeId(4)).role(), network.node(NodeId(4)).view()), (Role::Leader, view));
    let block = network.propose(NodeId(4), b"without the first leader");
    network.run();
    network.pass(600);
    assert!(stay.iter().all(|id| network.last_committed(NodeId(*id)) == &block));
    assert_ne!(network.last_committed(leader), &block);
}

#[test]
fn leaders_make_one_single_step_change_at_a_time() {
    let (mut network, leader) = with_new_nodes(3, 0);
    let others: Vec<_> = (1..=3).map(NodeId).filter(|node| *node != leader).collect();
    assert!(matches!(network.node(others[0]).change_configuration(add(4)), Err(NotNow(_))));
    for none in [promote(4), remove(NodeId(9)), add(2)] {
        assert_eq!(network.node(leader).change_configuration(none), Err(NotAStep { change: none }));
    }
    assert_eq!(network.node(leader).change_configuration(remove(leader)), Err(Leader));

    network.cut = others.clone();
    network.node(leader).change_configuration(add(4)).unwrap();
    assert_eq!(network.node(leader).change_configuration(add(5)), Err(Pending));
    network.run();
    assert_eq!(network.node(leader).change_configuration(add(5)), Err(Pending), "not committed");
    assert!(network.node(leader).is_changing_configuration());
    network.cut.clear();

    // A new leader has no committed entry of its own view yet.
    let mut fresh = Network::new(1);
    fresh.stuck = vec![NodeId(1)];
    while fresh.nodes[0].role() != Role::Leader {
        fresh.sync(NodeId(1));
        fresh.tick();
    }
    assert_eq!(fresh.nodes[0].change_configuration(add(2)), Err(Pending));
}

#[test]
fn truncated_changes_never_apply() {
    let (mut network, leader) = with_new_nodes(3, 0);
    let others: Vec<_> = (1..=3).map(NodeId).filter(|node| *node != leader).collect();
    network.cut = vec![leader];
    network.node(leader).change_configuration(remove(others[0])).unwrap();
    network.run();
    let next = network.elect();
    network.propose(next, b"instead");
    network.run();
    network.cut.clear();
    network.pass(2_000);
    let all = Configuration::of([1, 2, 3].map(NodeId));
    network.all_agree_on(1..=3, &all);
    assert!(network.nodes.iter().all(|node| !node.is_changing_configuration()));
    assert_eq!(network.logs[0], network.logs[1]);
    assert_eq!(network.logs[1], network.logs[2]);
}

#[test]
fn configurations_are_restored_from_the_log() {
    let (mut network, leader) = with_new_nodes(3, 1);
    network.change(leader, add(4));
    network.change(leader, promote(4));
    network.propose(leader, b"last");
    network.run();
    let log = network.logs[leader.0 as usize - 1].clone();

    let restart = |log: &[LogRecord]| {
        let mut restored = Restored::new(&genesis()).unwrap();
        log[1..].iter().for_each(|record| restored.push(record).unwrap());
        restored.committed_up_to(log.last().unwrap().first_seqno.next());
        Raft::new(&config(1, 3), restored, network.now)
    };
    assert_eq!(restart(&log).unwrap().configuration(), &Configuration::of([1, 2, 3, 4].map(NodeId)));

    let mut twice = log.clone();
    let again = twice.iter().position(|record| record.kind == EntryKind::Configuration).unwrap();
    twice[again + 1].payload = twice[again].payload.clone();
    assert!(matches!(restart(&twice), Err(ConfigError::ConfigurationNotAllowed)));
}

#[test]
fn sole_voters_send_nothing_before_their_vote_is_synced() {
    let (mut network, leader) = with_new_nodes(1, 1);
    network.change(leader, add(2));
    let mut restored = Restored::new(&genesis()).unwrap();
    network.logs[0][1..].iter().for_each(|record| restored.push(record).unwrap());
    restored.committed_through(network.logs[0].last().unwrap().index);
    let mut node = Raft::new(&config(1, 1), restored, network.now).unwrap();
    while node.role() != Role::Leader {
        node.handle_timeout(node.poll_timeout().unwrap());
    }
    let (mut last, mut sent) = (0, 0);
    for effect in effects(&mut node) {
        match effect {
            crate::Effect::Append(append) => last = append.number,
            crate::Effect::Send { .. } => sent += 1,
            _ => {}
        }
    }
    assert_eq!(sent, 0, "the vote may be lost with the view");
    node.persisted(last);
    assert!(effects(&mut node).iter().any(|effect| matches!(effect, crate::Effect::Send { .. })));
}

#[test]
fn followers_reject_invalid_changes() {
    let (mut network, leader) = with_new_nodes(3, 0);
    let follower = (1..=3).map(NodeId).find(|node| *node != leader).unwrap();
    network.node(leader).change_configuration(add(4)).unwrap();
    let sent = effects(network.node(leader)).into_iter().filter_map(|effect| match effect {
        crate::Effect::Send { to, bytes } if to == follower => Some(bytes),
        _ => None,
    });
    let bytes = sent.last().unwrap();
    // The last nine bytes of the change are the step and the node.
    let mut changed = bytes.to_vec();
    let at = changed.len() - 9;
    changed[at] = ConfigurationStep::Promote as u8;
    let node = network.node(follower);
    let refused = node.admit(leader, Untrusted::new(changed.into())).unwrap_err();
    assert!(matches!(refused, crate::PeerMisbehaved::NotAStep { .. }), "{refused}");
    assert!(node.admit(leader, Untrusted::new(bytes)).is_ok());
}
