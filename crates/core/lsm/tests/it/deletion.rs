//! All nodes delete the same files when the horizon moves, and keep what calls read.

use synod_kv::{HORIZON, agreed_part};
use synod_lsm::{Manifest, Rotation};

use super::segments::{BALANCES, work};
use super::*;

/// Calls read the map from hashes to sales, as Corda reads its consumed states.
const SALES: &[&str] = &[MAPS[1]];

impl Node {
    fn reading(maps: &'static [&'static str]) -> Self {
        let mut node = Self { read_maps: Some(maps), ..Self::new() };
        node.restart();
        node
    }

    fn move_horizon(&mut self, horizon: u64) {
        let mut writes = WriteSet::default();
        writes.put(HORIZON.name(), b"", horizon.to_le_bytes());
        self.apply(&writes);
        self.ledger.push(writes);
    }

    fn sell_many(&mut self, count: usize) {
        for _ in 0..count {
            self.sell();
            self.flush().unwrap();
        }
    }

    /// The oldest transaction that may remain, according to the last snapshot.
    fn oldest_remaining(&self) -> u64 {
        Manifest::decode(&self.snapshot.1).unwrap().oldest_remaining(self.layers.committed().horizon().unwrap()).0
    }

    /// Checks that the node has all entries from the horizon on, and none from before the oldest remaining transaction that no call reads.
    fn check_deletion(&self) {
        let state = self.layers.committed();
        let horizon = state.horizon().unwrap().0;
        let oldest = self.oldest_remaining();
        for (hash, number) in &self.model[1] {
            let seqno = u64::from_be_bytes(number[..].try_into().unwrap());
            for (place, key) in [(0, number), (1, hash)] {
                let is_there = map(place).get(state, key).unwrap().is_some();
                if seqno >= horizon || self.read_maps.unwrap().contains(&MAPS[place]) {
                    assert!(is_there, "{} has lost transaction {seqno}", MAPS[place]);
                } else if seqno < oldest {
                    assert!(!is_there, "{} still has transaction {seqno}, before {oldest}", MAPS[place]);
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// Each move of the horizon leaves a share of the transactions since the last one.
    #[test]
    fn nodes_delete_alike_however_they_work(
        before in 0..60usize,
        schedule in vec((work(), prop::option::weighted(0.02, 0..=100u64)), 200..900),
        read_maps in prop::sample::select(vec![&[][..], SALES, &MAPS[..]]),
    ) {
        let mut nodes = [Node::reading(read_maps), Node::reading(read_maps)];
        let mut horizon = 1;
        let last_step = schedule.len() - 1;
        for (step, (work, percent)) in schedule.into_iter().enumerate() {
            let percent = percent.or((step == last_step).then_some(50)).filter(|_| step > before);
            if let Some(percent) = percent {
                horizon += 1 + (step as u64).saturating_sub(horizon + 1) * percent / 100;
            }
            for node in &mut nodes {
                if step == before {
                    node.begin_runs(256);
                }
                node.sell();
                if percent.is_some() {
                    node.move_horizon(horizon);
                }
            }
            nodes[0].flush().unwrap();
            nodes[1].work(&work);
        }
        for node in &mut nodes {
            node.settle();
            node.restart();
            node.check_deletion();
        }
        prop_assert_eq!(nodes[0].described(), nodes[1].described());
    }
}

#[test]
fn the_disk_stops_growing() {
    let mut node = Node::reading(&[]);
    node.begin_runs(256);
    let mut sizes = Vec::new();
    for round in 1..=24 {
        node.sell_many(200);
        if round > 2 {
            node.move_horizon(200 * (round - 2));
            node.settle();
            assert!(node.oldest_remaining() + 600 > 200 * (round - 2), "round {round}: {}", node.oldest_remaining());
        }
        sizes.push(node.disk.files.lock().unwrap().values().map(Vec::len).sum::<usize>());
    }
    node.restart();
    node.check_deletion();
    assert!(sizes[23] < sizes[..8].iter().max().unwrap() * 2, "{sizes:?}");
}

#[test]
fn entries_that_calls_read_stay_in_few_files() {
    let mut node = Node::reading(SALES);
    node.begin_runs(256);
    for _ in 0..100 {
        node.sell_many(8);
        node.move_horizon(node.layers.tip_seqno().0 - 2);
    }
    node.settle();
    node.restart();
    node.check_deletion();
    assert!(node.disk.files.lock().unwrap().len() < 20);
}

#[test]
fn runs_leave_memory_while_a_deletion_cannot_read_its_files() {
    let [mut cut_off, mut other] = [(); 2].map(|()| Node::reading(SALES));
    for node in [&mut cut_off, &mut other] {
        node.begin_runs(256);
        node.sell_many(300);
        node.settle();
        // No page is cached afterwards.
        node.restart();
        node.move_horizon(290);
    }
    *cut_off.disk.is_unreadable.lock().unwrap() = true;
    for _ in 0..200 {
        cut_off.sell();
        cut_off.store.forget_failures();
        assert!(cut_off.flush().is_err() && cut_off.store.awaits_deletion());
        assert!(cut_off.layers.committed().full_memtables().len() <= 2);
    }
    assert!(cut_off.store.latest().keep_for(cut_off.layers.committed().clone()).settle().is_none());
    *cut_off.disk.is_unreadable.lock().unwrap() = false;
    other.sell_many(200);
    for node in [&mut cut_off, &mut other] {
        node.settle();
        node.restart();
        node.check_deletion();
    }
    assert_eq!(cut_off.described(), other.described());
}

#[test]
fn earlier_values_before_the_horizon_are_refused() {
    let mut node = Node::reading(&[]);
    node.begin_runs(256);
    node.sell_many(300);
    let balances_before =
        |node: &Node, seqno| node.layers.committed().range_before(&BALANCES, &[0], &[7], Seqno(seqno));
    let expected = balances_before(&node, 200).unwrap();
    node.move_horizon(200);
    node.settle();
    node.restart();
    assert_eq!(balances_before(&node, 200), Ok(expected));
    let deleted = HistoryError::Deleted { horizon: Seqno(200) };
    assert_eq!(balances_before(&node, 199), Err(deleted));
    assert_eq!(node.layers.committed().get_before(&BALANCES, &[0], Seqno(199)), Err(deleted));
}

#[test]
fn a_snapshot_from_before_a_deletion_gets_its_files() {
    let mut node = Node::reading(&[]);
    node.begin_runs(256);
    node.sell_many(300);
    node.settle();
    let pending = node.store.latest().keep_for(node.layers.committed().clone());
    let (described, _) = node.described();
    node.move_horizon(290);
    node.flush().unwrap();
    let state = pending.settle().unwrap();
    assert_eq!(agreed_part(&state.manifest()).unwrap(), described);
    assert!(map(0).get(&state, &2u64.to_be_bytes()).unwrap().is_some());
}

#[test]
fn files_go_only_with_the_last_snapshot_that_lists_them() {
    let mut node = Node::reading(&[]);
    node.begin_runs(256);
    node.sell_many(300);
    node.settle();
    let old = node.store.latest().get().files();
    let is_all_there = |node: &Node| old.iter().all(|number| node.disk.files.lock().unwrap().contains_key(number));
    node.move_horizon(290);
    for _ in 0..3 {
        node.sell_many(4);
        node.store.latest().note_completed(node.store.latest().get(), Rotation { newest: 1, keeps_oldest: true });
        node.store.follow_snapshots();
    }
    assert!(is_all_there(&node) && !node.store.snapshots_removed(0, Seqno(290)));
    node.sell();
    let runs = node.store.latest().get().runs().unwrap().complete;
    assert!(node.store.snapshots_removed(runs, Seqno(290)));
    assert!(!is_all_there(&node));
}
