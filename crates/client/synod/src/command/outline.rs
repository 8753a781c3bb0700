//! The outline of a verified ledger: its blocks without applications and certificates. An auditor can keep it as a checkpoint, and then
//! verifies only what the ledger has gained since.
//!
//! ```text
//! checkpoint = "synod audit checkpoint v1\n", the state of the verifier: bytes, record: bytes*, SHA-256 of all that
//! ```
//! The file contains no secret. But a party that can write it can make the auditor skip any part of the ledger.

use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;

use bytes::Bytes;
use synod_crypto::sha256;
use synod_daemon::ledger_files::LedgerStore;
use synod_ledger::{BlockKind, Report, SealedBlock, Verifier};
use synod_types::boundary::LogRecord;
use synod_types::chunk::{append_record, read_record};
use synod_types::{Decode, Decoder, Encoder, Epoch, LogIndex, TxId};

use super::deleted;
use super::ledger::{note_verified, walk_until, walk_with, wrong};
use crate::failure::{Failure, Hint, SAME_VERSION, unreadable};

const MAGIC: &[u8] = b"synod audit checkpoint v1\n";

/// The outline of a verified ledger.
pub struct Outline {
    /// The records, each with its block.
    entries: Vec<(LogRecord, SealedBlock)>,
    /// The result of the verification.
    pub report: Report,
}

impl Outline {
    /// Verifies the ledger in `dir`. With a `checkpoint`, it continues after the part in that file, and notes the new end there.
    ///
    /// # Errors
    /// If the ledger is damaged or differs from the checkpoint, or that is unusable.
    pub fn verify(dir: &Path, checkpoint: Option<&Path>) -> Result<Self, Failure> {
        let store = LedgerStore::open(dir)?;
        let mut verifier = Verifier::new();
        let mut entries = Vec::new();
        // The blocks of the checkpoint, if they are verified again.
        let mut expected = Vec::new();
        let earlier = checkpoint.filter(|path| path.exists());
        if let Some(path) = earlier {
            let hint = "give --checkpoint a file that it has written, or a new name to verify the whole ledger";
            let decoded = decode(&fs::read(path).map_err(unreadable(path))?.into());
            (verifier, entries) = decoded
                .ok_or_else(|| format!("{} is not a checkpoint of an audit, or is damaged", path.display()))
                .hint(hint)?;
            eprintln!("everything before entry {} was verified earlier", verifier.next_index());
            if deleted::restart_if_overtaken(&mut verifier, &store)? {
                expected = std::mem::take(&mut entries);
            }
        }
        let verified = walk_with(&mut verifier, &store, |entry| {
            if entry.block.is_some_and(|block| block.header.kind.is_in_outline()) {
                // Otherwise, the record would keep its whole file in memory.
                let record =
                    LogRecord { payload: Bytes::copy_from_slice(&entry.record.payload), ..entry.record.clone() };
                entries.push(with_block(record).ok_or("a verified block cannot be decoded").hint(SAME_VERSION)?);
            }
            Ok(())
        })?;
        verified.map_err(|failure| match earlier {
            None => wrong(&failure),
            Some(path) => {
                let checkpoint = path.display();
                let hint = format!(
                    "check that {checkpoint} is from this network, and not newer than this copy; then compare with the files of another node"
                );
                Failure::new(failure.to_string(), hint)
            }
        })?;
        let headers = |entries: &[(LogRecord, SealedBlock)]| -> Vec<_> {
            entries.iter().take(expected.len()).map(|(_, block)| block.header.digest()).collect()
        };
        if headers(&entries) != headers(&expected) {
            let what = "the ledger has other governance blocks in its deleted part than the checkpoint";
            return Err(Failure::new(what, "keep both, and compare with the files of another node"));
        }
        if let Some(path) = checkpoint {
            note_verified(path, verifier.committed().map(|committed| encode(&committed, &entries)))?;
        }
        let mut report = verifier.finish().map_err(|failure| wrong(&failure))?;
        deleted::complete_report(&mut report, &store);
        Ok(Self { entries, report })
    }

    /// The blocks, in order.
    pub fn blocks(&self) -> impl DoubleEndedIterator<Item = &SealedBlock> {
        self.entries.iter().map(|(_, block)| block)
    }

    /// Whether the ledger has this transaction, of any kind.
    pub fn contains(&self, txid: TxId) -> bool {
        let before = self.blocks().rfind(|block| block.header.first_seqno <= txid.seqno);
        txid.seqno <= self.report.last_signed.seqno && before.is_some_and(|block| block.header.view == txid.view)
    }

