//! No block of a leader ends a follower's worker, even if the flat path has a defect.

use synod_kv::{MapName, Tx, WriteSet};
use synod_types::Seqno;
use synod_types::limits::VALUE_BYTES_MAX;
use synod_worker::flat::{Draft, FlatAdapter, FlatBlock, FlatClosing, NotedCall, Prepared, Preparer};
use synod_worker::threads::Threads;
use synod_worker::{
    AbridgedCall, Adapter, AdapterKit, Apply, BlockEnv, CallContext, Reply, SetupError, ToWorker, Worker,
    WorkerSnapshot,
};

use super::workload::{Chance, Workload};
use super::{NOTES, Nodes, POLICIES, assert_same_entries};
use crate::common::paths::{ordinary_kit, restored};

fn follow(kit: AdapterKit, start: &WorkerSnapshot, block: &Apply) -> Worker {
    let mut worker = restored(kit, start);
    worker.handle(ToWorker::Apply(block.clone()));
    worker
}

#[test]
fn the_ordinary_path_takes_over_after_a_defect() {
    let (mut workload, start) = Workload::new(0, POLICIES[0]);
    let calls = workload.transfers(&start.state, 4);
    let (_, block) = Nodes::new(&synod_evm::kit(), &start).execute(&calls, u64::MAX);
    let oracle = follow(ordinary_kit(), &start, &block);
    assert_eq!(oracle.reader().expansion_failures(), 0);
    let adapters: [fn() -> Box<dyn Adapter>; 5] = [
        || Box::new(Defect::PanicBeforeIndex),
        || Box::new(Defect::PanicAfterIndex),
        || Box::new(Defect::PanicInExpansion),
        || Box::new(Defect::ForeignSeqno),
        || Box::new(Defect::ValueTooLarge),
    ];
    for adapter in adapters {
        let follower = follow(AdapterKit { adapter, ..synod_evm::kit() }, &start, &block);
        assert_same_entries(&follower, &oracle);
        assert_eq!(follower.reader().expansion_failures(), 1);
    }
}

/// The node would replace its worker at each later snapshot.
#[test]
fn neither_path_stores_entries_of_governance() {
    let (mut workload, start) = Workload::new(0, POLICIES[0]);
    let calls = workload.transfers(&start.state, 2);
    let (_, honest) = Nodes::new(&synod_evm::kit(), &start).execute(&calls, u64::MAX);
    let with_last_transaction = |maps: &[&'static str]| {
        let mut writes = WriteSet::default();
        maps.iter().for_each(|map| writes.put(&MapName::from_static(map), b"key", b"forged"));
        let last = (calls[0].actor.id, (&writes).into());
        Apply { write_sets: honest.write_sets.iter().cloned().chain([last]).collect(), ..honest.clone() }
    };
    let expected = follow(ordinary_kit(), &start, &with_last_transaction(&["governor.x"]));
    assert!(expected.layers().tip().maps().any(|map| map.as_str() == "governor.x"));
    let forged = with_last_transaction(&["gov.actors", "gov._history", "gov.earlier_", "governor.x"]);
    for kit in [synod_evm::kit(), ordinary_kit()] {
        assert_same_entries(&follow(kit, &start, &forged), &expected);
    }
}

/// A panic of the flat path would count as a failure that the ordinary path lacks.
#[test]
fn mutated_notes_cause_no_panic_and_no_difference() {
    let mut expanded = 0;
    let mut refused = 0;
    for seed in 0..8 {
        let (mut workload, start) = Workload::new(seed, POLICIES[seed as usize % 2]);
        let calls = workload.mixed_block(&start.state, 8);
        let (_, honest) = Nodes::new(&synod_evm::kit(), &start).execute(&calls, u64::MAX);
        for round in 0..250 {
            let block = mutated(&honest, &mut workload.chance);
            let follower = follow(synod_evm::kit(), &start, &block);
            let oracle = follow(ordinary_kit(), &start, &block);
            let failures = oracle.reader().expansion_failures();
            assert_eq!(follower.reader().expansion_failures(), failures, "seed {seed}, round {round}");
            assert_same_entries(&follower, &oracle);
            if failures == 0 {
                expanded += 1;
            } else {
                refused += 1;
            }
        }
    }
    assert!(expanded > 100 && refused > 100, "{expanded} blocks were expanded, and {refused} were not");
}

