//! Measures the stages of writes, for the histograms.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_api::{Histogram, Service};
use synod_node::{Probe, Stage};
use synod_types::boundary::{Append, Ticket};
use synod_types::{AdapterId, LogIndex, Seqno};

/// Start times for the histograms.
#[derive(Debug, Default)]
pub struct Timings {
    /// Requests that wait for execution: their arrival times and numbers of calls.
    waiting: VecDeque<(Instant, u64)>,
    /// The total number of these calls.
    waiting_calls: u64,
    /// When each unfinished block was sent to the worker.
    executing: VecDeque<Instant>,
    /// When each unsynced append was sent to the disk.
    pub syncing: VecDeque<(Ticket, Instant)>,
    /// Uncommitted blocks of this leader: the last transaction, and when the block was sent.
    pub replicating: VecDeque<(Seqno, Instant)>,
    /// Blocks of this leader that a node still lacks, and when they were sent.
    pub replicating_to_all: VecDeque<(LogIndex, Instant)>,
}

impl Timings {
    pub fn arrived(&mut self, requests: &[synod_node::ClientRequest]) {
        // The node executes governance requests itself.
        let executed = requests.iter().filter(|request| request.adapter != AdapterId::GOVERNANCE);
        let calls = executed.map(|request| request.calls.len() as u64).sum();
        if calls > 0 {
            self.waiting.push_back((Instant::now(), calls));
            self.waiting_calls += calls;
        }
    }

    /// Requests are executed in order of arrival, so the oldest calls start first. Forwarded requests are not
    /// counted: if there are many, the measured wait is too short.
    pub fn executing(&mut self, calls: usize, mut observe: impl FnMut(Duration, u64)) {
        let now = Instant::now();
        let mut left = calls as u64;
        while left > 0
            && let Some((since, waiting)) = self.waiting.front_mut()
        {
            let begun = left.min(*waiting);
            observe(now.duration_since(*since), begun);
            left -= begun;
            self.waiting_calls -= begun;
            *waiting -= begun;
            if *waiting == 0 {
                self.waiting.pop_front();
            }
        }
        self.executing.push_back(now);
    }

    /// Drops the youngest entries above `calls`: those requests were refused on arrival.
    pub fn keep_waiting(&mut self, calls: u64) {
        while self.waiting_calls > calls
            && let Some((_, last)) = self.waiting.back_mut()
        {
            let gone = (self.waiting_calls - calls).min(*last);
            self.waiting_calls -= gone;
            *last -= gone;
            if *last == 0 {
                self.waiting.pop_back();
            }
        }
    }

    pub fn executed(&mut self, observe: impl FnOnce(Duration)) {
        if let Some(since) = self.executing.pop_front() {
            observe(since.elapsed());
        }
    }

    pub fn appended(&mut self, append: &Append, is_leader: bool) {
        let now = Instant::now();
        self.syncing.push_back((append.ticket, now));
        if append.truncate_from.is_some() {
            self.replicating.clear();
        }
        let blocks = append.records.iter().filter(|record| is_leader && record.count > 0);
        let free = BLOCKS_TIMED_MAX - self.replicating_to_all.len();
        self.replicating_to_all.extend(blocks.clone().take(free).map(|block| (block.index, now)));
        self.replicating.extend(blocks.map(|block| (Seqno(block.first_seqno.0 + u64::from(block.count) - 1), now)));
    }
}

/// Removes the entries up to `upto`, and records the time since each has begun.
pub fn observe_ended<K: Ord>(begun: &mut VecDeque<(K, Instant)>, upto: K, histogram: &Histogram) {
    while let Some((_, since)) = begun.pop_front_if(|(key, _)| *key <= upto) {
        histogram.observe(since.elapsed());
    }
}

/// The blocks whose replication to all nodes is timed at once. While a node is down, later ones are not timed.
const BLOCKS_TIMED_MAX: usize = 1_024;

/// Measures how long sealing and signing take.
pub struct BlockProbe {
    pub service: Arc<Service>,
    pub last: Instant,
}

impl Probe for BlockProbe {
    fn passed(&mut self, stage: Stage) {
        let now = Instant::now();
        let took = now.duration_since(self.last);
        match stage {
            Stage::Executed => {}
            Stage::Sealed => self.service.telemetry.metrics.seal.observe(took),
            Stage::Signed => self.service.telemetry.metrics.sign.observe(took),
        }
        self.last = now;
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_node::{ClientRequest, SessionValidity};
    use synod_types::{ActorId, RequestId};

    use super::*;

    fn requests(adapter: AdapterId, count: usize) -> Vec<ClientRequest> {
        let request = ClientRequest {
            token: 1,
            connection: 0,
            actor: ActorId::default(),
            validity: SessionValidity::default(),
            request_id: RequestId::default(),
            adapter,
            calls: vec![Bytes::new()],
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        };
        vec![request; count]
    }

    #[test]
    fn refused_and_governance_requests_do_not_count_as_waiting() {
        let mut timings = Timings::default();
        timings.arrived(&requests(AdapterId::GOVERNANCE, 3));
        timings.arrived(&requests(AdapterId(0), 2));
        timings.arrived(&requests(AdapterId(0), 5));
        timings.keep_waiting(3);
        assert_eq!(timings.waiting.iter().map(|(_, calls)| *calls).collect::<Vec<_>>(), [2, 1]);
        let mut observed = 0;
        timings.executing(3, |_, calls| observed += calls);
        assert_eq!((observed, timings.waiting.len(), timings.waiting_calls), (3, 0, 0));
        timings.arrived(&requests(AdapterId(0), 1));
        timings.keep_waiting(0);
        assert_eq!((timings.waiting.len(), timings.waiting_calls), (0, 0));
    }
}
