//! Decodes what is inside a leader's blocks and messages. The first byte selects the format.
//!
//! The targets with a real follower send only parts that decode. This one is fast enough to explore the others.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_agreement::Message;
use synod_fuzz::network::{Input, Parts, PlainBlock, Recording, SCENES, kind};
use synod_fuzz::{canonical, round_trip, seeds};
use synod_kv::{EncodedWriteSet, WriteSet};
use synod_ledger::{
    BlockKind, CallRecord, Certificate, Content, EpochPublic, GovernancePublic, RequestRecord, SealedBlock, check_parts,
};
use synod_node::RecoveryRecord;
use synod_types::Encode;
use synod_types::limits::BLOCK_BYTES_MAX;
use synod_worker::{DecidedSettings, Reply, Speculation};

const BLOCK: u8 = 0;
const CONTENT: u8 = 1;
const WRITE_SET: u8 = 2;
const REPLY: u8 = 3;
const SPECULATION: u8 = 4;
const SETTINGS: u8 = 5;
const GOVERNANCE_PUBLIC: u8 = 6;
const GOVERNANCE_REQUEST: u8 = 7;
const EPOCH_PUBLIC: u8 = 8;
const RECOVERY_RECORD: u8 = 9;
const CERTIFICATE: u8 = 10;
const AGREEMENT: u8 = 11;

fuzz_target!(init: seeds::write(honest_parts), |input: &[u8]| {
    let Some((format, bytes)) = input.split_first() else { return };
    match *format {
        BLOCK => drop(canonical::<SealedBlock>(bytes).map(|block| check_parts(&block))),
        CONTENT => check_content(bytes),
        WRITE_SET => {
            let is_write_set = canonical::<WriteSet>(bytes).is_some();
            assert_eq!(EncodedWriteSet::new(bytes.to_vec().into()).is_ok(), is_write_set, "the two readers disagree");
        }
        REPLY => drop(canonical::<Reply>(bytes)),
        SPECULATION => drop(canonical::<Speculation>(bytes)),
        SETTINGS => drop(canonical::<DecidedSettings>(bytes).map(|settings| settings.recipient())),
        GOVERNANCE_PUBLIC => drop(round_trip::<GovernancePublic>(bytes)),
        GOVERNANCE_REQUEST => drop(canonical::<RequestRecord>(bytes)),
        EPOCH_PUBLIC => drop(canonical::<EpochPublic>(bytes)),
        RECOVERY_RECORD => drop(round_trip::<RecoveryRecord>(bytes)),
        CERTIFICATE => drop(canonical::<Certificate>(bytes)),
        AGREEMENT => drop(round_trip::<Message>(bytes)),
        _ => {}
    }
});

fn check_content(bytes: &[u8]) {
    let Some(content) = round_trip::<Content>(bytes) else { return };
    let size =
        |call: &CallRecord| call.input.len() + call.reply.len() + call.write_set.as_ref().map_or(0, |it| it.len());
    let unpacked: usize = content.requests.iter().flat_map(|request| &request.calls).map(size).sum();
    assert!(unpacked <= BLOCK_BYTES_MAX, "a packed block holds more than another");
}

fn honest_parts() -> Vec<Vec<u8>> {
    let mut parts = Vec::new();
    for recording in (0..SCENES).map(Recording::of_scene) {
        for block in recording.leaders_blocks() {
            parts.extend(parts_of(&block, PlainBlock::open(recording, &block).parts));
        }
        for (_, input) in &recording.inputs {
            if let Input::Message { bytes, .. } = input
                && let [kind::AGREEMENT, message @ ..] = &bytes[..]
            {
                parts.push((AGREEMENT, message.to_vec()));
            }
        }
        let speculations = recording.requests.iter().flat_map(|request| &request.speculations);
        parts.extend(speculations.map(|speculation| (SPECULATION, speculation.to_vec())));
    }
    parts.into_iter().map(|(format, bytes)| [vec![format], bytes].concat()).collect()
}

fn parts_of(block: &SealedBlock, opened: Parts) -> Vec<(u8, Vec<u8>)> {
    let mut parts = vec![(BLOCK, block.to_bytes())];
    match opened {
        Parts::Application(content) => {
            parts.push((CONTENT, content.to_bytes()));
            for call in content.writing_calls() {
                parts.extend([(REPLY, call.reply.to_vec()), (SETTINGS, call.input.to_vec())]);
                parts.extend(call.write_set.iter().map(|writes| (WRITE_SET, writes.to_vec())));
            }
        }
        Parts::Governance(admin, public) => {
            parts.extend([(GOVERNANCE_PUBLIC, public.to_bytes()), (GOVERNANCE_REQUEST, admin.detail.to_vec())]);
            parts.extend(public.recovery.map(|record| (RECOVERY_RECORD, record.to_vec())));
        }
        Parts::Public(public) if block.header.kind == BlockKind::EpochStart => {
            parts.push((EPOCH_PUBLIC, public.into()))
        }
        Parts::Public(public) => parts.push((CERTIFICATE, public.into())),
    }
    parts
}
