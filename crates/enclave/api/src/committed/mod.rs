//! The committed state, as client sessions see it. The manager and the worker publish it; sessions read it and wait for it.

pub mod actors;
pub mod confirmation;
pub mod event_log;
pub mod governance;
pub mod governance_tables;
pub mod views;
pub mod waits;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use synod_crypto::EncryptionKey;
use synod_jail::WorkerHandle;
use synod_ledger::SignerHistory;
use synod_transport::{Calendar, Lock};
use synod_types::{Seqno, Time, TxId, View};
use tokio::sync::watch;

use crate::committed::actors::Actors;
use crate::committed::confirmation::Confirmation;
use crate::committed::governance::GovernanceApi;
use crate::committed::governance_tables::GovernanceTables;
use crate::committed::views::{VIEWS_MAX, Views};
use crate::committed::waits::{Expired, Waits};

/// What the network has committed, as far as this node has applied it. Shared between threads.
pub struct CommittedState {
    /// The adapters and their state.
    pub worker: WorkerHandle,
    /// The actors that may send requests.
    pub(crate) actors: Actors,
    /// The governance tables.
    pub(crate) tables: GovernanceTables,
    /// The time for checking certificates.
    pub calendar: Calendar,
    /// The service certificates for clients, in PEM: the current one, and its endorsements by earlier keys.
    pub certificates: Arc<Lock<String>>,
    /// Shows which receipts carry a certificate.
    pub signers: Lock<SignerHistory>,
    /// The key for new credentials of sources; `None` without hybrid keys.
    pub credential_key: Lock<Option<EncryptionKey>>,
    /// Governance events and the transaction ids of governance transactions.
    pub governance: GovernanceApi,
    /// Requests that wait for a snapshot.
    pub(crate) waits: Arc<Waits>,
    /// When the latest snapshot was last known to be current.
    pub(crate) confirmation: Confirmation,
    /// The views of committed transactions, updated for every block before its snapshot is published.
    pub views: Views,
    /// The last transaction whose response has not waited for its snapshot.
    promised: AtomicU64,
    /// Wakes the companions.
    pub(crate) changes: watch::Sender<()>,
}

impl CommittedState {
    /// Creates the state before the first transaction.
    pub fn new(worker: WorkerHandle, calendar: Calendar, governance: GovernanceApi) -> Self {
        let waits = Arc::<Waits>::default();
        let waiting = Arc::clone(&waits);
        let changes = watch::Sender::new(());
        let watchers = changes.clone();
        worker.on_published(move |seqno| {
            watchers.send_replace(());
            if waiting.any_reached(seqno) {
                waiting.publish(seqno);
            }
        });
        Self {
            worker,
            actors: Actors::default(),
            tables: GovernanceTables::default(),
            calendar,
            certificates: Arc::default(),
            signers: Lock::default(),
            credential_key: Lock::default(),
            governance,
            waits,
            confirmation: Confirmation::default(),
            views: Views::new(VIEWS_MAX),
            promised: AtomicU64::new(0),
            changes,
        }
    }

    /// Records a committed block: its last transaction and its time. Called before the block's snapshot is published.
    pub fn record_block(&self, txid: TxId, time: Time) {
        self.views.committed(txid);
        self.calendar.note(time);
    }

    /// The id of the last transaction that reads see.
    pub(crate) fn latest(&self) -> TxId {
        self.txid(self.latest_seqno())
    }

    /// The id of a transaction that was published a moment ago.
    pub(crate) fn txid(&self, seqno: Seqno) -> TxId {
        self.views.txid(seqno).unwrap_or(TxId::new(View(0), seqno))
    }

    /// The last transaction in the latest committed snapshot.
    pub(crate) fn latest_seqno(&self) -> Seqno {
        self.worker.published()
    }

    /// Completes when `seqno` is published.
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn reached(&self, seqno: Seqno) -> Result<(), Expired> {
        // The manager may hold back a commit, unless it sees a wait. This closure runs again after the wait has become visible.
        let flush_and_look = || {
            if self.latest_seqno() < seqno {
                self.worker.flush();
            }
            self.latest_seqno()
        };
        self.waits.reached(seqno, flush_and_look).await
    }

    /// Whether a request waits for the publication of a transaction up to `seqno`.
    pub fn is_awaited(&self, seqno: Seqno) -> bool {
        self.waits.any_reached(seqno)
    }

    /// Lets responses name the committed transaction `seqno` before it is published. Later reads wait for it instead.
    pub fn promise(&self, seqno: Seqno) {
        self.promised.store(seqno.0, Ordering::SeqCst);
    }

    /// The promised transaction, unless it is published.
    pub(crate) fn open_promise(&self) -> Option<Seqno> {
        Some(Seqno(self.promised.load(Ordering::SeqCst))).filter(|seqno| *seqno > self.latest_seqno())
    }

    /// Completes when queries see all writes that this node has answered.
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn promise_kept(&self) -> Result<(), Expired> {
        self.reached(Seqno(self.promised.load(Ordering::SeqCst))).await
    }

    /// Watches for commits that queries or the governance tables show.
    pub fn watch_changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }
}
