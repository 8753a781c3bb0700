//! Finds the certificate for a receipt: reads the ledger from the transaction's block up to the first record that covers it.

use std::collections::VecDeque;

use bytes::Bytes;
use synod_ledger::{BlockHeader, BlockKind, Certificate, RootProof, SealedBlock, TREES_MAX};
use synod_types::boundary::{EntryKind, LedgerRange, LogRecord, ReadFailed, Ticket};
use synod_types::{Decode, Digest, Encode, LogIndex, Seqno, Time, TxId, Untrusted};

use crate::context::Context;
use crate::event::Action;
use crate::log::certification::Certification;
use crate::log::sealing::decode;
use crate::reads::Reads;
use crate::requests::inbox::{REQUEST_TIMEOUT, take_matching};
use crate::types::{QueryAnswer, Refusal};

/// The queries for certificates. One search runs at a time.
#[derive(Debug, Default)]
pub struct Searches {
    waiting: VecDeque<Wanted>,
    running: Option<(Ticket, Search)>,
}

#[derive(Clone, Copy, Debug)]
struct Wanted {
    token: u64,
    seqno: Seqno,
    deadline: Time,
}

#[derive(Debug)]
struct Search {
    wanted: Wanted,
    /// The root after the transaction's block, and the last entry that was read.
    found: Option<(Digest, LogIndex)>,
    /// The later blocks with transactions.
    trees: Vec<(LogIndex, Digest)>,
}

/// The most waiting searches. Each follows the read of a receipt, for which actors take turns.
const SEARCHES_MAX: usize = 1_024;

/// How much to read at once. The node's thread hashes the leaves.
const READ_BYTES: usize = 256 << 10;

impl Searches {
    /// Whether no client waits.
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.running.is_none()
    }

    /// Removes the waiting queries that have expired, and returns their tokens.
    pub fn expired(&mut self, now: Time) -> impl Iterator<Item = u64> + use<> {
        take_matching(&mut self.waiting, |wanted| wanted.deadline <= now).into_iter().map(|wanted| wanted.token)
    }
}

impl Reads {
    /// Answers the query `token` with the [`RootProof`] for the receipt of the committed transaction `seqno`.
    ///
    /// # Errors
    /// If no certificate is recorded for it, or too many searches wait.
    pub fn find_certificate(&mut self, now: Time, cx: &mut Context, token: u64, seqno: Seqno) -> Result<(), Refusal> {
        let certification = &cx.log().chain.committed().certification;
        if seqno > certification.recorded().seqno {
            return Err(if certification.expects_certificates() {
                Refusal::CertificatePending
            } else {
                Refusal::NotCertified
            });
        }
        if self.searches.waiting.len() >= SEARCHES_MAX {
            return Err(Refusal::TooManyPending);
        }
        self.searches.waiting.push_back(Wanted { token, seqno, deadline: now.after(REQUEST_TIMEOUT) });
        self.begin_search(cx);
        Ok(())
    }

    fn begin_search(&mut self, cx: &mut Context) {
        if self.searches.running.is_none()
            && let Some(wanted) = self.searches.waiting.pop_front()
        {
            self.read_for(cx, Search { wanted, found: None, trees: Vec::new() }, LedgerRange::Covering(wanted.seqno));
        }
    }

    fn read_for(&mut self, cx: &mut Context, search: Search, range: LedgerRange) {
        let ticket = self.ledger.next_ticket();
        self.searches.running = Some((ticket, search));
        cx.emit(Action::ReadLedger { ticket, range });
    }

    /// Whether `ticket` belongs to a search.
    pub fn is_searching(&self, ticket: Ticket) -> bool {
        self.searches.running.as_ref().is_some_and(|(own, _)| *own == ticket)
    }