    /// The epochs that have transactions.
    pub fn used_epochs(&self) -> Vec<Epoch> {
        let starts: Vec<_> = self.blocks().filter(|block| begins_epoch(block)).map(|block| &block.header).collect();
        let ends = starts.iter().skip(1).map(|next| next.first_seqno).chain([self.report.last_signed.seqno.next()]);
        starts.iter().zip(ends).filter(|(start, end)| start.first_seqno < *end).map(|(start, _)| start.epoch).collect()
    }

    /// The epochs that lie in the deleted part, and the one in which that part ends, unless it ends with an epoch.
    pub fn deleted_epochs(&self) -> (Vec<Epoch>, Option<Epoch>) {
        let Some(first_kept) = self.report.deleted_before else { return (Vec::new(), None) };
        let starts = self.blocks().filter(|block| begins_epoch(block)).map(|block| &block.header);
        let starts: Vec<_> = starts.take_while(|start| start.first_seqno <= first_kept).collect();
        let (last, earlier) = starts.split_last().expect("the genesis block begins an epoch");
        let partly_deleted = (last.first_seqno < first_kept).then_some(last.epoch);
        (earlier.iter().map(|start| start.epoch).collect(), partly_deleted)
    }

    /// Verifies the blocks of these `epochs` in `dir` again, and passes each to `on_block`. It reads only their files.
    ///
    /// # Errors
    /// If these files are damaged or differ from the verified ones, or `on_block` fails.
    pub fn read_epochs(
        &self,
        dir: &Path,
        epochs: RangeInclusive<Epoch>,
        mut on_block: impl FnMut(&SealedBlock) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let start_of =
            |epoch: Epoch| self.entries.iter().find(|(_, block)| begins_epoch(block) && block.header.epoch == epoch);
        let Some((first, first_block)) = start_of(*epochs.start()) else { return Ok(()) };
        let mut verifier = Verifier::new();
        for (record, _) in self.entries.iter().take_while(|(record, _)| record.index <= first.index) {
            verifier.skip_to(record).hint("remove the checkpoint, and verify the whole ledger")?;
        }
        verifier.allow_overlap();
        on_block(first_block)?;

        let next = start_of(epochs.end().next()).map(|(record, _)| record);
        let last = next.map_or(self.report.last_index, |record| record.index);
        let mut is_same_end = last == first.index;
        let verified = walk_until(&mut verifier, &LedgerStore::open(dir)?, last, |entry| {
            if entry.record.index == last {
                is_same_end = next.map_or(entry.tip.root == self.report.root, |record| record == entry.record);
            }
            let is_wanted = |block: &&SealedBlock| entry.record.index <= last && epochs.contains(&block.header.epoch);
            entry.block.filter(is_wanted).map_or(Ok(()), &mut on_block)
        })?;
        verified.map_err(|failure| wrong(&failure))?;
        if !is_same_end {
            let what = format!("the ledger differs from the verified one at record {last}, or ends before it");
            let hint = format!(
                "do not rely on the output; the copy needs the files with the records {} to {last}, and each is named after its first one",
                first.index
            );
            return Err(Failure::new(what, hint));
        }
        Ok(())
    }
}

fn begins_epoch(block: &SealedBlock) -> bool {
    matches!(block.header.kind, BlockKind::Genesis | BlockKind::EpochStart)
}

fn with_block(record: LogRecord) -> Option<(LogRecord, SealedBlock)> {
    let block = SealedBlock::from_shared(&record.payload).ok()?;
    Some((record, block))
}

/// The checkpoint for the `committed` state of a verifier.
fn encode(committed: &[u8], entries: &[(LogRecord, SealedBlock)]) -> Vec<u8> {
    let end: LogIndex = Verifier::continuing(committed).expect("a verifier has returned this state").next_index();
    let mut out = Encoder::default();
    out.raw(MAGIC);
    out.bytes(committed);
    for (record, _) in entries.iter().take_while(|(record, _)| record.index < end) {
        let mut bytes = Vec::new();
        append_record(record, &mut bytes);
        out.bytes(&bytes);
    }
    let mut bytes = out.finish();
    bytes.extend(sha256(&[&bytes]).0);
    bytes
}

fn decode(bytes: &Bytes) -> Option<(Verifier, Vec<(LogRecord, SealedBlock)>)> {
    let (content, _) = bytes.split_last_chunk().filter(|(content, digest)| sha256(&[content]).0 == **digest)?;
    let mut input = Decoder::new(content.strip_prefix(MAGIC)?);
    let verifier = Verifier::continuing(input.bytes(usize::MAX).ok()?).ok()?;
    let mut entries = Vec::new();
    while !input.rest().is_empty() {
        entries.push(with_block(read_record(&bytes.slice_ref(input.bytes(usize::MAX).ok()?)).ok()?)?);
    }
    Some((verifier, entries))
}
