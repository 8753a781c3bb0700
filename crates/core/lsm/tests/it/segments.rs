//! Once a state has runs, all nodes have the same files, whenever they write, merge and restart.

use synod_kv::{RUN_BYTES, RUNS_PER_SEGMENT, agreed_part};
use synod_lsm::{AgreedFile, Manifest};

use super::*;

/// Keeps its earlier values.
pub const BALANCES: MapName = MapName::from_static("shop.balances_");

impl Node {
    pub fn begin_runs(&mut self, run_bytes: u64) {
        let mut writes = WriteSet::default();
        writes.put(RUN_BYTES.name(), b"", run_bytes.to_le_bytes());
        self.apply(&writes);
        self.ledger.push(writes);
    }

    /// Writes a receipt under its number, its number under a hash, and one of a few balances.
    pub fn sell(&mut self) {
        let number = self.layers.tip_seqno().next().0.to_be_bytes();
        let hash = synod_crypto::sha256(&[&number]).0;
        let mut writes = WriteSet::default();
        for (place, key, value) in [(0, &number[..], &[7; 150][..]), (1, &hash, &number)] {
            writes.put(&MapName::from_static(MAPS[place]), key, value);
            self.model[place].insert(key.to_vec(), value.to_vec());
        }
        writes.put(&BALANCES, [hash[0] % 8], number);
        self.apply(&writes);
        self.ledger.push(writes);
    }

    /// Completes all work, and takes a snapshot.
    pub fn settle(&mut self) {
        self.store.forget_failures();
        self.flush().unwrap();
        while self.store.is_converting() {
            self.store.convert(&State::default).unwrap();
        }
        self.take_snapshot();
    }

    /// What its last snapshot says about the history: the files, and the entries in memory.
    pub fn described(&self) -> (Vec<u8>, Vec<[Vec<u8>; 2]>) {
        let (state, manifest, _) = &self.snapshot;
        let entries =
            state.entries().filter(Entry::is_append_only).map(|entry| [entry.key.to_vec(), entry.value.to_vec()]);
        (agreed_part(manifest).unwrap().to_vec(), entries.collect())
    }

    pub fn work(&mut self, work: &Work) {
        match work {
            Work::Nothing => {}
            Work::Flush => self.flush().unwrap(),
            Work::FailAfter(writes) => {
                *self.disk.writes.lock().unwrap() = Some(*writes);
                let _ = self.flush().and_then(|()| self.store.convert(&State::default));
                *self.disk.writes.lock().unwrap() = None;
            }
            Work::Convert => self.store.convert(&State::default).unwrap(),
            Work::Snapshot if self.store.latest().keep_for(self.layers.committed().clone()).settle().is_some() => {
                self.take_snapshot();
            }
            Work::Snapshot => {}
            Work::Restart => self.restart(),
        }
    }

    fn check_all(&self) {
        for (place, model) in self.model.iter().enumerate() {
            model.keys().for_each(|key| self.check(place, key).unwrap());
        }
    }

    fn agreed_files(&self) -> Vec<AgreedFile> {
        Manifest::decode(&self.snapshot.1).unwrap().agreed_files().collect()
    }

    fn leaves(&self, file: &AgreedFile) -> Vec<Vec<u8>> {
        let mut leaves = Vec::new();
        let keep = |leaf: &synod_kv::Table| {
            leaves.push(leaf.as_bytes().to_vec());
            Ok(())
        };
        file.read(self.disk.clone(), keep).unwrap();
        leaves
    }
}

/// A node after this many sales, with the smallest runs. Two sales complete one.
fn after_sales(count: u64) -> Node {
    let mut node = Node::new();
    node.begin_runs(256);
    for _ in 0..count {
        node.sell();
        node.flush().unwrap();
    }
    node.settle();
    node.restart();
    node
}

#[derive(Clone, Debug)]
pub enum Work {
    Nothing,
    Flush,
    FailAfter(usize),
    Convert,
    Snapshot,
    Restart,
}

