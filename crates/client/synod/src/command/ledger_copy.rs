//! Copies of a ledger: which is the newest, and what the others lack.
//!
//! From protocol 7 on, only the last epochs of a copy are verified in full, and only the outline before them. The owner of the copy
//! could leave a governance block out of that outline. But each epoch begins with the complete rules and shares, and none can be missing.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};

use synod_daemon::ledger_files::{ChunkFile, LedgerStore};
use synod_governance::Tables;
use synod_governance::protocol::Feature;
use synod_ledger::{BlockHeader, BlockKind, SealedBlock, TornTail, Verifier};
use synod_node::{KeyRecords, RecoveryRecord};
use synod_types::boundary::LogRecord;
use synod_types::chunk::Scan;
use synod_types::{Decode, Digest, Epoch, LogIndex, Seqno, Time, TxId, View};

use super::deleted::first_kept_seqno;
use super::ledger::{walk_with, wrong};
use crate::failure::{Failure, Hint, SAME_VERSION};

/// A verified copy of a ledger.
pub struct LedgerCopy {
    /// Its directory, or the URL of its bucket.
    pub dir: PathBuf,
    /// The network's ID.
    pub network: Digest,
    /// The epoch that it ends with.
    pub epoch: Epoch,
    /// The last transaction.
    pub last: TxId,
    /// The last transaction that a signed block calls committed.
    committed: Seqno,
    /// The first transaction from which on all blocks are verified.
    pub verified_from: Seqno,
    /// The first transaction after its deleted part, if it has one.
    deleted_before: Option<Seqno>,
    /// The time of the last block.
    pub time: Time,
    /// The view and index of the last block. If the logs of two nodes differ, the one with the higher end contains everything that was
    /// ever committed in the other (Raft, section 5.4.1). Raft compares entries, but those after the last block have no signature. So one
    /// case is missed: a new leader has committed earlier blocks, and all nodes stopped before it wrote its first one.
    end: (View, LogIndex),
    /// The root over all transactions.
    root: Digest,
    /// The files with blocks, each with its last transaction. The roots of all blocks would not fit into memory.
    files: Vec<(ChunkFile, Seqno)>,
    records: Records,
}

/// What the verified blocks of a copy say about its keys.
#[derive(Default)]
struct Records {
    keys: KeyRecords,
    /// The header of the last [self-signed recovery](SealedBlock::self_signed_by). Only `recover finish` can check its approvals.
    self_signed: Option<BlockHeader>,
}

impl Records {
    fn note(&mut self, block: &SealedBlock, dir: &Path) -> Result<(), Failure> {
        let header = &block.header;
        if self.keys.is_forged_recovery(block) {
            let txid = TxId::new(header.view, header.first_seqno);
            let what = format!("{}: the service has not signed the recovery in transaction {txid}", dir.display());
            return Err(Failure::new(what, "the copy is forged: leave it out, and inform the members"));
        }
        if block.self_signed_by().is_some() {
            self.self_signed = Some(header.clone());
        }
        self.keys.note(block).hint(SAME_VERSION)
    }
}

impl LedgerCopy {
    /// Reads and verifies the ledger in this directory or bucket.
    ///
    /// # Errors
    /// If it is damaged.
    pub fn read(dir: &Path) -> Result<Self, Failure> {
        Self::read_from(dir, Seqno(u64::MAX))
    }

    /// Verifies at least all blocks from the transaction `needed` on.
    fn read_from(dir: &Path, needed: Seqno) -> Result<Self, Failure> {
        let store = LedgerStore::open(dir)?;
        let skipped = skip_to_epoch(&store, dir, needed).unwrap_or_else(|cause| {
            // If the ledger itself is damaged, that verification shows it with the name of the file.
            eprintln!("verifying all blocks of {}, because its outline is unusable: {cause}", dir.display());
            None
        });
        let (mut verifier, mut records, first) = match skipped {
            Some(Skipped { verifier, records, epoch_start }) => (verifier, records, Some(epoch_start)),
            None => (Verifier::for_recovery(), Records::default(), None),
        };
        let verified_from = first.as_ref().map_or(Seqno(1), |first| first.first_seqno);
        let (mut end, mut epoch, mut time) =
            first.map(|first| ((first.view, first.index), first.epoch, first.time)).unwrap_or_default();
        let mut ends = BTreeMap::new();
        let verified = walk_with(&mut verifier, &store, |entry| {
            let Some(block) = entry.block else { return Ok(()) };
            records.note(block, dir)?;
            ends.insert(entry.file.to_owned(), block.header.last_seqno());
            (end, epoch, time) = ((entry.record.view, entry.record.index), block.header.epoch, block.header.time);
            Ok(())
        })?;
        let damaged = |failure| Failure::new(format!("{}: {failure}", dir.display()), wrong(&failure).hint());
        let report = verified.and_then(|()| verifier.finish()).map_err(damaged)?;
        if let Some(TornTail { file, offset }) = &report.torn_tail {
            let file = dir.join(file);
            eprintln!("warning: {}: ignoring an incomplete or unsigned last record at byte {offset}", file.display());
        }
        let with_end = |file: ChunkFile| ends.get(&file.name()).map(|end| (file, *end));
        let chunks = store.chunks()?;
        let deleted_before = first_kept_seqno(&chunks)?;
        let verified_from = verified_from.max(deleted_before.unwrap_or_default());
        let files = chunks.into_iter().filter_map(with_end).collect();
        let (dir, network, last, root) = (dir.to_owned(), report.network, report.last_signed, report.root);
        let committed = report.last_known_committed.map(|txid| txid.seqno).unwrap_or_default();
        Ok(Self {
            dir,
            network,
            epoch,
            last,
            committed,
            verified_from,
            deleted_before,
            time,
            end,
            root,
            files,
            records,
        })
    }

