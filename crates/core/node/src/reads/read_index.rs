//! Requests that wait until consensus confirms the leader: linearizable reads, and refusals of this leader.

use std::collections::BTreeMap;

use synod_types::{LogIndex, Time};

use crate::reads::refused::RefusedRequest;
use crate::types::Refusal;

/// All requests that wait for a read index.
#[derive(Debug, Default)]
pub struct ReadIndexQueue {
    /// By the context of the read in the engine.
    waiting: BTreeMap<u64, PendingRead>,
    last_context: u64,
    /// The number of linearizable reads among them.
    queries: usize,
}

/// A request that waits for a read index.
#[derive(Debug)]
struct PendingRead {
    caller: ReadIndexCaller,
    deadline: Time,
    /// The entry that must be committed here, once the engine has confirmed the read.
    wanted: Option<LogIndex>,
}

/// The request behind a read index.
#[derive(Debug)]
pub enum ReadIndexCaller {
    /// A linearizable read of a client.
    Query {
        /// The query's token.
        token: u64,
    },
    /// A request that this leader refuses. See [`crate::reads::refused`].
    Refused(Box<RefusedRequest>),
}

impl ReadIndexCaller {
    /// The entry that must be committed in addition to the read index.
    fn judged_at(&self) -> LogIndex {
        match self {
            Self::Query { .. } => LogIndex(0),
            Self::Refused(refused) => refused.judged_at,
        }
    }
}

/// The most linearizable reads that wait at once: each round trip to the leader confirms all earlier ones.
const READ_INDEXES_MAX: usize = 1_024;

impl ReadIndexQueue {
    /// Adds a request that waits until `deadline`. Returns the context of its read.
    ///
    /// # Errors
    /// If too many clients are waiting.
    pub fn ask(&mut self, deadline: Time, caller: ReadIndexCaller) -> Result<u64, Refusal> {
        if matches!(caller, ReadIndexCaller::Query { .. }) {
            if self.queries >= READ_INDEXES_MAX {
                return Err(Refusal::TooManyPending);
            }
            self.queries += 1;
        }
        self.last_context += 1;
        self.waiting.insert(self.last_context, PendingRead { caller, deadline, wanted: None });
        Ok(self.last_context)
    }

    /// Removes a request whose read was not accepted by the engine.
    pub fn forget(&mut self, context: u64) -> Option<ReadIndexCaller> {
        self.waiting.remove(&context).map(|read| self.out(read))
    }

    /// The engine has confirmed a read. Expired reads are ignored.
    pub fn ready(&mut self, context: u64, index: LogIndex) {
        if let Some(read) = self.waiting.get_mut(&context) {
            read.wanted = Some(index.max(read.caller.judged_at()));
        }
    }

    /// Removes and returns the requests that can be answered when `committed` is the last committed entry.
    pub fn take(&mut self, committed: LogIndex) -> Vec<ReadIndexCaller> {
        let is_ready = |read: &PendingRead| read.wanted.is_some_and(|index| index <= committed);
        self.take_callers(is_ready).into_iter().map(|(_, caller)| caller).collect()
    }

    /// Removes and returns the expired requests with their contexts.
    pub fn expired(&mut self, now: Time) -> Vec<(u64, ReadIndexCaller)> {
        self.take_callers(|read| read.deadline <= now)
    }

    /// Removes and returns the unsent refusals of this leader with their contexts.
    pub fn take_refused(&mut self) -> Vec<(u64, ReadIndexCaller)> {
        if self.waiting.len() == self.queries {
            return Vec::new();
        }
        self.take_callers(|read| matches!(read.caller, ReadIndexCaller::Refused(_)))
    }

    fn take_callers(&mut self, which: impl Fn(&PendingRead) -> bool) -> Vec<(u64, ReadIndexCaller)> {
        let taken: Vec<_> = self.waiting.extract_if(.., |_, read| which(read)).collect();
        taken.into_iter().map(|(context, read)| (context, self.out(read))).collect()
    }

    fn out(&mut self, read: PendingRead) -> ReadIndexCaller {
        self.queries -= usize::from(matches!(read.caller, ReadIndexCaller::Query { .. }));
        read.caller
    }

    /// Whether the request with this context is waiting.
    pub fn contains(&self, context: u64) -> bool {
        self.waiting.contains_key(&context)
    }

    /// Whether no request is waiting.
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tokens(callers: impl IntoIterator<Item = ReadIndexCaller>) -> Vec<u64> {
        let token =
            |caller| if let ReadIndexCaller::Query { token } = caller { token } else { panic!("a client asked") };
        callers.into_iter().map(token).collect()
    }

    #[test]
    fn expired_reads_ignore_late_confirmations() {
        let mut reads = ReadIndexQueue::default();
        let first = reads.ask(Time(1), ReadIndexCaller::Query { token: 7 }).unwrap();
        let second = reads.ask(Time(2), ReadIndexCaller::Query { token: 8 }).unwrap();
        let expired = reads.expired(Time(1));
        assert_eq!((expired[0].0, tokens(expired.into_iter().map(|(_, caller)| caller))), (first, vec![7]));
        reads.ready(first, LogIndex(3));
        reads.ready(second, LogIndex(4));
        assert_eq!(tokens(reads.take(LogIndex(3))), [0; 0]);
        assert_eq!(tokens(reads.take(LogIndex(4))), [8]);
        assert!(reads.is_idle());
    }

    #[test]
    fn clients_that_wait_to_read_are_bounded() {
        let mut reads = ReadIndexQueue::default();
        let ask = |reads: &mut ReadIndexQueue| reads.ask(Time(1), ReadIndexCaller::Query { token: 7 });
        let contexts: Vec<_> = (0..READ_INDEXES_MAX).map(|_| ask(&mut reads).unwrap()).collect();
        assert_eq!(ask(&mut reads), Err(Refusal::TooManyPending));
        assert!(reads.forget(contexts[0]).is_some());
        assert!(ask(&mut reads).is_ok());
        assert!(reads.take_refused().is_empty());
    }
}