pub fn work() -> impl Strategy<Value = Work> {
    prop_oneof![
        20 => Just(Work::Nothing),
        3 => Just(Work::Flush),
        2 => (0..8usize).prop_map(Work::FailAfter),
        1 => Just(Work::Convert),
        1 => Just(Work::Snapshot),
        1 => Just(Work::Restart),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// The runs begin after some sales, so both nodes convert different files.
    #[test]
    fn nodes_agree_however_they_work(before in 0..200usize, schedule in vec(work(), 200..520), rewritten in 0..400usize) {
        let (mut eager, mut other) = (Node::new(), Node::new());
        for (step, work) in schedule.into_iter().enumerate() {
            for node in [&mut eager, &mut other] {
                if step == before {
                    node.begin_runs(256);
                }
                if step == rewritten {
                    node.write(&[(0, 1u64.to_be_bytes().to_vec(), b"corrected".to_vec())]);
                }
                node.sell();
            }
            eager.flush().unwrap();
            other.work(&work);
        }
        other.check_all();
        for node in [&mut eager, &mut other] {
            node.settle();
            node.restart();
            node.check_all();
        }
        prop_assert_eq!(eager.described(), other.described());
    }
}

#[test]
fn a_snapshot_gets_the_files_of_its_state_although_the_store_is_ahead() {
    let (mut slow, punctual) = (after_sales(9), after_sales(9));
    let pending = slow.store.latest().keep_for(slow.layers.committed().clone());
    for _ in 0..200 {
        slow.sell();
        slow.flush().unwrap();
    }
    let state = pending.settle().unwrap();
    assert_eq!(agreed_part(&state.manifest()).unwrap(), punctual.described().0);
    assert_eq!(map(0).get(&state, &2u64.to_be_bytes()), Ok(Some(Value::new(&[7; 150]))));
}

#[test]
fn a_snapshot_waits_for_its_runs_and_is_not_shared_without_its_merges() {
    let mut node = after_sales(4);
    (0..20).for_each(|_| node.sell());
    let committed = node.layers.committed().clone();
    let pending = node.store.latest().keep_for(committed.clone());
    assert!(!pending.is_final() && pending.settle().is_none());
    node.store.flush_at_start(&|| committed.clone()).unwrap();
    assert!(!pending.is_final() && agreed_part(&pending.settle().unwrap().manifest()).is_none());
    node.flush().unwrap();
    assert!(pending.is_final() && agreed_part(&pending.settle().unwrap().manifest()).is_some());
}

#[test]
fn an_interrupted_conversion_continues_after_its_last_segment() {
    let [mut whole, mut interrupted] = [(); 2].map(|()| {
        let mut node = Node::new();
        (0..500).for_each(|_| node.sell());
        node.begin_runs(256);
        node.flush().unwrap();
        node
    });
    whole.settle();
    let mut count = 0;
    while interrupted.store.is_converting() {
        interrupted.store.convert(&State::default).unwrap();
        interrupted.take_snapshot();
        interrupted.restart();
        interrupted.check_all();
        count += 1;
    }
    assert!(count > 3 && count == whole.agreed_files().len(), "{count} segments");
    assert_eq!(interrupted.described(), whole.described());
    assert_eq!(interrupted.disk.numbers().len(), count, "the old files are gone");
}

#[test]
fn lookups_read_a_logarithmic_number_of_pages() {
    let pages_for = |segments: u64| {
        let node = after_sales(2 * RUNS_PER_SEGMENT * segments);
        let state = node.layers.committed();
        let pages = |read: &dyn Fn() -> bool| {
            let before = node.disk.reads.load(Ordering::Relaxed);
            assert!(read());
            node.disk.reads.load(Ordering::Relaxed) - before
        };
        [
            pages(&|| map(0).get(state, &9u64.to_be_bytes()).unwrap().is_some()),
            pages(&|| state.get_before(&BALANCES, &[3], Seqno(100)).unwrap().is_some()),
            pages(&|| map(1).get(state, &[128; 32]).unwrap().is_none()),
        ]
    };
    let ([receipt, balance, hash], older) = (pages_for(4), pages_for(64));
    // Sixteen times the history adds two levels, each with at most four files of two pages.
    assert!(
        older[0] <= receipt + 1 && older[1] <= balance + 2 && older[2] <= hash + 16,
        "{older:?}, {receipt} {balance} {hash}"
    );
}

#[test]
fn earlier_values_are_found_in_any_file() {
    let node = after_sales(700);
    let mut balances = [None; 8];
    for seqno in 2..=701u64 {
        for (key, balance) in (0..).zip(balances) {
            let expected = balance.map(|number: [u8; 8]| Value::new(&number));
            assert_eq!(
                node.layers.committed().get_before(&BALANCES, &[key], Seqno(seqno)),
                Ok(expected),
                "{key} at {seqno}"
            );
        }
        balances[usize::from(synod_crypto::sha256(&[&seqno.to_be_bytes()]).0[0] % 8)] = Some(seqno.to_be_bytes());
    }
}

#[test]
fn a_peer_replaces_missing_files_and_cannot_forge_them() {
    let (mut node, peer) = (after_sales(400), after_sales(400));
    node.disk.files.lock().unwrap().clear();
    let open = |may_lack_files| {
        Store::open(node.disk.clone(), &node.snapshot.1, Snapshots { may_lack_files, ..SNAPSHOTS }, [9; 32])
    };
    assert!(matches!(open(false), Err(ManifestRefused::Missing { .. })) && open(true).is_ok());

    let sent = peer.agreed_files();
    for (place, file) in node.agreed_files().into_iter().enumerate() {
        let fetch = |leaves: &[Vec<u8>]| {
            let mut copy = file.replace(node.disk.clone());
            leaves.iter().try_for_each(|leaf| copy.add(leaf)).and_then(|()| copy.finish())
        };
        assert_eq!(file.digest(), sent[place].digest());
        let leaves = peer.leaves(&sent[place]);
        let mut changed = leaves.clone();
        let middle = changed[0].len() / 2;
        changed[0][middle] ^= 1;
        let other = peer.leaves(&sent[(place + 1) % sent.len()]);
        for forged in [&changed[..], &leaves[1..], &other, &[leaves.clone(), other.clone()].concat()] {
            assert_eq!(fetch(forged).unwrap_err().kind(), ErrorKind::InvalidData);
            assert!(!node.disk.numbers().contains(&file.number()));
        }
        fetch(&leaves).unwrap();
    }
    node.restart();
    node.check_all();
}

/// All who can read a snapshot know the keys of its files.
#[test]
fn a_page_with_the_right_key_and_other_content_is_refused() {
    let [mut node, mut forger] = [(); 2].map(|()| Node::new());
    for (node, text) in [(&mut node, b"paid"), (&mut forger, b"void")] {
        node.begin_runs(256);
        (0..2).for_each(|key| node.write(&[(0, vec![key], text.repeat(100))]));
        node.settle();
    }
    *node.disk.files.lock().unwrap() = forger.disk.files.lock().unwrap().clone();
    node.restart();
    assert_eq!(map(0).get(node.layers.committed(), &[0]), Err(HistoryError::Unreadable));
    assert!(node.disk.numbers().is_empty(), "the file is discarded");
}

#[test]
fn malformed_descriptions_are_refused() {
    let node = after_sales(200);
    let (description, _) = node.described();
    let copy = |description: &[u8]| Manifest::for_copy(description, &Disk::default(), [9; 32]);
    copy(&description).unwrap();
    assert!((0..description.len()).all(|end| copy(&description[..end]).is_err()));
    // The number of runs comes first.
    assert!(copy(&[&[description[0] ^ 1], &description[1..]].concat()).is_err());
}

/// No digest covers the numbers, so a forger of a snapshot can choose them.
#[test]
fn two_files_with_one_number_are_refused() {
    let node = after_sales(200);
    let (manifest, files) = (&node.snapshot.1, node.agreed_files());
    let [first, second] = [0, 1].map(|place| files[place].number().to_le_bytes());
    let location = manifest.windows(8).rposition(|bytes| bytes == second).unwrap();
    let forged = [&manifest[..location], &first, &manifest[location + 8..]].concat();
    assert!(Manifest::decode(manifest).is_ok() && Manifest::decode(&forged).is_err());
}

/// If this fails, nodes of two versions have different digests for the same state. Add a feature to the protocol.
#[test]
fn the_description_is_stable() {
    assert_eq!(
        synod_crypto::sha256(&[&after_sales(700).described().0]).to_hex(),
        "22fa43390db3665bf30dea121d70b471a6350623fea87fa5e5cb01374a26e5ce"
    );
}

/// Calls read the map from hashes to numbers, which is in the index files. The receipts are in the closed segments.
#[test]
fn only_closed_files_that_no_call_reads_are_archivable() {
    for is_read in [false, true] {
        let readers = move |map: &str, _: std::ops::RangeInclusive<&[u8]>| is_read && map == MAPS[1];
        let mut node = Node::new();
        node.store.allow_archiving(readers);
        node.begin_runs(1_000);
        for _ in 0..1_500 {
            node.sell();
            node.flush().unwrap();
        }
        node.settle();
        let declared_when_written = std::mem::take(&mut *node.disk.archivable.lock().unwrap());
        node.store.allow_archiving(readers);

        let has_hashes = |file: &AgreedFile| {
            let name = MAPS[1].as_bytes();
            node.leaves(file).iter().any(|leaf| leaf.windows(name.len()).any(|window| window == name))
        };
        let files = node.agreed_files();
        let expected = files.iter().map(|file| !file.is_open() && !(is_read && has_hashes(file))).collect::<Vec<_>>();
        for declared in [&declared_when_written, &node.disk.archivable.lock().unwrap()] {
            assert_eq!(files.iter().map(|file| declared[&file.number()]).collect::<Vec<_>>(), expected);
        }
        assert!(expected.contains(&true) && expected.contains(&false));
        assert!(files.iter().any(|file| !file.is_open() && has_hashes(file)));
    }
}
