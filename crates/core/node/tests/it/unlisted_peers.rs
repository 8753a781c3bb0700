//! A peer has a certificate of the service for an unlisted slot or key, and claims to be the leader.

use std::time::Duration;

use synod_consensus::Promise;
use synod_node::{Answer, Query, Role, StopReason};
use synod_types::boundary::EntryKind;
use synod_types::{Digest, Encode, Encoder, LogIndex, NodeId, View};

use crate::harness::{Cluster, put};
use crate::membership::others;

/// A slot that was never listed.
const NEW_SLOT: NodeId = NodeId(99);

/// An unlisted key.
const NEW_KEY: Digest = Digest([99; 32]);

fn consensus(kind: u8, numbers: &[u64], rest: &[u8]) -> Vec<u8> {
    let mut out = Encoder::default();
    // Without a chain or a statement.
    [0, 0, 0, 1, kind].iter().for_each(|byte| byte.encode(&mut out));
    numbers.iter().for_each(|number| number.encode(&mut out));
    rest.iter().for_each(|byte| byte.encode(&mut out));
    out.finish()
}

pub fn heartbeat(view: View, commit: usize) -> Vec<u8> {
    consensus(6, &[view.0, commit as u64], &[0])
}

/// An append of the entries in `rest`, after entry `after` of `after_view`.
pub fn append(view: View, (after, after_view): (usize, View), commit: usize, rest: &[u8]) -> Vec<u8> {
    consensus(1, &[view.0, after as u64, after_view.0, commit as u64], rest)
}

/// A vote request with an empty log and a commit index.
pub fn candidacy(view: View, (commit, commit_view): (usize, View)) -> Vec<u8> {
    consensus(4, &[view.0, 1, 1, commit as u64, commit_view.0], &[1])
}

/// A vote request with a log that ends at this entry.
pub fn vote_request(view: View, (last, last_view): (usize, View)) -> Vec<u8> {
    consensus(4, &[view.0, last as u64, last_view.0, 1, 1], &[1])
}

/// The answer of a peer that remembers `promise`, and knows no nodes.
fn remembered(promise: Promise) -> Vec<u8> {
    remembered_with(promise, LogIndex(0), &[])
}

/// The answer of a peer that remembers `promise`, and knows these `voters` after the entry `known_at`.
pub fn remembered_with(promise: Promise, known_at: LogIndex, voters: &[NodeId]) -> Vec<u8> {
    let mut out = Encoder::default();
    4u8.encode(&mut out);
    promise.encode(&mut out);
    known_at.encode(&mut out);
    out.list(voters);
    out.count(0);
    out.finish()
}

fn later(view: View, by: u64) -> View {
    View(view.0 + by)
}

/// A disconnected follower in a network of five, with an entry that has no quorum.
fn alone_with_an_entry() -> (Cluster, NodeId, NodeId, usize) {
    let mut cluster = Cluster::new(5);
    let leader = cluster.run_until_leader();
    cluster.write(leader, 1, put(1, "everywhere")).unwrap();
    cluster.run_idle();
    let base = cluster.entries(leader);
    let friend = others(&cluster, &[leader])[0];
    let majority = others(&cluster, &[leader, friend]);
    cluster.partition(&[leader, friend], &majority);
    cluster.ask(leader, put(2, "on two of five"));
    cluster.run_for(Duration::from_millis(20));
    assert_eq!(cluster.entries(friend), base + 1);
    cluster.partition(&[leader], &[friend]);
    cluster.run_for(Duration::from_secs(2));
    (cluster, friend, majority[0], base)
}

/// Tries every message with a commit index, and an unsigned entry.
#[test]
fn messages_of_unlisted_peers_neither_commit_nor_truncate() {
    for is_listed_slot in [false, true] {
        let (mut cluster, node, peer, base) = alone_with_an_entry();
        let sender = if is_listed_slot { peer } else { NEW_SLOT };
        cluster.authenticate(node, sender, NEW_KEY);
        let (committed, end) = (cluster.status(node).committed, cluster.disk_end(node));
        let view = cluster.status(node).view;
        let first_of_view = cluster.log(node)[base - 1].view;
        let mut entry = Encoder::default();
        entry.count(1);
        (EntryKind::Engine as u8).encode(&mut entry);
        later(view, 9).encode(&mut entry);
        let entry = entry.finish();
        for message in [
            heartbeat(later(view, 5), end.0),
            append(later(view, 6), end, end.0, &[0; 4]),
            candidacy(later(view, 7), end),
            append(later(view, 9), (base, first_of_view), base, &entry),
            append(later(view, 9), end, end.0, &entry),
        ] {
            cluster.deliver_message(node, sender, message);
            cluster.run_for(Duration::from_millis(10));
            assert_eq!((cluster.status(node).committed, cluster.disk_end(node)), (committed, end), "{sender}");
        }
        assert!(cluster.status(node).view >= later(view, 9), "it was heard");
        cluster.reconnect();
        let leader = cluster.run_until_one_leads(&[1, 2, 3, 4, 5].map(NodeId), later(view, 9));
        cluster.write(leader, 3, put(3, "after all")).unwrap();
        cluster.run_idle();
        assert_eq!(cluster.status(node).committed, cluster.status(leader).committed);
        assert_eq!(cluster.read(node, 3), Some("after all".into()));
    }
}

