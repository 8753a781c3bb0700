//! Copies of a ledger: which is the newest, and what the others lack.

use std::path::{Path, PathBuf};

use synod_ledger::{TornTail, Verifier};
use synod_node::{KeyRecords, RecoveryRecord};
use synod_types::{Digest, Epoch, LogIndex, Seqno, Time, TxId, View};

use super::ledger::{walk_with, wrong};
use crate::failure::{Failure, Hint, SAME_VERSION};

/// A verified copy of a ledger.
pub struct LedgerCopy {
    /// Its directory.
    pub dir: PathBuf,
    /// The network's ID.
    pub network: Digest,
    /// The epoch that it ends with.
    pub epoch: Epoch,
    /// The last transaction.
    pub last: TxId,
    /// The last transaction that a signed block calls committed.
    committed: Seqno,
    /// The time of the last block.
    pub time: Time,
    /// The view and index of the last block. If the logs of two nodes differ, the one with the higher end contains everything that was
    /// ever committed in the other (Raft, section 5.4.1). Raft compares entries, but those after the last block have no signature. So one
    /// case is missed: a new leader has committed earlier blocks, and all nodes stopped before it wrote its first one.
    end: (View, LogIndex),
    /// The last transaction of each block, and the root after it.
    roots: Vec<(Seqno, Digest)>,
    records: KeyRecords,
}

impl LedgerCopy {
    /// Reads and verifies the ledger in this directory.
    ///
    /// # Errors
    /// If it is damaged.
    pub fn read(dir: &Path) -> Result<Self, Failure> {
        let (mut records, mut roots) = (KeyRecords::default(), Vec::new());
        let (mut end, mut epoch, mut time) = Default::default();
        let mut verifier = Verifier::for_recovery();
        let verified = walk_with(&mut verifier, dir, |entry| {
            let Some(block) = entry.block else { return Ok(()) };
            records.note(block).hint(SAME_VERSION)?;
            roots.push((block.header.last_seqno(), block.header.root));
            (end, epoch, time) = ((entry.record.view, entry.record.index), block.header.epoch, block.header.time);
            Ok(())
        })?;
        let damaged = |failure| Failure::new(format!("{}: {failure}", dir.display()), wrong(&failure).hint());
        let report = verified.and_then(|()| verifier.finish()).map_err(damaged)?;
        if let Some(TornTail { file, offset }) = &report.torn_tail {
            let file = dir.join(file);
            eprintln!("warning: {}: ignoring an incomplete or unsigned last record at byte {offset}", file.display());
        }
        let (dir, network, last) = (dir.to_owned(), report.network, report.last_signed);
        let committed = report.last_known_committed.map(|txid| txid.seqno).unwrap_or_default();
        Ok(Self { dir, network, epoch, last, committed, time, end, roots, records })
    }

    /// The newest of these copies, and the others.
    ///
    /// # Errors
    /// If one is damaged, or they belong to different networks, or to two continuations of one.
    pub fn newest(dirs: &[PathBuf]) -> Result<(Self, Vec<Self>), Failure> {
        let mut copies = dirs.iter().map(|dir| Self::read(dir)).collect::<Result<Vec<_>, _>>()?;
        copies.sort_by_key(|copy| copy.end);
        let newest = copies.pop().ok_or("there is no copy").hint("set --ledger")?;
        for other in &copies {
            let both = format!("{} and {}", other.dir.display(), newest.dir.display());
            if other.network != newest.network {
                return Err(Failure::new(format!("{both} belong to different networks"), "use copies of one network"));
            }
            let common = newest.common(other);
            if other.committed > common {
                return Err(Failure::new(
                    format!("{both} continue the same ledger in different ways after transaction number {common}"),
                    "after a recovery, leave out the disks of the nodes from before; after an equivocation, choose the copies of one history",
                ));
            }
        }
        Ok((newest, copies))
    }

    /// What restores the keys of the last epoch.
    ///
    /// # Errors
    /// If this version cannot decode it.
    pub fn recovery(&self) -> Result<RecoveryRecord, Failure> {
        self.records.recovery().hint(SAME_VERSION)
    }

    /// The root over all transactions.
    pub fn root(&self) -> Digest {
        self.roots.last().expect("a ledger contains at least the genesis block").1
    }

    /// The root over all transactions up to `seqno`, if a block ends there.
    pub fn root_at(&self, seqno: Seqno) -> Option<Digest> {
        let at = self.roots.partition_point(|(last, _)| *last <= seqno).checked_sub(1)?;
        Some(self.roots[at]).filter(|(last, _)| *last == seqno).map(|(_, root)| root)
    }

    /// The last transaction that both have, as far as blocks end with the same one.
    fn common(&self, other: &Self) -> Seqno {
        let is_common = |(last, root): &&(Seqno, Digest)| self.root_at(*last) == Some(*root);
        other.roots.iter().rev().find(is_common).map_or(Seqno(0), |(last, _)| *last)
    }

    /// How `other` differs from this copy, which is newer.
    pub fn compare(&self, other: &Self) -> String {
        let (dir, common) = (other.dir.display(), self.common(other).0);
        match (other.last.seqno.0 - common, self.last.seqno.0 - common) {
            (0, 0) => format!("{dir} ends with the same transaction as the newest copy"),
            (0, missing) => {
                format!("{dir} is older: it ends with transaction {}, {missing} before the newest", other.last)
            }
            (own, _) => format!(
                "{dir} differs after transaction number {common}: {own} of its transactions are not in the newest copy"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A copy that ends in `view`. Its blocks end with these transactions, and the root after each is as given.
    fn copy(dir: &str, view: u64, blocks: &[(u64, u8)]) -> LedgerCopy {
        let last = Seqno(blocks.last().unwrap().0);
        LedgerCopy {
            dir: dir.into(),
            network: Digest::default(),
            epoch: Epoch(1),
            last: TxId::new(View(view), last),
            committed: Seqno(1),
            time: Time(0),
            end: (View(view), LogIndex(last.0)),
            roots: blocks.iter().map(|(last, root)| (Seqno(*last), Digest([*root; 32]))).collect(),
            records: KeyRecords::default(),
        }
    }

    #[test]
    fn copies_are_compared_with_the_newest() {
        let newest = copy("new", 3, &[(1, 1), (5, 5), (8, 8)]);
        let rows = [
            (copy("same", 3, &[(1, 1), (5, 5), (8, 8)]), "same ends with the same transaction as the newest copy"),
            (copy("old", 2, &[(1, 1), (5, 5)]), "old is older: it ends with transaction 2.5, 3 before the newest"),
            (
                copy("longer", 2, &[(1, 1), (5, 5), (9, 9)]),
                "longer differs after transaction number 5: 4 of its transactions are not in the newest copy",
            ),
        ];
        for (other, expected) in rows {
            assert!(other.end <= newest.end);
            assert_eq!(newest.compare(&other), expected);
        }
    }
}
