//! What a node keeps on its disk.

use synod_ledger::Round;
use synod_types::codec::field::List;
use synod_types::limits::NODES_MAX;
use synod_types::{LogIndex, View, encode_fields};

use crate::statements::{Base, Prepared, Proposal, Timeout};

/// The state that survives a restart. The node replaces it as a whole: when the machine asks for that, and before it truncates its log.
///
/// Only a new view, a new lock and a change of the voters ask for a write, so a certificate costs one. A crash may lose the rest:
///
/// - **A later base, or the release of a lock.** The node is then back at an earlier base together with its last lock there, as if it
///   had missed a message. That may cost one view, if the node helps to elect a leader on that base.
/// - **The last prepared round.** A voter prepares only synced entries, so the base of that round lies before the end of its log. After
///   a start, it treats all such rounds of its view as prepared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    pub(crate) base: Base,
    /// The highest view that a quorum has begun.
    pub(crate) view: View,
    /// The node votes only in later views. This one may have had a leader under other voters, or under another rule.
    pub(crate) closed: View,
    /// The last timeout of each voter. They prove the view.
    pub(crate) timeouts: Vec<Timeout>,
    /// The node prepares only in later rounds.
    pub(crate) prepared: Round,
    /// The last entry that the node has co-signed on this base.
    pub(crate) lock: Option<Prepared>,
}

impl Record {
    /// The last final entry that the node knows.
    pub const fn base(&self) -> &Base {
        &self.base
    }

    pub(crate) const fn round(&self) -> Round {
        Round { view: self.view, base: self.base.entry.index }
    }

    pub(crate) fn locked_proposal(&self) -> Option<Proposal> {
        self.lock.as_ref().map(|lock| lock.proposal)
    }

    /// Asserts that this record may replace the `earlier` one.
    ///
    /// # Panics
    /// If it has gone back. The node could then sign twice in one round.
    pub fn assert_follows(&self, earlier: &Self) {
        assert!(self.view >= earlier.view, "the view never decreases");
        assert!(self.closed >= earlier.closed, "a closed view stays closed");
        assert!(self.prepared >= earlier.prepared, "a prepared round stays prepared");
        let has_same_base = self.base.entry == earlier.base.entry;
        assert!(has_same_base || self.base.entry.index > earlier.base.entry.index, "a final entry is never replaced");
        if has_same_base && let Some(lock) = &earlier.lock {
            let is_released = self.lock.is_none();
            assert!(!is_released || self.view > lock.proposal.round.view, "only a later election releases a lock");
        }
    }

    /// Asserts that the lock belongs to the base, and to a view that has begun.
    pub(crate) fn assert_lock_fits(&self) {
        let Some(Prepared { proposal, .. }) = &self.lock else { return };
        assert_eq!(proposal.round.base, self.base.entry.index, "a new base ends the lock");
        assert!(proposal.statement.index > self.base.entry.index, "a final entry needs no lock");
        assert!(proposal.round.view <= self.view, "a node locks only in its current view");
    }

    /// The record after a start with a log that ends at `last`.
    pub(crate) fn after_start(self, last: LogIndex) -> Self {
        let possible = Round { view: self.view, base: LogIndex(last.0.saturating_sub(1)) };
        Self { prepared: self.prepared.max(possible), ..self }
    }
}

encode_fields! { Record as "record of the agreement" { base, view, closed, timeouts: List(NODES_MAX), prepared, lock } }

#[cfg(test)]
mod tests {
    use synod_crypto::{SIGNATURE_SIZE, Signature};
    use synod_ledger::Cosigned;
    use synod_types::{Decode, Digest, Encode, NodeId, Seqno};

    use super::*;
    use crate::statements::Entry;

    #[test]
    #[should_panic(expected = "never replaced")]
    fn another_base_at_the_same_index_is_noticed() {
        let base = Base { entry: Entry { index: LogIndex(0), chain: Digest([9; 32]) }, ..Base::default() };
        Record { base, ..Record::default() }.assert_follows(&Record::default());
    }

    #[test]
    fn the_format_of_the_record_is_unchanged() {
        let chain = Digest([9; 32]);
        let signature = Signature::from_bytes(&[8; SIGNATURE_SIZE]).unwrap();
        let round = Round { view: View(6), base: LogIndex(7) };
        let statement = Cosigned { index: LogIndex(8), chain, seqno: Seqno(9), root: chain, by: chain, next: None };
        let record = Record {
            base: Base { entry: Entry { index: LogIndex(1), chain }, takes_turns: true, ..Base::default() },
            view: View(2),
            closed: View(3),
            timeouts: vec![Timeout { node: NodeId(4), view: View(5), signature }],
            prepared: round,
            lock: Some(Prepared { proposal: Proposal { statement, round }, signatures: Vec::new() }),
        };
        let numbers = |numbers: &[u64]| Vec::from_iter(numbers.iter().flat_map(|number| number.to_le_bytes()));
        let base = [numbers(&[1]), vec![9; 32], vec![0, 0, 1]].concat();
        let timeouts = [vec![1, 0, 0, 0], numbers(&[4, 5]), vec![8; SIGNATURE_SIZE]].concat();
        let lock = [vec![1], statement.to_bytes(), numbers(&[6, 7]), vec![0; 4]].concat();
        let bytes = [base, numbers(&[2, 3]), timeouts, numbers(&[6, 7]), lock].concat();
        assert_eq!(record.to_bytes(), bytes);
        assert_eq!(Record::from_bytes(&bytes), Ok(record));
    }
}
