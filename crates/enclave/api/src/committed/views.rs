//! Maps committed seqnos to their views.

use std::sync::{PoisonError, RwLock};

use synod_types::{Seqno, TxId};

/// The last committed transaction of each view, or of the latest views only.
#[derive(Debug)]
pub struct Views {
    known: RwLock<Known>,
    views_max: usize,
}

#[derive(Debug, Default)]
struct Known {
    last: Vec<TxId>,
    /// The last seqno of the dropped views. Views up to it are unknown.
    forgotten: Seqno,
}

impl Views {
    /// Creates an empty map for at most `views_max` views.
    pub(crate) const fn new(views_max: usize) -> Self {
        Self { known: RwLock::new(Known { last: Vec::new(), forgotten: Seqno(0) }), views_max }
    }

    /// Creates an empty map that drops no view. Like the node's own history, it takes 16 bytes for each: at most 1.7 MB a year if
    /// leaders change every five minutes.
    pub(crate) const fn complete() -> Self {
        Self::new(usize::MAX)
    }

    /// Records that `txid` is committed. Must be called in order.
    pub(crate) fn committed(&self, txid: TxId) {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        // Blocks of one view are consecutive: only the last one matters.
        if let Some(end) = known.last.last_mut().filter(|end| end.view == txid.view) {
            end.seqno = txid.seqno;
            return;
        }
        if known.last.len() == self.views_max {
            known.forgotten = known.last.remove(0).seqno;
        }
        known.last.push(txid);
    }

    /// Replaces the content with the last committed transaction of each view, ascending.
    pub(crate) fn restore(&self, last: &[TxId]) {
        *self.known.write().unwrap_or_else(PoisonError::into_inner) = Known::default();
        last.iter().for_each(|txid| self.committed(*txid));
    }

    /// The transaction id of the committed `seqno`; `None` if its view is unknown.
    pub(crate) fn txid(&self, seqno: Seqno) -> Option<TxId> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        let place = known.last.partition_point(|end| end.seqno < seqno);
        known.last.get(place).filter(|_| seqno > known.forgotten).map(|end| TxId::new(end.view, seqno))
    }

    /// The last recorded transaction.
    pub fn last(&self) -> TxId {
        self.known.read().unwrap_or_else(PoisonError::into_inner).last.last().copied().unwrap_or_default()
    }
}

/// Views kept for all transactions. A slow read needs the view of its snapshot when it ends. These last for half an hour of
/// the shortest turns of leaders.
pub const VIEWS_MAX: usize = 1_024;

#[cfg(test)]
mod tests {
    use synod_types::View;

    use super::*;

    #[test]
    fn transactions_map_to_the_view_that_ordered_them() {
        let views = Views::new(4);
        assert_eq!((views.txid(Seqno(0)), views.txid(Seqno(1)), views.last()), (None, None, TxId::default()));
        for txid in ["1.1", "2.3", "2.5", "4.6"] {
            views.committed(txid.parse().unwrap());
        }
        for (seqno, expected) in [(1, Some("1.1")), (2, Some("2.2")), (5, Some("2.5")), (6, Some("4.6")), (7, None)] {
            assert_eq!(views.txid(Seqno(seqno)).map(|txid| txid.to_string()).as_deref(), expected);
        }
        assert_eq!(views.last().to_string(), "4.6");
    }

    #[test]
    fn restored_views_replace_earlier_ones() {
        let views = Views::new(4);
        views.committed("3.9".parse().unwrap());
        views.restore(&["1.1", "2.5", "3.20"].map(|txid| txid.parse().unwrap()));
        let found = [1, 5, 9, 20, 21].map(|seqno| views.txid(Seqno(seqno)).map(|txid| txid.to_string()));
        assert_eq!(found.map(|txid| txid.unwrap_or_default()), ["1.1", "2.5", "3.9", "3.20", ""]);
    }

    #[test]
    fn the_first_view_is_known_after_a_year_of_turns() {
        let history: Vec<_> = (1..=365 * 24 * 12).map(|view| TxId::new(View(view), Seqno(view))).collect();
        let views = Views::complete();
        views.restore(&history);
        assert_eq!(views.txid(Seqno(1)), Some(history[0]));
    }

    #[test]
    fn transactions_of_dropped_views_are_unknown() {
        let views = Views::new(2);
        for view in 1..=4 {
            views.committed(TxId::new(View(view), Seqno(10 * view)));
        }
        for (seqno, expected) in [(5, None), (20, None), (21, Some(3)), (30, Some(3)), (40, Some(4)), (41, None)] {
            assert_eq!(views.txid(Seqno(seqno)), expected.map(|view| TxId::new(View(view), Seqno(seqno))));
        }
    }
}
