//! What a leader sends to a follower on a slow link, on which heartbeats overtake appends.

use std::time::Duration;

use bytes::Bytes;
use synod_types::{NodeId, Untrusted};

use super::{Network, effects};
use crate::{Consensus, Status};
use crate::{Effect, Role, Summary};

static MIB: [u8; 1 << 20] = [0; 1 << 20];

/// Runs for `millis`, and delivers everything between these nodes except appends, which it returns.
fn hold_appends(network: &mut Network, leader: NodeId, slow: NodeId, millis: u64) -> Vec<Bytes> {
    let mut held = Vec::new();
    for _ in 0..millis / 10 {
        network.now = network.now.after(Duration::from_millis(10));
        for (from, to) in [(leader, slow), (slow, leader)] {
            let now = network.now;
            network.node(from).handle_timeout(now);
            for effect in effects(network.node(from)) {
                match effect {
                    Effect::Send { to: receiver, .. } if receiver != to => {}
                    Effect::Send { bytes, .. } if matches!(Summary::of(&bytes), Summary::Append { .. }) => {
                        held.push(bytes)
                    }
                    Effect::Send { bytes, .. } => deliver(network, from, to, bytes),
                    Effect::Append(append) => network.node(from).persisted(append.number),
                    _ => {}
                }
            }
        }
    }
    held
}

fn deliver(network: &mut Network, from: NodeId, to: NodeId, bytes: Bytes) {
    let admitted = network.node(to).admit(from, Untrusted::new(bytes)).unwrap();
    network.node(to).step(admitted).unwrap();
}

fn mib(messages: &[Bytes]) -> usize {
    messages.iter().map(Bytes::len).sum::<usize>() >> 20
}

#[test]
fn bytes_in_flight_are_limited_and_recovered_if_lost() {
    let (mut network, leader, others) = Network::elected(2);
    let last = (0..40).map(|_| network.propose(leader, &MIB)).last().unwrap();
    assert_eq!(mib(&hold_appends(&mut network, leader, others[0], 10_000)), 16);
    network.pass(1_000);
    assert_eq!(network.node(others[0]).committed(), last.index);
}

#[test]
fn probes_do_not_repeat_large_entries() {
    let (mut network, leader, others) = Network::elected(2);
    network.node(leader).unreachable(others[0]);
    let block = (0..12).map(|_| network.propose(leader, &MIB)).last().unwrap();
    let probes = hold_appends(&mut network, leader, others[0], 2_000);
    assert_eq!((probes.len() >= 10, mib(&probes)), (true, 0));
    probes.into_iter().for_each(|probe| deliver(&mut network, leader, others[0], probe));
    let sent = hold_appends(&mut network, leader, others[0], 2_000);
    assert_eq!(sent.iter().filter(|append| append.len() >= MIB.len()).count(), 1);
    assert!(mib(&sent) < 12);
    sent.into_iter().for_each(|append| deliver(&mut network, leader, others[0], append));
    network.run();
    assert_eq!(network.node(leader).committed(), block.index);
}

#[test]
fn arriving_bytes_prevent_elections_only_while_they_come() {
    let (mut network, leader, others) = Network::elected(2);
    network.cut = vec![leader];
    for _ in 0..50 {
        network.pass(100);
        network.node(leader).note_alive(others[0]);
        network.node(others[0]).note_alive(leader);
    }
    assert_eq!([leader, others[0]].map(|node| network.node(node).leader()), [Some(leader); 2]);
    network.pass(1_300);
    assert_eq!([leader, others[0]].map(|node| network.node(node).leader()), [None; 2]);
}

#[test]
fn the_election_timeout_scales_all_times() {
    let (mut network, leader, others) = Network::elected(3);
    network.nodes.iter_mut().for_each(|node| node.set_election_timeout(Some(Duration::from_secs(3))));
    assert_eq!(network.node(leader).election_timeout(), (Duration::from_secs(3), Duration::from_secs(5)));
    network.pass(1_000);
    network.cut = vec![leader];
    network.pass(1_900);
    assert!(others.iter().all(|node| network.node(*node).leader() == Some(leader)));
    network.pass(9_000);
    assert!(others.iter().any(|node| network.node(*node).role() == Role::Leader));
    network.node(leader).set_election_timeout(None);
    assert_eq!(network.node(leader).election_timeout().0, Duration::from_millis(600));
}