/// The block with up to three changes to its inputs and notes.
fn mutated(block: &Apply, chance: &mut Chance) -> Apply {
    let mut write_sets = block.write_sets.to_vec();
    for _ in 0..=chance.below(3) {
        let (_, stored) = &mut write_sets[chance.below(block.write_sets.len())];
        let mut writes = WriteSet::from(&*stored);
        let notes = Vec::from_iter(writes.iter().filter(|(map, ..)| **map == NOTES));
        if notes.is_empty() {
            continue;
        }
        let (_, key, note) = chance.pick(&notes);
        let key = key.clone();
        let mut note = note.unwrap().as_slice().to_vec();
        mutate(&mut note, chance);
        writes.put(&NOTES, key, note);
        *stored = (&writes).into();
    }
    Apply { first_seqno: block.first_seqno, write_sets: write_sets.into() }
}

fn mutate(bytes: &mut Vec<u8>, chance: &mut Chance) {
    const LARGEST_VARINT: [u8; 10] = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1];
    // Flags and counts are near the start.
    let reach = chance.pick(&[bytes.len().min(16), bytes.len()]);
    let at = chance.below(reach + 1);
    let one_byte = at..bytes.len().min(at + 1);
    let (range, replacement) = match chance.below(7) {
        0 => (at..bytes.len(), Vec::new()),
        1 => (one_byte, Vec::new()),
        2 => (at..at, bytes[chance.below(at + 1)..at].to_vec()),
        3 => (one_byte, LARGEST_VARINT.to_vec()),
        4 => (one_byte, vec![chance.pick(&[0, 1, 2, 4, 5, 32, 33, 36, 0x7f, 0x80, 0xff])]),
        _ => (one_byte, vec![chance.below(256) as u8]),
    };
    bytes.splice(range, replacement);
}

/// The adapter of a follower, with a defect in its flat path.
enum Defect {
    PanicInExpansion,
    PanicBeforeIndex,
    PanicAfterIndex,
    ForeignSeqno,
    ValueTooLarge,
}

fn correct() -> Box<dyn Adapter> {
    (synod_evm::kit().adapter)()
}

impl FlatAdapter for Defect {
    fn expand_block<'c>(&self, calls: &'c [NotedCall], closing_note: &[u8]) -> Option<FlatBlock<'c>> {
        let mut block = correct().flat()?.expand_block(calls, closing_note)?;
        let write = &mut block.writes[0].1[0];
        match self {
            Self::PanicInExpansion => panic!("a defect"),
            Self::PanicBeforeIndex => block.derive = Box::new(|_, _| panic!("a defect")),
            Self::PanicAfterIndex => {
                let derive = block.derive;
                block.derive = Box::new(|calls, history| {
                    derive(calls, history);
                    panic!("a defect");
                });
            }
            Self::ForeignSeqno => write.seqno = Seqno(0),
            Self::ValueTooLarge => write.value = Some(vec![0; VALUE_BYTES_MAX + 1].leak()),
        }
        Some(block)
    }

    fn preparer(&self) -> Preparer {
        unreachable!("it only follows")
    }

    fn execute_flat(&mut self, _: &mut Tx<'_>, _: &CallContext<'_>, _: &Prepared, _: &mut Draft) -> Reply {
        unreachable!("it only follows")
    }

    fn close_flat(&mut self, _: &mut Tx<'_>, _: &BlockEnv, _: Option<&dyn Threads>) -> Option<FlatClosing> {
        unreachable!("it only follows")
    }
}

impl Adapter for Defect {
    fn flat(&mut self) -> Option<&mut dyn FlatAdapter> {
        Some(self)
    }

    fn expand(&self, tx: &mut Tx<'_>, call: &AbridgedCall<'_>, note: &[u8], reply: &mut Reply) -> Option<()> {
        correct().expand(tx, call, note, reply)
    }

    fn expand_closing(&self, tx: &mut Tx<'_>, note: &[u8]) -> Option<()> {
        correct().expand_closing(tx, note)
    }

    fn genesis(&mut self, _: &mut Tx<'_>, _: &[u8]) -> Result<(), SetupError> {
        unreachable!("it only follows")
    }

    fn configure(&mut self, _: &mut Tx<'_>, _: &[u8], _: &[u8]) -> Result<(), SetupError> {
        unreachable!("it only follows")
    }

    fn execute(&mut self, _: &mut Tx<'_>, _: &CallContext<'_>, _: &[u8]) -> Reply {
        unreachable!("it only follows")
    }
}
