//! The directory of a node with a signed ledger, which it may have deleted in part.

use std::fs;
use std::ops::Range;

use bytes::Bytes;
use synod_crypto::{NodeKey, SALT_SIZE, ServiceKey, SessionKeys};
use synod_daemon::ledger_files::outlines::{encode, is_in_outline};
use synod_host::SealedKind;
use synod_ledger::{
    ActorRecord, AdminRecord, CallRecord, Content, GenesisParts, Moment, PublicChange, PublicHorizon, RequestRecord,
    Sealer, Tip, Verifier, seal_genesis,
};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::{FileHeader, append_record, file_name};
use synod_types::{ActorId, AdapterId, Digest, Epoch, LogIndex, NodeId, RequestId, Seqno, Time, View};
use tempfile::TempDir;

use crate::command::backup::tests::with_trailer;

/// One leader's blocks: of applications at the even indexes from 4 on, and of governance at the odd ones. The block 21 allows the deletion
/// before the record 12, and the block 31 that before 24.
#[derive(Clone)]
pub struct Ledger {
    pub network: Digest,
    records: Vec<LogRecord>,
}

impl Ledger {
    /// Two ledgers of one network, which differ from the record `fork` on.
    pub fn forked_at(fork: u64) -> [Self; 2] {
        let service = ServiceKey::from_seed(&[1; 32]);
        let node_key = NodeKey::from_seed(&[2; 32]);
        let keys = SessionKeys::generate(Epoch(1));
        let nodes = [(NodeId(1), node_key.verifying_key().clone())].into();
        let admin = AdminRecord::default();
        let setup = Content { setup: Some(Bytes::from_static(b"first writes")), ..Content::default() };
        let parts = GenesisParts { content: &setup, admin: &admin, admin_is_public: false };
        let genesis = seal_genesis(&service, nodes, &keys, [1; 32], Time(1), parts, |_| Bytes::new()).unwrap();
        let sealer = Sealer::new(NodeId(1), node_key, service, keys);

        let view = View(genesis.tip.entry_view.0 + 1);
        let elected = genesis.tip.after_engine_entry(LogIndex(2), view).unwrap();
        let first_seqno = elected.seqno.next();
        let election = LogRecord {
            index: LogIndex(2),
            view,
            kind: EntryKind::Engine,
            first_seqno,
            count: 0,
            payload: Bytes::new(),
        };
        let opening = sealer.view_start(&elected, Moment { view, time: Time(2), committed: Seqno(0) }, [3; 32]);
        let records = vec![genesis.block.to_record(), election, opening.block.to_record()];
        let mut common = Self { network: genesis.tip.network, records };
        let tip = common.extend(&sealer, opening.tip, fork, 0);
        [0, 1].map(|delay| {
            let mut ledger = common.clone();
            ledger.extend(&sealer, tip.clone(), 41, delay);
            ledger
        })
    }

    pub fn new() -> Self {
        let [ledger, _] = Self::forked_at(41);
        ledger
    }

    /// Adds blocks up to the record `next`. A `delay` changes their times.
    fn extend(&mut self, sealer: &Sealer, mut tip: Tip, next: u64, delay: u64) -> Tip {
        for index in tip.index.next().0..next {
            let time = Time(index * 10 + delay);
            let moment = Moment { view: tip.open_view, time, committed: Seqno(tip.seqno.0.saturating_sub(1)) };
            let horizon = [(21, 12), (31, 24)].into_iter().find(|(block, _)| *block == index);
            let change = PublicChange { horizon: horizon.map(|(_, end)| self.horizon(end)), ..Default::default() };
            let sealed = match index % 2 {
                0 => sealer.application(&tip, moment, &content()).unwrap(),
                _ => sealer.governance(&tip, moment, &AdminRecord::default(), change).unwrap(),
            };
            self.records.push(sealed.block.to_record());
            tip = sealed.tip;
        }
        tip
    }

    pub fn record(&self, index: u64) -> &LogRecord {
        &self.records[index as usize - 1]
    }

    fn outline(&self, end: u64) -> Vec<LogRecord> {
        self.records[..end as usize - 1].iter().filter(|record| is_in_outline(record)).cloned().collect()
    }

    fn horizon(&self, end: u64) -> PublicHorizon {
        let mut verifier = Verifier::new();
        for record in [self.record(1)].into_iter().chain(&self.outline(end)) {
            verifier.skip_to(record).unwrap();
        }
        PublicHorizon { index: LogIndex(end), outline: verifier.outline_digest() }
    }

    /// A node with a file between each two of these `bounds`, and a snapshot of its last record but two. Unless the first bound is 1, it
    /// has deleted the records before.
    pub fn node(&self, bounds: &[u64]) -> TempDir {
        let node = tempfile::tempdir().unwrap();
        for [first, next] in bounds.array_windows() {
            self.write_file(&node, *first..*next);
        }
        if bounds[0] > 1 {
            self.write_file(&node, 1..2);
            self.write_outline(&node, bounds[0], None);
        }
        let snapshot = bounds[bounds.len() - 1] - 3;
        let header =
            [&b"synod shared snapshot v1"[..], &[0; 32 + SALT_SIZE], sealed_text(snapshot).as_bytes()].concat();
        let file = [&(header.len() as u32).to_le_bytes()[..], &header, &[0; 4]].concat();
        fs::write(node.path().join(SealedKind::Snapshot.file_name(snapshot)), with_trailer(&file)).unwrap();
        fs::write(node.path().join(SealedKind::Signatures.file_name(snapshot)), sealed_text(snapshot)).unwrap();
        // Each node uses this number for other content.
        fs::write(node.path().join(SealedKind::History.file_name(1)), with_trailer(sealed_text(snapshot).as_bytes()))
            .unwrap();
        node
    }

    pub fn write_file(&self, node: &TempDir, indexes: Range<u64>) {
        let first_index = LogIndex(indexes.start);
        let mut bytes = FileHeader { network: self.network, first_index }.to_bytes().to_vec();
        indexes.for_each(|index| append_record(self.record(index), &mut bytes));
        fs::write(node.path().join(file_name(first_index)), bytes).unwrap();
    }

    /// Writes the outline before `end` as a host does, without the block `omitted`.
    pub fn write_outline(&self, node: &TempDir, end: u64, omitted: Option<u64>) {
        let mut blocks = self.outline(end);
        blocks.retain(|block| Some(block.index.0) != omitted);
        let mut file = [&b"SYNODOUT\x01"[..], &encode(&blocks)].concat();
        file.extend(crc32c(&file).to_le_bytes());
        fs::write(node.path().join(SealedKind::Outline.file_name(end)), file).unwrap();
    }
}

/// The content of the sealed files of a node with this `snapshot`.
pub fn sealed_text(snapshot: u64) -> String {
    format!("the state after entry {snapshot}.")
}

fn content() -> Content {
    let call = CallRecord { write_set: Some(Bytes::from_static(b"a message")), ..CallRecord::default() };
    let actor = ActorRecord { id: ActorId([1; 32]), kind: 1 };
    let request = RequestRecord { adapter: AdapterId(0), actor, request_id: RequestId([1; 16]), calls: vec![call] };
    Content { requests: vec![request], ..Content::default() }
}

fn crc32c(bytes: &[u8]) -> u32 {
    let shift = |crc: u32, _| if crc & 1 == 1 { (crc >> 1) ^ 0x82f6_3b78 } else { crc >> 1 };
    !bytes.iter().fold(u32::MAX, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), shift))
}
