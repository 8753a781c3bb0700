use super::*;

const YEARS: i64 = 3 * 365 * 86_400;

pub(super) const fn at(seconds: i64) -> Time {
    shifted(Time(1_800_000_000_000_000), seconds.saturating_mul(1_000_000))
}

/// Node 1 among some voters. All times are in seconds.
struct Observer {
    clocks: Clocks,
    voters: BTreeSet<NodeId>,
    now: i64,
}

impl Observer {
    fn new(voters: u64) -> Self {
        Self { clocks: Clocks::new(NodeId(1)), voters: (1..=voters).map(NodeId).collect(), now: 0 }
    }

    /// One of three voters, which has found all hosts right.
    fn established() -> Self {
        let mut observer = Self::new(3);
        observer.compare(&[0, 0, 0]);
        observer
    }

    /// After one interval, reads hosts with these offsets, its own first.
    fn compare(&mut self, offsets: &[i64]) {
        self.now += CLOCK_COMPARISON_INTERVAL.as_secs() as i64;
        let nodes: Vec<_> = (1..10).map(NodeId).collect();
        self.clocks.note_own_host(at(self.now), at(self.now + offsets[0]), &nodes, self.voters.clone());
        self.hear(&offsets[1..]);
    }

    fn hear(&mut self, offsets: &[i64]) {
        for (peer, offset) in (2..).map(NodeId).zip(offsets) {
            self.clocks.note_peer_host(at(self.now), peer, at(self.now.saturating_add(*offset)), self.voters.clone());
        }
    }

    fn see_block(&mut self, offset: i64) {
        self.clocks.note_block(at(self.now), at(self.now + offset));
    }

    fn correction(&self) -> i64 {
        rounded_seconds(ahead(self.clocks.network_time(at(self.now)), at(self.now)))
    }

    fn wrong_hosts(&mut self) -> Vec<(u64, i64)> {
        let report = self.clocks.take_report(|_| true).unwrap();
        report.wrong_hosts.into_iter().map(|(node, seconds)| (node.0, seconds)).collect()
    }
}

#[test]
fn a_starting_node_takes_the_time_of_the_others() {
    for error in [5, 35, 70, 3_600, YEARS].into_iter().flat_map(|error| [error, -error]) {
        for voters in [3, 4] {
            let mut observer = Observer::new(voters);
            observer.compare(&[0, -error, -error]);
            assert_eq!(observer.correction(), -error);
            assert_eq!(observer.wrong_hosts(), [(1, error)]);
            assert_eq!(observer.clocks.local_time(at(-error)), at(0));
        }
    }
}

#[test]
fn a_minority_does_not_decide_the_time() {
    let rows: [(u64, &[i64], i64); 10] = [
        (3, &[0, 40, 50], 40),
        (3, &[0, -40, -50], -40),
        (3, &[0, -1, -1], 0),
        (3, &[0, i64::MAX, 0], 0),
        (3, &[0, i64::MIN], 0),
        (2, &[0, -900], 0),
        (4, &[0, -900, 0, 0], 0),
        (5, &[0, 900, 900], 0),
        (7, &[0, -900, -900, 0], 0),
        // The last two are no voters.
        (3, &[0, 0, 900, 900, 900], 0),
    ];
    for (voters, offsets, expected) in rows {
        let mut observer = Observer::new(voters);
        observer.compare(offsets);
        assert_eq!(observer.correction(), expected, "{offsets:?}");
    }
}

#[test]
fn the_jump_of_one_host_is_named_and_changes_nothing() {
    for (offsets, wrong) in [([YEARS, 0, 0], (1, YEARS)), ([-35, 0, 0], (1, -35)), ([0, 0, -5], (3, -5))] {
        let mut observer = Observer::established();
        for _ in 0..2 {
            observer.compare(&offsets);
            assert_eq!(observer.correction(), 0);
        }
        assert_eq!(observer.wrong_hosts(), [wrong]);
        observer.compare(&[0, 0, 0]);
        assert_eq!(observer.wrong_hosts(), []);
    }
}

#[test]
fn a_large_jump_of_all_hosts_needs_a_block() {
    for (jump, confirming_block) in [(YEARS, 61), (-YEARS, -YEARS)] {
        let mut observer = Observer::established();
        observer.compare(&[jump; 3]);
        for block in [0, 2, -3_600] {
            observer.see_block(block);
            assert_eq!(observer.correction(), 0);
        }
        observer.see_block(confirming_block);
        assert_eq!(observer.correction(), jump);
    }
}

#[test]
fn a_large_jump_needs_a_block_although_a_voter_is_absent() {
    let mut observer = Observer::new(4);
    (0..5).for_each(|_| observer.compare(&[0, 0, 0]));
    (0..3).for_each(|_| observer.compare(&[YEARS, YEARS, YEARS]));
    assert_eq!(observer.correction(), 0);
}

#[test]
fn a_block_alone_changes_nothing() {
    let mut observer = Observer::established();
    observer.see_block(YEARS);
    observer.compare(&[0, YEARS, 0]);
    assert_eq!(observer.correction(), 0);
}

#[test]
fn a_node_whose_clock_has_stood_still_catches_up() {
    let mut observer = Observer::established();
    observer.compare(&[0, 35, 35]);
    assert_eq!(observer.correction(), 35);
}

#[test]
fn messages_that_waited_through_a_freeze_change_nothing() {
    let mut observer = Observer::established();
    observer.now += 50;
    for age in [50, 40, 30, 20, 10] {
        observer.hear(&[-age, -age]);
        assert_eq!(observer.correction(), 0);
    }
    assert_eq!(observer.wrong_hosts(), []);
}

#[test]
fn two_hosts_that_differ_are_named_only_if_no_third_exists() {
    for (voters, expected) in [(2, vec![(2, 35)]), (3, vec![])] {
        let mut observer = Observer::new(voters);
        observer.compare(&[0, 35]);
        assert_eq!(observer.wrong_hosts(), expected);
    }
}

#[test]
fn old_readings_do_not_refute_a_host_that_has_just_stepped() {
    let mut observer = Observer::established();
    let corrections = [(); 4].map(|()| {
        observer.compare(&[7_200, 0, 0]);
        rounded_seconds(observer.clocks.take_report(|_| true).unwrap().host_correction_micros)
    });
    assert_eq!(corrections, [0, 0, 0, -7_200]);
}