    /// Continues the search with the `records` of its read.
    pub fn continue_search(
        &mut self,
        now: Time,
        cx: &mut Context,
        records: Result<Vec<Untrusted<LogRecord>>, ReadFailed>,
    ) {
        let Some((_, mut search)) = self.searches.running.take() else { return };
        if let Err(ReadFailed::Archived(upto)) = records
            && let Some(view) = cx.log().history.view(upto)
        {
            let result = Ok(QueryAnswer::Archived(TxId::new(view, upto)));
            cx.emit(Action::Answer { token: search.wanted.token, result });
            return self.begin_search(cx);
        }
        let committed = cx.log().chain.committed();
        let result = match (search.read(records.unwrap_or_default(), &committed.certification), search.found) {
            (Ok(Some(proof)), _) => Ok(QueryAnswer::Certificate(Bytes::from(proof.to_bytes()))),
            (Err(refusal), _) => Err(refusal),
            _ if now >= search.wanted.deadline => Err(Refusal::TooManyPending),
            (Ok(None), Some((_, last))) if last < committed.tip.index => {
                let range = LedgerRange::Indexes { from: last.next(), to: committed.tip.index, bytes_max: READ_BYTES };
                return self.read_for(cx, search, range);
            }
            _ => Err(Refusal::CertificatePending),
        };
        cx.emit(Action::Answer { token: search.wanted.token, result });
        self.begin_search(cx);
    }
}

impl Search {
    fn read(&mut self, records: Vec<Untrusted<LogRecord>>, log: &Certification) -> Result<Option<RootProof>, Refusal> {
        if records.is_empty() {
            return Err(Refusal::LedgerUnreadable);
        }
        for record in records {
            let record = record.danger_unchecked("only a proof that verifies leaves the search");
            let block = (record.kind == EntryKind::Block).then(|| decode(&record)).transpose();
            let block = block.map_err(|_| Refusal::LedgerUnreadable)?;
            match (&mut self.found, block) {
                (None, Some(SealedBlock { header, .. })) if contains(&header, self.wanted.seqno) => {
                    self.found = Some((header.root, record.index));
                }
                (Some((root, last)), block) if record.index == last.next() => {
                    let root = *root;
                    *last = record.index;
                    if let Some(proof) = block.map(|block| self.add(&block, root, log)).transpose()?.flatten() {
                        return Ok(Some(proof));
                    }
                }
                _ => return Err(Refusal::LedgerUnreadable),
            }
        }
        Ok(None)
    }

    /// Adds a later block. Returns the proof for `root` if the block completes it.
    fn add(&mut self, block: &SealedBlock, root: Digest, log: &Certification) -> Result<Option<RootProof>, Refusal> {
        self.trees.extend(RootProof::tree_of(block).map(|tree| (block.header.index, tree)));
        // The transaction is from long before co-signing began.
        if self.trees.len() > TREES_MAX {
            return Err(Refusal::NotCertified);
        }
        if block.header.kind != BlockKind::Certificate {
            return Ok(None);
        }
        let certificate = Certificate::from_bytes(&block.public).map_err(|_| Refusal::LedgerUnreadable)?;
        let statement = certificate.statement;
        if statement.seqno < self.wanted.seqno {
            return Ok(None);
        }
        let earlier = log.handovers().take_while(|handover| handover.certificate.statement.index < statement.index);
        let handovers: Vec<_> = earlier.cloned().collect();
        // A snapshot of release 46d60007 lacks the terms that recoveries have ended.
        let cosigners = log.cosigners_at(statement.index).filter(|cosigners| cosigners.digest() == statement.by);
        let cosigners = cosigners.ok_or(Refusal::NotCertified)?.clone();
        let trees = self.trees.iter().filter(|(index, _)| *index <= statement.index).map(|(_, tree)| *tree).collect();
        let proof = RootProof { trees, certificate, cosigners, handovers };
        proof.verify(root, statement.by).map_err(|_| Refusal::LedgerUnreadable)?;
        Ok(Some(proof))
    }
}

fn contains(block: &BlockHeader, seqno: Seqno) -> bool {
    seqno.0.checked_sub(block.first_seqno.0).is_some_and(|place| place < u64::from(block.count))
}
