//! The view of each committed transaction.

use synod_types::codec::DecodeReason;
use synod_types::{Decode, DecodeError, Decoder, Encode, Encoder, Seqno, TxId, View};

use crate::types::TxStatus;

/// The views of the committed transactions as runs. With a new leader every five minutes, they grow by 1.7 MB a year.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The first seqno of each run and its view.
    runs: Vec<(Seqno, View)>,
    committed: TxId,
}

impl History {
    /// Notes a committed block of `view` with the transactions `first` to `last`.
    ///
    /// # Panics
    /// If the block does not follow the previous one.
    pub fn commit(&mut self, view: View, first: Seqno, last: Seqno) {
        assert!(first == self.committed.seqno.next() && view >= self.committed.view, "blocks commit in order");
        if self.runs.last().is_none_or(|(_, of)| *of != view) {
            self.runs.push((first, view));
        }
        self.committed = TxId::new(view, last);
    }

    /// The last committed transaction.
    pub const fn committed(&self) -> TxId {
        self.committed
    }

    /// The last committed transaction of each view, ascending.
    pub fn last_of_views(&self) -> impl Iterator<Item = TxId> {
        let next = self.runs.iter().skip(1).map(|(first, _)| *first).chain([self.committed.seqno.next()]);
        self.runs.iter().zip(next).map(|((_, view), next)| TxId::new(*view, Seqno(next.0 - 1)))
    }

    /// The view of the committed transaction `seqno`; `None` if it is not committed.
    pub fn view(&self, seqno: Seqno) -> Option<View> {
        if seqno > self.committed.seqno {
            return None;
        }
        let after = self.runs.partition_point(|(first, _)| *first <= seqno);
        after.checked_sub(1).map(|run| self.runs[run].1)
    }

    /// The status of `id`. `uncommitted` is the view of the uncommitted transaction with the same seqno, if any.
    pub fn status(&self, id: TxId, uncommitted: Option<View>) -> TxStatus {
        match self.view(id.seqno) {
            Some(view) if view == id.view => TxStatus::Committed,
            Some(_) => TxStatus::Invalid,
            None if uncommitted == Some(id.view) => TxStatus::Pending,
            // A later view has committed up to a lower seqno, so no transaction of this view can commit there.
            None if id.view < self.committed.view => TxStatus::Invalid,
            None => TxStatus::Unknown,
        }
    }
}

impl Encode for History {
    fn encode(&self, out: &mut Encoder) {
        out.list(&self.last_of_views().collect::<Vec<_>>());
    }
}

impl Decode for History {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let at = input.reading("history").clone();
        let mut history = Self::default();
        for last in input.list::<TxId>(usize::MAX)? {
            if last.seqno <= history.committed.seqno || last.view <= history.committed.view {
                return Err(at.error(DecodeReason::ValueNotAllowed));
            }
            history.commit(last.view, history.committed.seqno.next(), last.seqno);
        }
        Ok(history)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history() -> History {
        let mut history = History::default();
        history.commit(View(1), Seqno(1), Seqno(1));
        history.commit(View(2), Seqno(2), Seqno(10));
        history.commit(View(2), Seqno(11), Seqno(11));
        history.commit(View(5), Seqno(12), Seqno(20));
        history
    }

    #[test]
    fn transactions_commit_only_in_the_view_of_their_block() {
        let history = history();
        for (id, expected) in [
            ("1.1", TxStatus::Committed),
            ("2.11", TxStatus::Committed),
            ("2.12", TxStatus::Invalid),
            ("5.12", TxStatus::Committed),
            ("5.11", TxStatus::Invalid),
            ("4.21", TxStatus::Invalid),
            ("5.21", TxStatus::Pending),
            ("6.21", TxStatus::Unknown),
            ("0.0", TxStatus::Invalid),
        ] {
            assert_eq!(history.status(id.parse().unwrap(), Some(View(5))), expected, "{id}");
        }
        assert_eq!(history.status("5.21".parse().unwrap(), None), TxStatus::Unknown);
    }

    #[test]
    fn histories_round_trip() {
        let last: Vec<_> = history().last_of_views().map(|txid| txid.to_string()).collect();
        assert_eq!(last, ["1.1", "2.11", "5.20"]);
        for history in [history(), History::default()] {
            assert_eq!(History::from_bytes(&history.to_bytes()), Ok(history));
        }
    }

    #[test]
    fn a_long_view_takes_one_run() {
        assert_eq!(history().runs.len(), 3);
    }
}
