//! The last entry that a voter has co-signed. It signs no history without that entry, until a certificate has decided on it.

use synod_ledger::Cosigned;
use synod_types::{Digest, LogIndex, encode_fields};

/// The lock. It is in the vote record, and on disk before the co-signature leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CosignLock {
    /// The entry.
    pub index: LogIndex,
    /// The chain up to it.
    pub chain: Digest,
    /// If a leader has replaced the entry: the first replaced one, and the chain up to that. Another committed entry there
    /// conflicts with the lock.
    pub dropped: Option<(LogIndex, Digest)>,
}

encode_fields! { CosignLock as "co-signed entry" { index, chain, dropped } }

impl CosignLock {
    /// The lock on the entry of `statement`.
    pub const fn on(statement: &Cosigned) -> Self {
        Self { index: statement.index, chain: statement.chain, dropped: None }
    }

    /// Notes that the entries from `from` on are about to leave the log. `chain_at` returns the chain up to an entry of that log.
    pub fn truncate(&mut self, from: LogIndex, chain_at: impl Fn(LogIndex) -> Option<Digest>) {
        let is_ancestor = match chain_at(self.index) == Some(self.chain) {
            true => from <= self.index,
            // The log before the first replaced entry still leads to the lock.
            false => self.dropped.is_some_and(|(first, _)| from < first),
        };
        if is_ancestor {
            self.dropped = chain_at(from).map(|chain| (from, chain));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log of ten entries, which leaves the locked branch at `fork`.
    fn log(fork: u64) -> impl Fn(LogIndex) -> Option<Digest> {
        move |index| (index.0 <= 10).then(|| Digest([index.0 as u8 + if index.0 >= fork { 100 } else { 0 }; 32]))
    }

    #[test]
    fn only_ancestors_of_the_lock_count_as_dropped() {
        let mut lock = CosignLock { index: LogIndex(7), chain: Digest([7; 32]), dropped: None };
        for (from, fork, expected) in
            [(8, 11, None), (6, 11, Some(6)), (7, 6, Some(6)), (6, 6, Some(6)), (4, 6, Some(4))]
        {
            lock.truncate(LogIndex(from), log(fork));
            assert_eq!(lock.dropped, expected.map(|index| (LogIndex(index), Digest([index as u8; 32]))), "{from}");
        }
    }
}
