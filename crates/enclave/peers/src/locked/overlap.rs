//! A node that cannot use its own snapshots takes that of a peer, and keeps its ledger.
//!
//! Once nodes have deleted old blocks, no node can rebuild its state from the ledger. Its snapshots may be damaged, or list history that no peer
//! has any more. The copy that it then gets may overlap its ledger in three ways:
//!
//! ```text
//! own ledger   ────────────────────┤
//! within           ├────────┤                    the node stores only the snapshot
//! beyond           ├───────────────┼─────┤       it also appends the later records
//! diverging        ├─────────╲─────────────┤     these first replace its uncommitted branch
//! ```
//! The records stay in memory until the copy and its sender are checked, because they cannot be taken back. A copy that begins after the node's
//! ledger leaves a gap, like that of any [absent](super::absence) node.

use std::collections::BTreeSet;

use synod_node::{EntryRef, SealedVote};
use synod_types::boundary::{Append, LogRecord};
use synod_types::{LogIndex, Seqno, View};

use crate::copy::invalid;
use crate::provisioning::ProvisionError;
use crate::stored::{RecordSource, Stored};

/// What a node needs of a snapshot that replaces its own.
#[derive(Clone)]
pub(super) struct Replacement {
    /// The snapshot must follow this entry.
    pub after: LogIndex,
    /// The records of the copy should begin by this one.
    pub from: LogIndex,
    /// The node's undamaged snapshots, which no sender may overwrite. A later start may be able to use them.
    pub intact: BTreeSet<LogIndex>,
    /// The node's records, from `first_kept` on.
    pub records: RecordSource,
    pub first_kept: LogIndex,
}

/// Compares the records of a copy with those of the node.
pub(super) struct Overlap {
    first_kept: LogIndex,
    /// The last transaction that the node knows to be committed.
    committed: Seqno,
    /// Whether the node has other records than `later` after `common`.
    diverges: bool,
    /// The node's records after `common`.
    own: Stored<LogRecord>,
    /// The last entry that both have.
    common: Option<(LogIndex, View)>,
    /// The records of the copy after that entry.
    later: Vec<LogRecord>,
    later_bytes: usize,
}

impl Overlap {
    /// For a copy that begins with the record `first`. No copy may replace a transaction up to `committed`.
    pub fn new(replacement: &Replacement, first: LogIndex, committed: Seqno) -> Self {
        let first_kept = replacement.first_kept;
        let own = (replacement.records)(first.max(first_kept));
        Self { first_kept, committed, diverges: false, own, common: None, later: Vec::new(), later_bytes: 0 }
    }

    /// Adds the next verified records of the copy.
    pub fn add(&mut self, records: Vec<LogRecord>) -> Result<(), ProvisionError> {
        for record in records.into_iter().filter(|record| record.index >= self.first_kept) {
            let own = if self.later.is_empty() { self.own.next().transpose()? } else { None };
            match own.map(|own| own.danger_unchecked("the start checks the node's own records")) {
                Some(own) if own == record => {
                    self.common = Some((record.index, record.view));
                    continue;
                }
                // No leader writes two entries at one index.
                Some(own) if own.first_seqno <= self.committed || own.view == record.view => {
                    return Err(invalid("it contradicts the ledger of this node"));
                }
                Some(_) => self.diverges = true,
                None => {}
            }
            self.later_bytes += record.payload.len();
            if self.later_bytes > LATER_BYTES_MAX {
                return Err(invalid("too much of its ledger follows that of this node"));
            }
            self.later.push(record);
        }
        Ok(())
    }

    /// Whether the node's ledger has all records of the copy.
    pub const fn is_within_ledger(&self) -> bool {
        self.later.is_empty()
    }

    /// The writes that accept the copy, for a node with this `vote` record. Its own log ends with `last_block`.
    pub fn into_appends(
        self,
        vote: &SealedVote<'_>,
        last_block: Option<EntryRef>,
    ) -> Result<Vec<Append>, ProvisionError> {
        // Only a common entry shows that the node's earlier records are those of the sender.
        let common = self.common.ok_or_else(|| invalid("it has no record in common with the ledger of this node"))?;
        let refused = || invalid("it does not supersede what the vote record of this node promises");
        let vote_alone = |vote| Append { vote: Some(vote), ..Append::default() };
        let Some(last) = self.later.last().map(|last| (last.index, last.view)) else {
            let within = vote.within_copy(common).ok_or_else(refused)?;
            return Ok(vec![vote_alone(within)]);
        };
        let after = vote.after_copy(last).ok_or_else(refused)?;
        let replaced = last_block.filter(|_| self.diverges);
        let during = vote.during_copy(common, replaced, &self.later).ok_or_else(refused)?;
        let records = Append { truncate_from: Some(common.0.next()), records: self.later, ..vote_alone(during) };
        Ok(vec![records, vote_alone(after)])
    }
}

/// The most bytes of records that wait in memory. A node that lacks more gets a later snapshot, which leaves a gap.
const LATER_BYTES_MAX: usize = 1 << 30;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use synod_crypto::ServiceKey;
    use synod_node::follower_vote;
    use synod_types::boundary::EntryKind;
    use synod_types::{Digest, NodeId, Untrusted};

    use super::*;

    /// A log with one transaction in each block, from index 2 on. Each digit is a view.
    fn log(views: &str) -> Vec<LogRecord> {
        let record = |(index, view): (u64, char)| LogRecord {
            index: LogIndex(index),
            view: View(view.to_digit(10).unwrap().into()),
            kind: EntryKind::Block,
            first_seqno: Seqno(index),
            count: 1,
            payload: format!("{index} in {view}").into(),
        };
        (2..).zip(views.chars()).map(record).collect()
    }

    /// From where and with how many records a node replaces its log, if it accepts the `copy`. It knows that entry 3 is committed.
    fn accept(own: &str, copy: &str) -> Option<(Option<u64>, usize)> {
        let own = log(own);
        let service = ServiceKey::generate();
        let sealed = follower_vote(&service, NodeId(1), Digest::default(), (own[0].index, own[0].view));
        let records = move |_| Box::new(own.clone().into_iter().map(|record| Ok(Untrusted::new(record)))) as Stored<_>;
        let replacement = Replacement {
            after: LogIndex(1),
            from: LogIndex(2),
            intact: BTreeSet::new(),
            records: Arc::new(records),
            first_kept: LogIndex(2),
        };
        let mut overlap = Overlap::new(&replacement, LogIndex(2), Seqno(3));
        overlap.add(log(copy)).ok()?;
        let vote = SealedVote { service: &service, node: NodeId(1), network: Digest::default(), sealed: &sealed };
        let appends = overlap.into_appends(&vote, None).ok()?;
        assert!(appends.iter().all(|append| append.vote.is_some()));
        Some((appends[0].truncate_from.map(|from| from.0), appends[0].records.len()))
    }

    #[test]
    fn a_copy_replaces_only_an_uncommitted_branch() {
        assert_eq!(accept("1111", "111"), Some((None, 0)));
        assert_eq!(accept("111", "11122"), Some((Some(5), 2)));
        assert_eq!(accept("1111", "11222"), Some((Some(4), 3)));
        assert_eq!(accept("1111", "12222"), None, "entry 3 is committed");
        assert_eq!(accept("111", "2222"), None, "nothing is common");
    }
}
