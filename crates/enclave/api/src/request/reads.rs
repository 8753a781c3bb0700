//! The read path of a request: waits for a recent snapshot, then reads on this thread or in a thread pool.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use synod_kv::ReadBudget;
use synod_node::Refusal;
use synod_transport::{Pool, PoolTimer};
use synod_types::{AdapterId, TxId};
use synod_worker::Reply;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{Exchange, Failed, INLINE_BYTES_MAX, no_such_adapter, not_yet_applied, panicked, permit, unread};
use crate::committed::waits::Expired;
use crate::connection::Connection;
use crate::http::response::Response;
use crate::purpose::Purpose;
use crate::service::Service;

impl Exchange {
    /// Reads the adapter's state.
    pub(super) async fn read(&self, adapter: AdapterId, query: Bytes) -> Result<Response, Failed> {
        self.wait_for_snapshot().await?;
        if let Some(response) = self.read_now(adapter, &query)? {
            return Ok(response);
        }
        let actor = self.actor;
        // A waiting job holds no snapshot; it reads the latest one when it runs.
        let read = move |service: &Service| {
            let (latest, txid) = service.committed.snapshot();
            let frontend = service.committed.reader.frontend(adapter);
            let state = latest.state.with_budget(budget());
            (frontend.map_or_else(no_such_adapter, |it| it.read(&state, &actor, &query)), txid)
        };
        self.read_in_pool(None, read).await
    }

    /// Reads the adapter's state on this thread, unless that may take long or needs the disk.
    pub(super) fn read_now(&self, adapter: AdapterId, query: &Bytes) -> Result<Option<Response>, Failed> {
        let service = &self.connection.service;
        let frontend = service.committed.reader.frontend(adapter).ok_or(Refusal::NoSuchAdapter)?;
        if query.len() > INLINE_BYTES_MAX || frontend.takes_long(query) {
            return Ok(None);
        }
        let (latest, txid) = service.committed.snapshot();
        let read = |budget: &_| frontend.read(&latest.state.with_budget(Arc::clone(budget)), &self.actor, query);
        Ok(without_disk(read).map(|reply| Response { reply, txid: Some(txid) }))
    }

    /// Waits until this node's latest snapshot is recent enough for the client, and the connection may read.
    pub(super) async fn wait_for_snapshot(&self) -> Result<(), Failed> {
        let Connection { service, answers, .. } = &*self.connection;
        let mut at_least = self.at_least;
        if self.linearizable {
            at_least = at_least.max(Some(service.node.read_index(self.kept.clone()).await?.seqno));
        }
        if let Some(seqno) = at_least {
            service.committed.reached(seqno).await.map_err(|Expired| not_yet_applied(service))?;
        }
        answers.has_capacity(self.number).await;
        Ok(())
    }

    /// Whether the connection may start another read.
    pub(super) fn may_read(&self) -> bool {
        self.connection.answers.may_read(self.number)
    }

    /// Reads in the thread pool, or in the background if the actor has used up its allowance.
    pub(super) async fn read_in_pool(
        &self,
        committed: Option<TxId>,
        read: impl FnOnce(&Service) -> (Reply, TxId) + Send + 'static,
    ) -> Result<Response, Failed> {
        let (pools, purpose) = (&self.connection.service.pools, self.connection.purpose);
        let turn = self.turn(&self.connection.reads).await;
        if purpose == Purpose::Governance {
            return self.read_in(pools.reads(purpose), turn, committed, read).await;
        }
        let Some(permit) = pools.read_time.foreground(Instant::now(), self.actor.id) else {
            return self.read_in(&pools.background, turn, committed, read).await;
        };
        let charged = move |service: &Service| {
            let began = Instant::now();
            let response = read(service);
            permit.charge(Instant::now(), began.elapsed());
            response
        };
        self.read_in(pools.reads(purpose), turn, committed, charged).await
    }

    /// Waits for one of the connection's `turns` in a pool, at a time when this request may read.
    pub(super) async fn turn(&self, turns: &Arc<Semaphore>) -> OwnedSemaphorePermit {
        loop {
            self.connection.answers.has_capacity(self.number).await;
            let turn = permit(turns).await;
            // Requests that may not read release their turn: the client may be waiting for the response to an earlier
            // one, which needs it.
            if self.may_read() {
                return turn;
            }
        }
    }

    /// Reads in `pool`, unless the actor's unread responses use up its quota by then. `committed` is the
    /// transaction that committed the request, if it was a write.
    pub(super) async fn read_in(
        &self,
        pool: &Pool,
        turn: OwnedSemaphorePermit,
        committed: Option<TxId>,
        read: impl FnOnce(&Service) -> (Reply, TxId) + Send + 'static,
    ) -> Result<Response, Failed> {
        let (Connection { service, purpose, .. }, turn) = (&*self.connection, Arc::new(turn));
        let (shared, purpose, actor) = (Arc::clone(service), *purpose, self.actor.id);
        let job = move || (!shared.admission.backlogs(purpose).is_used_up(actor)).then(|| read(&shared));
        // The turn is held here too until the response is there. The session counts it before other requests run.
        match pool.run(actor, Arc::clone(&turn), job).await {
            Some(Some((reply, txid))) => Ok(Response { reply, txid: Some(txid) }),
            Some(None) => Err(unread(committed)),
            None => Err(panicked().into()),
        }
    }
}

/// The budget of a request that may read older entries from disk.
pub(super) fn budget() -> Arc<ReadBudget> {
    Arc::new(ReadBudget::new(READ_STEPS_MAX).with_timer(PoolTimer::start()))
}

/// Runs `read`. Returns `None` if it needs entries on disk, or padding.
pub(super) fn without_disk(read: impl FnOnce(&Arc<ReadBudget>) -> Reply) -> Option<Reply> {
    let budget = Arc::new(ReadBudget::new(INLINE_STEPS_MAX));
    Some(read(&budget)).filter(|_| !budget.is_spent())
}

/// What a request may read of history: some 3,000 pages from disk, or a million tables in memory. This takes about 0.3 s, for which
/// other actors may have to wait.
const READ_STEPS_MAX: u64 = 1_000_000;

/// What a request may read of history on the thread of the sessions: some pages in memory, but none from disk.
const INLINE_STEPS_MAX: u64 = 300;

const _: () = assert!(INLINE_STEPS_MAX < ReadBudget::PADDING_STEPS, "padded lookups run only in the pool");
