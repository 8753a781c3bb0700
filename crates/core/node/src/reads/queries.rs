//! The course of a read: from the query, through consensus or the ledger, to the answer.

use synod_types::boundary::{LogRecord, ReadFailed, Ticket};
use synod_types::{ActorId, LogIndex, Seqno, Time, TxId, Untrusted};

use crate::context::Context;
use crate::event::Action;
use crate::event::opening::{BlockKeys, Found, Opening};
use crate::reads::Reads;
use crate::reads::ledger::{ClientRead, Purpose};
use crate::reads::read_index::ReadIndexCaller;
use crate::requests::Requests;
use crate::requests::inbox::{REQUEST_TIMEOUT, Waiting};
use crate::types::{QueryAnswer, Refusal};

/// A read waits for keys that this node has forgotten. The node must restore them.
pub struct OldKeysNeeded;

impl Reads {
    /// Answers the query `token` once consensus has confirmed the leader.
    pub fn begin_read_index(&mut self, now: Time, cx: &mut Context, token: u64) -> Result<(), Refusal> {
        let Some(consensus) = cx.consensus_mut() else { return Err(Refusal::Starting) };
        let context = self.await_confirmation(now, token)?;
        if consensus.read_index(context).is_err() {
            self.indexes.forget(context);
            return Err(Refusal::TooManyPending);
        }
        Ok(())
    }

    /// Keeps the query `token` until its read is confirmed. Returns the context of that read.
    pub fn await_confirmation(&mut self, now: Time, token: u64) -> Result<u64, Refusal> {
        self.indexes.ask(now.after(REQUEST_TIMEOUT), ReadIndexCaller::Query { token })
    }

    /// Whether the read with this context has neither ended nor expired.
    pub fn awaits_confirmation(&self, context: u64) -> bool {
        self.indexes.contains(context)
    }

    /// The voters have confirmed that the committed state is recent enough for these reads.
    pub fn on_reads_confirmed(&mut self, cx: &mut Context, requests: &mut Requests, contexts: &[u64]) {
        if !contexts.is_empty() {
            let committed = cx.log().chain.committed().tip.index;
            contexts.iter().for_each(|context| self.indexes.ready(*context, committed));
            self.answer_read_indexes(cx, requests);
        }
    }

    /// Consensus has confirmed a read: it may be answered when entry `index` is committed here.
    pub fn on_read_ready(&mut self, cx: &mut Context, requests: &mut Requests, context: u64, index: LogIndex) {
        self.indexes.ready(context, index);
        self.answer_read_indexes(cx, requests);
    }

    /// Answers confirmed reads whose entry is committed.
    pub fn answer_read_indexes(&mut self, cx: &mut Context, requests: &mut Requests) {
        let committed = cx.log().chain.committed().record.index;
        let txid = cx.log().history.committed();
        for caller in self.indexes.take(committed) {
            match caller {
                ReadIndexCaller::Query { token } => {
                    cx.emit(Action::Answer { token, result: Ok(QueryAnswer::ReadIndex(txid)) });
                }
                ReadIndexCaller::Refused(refused) => requests.respond(refused.waiting, refused.result),
            }
        }
    }

    /// Reads entries from disk, for a lagging follower or to compare them with those of a peer.
    pub fn read_for_peer(&mut self, cx: &mut Context, from: LogIndex, to: LogIndex) -> Ticket {
        let read @ Action::ReadLedger { ticket, .. } = self.ledger.begin_for_peer(from, to) else {
            unreachable!("it begins a read")
        };
        cx.emit(read);
        ticket
    }

    /// Ends a [`Self::read_for_peer`] and returns its first entry. `None` if the ticket belongs to a client's read.
    pub fn end_for_peer(&mut self, ticket: Ticket) -> Option<LogIndex> {
        self.ledger.take_for_peer(ticket)
    }

    /// Answers the query `token` with the receipt of a committed transaction.
    pub fn read_receipt(
        &mut self,
        now: Time,
        cx: &mut Context,
        requests: &mut Requests,
        token: u64,
        txid: TxId,
        actor: ActorId,
    ) {
        let deadline = now.after(REQUEST_TIMEOUT);
        self.read_for_client(cx, requests, ClientRead { txid, actor, purpose: Purpose::Receipt { token }, deadline });
    }

    /// Answers a retry of a request that was executed as transaction `seqno`. The transaction is committed.
    pub fn read_response(&mut self, cx: &mut Context, requests: &mut Requests, waiting: Waiting, seqno: Seqno) {
        let view = cx.log().history.view(seqno).expect("known requests are in a layer or committed");
        let deadline = waiting.deadline;
        let actor = waiting.request.actor;
        // The request was executed, so a failed lookup must not claim that it was not.
        let purpose = Purpose::Retry(Box::new(waiting.into_doubt()));
        self.read_for_client(cx, requests, ClientRead { txid: TxId::new(view, seqno), actor, purpose, deadline });
    }

