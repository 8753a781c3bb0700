//! What the governance API keeps of committed transactions, beside the tables.

use std::sync::Arc;

use synod_governance::Tables;
use synod_governance::view::{AsOf, EventPlace};
use synod_kv::State;
use synod_node::GovernanceCommitted;
use synod_transport::Quota;
use synod_types::{Digest, Seqno, TxId};

use crate::committed::event_log::{Frame, Log};
use crate::committed::views::Views;

/// State of the governance API in addition to the tables. Shared between threads.
#[derive(Debug)]
pub struct GovernanceApi {
    /// The id of the network.
    pub(crate) network: Digest,
    /// The latest events.
    pub log: Log,
    /// The event streams.
    pub(crate) watchers: Arc<Quota>,
    /// The views of governance transactions. Each committed one is recorded in order, at least once.
    pub(crate) views: Views,
}

impl GovernanceApi {
    /// Creates the state for a network, with an event log of `log_bytes_max` bytes.
    pub fn new(network: Digest, log_bytes_max: usize) -> Self {
        let log = Log::new(log_bytes_max);
        let watchers = Quota::new(usize::MAX, WATCHES_OF_ACTOR_MAX);
        Self { network, log, watchers, views: Views::complete() }
    }

    /// Records the events of a committed governance transaction that changed the tables `before`. Called for each in
    /// order, before its tables are published.
    ///
    /// # Panics
    /// If the tables are malformed. The node validates them before it applies them.
    pub(crate) fn happened(&self, before: &State, governed: &GovernanceCommitted) {
        let GovernanceCommitted { txid, time, state, events, .. } = governed;
        self.views.committed(*txid);
        let txid_of = |seqno| self.txid_of(seqno);
        let as_of = AsOf { network: self.network, txid: *txid, time: *time, txid_of: &txid_of };
        let tables = (Tables(before), Tables(state));
        let frames = (1..).zip(events).map(|(place, event)| {
            Frame::of(event, EventPlace { seqno: txid.seqno, place }, tables, &as_of)
                .expect("the node has read these tables")
        });
        self.log.push(frames.collect());
    }

    /// The transaction id of a committed governance transaction, if its view is known.
    pub(crate) fn txid_of(&self, seqno: Seqno) -> Option<TxId> {
        self.views.txid(seqno)
    }
}

/// Event streams of one actor at one node: some people and their tools, with several connections each.
pub const WATCHES_OF_ACTOR_MAX: usize = 64;