    /// The newest of these copies, and the others.
    ///
    /// # Errors
    /// If one is damaged, or they belong to different networks, or to two continuations of one.
    pub fn newest(dirs: &[PathBuf]) -> Result<(Self, Vec<Self>), Failure> {
        let mut copies = dirs.iter().map(|dir| Self::read(dir)).collect::<Result<Vec<_>, _>>()?;
        // Copies that continue one history agree up to here.
        let committed = copies.iter().map(|copy| copy.committed).min().unwrap_or_default();
        for copy in copies.iter_mut().filter(|copy| dirs.len() > 1 && copy.verified_from > committed.max(Seqno(1))) {
            *copy = Self::read_from(&copy.dir, committed)?;
        }
        copies.sort_by_key(|copy| copy.end);
        let newest = copies.pop().ok_or("there is no copy").hint("set --ledger")?;
        for other in &copies {
            let both = format!("{} and {}", other.dir.display(), newest.dir.display());
            if other.network != newest.network {
                return Err(Failure::new(format!("{both} belong to different networks"), "use copies of one network"));
            }
            // Otherwise, a forged recovery would make its copy the newest, with rules of the forger's choice.
            if newest.records.self_signed.is_some() && newest.records.self_signed != other.records.self_signed {
                return Err(Failure::new(
                    format!(
                        "{both} differ in a recovery that only its new node has signed, so anyone could have made it"
                    ),
                    "if members did recover the network then, leave out the copies from before; otherwise, leave out the newer copy",
                ));
            }
            if newest.has_deleted_all_of(other) {
                continue;
            }
            let common = newest.common(other)?;
            if other.committed > common {
                return Err(Failure::new(
                    format!("{both} continue the same ledger in different ways after transaction number {common}"),
                    "after a recovery, leave out the disks of the nodes from before; after an equivocation, choose the copies of one history",
                ));
            }
        }
        Ok((newest, copies))
    }

    /// Whether this copy has deleted all that `other` knows as committed. The two then have no block to compare.
    fn has_deleted_all_of(&self, other: &Self) -> bool {
        self.deleted_before.is_some_and(|first_kept| other.committed < first_kept)
    }

    /// Tells the user if only the outline of the older part was verified.
    pub fn mention_unverified_part(&self) {
        if let Some(first) = self.deleted_before {
            eprintln!("before transaction number {first}, only governance remains: the rest was deleted");
        }
        if let Some(recovery) = &self.records.self_signed {
            let txid = TxId::new(recovery.view, recovery.first_seqno);
            eprintln!(
                "the approvals of the recovery in transaction {txid} are unverified; synod recover finish checks them"
            );
        }
        if self.verified_from > self.deleted_before.unwrap_or(Seqno(1)) {
            let first = self.verified_from;
            eprintln!(
                "before transaction number {first}, only governance was verified; synod ledger verify checks the rest"
            );
        }
    }

    /// What restores the keys of the last epoch.
    ///
    /// # Errors
    /// If this version cannot decode it.
    pub fn recovery(&self) -> Result<RecoveryRecord, Failure> {
        self.records.keys.recovery().hint(SAME_VERSION)
    }

    /// The root over all transactions.
    pub const fn root(&self) -> Digest {
        self.root
    }

    /// The root over all transactions up to `seqno`, if a block ends there.
    ///
    /// # Errors
    /// If its file is no longer readable.
    pub fn root_at(&self, seqno: Seqno) -> Result<Option<Digest>, Failure> {
        Ok(self.roots_in(self.files.partition_point(|(_, last)| *last < seqno))?.remove(&seqno))
    }

