use std::collections::BTreeSet;

use super::*;
use crate::peer::relayed::branches;

/// A leader with followers 1 to `count`, which appends and commits an entry every 50 ms.
struct Leader {
    tree: Tree,
    followers: BTreeMap<NodeId, Follower>,
    last: u64,
}

impl Leader {
    fn of(count: u64) -> Self {
        let follower = Follower { matched: LogIndex(0), is_present: true, votes: true, round_trip: Duration::ZERO };
        let followers = (1..=count).map(|node| (NodeId(node), follower)).collect();
        let mut leader = Self { tree: Tree::default(), followers, last: 0 };
        leader.run(1, |_, _| true);
        leader
    }

    /// `arrives` gets a follower and its relay. Returns the followers that were cut off.
    fn run(&mut self, entries: u64, arrives: impl Fn(u64, Option<u64>) -> bool) -> BTreeSet<u64> {
        let mut cut_off = BTreeSet::new();
        for _ in 0..entries {
            self.last += 1;
            let last = LogIndex(self.last);
            for (node, relay) in self.relays() {
                if arrives(node, relay) && relay.is_none_or(|relay| self.follower(relay).matched == last) {
                    self.follower(node).matched = last;
                }
            }
            let log = Progress { last, committed: last, uncommitted_bytes: 0, patience: Duration::from_millis(600) };
            cut_off.extend(self.tree.review(Time(self.last * 50_000), &self.followers, log).iter().map(|node| node.0));
        }
        cut_off
    }

    fn follower(&mut self, node: u64) -> &mut Follower {
        self.followers.get_mut(&NodeId(node)).unwrap()
    }

    /// The way of an append to each follower, relays first.
    fn relays(&self) -> Vec<(u64, Option<u64>)> {
        fn walk(hops: &[Hop], relay: Option<u64>, found: &mut Vec<(u64, Option<u64>)>) {
            for branch in branches(hops) {
                found.push((branch[0].node.0, relay));
                walk(&branch[1..], Some(branch[0].node.0), found);
            }
        }
        let (mut direct, mut found) = (self.followers.keys().copied().collect(), Vec::new());
        walk(&self.tree.route(&mut direct, |_| None), None, &mut found);
        found.extend(direct.iter().map(|node| (node.0, None)));
        assert_eq!(found.len(), self.followers.len(), "each follower gets one copy");
        found
    }

    fn direct(&self) -> BTreeSet<u64> {
        self.relays().into_iter().filter(|(_, relay)| relay.is_none()).map(|(node, _)| node).collect()
    }
}

#[test]
fn a_leader_sends_four_copies_to_any_number_of_followers() {
    for count in 1..64 {
        assert_eq!(Leader::of(count).direct().len() as u64, count.min(4));
    }
}

#[test]
fn an_append_for_one_follower_takes_the_way_of_all_others() {
    let mut to = vec![NodeId(21)];
    let hops = Leader::of(24).tree.route(&mut to, |_| Some([7; 16]));
    let hops: Vec<_> = hops.iter().map(|hop| (hop.node.0, hop.below, hop.tag.is_some())).collect();
    assert_eq!((hops, to), (vec![(1, 2, false), (5, 1, false), (21, 0, true)], vec![]));
}

#[test]
fn voters_and_near_nodes_come_first() {
    let mut leader = Leader::of(24);
    for (node, follower) in &mut leader.followers {
        follower.votes = node.0 > 10;
        follower.round_trip = Duration::from_millis(if node.0 % 4 == 0 { 2 } else { 80 });
    }
    assert!(leader.run(1, |_, _| true).is_empty());
    assert_eq!(leader.direct(), [12, 16, 20, 24].into());
}

#[test]
fn the_last_leaf_replaces_a_relay_that_is_gone() {
    let mut leader = Leader::of(24);
    leader.follower(2).is_present = false;
    assert_eq!(leader.run(1, |node, _| node != 2), [9, 10, 11, 12].into());
    assert_eq!(leader.direct(), [1, 2, 3, 4, 24].into());
}

#[test]
fn a_relay_that_drops_appends_becomes_a_leaf() {
    let mut leader = Leader::of(20);
    assert_eq!(leader.run(15, |_, relay| relay != Some(1)), [5, 6, 7, 8].into());
    assert!(leader.run(100, |_, relay| relay != Some(1)).is_empty());
    assert!(leader.followers.values().all(|follower| follower.matched.0 == leader.last));
    leader.run(110, |_, _| true);
    assert_eq!(leader.direct().len(), 4);
}

#[test]
fn a_slow_relay_leaves_alone_and_returns_when_it_keeps_up() {
    let mut leader = Leader::of(20);
    leader.run(400, |node, _| node != 1);
    assert_eq!(leader.direct(), [1, 2, 3, 4, 20].into());
    leader.run(2, |_, _| true);
    assert_eq!(leader.direct(), [2, 3, 4, 20].into());
}
