//! Queries about this node and its ledger, and the ledger reads that answer them.

use synod_types::boundary::{LogRecord, ReadFailed, Ticket};
use synod_types::{LogIndex, Seqno, Time, TxId, Untrusted};

use crate::event::opening::{Found, Opening};
use crate::event::{Action, Query, QueryAnswer, Refusal, TxStatus};
use crate::node::{Engine, Node};
use crate::reads::ledger::{ClientRead, Purpose};
use crate::reads::read_index::ReadIndexCaller;
use crate::requests::inbox::{REQUEST_TIMEOUT, Waiting};
use crate::requests::table::RequestKey;

impl Node {
    pub(crate) fn on_query(&mut self, now: Time, token: u64, query: Query) {
        let result = match query {
            Query::Status => Ok(QueryAnswer::Status(self.status())),
            // Until peers confirm the disk, only the host vouches for the committed end.
            Query::Transaction(_) | Query::TransactionAt(_) | Query::Receipt(..) if !self.is_running() => {
                Err(if self.membership.removed { Refusal::NodeRemoved } else { Refusal::Starting })
            }
            Query::TransactionAt(seqno) => {
                let view = self.log.history.view(seqno).ok_or(Refusal::NotCommitted);
                view.map(|view| QueryAnswer::TransactionAt(TxId::new(view, seqno)))
            }
            Query::Transaction(txid) => Ok(QueryAnswer::Transaction(self.log.transaction_status(txid))),
            Query::Receipt(txid, _) if self.log.transaction_status(txid) != TxStatus::Committed => {
                Err(Refusal::NotCommitted)
            }
            Query::Receipt(txid, actor) => {
                let (purpose, deadline) = (Purpose::Receipt { token }, now.after(REQUEST_TIMEOUT));
                return self.read_for_client(ClientRead { txid, actor, purpose, deadline });
            }
            Query::ReadIndex => match self.begin_read_index(now, token) {
                Ok(()) => return,
                Err(refusal) => Err(refusal),
            },
        };
        self.actions.push_back(Action::Answer { token, result });
    }

    fn begin_read_index(&mut self, now: Time, token: u64) -> Result<(), Refusal> {
        if self.membership.removed {
            return Err(Refusal::NodeRemoved);
        }
        let Engine::Running(consensus) = &mut self.engine else { return Err(Refusal::Starting) };
        let context = self.reads.indexes.ask(now.after(REQUEST_TIMEOUT), ReadIndexCaller::Query { token })?;
        if consensus.read_index(context).is_err() {
            self.reads.indexes.forget(context);
            return Err(Refusal::TooManyPending);
        }
        Ok(())
    }

    const fn is_running(&self) -> bool {
        matches!(self.engine, Engine::Running(_))
    }

    /// Consensus has confirmed a read: it may be answered when entry `index` is committed here.
    pub(crate) fn on_read_ready(&mut self, context: u64, index: LogIndex) {
        self.reads.indexes.ready(context, index);
        self.answer_read_indexes();
    }

    /// Answers confirmed reads whose entry is committed.
    pub(crate) fn answer_read_indexes(&mut self) {
        let committed = self.log.chain.committed().record.index;
        let txid = self.log.history.committed();
        for caller in self.reads.indexes.take(committed) {
            match caller {
                ReadIndexCaller::Query { token } => {
                    self.actions.push_back(Action::Answer { token, result: Ok(QueryAnswer::ReadIndex(txid)) });
                }
                ReadIndexCaller::Refused(refused) => self.requests.respond(refused.waiting, refused.result),
            }
        }
    }

    /// The engine needs entries from disk for a lagging follower.
    pub(crate) fn read_for_peer(&mut self, from: LogIndex, to: LogIndex) {
        let read = self.reads.ledger.begin_for_peer(from, to);
        self.actions.push_back(read);
    }

    /// Answers a retry of a request that was executed as transaction `seqno`. The transaction is committed or in a
    /// layer.
    pub(crate) fn replay_response(&mut self, waiting: Waiting, key: RequestKey, seqno: Seqno) {
        if let Some(done) = self.leader.layers.find_mut(key, seqno) {
            return done.waiting.push(waiting);
        }
        let view = self.log.history.view(seqno).expect("known requests are in a layer or committed");
        let deadline = waiting.deadline;
        let actor = waiting.request.actor;
        // The request was executed, so a failed lookup must not claim that it was not.
        let purpose = Purpose::Retry(Box::new(waiting.into_doubt()));
        self.read_for_client(ClientRead { txid: TxId::new(view, seqno), actor, purpose, deadline });
    }

    pub(crate) fn read_for_client(&mut self, read: ClientRead) {
        match self.reads.ledger.ask(read) {
            Ok(()) => self.actions.extend(self.reads.ledger.begin_next()),
            Err(refused) => self.refuse_read(refused.purpose, Refusal::TooManyPending),
        }
    }

