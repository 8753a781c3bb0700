//! Event streams of governance: first missed events, then new ones, each once and in order.
//!
//! A stream is a position in the order of all events. Later events come from the log, or from the tables if the log
//! does not reach back that far. Nothing is queued per client. If a client falls behind the log, its stream ends, and
//! it can resume after its last event. That fails if the network has lost the event, because later ones then have its position.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_governance::view::{AsOf, EventPlace, missed};
use synod_governance::{Read, Tables};
use synod_transport::Permit;
use synod_types::{ActorId, Seqno, TxId, View};
use synod_worker::feed::Page;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::committed::event_log::{After, Frame, page};
use crate::committed::governance_tables::GovernanceSnapshot;
use crate::http::error::Failure;
use crate::http::head::EventId;
use crate::service::Service;

/// One event stream.
pub struct Watch {
    service: Arc<Service>,
    actor: ActorId,
    /// The event after which the client has resumed.
    resumed_after: Option<EventId>,
    /// The last event that was sent.
    at: EventPlace,
    /// Whether all missed events have been sent.
    is_live: bool,
    tables: watch::Receiver<Arc<GovernanceSnapshot>>,
    /// The last governance transaction when the stream started.
    txid: TxId,
    _permit: Permit,
}

impl Watch {
    /// Starts after a position, or with the next event if `after` is `None`.
    ///
    /// # Errors
    /// If the actor has too many streams, or the network has lost that event.
    pub fn begin(service: &Arc<Service>, actor: ActorId, after: Option<EventId>) -> Result<Self, Failure> {
        if after.is_some_and(|event| is_lost(service, event)) {
            let message = "the network has lost the event after which the stream should continue";
            let hint = "it continues from a backup or from old disks: read the events again from the position 0";
            return Err(Failure::new(409, "CursorLost", message, hint));
        }
        let permit = service.committed.governance.watchers.take(actor, 1).ok_or_else(|| {
            let message = "this actor has too many event streams at this node";
            Failure::new(429, "TooManyWatches", message, "close another event stream, or use another node")
        })?;
        let mut tables = service.committed.tables.subscribe();
        let txid = tables.borrow_and_update().txid;
        Ok(Self {
            service: Arc::clone(service),
            actor,
            resumed_after: after,
            at: after.map_or(EventPlace::end_of(txid.seqno), |event| event.place),
            is_live: false,
            tables,
            txid,
            _permit: permit,
        })
    }

    /// The last governance transaction when the stream started.
    pub const fn txid(&self) -> TxId {
        self.txid
    }

    /// Returns the next encoded events. After a silence it returns a comment with the last committed transaction,
    /// which shows the client that the connection works and how current the node is. `None` ends the stream: the
    /// client was too slow, the node stops, or it was removed. The future must not be dropped before it completes.
    pub async fn next(&mut self) -> Option<Vec<Bytes>> {
        loop {
            // Mark as seen before reading the log: later changes then wake this task.
            self.tables.borrow_and_update();
            // The client may have resumed before this node knew of the loss. Its next attempt gets the error.
            if self.resumed_after.is_some_and(|event| is_lost(&self.service, event)) {
                return None;
            }
            match self.service.committed.governance.log.after(self.at) {
                After::Frames(frames) => {
                    self.is_live = true;
                    return Some(self.give(frames));
                }
                After::Nothing => {
                    self.is_live = true;
                    let changed = tokio::select! {
                        changed = timeout(SILENCE_MAX, self.tables.changed()) => changed,
                        () = self.service.admission.serving.removed() => return None,
                    };
                    match changed {
                        Ok(changed) => changed.ok()?,
                        Err(_) => {
                            let committed = self.committed().await?;
                            return Some(vec![format!(": {committed}\n\n").into()]);
                        }
                    }
                }
                After::Older(_) if self.is_live => return None,
                After::Older(until) => {
                    let frames = self.missed(until).await?;
                    if !frames.is_empty() {
                        return Some(self.give(frames));
                    }
                    self.at = EventPlace::end_of(Seqno(until.0.saturating_sub(1)));
                }
            }
        }
    }

    /// The commit index of the current leader. `None` if this node reaches no leader: the stream then ends, so that
    /// the client does not wait for events at a partitioned node.
    async fn committed(&mut self) -> Option<TxId> {
        timeout(SILENCE_MAX, self.service.node.read_index(None)).await.ok()?.ok()
    }

    fn give(&mut self, frames: Vec<Frame>) -> Vec<Bytes> {
        if let Some(last) = frames.last() {
            self.at = last.place;
        }
        frames.into_iter().map(|frame| frame.text).collect()
    }

    /// Reconstructs the events after the current position and before a transaction from the tables, in the thread
    /// pool.
    async fn missed(&mut self, until: Seqno) -> Option<Vec<Frame>> {
        let (service, at) = (Arc::clone(&self.service), self.at);
        let job = move || find(&service, at, until);
        self.service.pools.governance.run(self.actor, (), job).await?.ok()
    }
}

/// Whether a recovery or a restart of all nodes has begun a later view than that of `event`, at its seqno or before.
fn is_lost(service: &Service, EventId { view, place }: EventId) -> bool {
    let snapshot = service.committed.tables.latest();
    let recovery = Tables(&snapshot.state).last_recovery_up_to(place.seqno).expect("the node has read these tables");
    let recovery = recovery.and_then(|seqno| service.committed.governance.txid_of(seqno));
    view != View(0) && recovery.is_some_and(|txid| txid.view > view)
}

/// Adds the events in its range to a page of the change feed. Returns whether the log lacks a part of that range.
///
/// # Errors
/// If the tables are malformed.
pub fn add_events(service: &Service, page: &mut Page) -> Read<bool> {
    let before = |seqno: Seqno| EventPlace::end_of(Seqno(seqno.0.saturating_sub(1)));
    let mut at = before(*page.range().start());
    let mut is_abridged = false;
    while at < EventPlace::end_of(*page.range().end()) {
        let frames = match service.committed.governance.log.after(at) {
            After::Nothing => break,
            After::Frames(frames) => frames,
            After::Older(until) => {
                is_abridged = true;
                let frames = find(service, at, until)?;
                at = before(until);
                frames
            }
        };
        for frame in frames {
            page.add(frame.place.seqno, GOVERNANCE, &frame.json());
            at = frame.place;
        }
    }
    Ok(is_abridged)
}

/// The kind of these events in the change feed.
pub const GOVERNANCE: &str = "governance";

fn find(service: &Service, at: EventPlace, until: Seqno) -> Read<Vec<Frame>> {
    let snapshot = service.committed.tables.latest();
    let (tables, network) = (Tables(&snapshot.state), service.committed.governance.network);
    let txid_of = |seqno| service.committed.governance.txid_of(seqno);
    let frames = missed(&snapshot.state, at, until, MISSED_AT_ONCE)?.into_iter().map(|(place, happened)| {
        // The view of an old transaction may be unknown. Clients that resume from it need only the seqno.
        let txid = txid_of(place.seqno).unwrap_or(TxId::new(View(0), place.seqno));
        let time = synod_governance::view::event_time(&happened, tables)?;
        let as_of = AsOf { network, txid, time, txid_of: &txid_of };
        Frame::of(&happened, place, (tables, tables), &as_of)
    });
    page(frames)
}

/// The interval of keep-alive comments: middleboxes and clients time out after a minute or less.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// About the number of missed events reconstructed at once: a page or two.
const MISSED_AT_ONCE: usize = 250;
