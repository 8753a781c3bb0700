//! Expands the notes of an abridged block of Ethereum, on the flat path and on the ordinary one. Both must give the same state.
//!
//! The pieces of an input are the closing note, and then the input and the note of each call. Even a panic that the worker catches
//! is a finding.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_fuzz::common::paths::ordinary_kit;
use synod_fuzz::common::{applied, execute_packed};
use synod_fuzz::seeds;
use synod_fuzz::workload::Workload;
use synod_kv::{MapName, WriteSet};
use synod_types::{ActorId, Seqno, Time, View};
use synod_worker::{AdapterKit, Apply, BlockEnv, Execute, ToWorker, Worker};

const NOTES: MapName = MapName::from_static("worker.abridged.evm");
const INPUT: [u8; 1] = [0];
const CALL_NOTE: [u8; 1] = [1];
const CLOSING_NOTE: [u8; 1] = [2];

fuzz_target!(init: seeds::write(honest_blocks), |input: &[u8]| {
    let pieces = seeds::split(input);
    let closing_note = pieces[0];
    let calls = &pieces[1..];
    let block = block(closing_note, calls);

    let [flat, ordinary] = [synod_evm::kit(), ordinary_kit()].map(|kit| follow(kit, &block));
    assert!(entries(&flat).eq(entries(&ordinary)), "the two paths give different states");
    assert_eq!(flat.reader().expansion_failures(), ordinary.reader().expansion_failures());

    // The flat path relies on this bound when it skips the limits of a block.
    let expanded = block.expanded(&[synod_evm::kit()], &mut []);
    let before_closing = &expanded[..expanded.len() - 1];
    for (writes, [input, note]) in before_closing.iter().zip(calls.as_chunks().0) {
        assert!(writes.encoded_size() <= input.len() + 33 * note.len() + 1_024, "a note expands too far");
    }
});

fn block(closing_note: &[u8], calls: &[&[u8]]) -> Apply {
    let mut transactions = Vec::new();
    for [input, note] in calls.as_chunks().0 {
        let mut writes = WriteSet::default();
        writes.put(&NOTES, INPUT, *input);
        writes.put(&NOTES, CALL_NOTE, *note);
        transactions.push(writes);
    }
    let mut last = transactions.pop().unwrap_or_default();
    last.put(&NOTES, CLOSING_NOTE, closing_note);
    transactions.push(last);
    let actors = [ActorId([7; 32]), ActorId([8; 32])].into_iter().cycle();
    Apply { first_seqno: Seqno(1), write_sets: actors.zip(transactions.iter().map(Into::into)).collect() }
}

/// Expanding reads nothing from before the block, so an empty state suffices.
fn follow(kit: AdapterKit, block: &Apply) -> Worker {
    let mut worker = Worker::new(&[kit]);
    worker.handle(ToWorker::Apply(block.clone()));
    worker
}

fn entries(worker: &Worker) -> impl Iterator<Item = (&str, &[u8], Seqno, u32, &[u8])> {
    worker.layers().tip().entries().map(|entry| (entry.map, entry.key, entry.version, entry.payer.0, entry.value))
}

fn honest_blocks() -> Vec<Vec<u8>> {
    let mut inputs = Vec::new();
    for policy in ["transparent", "confidential"] {
        let (mut workload, start) = Workload::new(0, policy);
        let env = BlockEnv { view: View(1), first_seqno: start.seqno.next(), time: Time(1 << 51), seed: [1; 32] };
        for size in [1, 2, 3, 4].repeat(8) {
            let execute = Execute::one(env, workload.mixed_block(&start.state, size));
            let (executed, _) = execute_packed(start.clone(), &execute, Vec::new());
            inputs.push(input_of(&applied(&executed, |_| ActorId::default())));
        }
    }
    inputs
}

fn input_of(block: &Apply) -> Vec<u8> {
    let transactions: Vec<_> = block.write_sets.iter().map(|(_, stored)| WriteSet::from(stored)).collect();
    let note = |writes: &WriteSet, key: [u8; 1]| Some(writes.get(&NOTES, &key)??.as_slice().to_vec());
    let closing_note = transactions.iter().find_map(|writes| note(writes, CLOSING_NOTE)).unwrap_or_default();
    let calls = transactions.iter().flat_map(|writes| [note(writes, INPUT), note(writes, CALL_NOTE)]).flatten();
    seeds::join([closing_note].into_iter().chain(calls))
}