    pub(crate) fn refuse_read(&mut self, purpose: Purpose, refusal: Refusal) {
        match purpose {
            Purpose::Receipt { token } => self.actions.push_back(Action::Answer { token, result: Err(refusal) }),
            Purpose::Retry(waiting) => self.requests.respond(*waiting, Err(refusal)),
        }
    }

    /// Refuses all reads that have expired at `now`.
    pub(crate) fn expire_reads(&mut self, now: Time, refusal: Refusal) {
        for purpose in self.reads.ledger.expired(now) {
            self.refuse_read(purpose, refusal);
        }
        for (context, caller) in self.reads.indexes.expired(now) {
            if let Engine::Running(consensus) = &mut self.engine {
                consensus.forget_read(context);
            }
            match caller {
                ReadIndexCaller::Query { token } => {
                    self.actions.push_back(Action::Answer { token, result: Err(refusal) })
                }
                ReadIndexCaller::Refused(refused) => self.requests.respond(refused.waiting, Err(refusal)),
            }
        }
    }

    pub(crate) fn on_ledger_read(
        &mut self,
        now: Time,
        ticket: Ticket,
        records: Result<Vec<Untrusted<LogRecord>>, ReadFailed>,
    ) {
        if let Some(from) = self.reads.ledger.take_for_peer(ticket) {
            let records = records.unwrap_or_default();
            if self.accountability.headers.reading == Some(ticket) {
                return self.accountability.headers.on_read(from, records.into_iter().next());
            }
            return self.on_peer_records(from, records);
        }
        if let Err(ReadFailed::Archived(upto)) = records
            && let Some(view) = self.log.history.view(upto)
            && let Some(ClientRead { purpose: Purpose::Receipt { token }, .. }) = self.reads.ledger.under_way(ticket)
        {
            let result = Ok(QueryAnswer::Archived(TxId::new(view, upto)));
            self.actions.push_back(Action::Answer { token: *token, result });
            self.reads.ledger.end(ticket);
            self.actions.extend(self.reads.ledger.begin_next());
            return;
        }
        let record = records.ok().and_then(|records| records.into_iter().next());
        match (self.reads.ledger.under_way(ticket), record) {
            (Some(read), Some(_)) if self.has_forgotten(read.txid.seqno) => {
                match self.reads.ledger.defer(ticket) {
                    Some(refused) => self.refuse_read(refused, Refusal::TooManyPending),
                    None => self.need_old_keys(now),
                }
                self.actions.extend(self.reads.ledger.begin_next());
            }
            (Some(read), Some(record)) => {
                let (txid, wanted) = (read.txid, read.wanted());
                let keys = self.log.seals.block_keys();
                self.actions.push_back(Action::Open(Opening { ticket, txid, wanted, record, keys }));
            }
            _ => self.on_opened(ticket, None),
        }
    }

    /// Answers a client with the data from a block, and begins the next read.
    pub(crate) fn on_opened(&mut self, ticket: Ticket, found: Option<Found>) {
        match (self.reads.ledger.end(ticket), found) {
            (Some(Purpose::Receipt { token }), Some(Found::Receipt(receipt))) => {
                self.actions.push_back(Action::Answer { token, result: Ok(QueryAnswer::Receipt(receipt)) });
            }
            (Some(Purpose::Receipt { token }), Some(Found::Private)) => {
                self.actions.push_back(Action::Answer { token, result: Ok(QueryAnswer::Private) });
            }
            (Some(Purpose::Retry(waiting)), Some(Found::Answer(answer))) => self.requests.respond(*waiting, Ok(answer)),
            (Some(purpose), _) => self.refuse_read(purpose, Refusal::LedgerUnreadable),
            (None, _) => {}
        }
        self.actions.extend(self.reads.ledger.begin_next());
    }

    /// Passes records for a lagging follower to the engine, up to the first one that is not authentic: the follower
    /// would reject it, and the engine would send it again and again.
    fn on_peer_records(&mut self, from: LogIndex, records: Vec<Untrusted<LogRecord>>) {
        let Engine::Running(consensus) = &mut self.engine else { return };
        let mut sound = Vec::with_capacity(records.len());
        for (index, record) in (from.0..).map(LogIndex).zip(records) {
            let opens_view = consensus.view_at(LogIndex(index.0 - 1)) != consensus.view_at(index);
            let check = |record: LogRecord| {
                let is_ours = record.index == index && Some(record.view) == consensus.view_at(index);
                let change = consensus.change_at(index);
                if is_ours && self.log.seals.is_authentic(&record, opens_view, change) { Ok(record) } else { Err(()) }
            };
            let Ok(record) = record.check(check) else { break };
            sound.push(record);
        }
        // If no record is authentic, the engine asks again later. It rejects records that it did not ask for.
        let _ = consensus.records_read(from, &sound);
    }
}