    fn read_for_client(&mut self, cx: &mut Context, requests: &mut Requests, read: ClientRead) {
        match self.ledger.ask(read) {
            Ok(()) => cx.emit_all(self.ledger.begin_next()),
            Err(refused) => refuse_read(cx, requests, refused.purpose, Refusal::TooManyPending),
        }
    }

    /// Has the block of a client's read opened, unless its keys are forgotten.
    #[must_use]
    pub fn on_block_read(
        &mut self,
        cx: &mut Context,
        requests: &mut Requests,
        ticket: Ticket,
        records: Result<Vec<Untrusted<LogRecord>>, ReadFailed>,
    ) -> Option<OldKeysNeeded> {
        if let Err(ReadFailed::Archived(upto)) = records
            && let Some(view) = cx.log().history.view(upto)
            && let Some(ClientRead { purpose: Purpose::Receipt { token }, .. }) = self.ledger.under_way(ticket)
        {
            let result = Ok(QueryAnswer::Archived(TxId::new(view, upto)));
            cx.emit(Action::Answer { token: *token, result });
            self.ledger.end(ticket);
            cx.emit_all(self.ledger.begin_next());
            return None;
        }
        let record = records.ok().and_then(|records| records.into_iter().next());
        match (self.ledger.under_way(ticket), record) {
            (Some(read), Some(_)) if cx.log().has_forgotten(read.txid.seqno) => {
                let needed = match self.ledger.defer(ticket) {
                    Some(refused) => {
                        refuse_read(cx, requests, refused, Refusal::TooManyPending);
                        None
                    }
                    None => Some(OldKeysNeeded),
                };
                cx.emit_all(self.ledger.begin_next());
                return needed;
            }
            (Some(read), Some(record)) => {
                let (txid, wanted) = (read.txid, read.wanted());
                let keys = BlockKeys::new(&cx.log().seals);
                cx.emit(Action::Open(Opening { ticket, txid, wanted, record, keys }));
            }
            _ => self.on_opened(cx, requests, ticket, None),
        }
        None
    }

    /// Answers a client with the data from a block, and begins the next read.
    pub fn on_opened(&mut self, cx: &mut Context, requests: &mut Requests, ticket: Ticket, found: Option<Found>) {
        match (self.ledger.end(ticket), found) {
            (Some(Purpose::Receipt { token }), Some(Found::Receipt(receipt, call))) => {
                cx.emit(Action::Answer { token, result: Ok(QueryAnswer::Receipt(receipt, call)) });
            }
            (Some(Purpose::Receipt { token }), Some(Found::Private)) => {
                cx.emit(Action::Answer { token, result: Ok(QueryAnswer::Private) });
            }
            (Some(Purpose::Retry(waiting)), Some(Found::Answer(answer))) => requests.respond(*waiting, Ok(answer)),
            (Some(purpose), _) => refuse_read(cx, requests, purpose, Refusal::LedgerUnreadable),
            (None, _) => {}
        }
        cx.emit_all(self.ledger.begin_next());
    }

    /// Repeats the reads that have waited for old keys.
    pub fn resume_deferred(&mut self, cx: &mut Context, requests: &mut Requests) {
        self.ledger.take_deferred().into_iter().for_each(|read| self.read_for_client(cx, requests, read));
    }

    /// Refuses the reads that have waited for old keys.
    pub fn refuse_deferred(&mut self, cx: &mut Context, requests: &mut Requests, refusal: Refusal) {
        self.ledger.take_deferred().into_iter().for_each(|read| refuse_read(cx, requests, read.purpose, refusal));
    }

    /// Refuses all reads that have expired at `now`.
    pub fn expire(&mut self, now: Time, cx: &mut Context, requests: &mut Requests, refusal: Refusal) {
        for purpose in self.ledger.expired(now) {
            refuse_read(cx, requests, purpose, refusal);
        }
        cx.emit_all(self.searches.expired(now).map(|token| Action::Answer { token, result: Err(refusal) }));
        for (context, caller) in self.indexes.expired(now) {
            if let Some(consensus) = cx.consensus_mut() {
                consensus.forget_read(context);
            }
            match caller {
                ReadIndexCaller::Query { token } => cx.emit(Action::Answer { token, result: Err(refusal) }),
                ReadIndexCaller::Refused(refused) => requests.respond(refused.waiting, Err(refusal)),
            }
        }
    }
}

fn refuse_read(cx: &mut Context, requests: &mut Requests, purpose: Purpose, refusal: Refusal) {
    match purpose {
        Purpose::Receipt { token } => cx.emit(Action::Answer { token, result: Err(refusal) }),
        Purpose::Retry(waiting) => requests.respond(*waiting, Err(refusal)),
    }
}