    /// The roots after the blocks of one file, by their last transactions; none after the last file.
    fn roots_in(&self, place: usize) -> Result<BTreeMap<Seqno, Digest>, Failure> {
        let Some((file, last)) = self.files.get(place) else { return Ok(BTreeMap::new()) };
        let bytes = file.read().map_err(|error| LedgerStore::unreadable(file, error))?;
        let scan = Scan::new(bytes).hint(UNCHANGED)?;
        let blocks =
            scan.map_while(Result::ok).filter_map(|placed| SealedBlock::from_shared(&placed.record.payload).ok());
        let roots: BTreeMap<_, _> = blocks
            .map(|block| (block.header.last_seqno(), block.header.root))
            .take_while(|(seqno, _)| seqno <= last)
            .collect();
        if !roots.contains_key(last) {
            return Err(Failure::new(format!("{} has changed since it was verified", file.path.display()), UNCHANGED));
        }
        Ok(roots)
    }

    /// The last transaction that both have, as far as blocks end with the same one.
    fn common(&self, other: &Self) -> Result<Seqno, Failure> {
        // Copies differ only at their ends, unless they are of two histories.
        let mut own = (usize::MAX, BTreeMap::new());
        for place in (0..other.files.len()).rev() {
            for (seqno, root) in other.roots_in(place)?.into_iter().rev() {
                let own_place = self.files.partition_point(|(_, last)| *last < seqno);
                if own.0 != own_place {
                    own = (own_place, self.roots_in(own_place)?);
                }
                if own.1.get(&seqno) == Some(&root) {
                    return Ok(seqno);
                }
            }
        }
        Ok(Seqno(0))
    }

    /// How `other` differs from this copy, which is newer.
    ///
    /// # Errors
    /// If a file is no longer readable.
    pub fn compare(&self, other: &Self) -> Result<String, Failure> {
        if self.has_deleted_all_of(other) {
            return Ok(format!(
                "{} is older: it ends with transaction {}, and was not compared, because the newest copy has deleted that part",
                other.dir.display(),
                other.last
            ));
        }
        Ok(self.describe(other, self.common(other)?))
    }

    fn describe(&self, other: &Self, Seqno(common): Seqno) -> String {
        let dir = other.dir.display();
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

/// The verified outline of a ledger, up to the start of an epoch.
struct Skipped {
    verifier: Verifier,
    records: Records,
    /// The header of that epoch's first block.
    epoch_start: BlockHeader,
}

/// Verifies the outline of the ledger in `store`, up to the last epoch that begins in a full file and by the transaction `needed`.
/// `None` if there is no such epoch, or the protocol is too old for that.
fn skip_to_epoch(store: &LedgerStore, dir: &Path, needed: Seqno) -> Result<Option<Skipped>, Box<dyn Error>> {
    // Without a genesis block, the verification of all blocks fails with the cause.
    let Ok(genesis) = store.first_record() else { return Ok(None) };
    let outline = store.outline()?;
    let begins_epoch = |record: &LogRecord| {
        SealedBlock::from_shared(&record.payload).is_ok_and(|block| block.header.kind == BlockKind::EpochStart)
    };
    let last = outline.iter().rposition(|record| record.first_seqno <= needed && begins_epoch(record));
    let Some(last) = last else { return Ok(None) };

    let mut verifier = Verifier::for_recovery();
    let mut records = Records::default();
    let mut last_header = None;
    for record in [&genesis].into_iter().chain(&outline[..=last]) {
        let (block, _) = verifier.skip_to(record).map_err(|reason| format!("record {}: {reason}", record.index))?;
        records.note(&block, dir).map_err(|failure| failure.message())?;
        last_header = Some(block.header.clone());
    }
    let tables = records.keys.recovery()?.tables()?;
    if !Tables::new(&tables).has(Feature::Segments)? {
        return Ok(None);
    }
    verifier.allow_overlap();
    Ok(Some(Skipped { verifier, records, epoch_start: last_header.expect("the genesis block comes first") }))
}

const UNCHANGED: &str = "use a copy that no running node changes";

#[cfg(test)]
mod tests {
    use super::*;

    /// A copy that ends with the transaction `last` of `view`.
    fn copy(dir: &str, view: u64, last: u64) -> LedgerCopy {
        LedgerCopy {
            dir: dir.into(),
            network: Digest::default(),
            epoch: Epoch(1),
            last: TxId::new(View(view), Seqno(last)),
            committed: Seqno(1),
            verified_from: Seqno(1),
            deleted_before: None,
            time: Time(0),
            end: (View(view), LogIndex(last)),
            root: Digest::default(),
            files: Vec::new(),
            records: Records::default(),
        }
    }

    #[test]
    fn copies_are_compared_with_the_newest() {
        let rows = [
            (copy("same", 3, 8), 8, "same ends with the same transaction as the newest copy"),
            (copy("old", 2, 5), 5, "old is older: it ends with transaction 2.5, 3 before the newest"),
            (
                copy("longer", 2, 9),
                5,
                "longer differs after transaction number 5: 4 of its transactions are not in the newest copy",
            ),
        ];
        for (other, common, expected) in rows {
            assert_eq!(copy("new", 3, 8).describe(&other, Seqno(common)), expected);
        }
    }
}
