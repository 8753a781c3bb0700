//! A ledger whose oldest blocks were deleted verifies only if a later block allows that.

use bytes::Bytes;
use synod_ledger::{AdminRecord, FailureReason, PublicChange, PublicHorizon, Report, SealedBlock, Tip, Verifier};
use synod_types::boundary::LogRecord;
use synod_types::{LogIndex, Seqno};

use crate::common::{Network, content, engine_record, files, moment};

/// One leader's blocks: of applications at the even indexes from 4 on, and of governance at the odd ones.
struct Ledger {
    network: Network,
    records: Vec<LogRecord>,
    tip: Tip,
}

impl Ledger {
    fn with_entries_upto(last: u64) -> Self {
        let network = Network::new();
        let (elected, opening) = network.elect(1, &network.genesis.tip);
        let records = vec![network.genesis.block.to_record(), engine_record(&elected), opening.block.to_record()];
        let mut ledger = Self { network, records, tip: opening.tip };
        while ledger.tip.index.0 < last {
            let tip = &ledger.tip;
            let sealed = ledger.network.node(1).application(tip, moment(tip, tip.open_view), &content(2)).unwrap();
            ledger.add(&sealed.block, sealed.tip);
            ledger.govern(PublicChange::default());
        }
        ledger
    }

    fn add(&mut self, block: &SealedBlock, tip: Tip) {
        self.records.push(block.to_record());
        self.tip = tip;
    }

    fn govern(&mut self, change: PublicChange) {
        let tip = &self.tip;
        let sealed = self.network.node(1).governance(tip, moment(tip, tip.open_view), &AdminRecord::default(), change);
        let sealed = sealed.unwrap();
        self.add(&sealed.block, sealed.tip);
    }

    /// A verifier after the outline before the entry `end`, without the block `omitted`.
    fn after_outline(&self, end: u64, omitted: u64) -> Verifier {
        let mut verifier = Verifier::new();
        for index in (1..end).step_by(2).filter(|index| *index != omitted) {
            verifier.skip_to(&self.records[index as usize - 1]).unwrap();
        }
        verifier
    }

    fn move_horizon(&mut self, index: u64) {
        let horizon = PublicHorizon { index: LogIndex(index), outline: self.after_outline(index, 0).outline_digest() };
        self.govern(PublicChange { horizon: Some(horizon), ..PublicChange::default() });
    }

    fn verify_from(&self, end: u64, omitted: u64) -> Result<Report, FailureReason> {
        let mut verifier = self.after_outline(end, omitted);
        verifier.skip_deleted(LogIndex(end));
        let kept = files(self.tip.network, &self.records[end as usize - 1..], 3);
        let verified = verifier.verify(kept.into_iter().map(|(name, bytes)| (name, Bytes::from(bytes))));
        verified.map_err(|failure| failure.reason)
    }
}

#[test]
fn a_horizon_allows_the_deletion_up_to_its_block() {
    let mut ledger = Ledger::with_entries_upto(13);
    assert_eq!(ledger.verify_from(6, 0), Err(FailureReason::DeletionNotAllowed { end: LogIndex(6) }));
    ledger.move_horizon(10);
    for end in [6, 7, 10] {
        let report = ledger.verify_from(end, 0).unwrap();
        assert_eq!(report.deleted_before, Some(ledger.records[end as usize - 1].first_seqno));
        assert_eq!((report.root, Seqno(report.transactions)), (ledger.tip.root, ledger.tip.seqno));
    }
    assert_eq!(ledger.verify_from(12, 0), Err(FailureReason::DeletionNotAllowed { end: LogIndex(12) }));
}

#[test]
fn no_governance_block_can_vanish_with_the_deleted_ones() {
    let mut ledger = Ledger::with_entries_upto(13);
    ledger.move_horizon(10);
    for omitted in [5, 7, 9] {
        assert_eq!(ledger.verify_from(10, omitted), Err(FailureReason::OutlineDiffers), "{omitted}");
    }
}

#[test]
fn the_whole_ledger_still_verifies() {
    let mut ledger = Ledger::with_entries_upto(7);
    ledger.move_horizon(6);
    let all = files(ledger.tip.network, &ledger.records, 3).into_iter().map(|(name, bytes)| (name, Bytes::from(bytes)));
    assert_eq!(Verifier::new().verify(all).unwrap().deleted_before, None);
}
