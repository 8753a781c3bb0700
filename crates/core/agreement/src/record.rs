//! What a node keeps on its disk.

use synod_ledger::Round;
use synod_types::codec::field::List;
use synod_types::limits::NODES_MAX;
use synod_types::{LogIndex, View, encode_fields};

use crate::statements::{Base, Prepared, Timeout};

/// The state that survives a restart. The node replaces it as a whole: when the machine asks for that, and before it truncates its log.
///
/// Only a new view, a new lock and a change of the voters ask for a write, so a certificate costs one. A crash may lose the rest:
///
/// - **A later base, or the release of a lock.** The node is then back at an earlier base together with its last lock there, as if it
///   had missed a message.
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
    pub(crate) const fn round(&self) -> Round {
        Round { view: self.view, base: self.base.entry.index }
    }

    /// The record after a start with a log that ends at `last`.
    pub(crate) fn after_start(self, last: LogIndex) -> Self {
        let possible = Round { view: self.view, base: LogIndex(last.0.saturating_sub(1)) };
        Self { prepared: self.prepared.max(possible), ..self }
    }
}

encode_fields! { Record as "record of the agreement" { base, view, closed, timeouts: List(NODES_MAX), prepared, lock } }