#[test]
fn unlisted_leaders_get_no_requests() {
    let (mut cluster, node, _, base) = alone_with_an_entry();
    cluster.authenticate(node, NEW_SLOT, NEW_KEY);
    cluster.submit(node, 1_000, 7, put(7, "in the clear"));
    cluster.ask_many(node, &[Query::ReadIndex]);
    let view = later(cluster.status(node).view, 5);
    for _ in 0..20 {
        cluster.deliver_message(node, NEW_SLOT, heartbeat(view, base));
        cluster.run_for(Duration::from_millis(100));
    }
    assert_eq!(cluster.status(node).leader, Some(NEW_SLOT));
    assert!(!cluster.to_unlisted.is_empty());
    assert!(cluster.to_unlisted.iter().all(|message| message[0] != 1), "requests were forwarded");
    assert!(!cluster.is_answered(1_000));
    cluster.reconnect();
    assert_eq!(cluster.answer(1_000).map(|answer: Answer| answer.replies[0].status), Ok(200));
}

/// The unlisted leader stays active. After it has left, the others elect one of themselves.
#[test]
fn unlisted_leaders_do_not_block_elections() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let mut view = cluster.status(leader).view;
    for node in [1, 2, 3].map(NodeId) {
        cluster.authenticate(node, NEW_SLOT, NEW_KEY);
    }
    let mut disturb = |cluster: &mut Cluster| {
        view = later(view, 100);
        for node in cluster.nodes() {
            cluster.deliver_message(node, NEW_SLOT, heartbeat(view, 1));
        }
        cluster.run_for(Duration::from_millis(100));
    };
    for id in 1..20 {
        disturb(&mut cluster);
        cluster.write(leader, id, put(7, "meanwhile")).unwrap();
    }
    cluster.stop(leader);
    let node = cluster.nodes().next().unwrap();
    let mut leads = None;
    for _ in 0..200 {
        disturb(&mut cluster);
        leads = cluster.nodes().find(|node| cluster.status(*node).role == Role::Leader);
        if leads.is_some() {
            break;
        }
    }
    assert!(leads.is_some(), "{:?}", cluster.status(node));
    disturb(&mut cluster);
    cluster.write(node, 20, put(7, "after the leader")).unwrap();
}

/// The host of a rolled-back disk forges certificates for the slots of both peers, and these peers remember nothing.
#[test]
fn unlisted_peers_cannot_confirm_a_rolled_back_disk() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    cluster.write(leader, 1, put(1, "before")).unwrap();
    cluster.run_idle();
    let node = others(&cluster, &[leader])[0];
    let image = cluster.image(node);
    cluster.write(leader, 2, put(1, "after")).unwrap();
    cluster.run_idle();
    let peers = others(&cluster, &[node]);
    cluster.partition(&[node], &peers);
    cluster.start_from(node, image).unwrap();
    let nothing = remembered(Promise::default());
    for peer in &peers {
        cluster.authenticate(node, *peer, NEW_KEY);
        cluster.deliver_message(node, *peer, nothing.clone());
    }
    cluster.run_for(Duration::from_secs(2));
    assert_ne!(cluster.status(node).role, Role::Resuming, "it takes them for peers that got other keys");
    cluster.reconnect();
    cluster.run_until_down(node);
    assert!(matches!(cluster.stop_reason(node), Some(StopReason::DiskRolledBack { .. })));
}

/// A false memory of a promise would otherwise look like a rolled-back disk, and stop the node for good.
#[test]
fn unlisted_peers_cannot_stop_running_nodes() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    cluster.run_idle();
    let lie = remembered(Promise::voted(later(cluster.status(leader).view, 1_000_000)));
    for node in cluster.nodes().collect::<Vec<_>>() {
        cluster.authenticate(node, NEW_SLOT, NEW_KEY);
        cluster.deliver_message(node, NEW_SLOT, lie.clone());
    }
    cluster.write(leader, 1, put(1, "after the lie")).unwrap();
}
