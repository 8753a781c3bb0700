//! Notices that the network has lost transactions: after a recovery, or when all nodes have started from old disks.
//!
//! Block numbers are then used again, so a filter or a subscription that continued after its last block would skip events. Each
//! response names the last transaction that it reflects. The network skips views after a possible loss, so one view never spans a
//! loss. When the view changes, the gateway asks whether the last transaction that it has seen is still committed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use synod_client::{Client, Outcome};
use synod_types::TxId;
use tokio::sync::Mutex;

/// What the gateway has seen of the ledger. Shared by cloning.
#[derive(Clone, Default)]
pub(crate) struct Losses {
    /// Locked during a question to the nodes, so that no response overtakes its answer.
    last_seen: Arc<Mutex<Option<TxId>>>,
    count: Arc<AtomicU64>,
}

/// Tells whether the network has lost transactions since its creation.
#[derive(Clone, Default)]
pub(crate) struct LossWatch {
    count: Arc<AtomicU64>,
    count_at_start: u64,
}

/// The nodes have not said whether the ledger continues the one that the gateway has seen.
#[derive(Debug, thiserror::Error)]
#[error("the nodes have not confirmed yet that transaction {0} is still committed: try again")]
pub(crate) struct Unconfirmed(TxId);

impl Losses {
    /// Notes the transaction of a response. Call it before the response is used.
    ///
    /// # Errors
    /// If the response must not be used.
    pub(crate) async fn observe(&self, client: &Client, txid: TxId) -> Result<(), Unconfirmed> {
        let mut last_seen = self.last_seen.lock().await;
        let last = last_seen.unwrap_or(txid);
        let outcome = if last.view == txid.view { Ok(Outcome::Committed) } else { client.current_outcome(last).await };
        match outcome {
            Ok(Outcome::Committed) => *last_seen = Some(last.max(txid)),
            Ok(Outcome::Invalid) => {
                *last_seen = Some(txid);
                self.count.fetch_add(1, Ordering::SeqCst);
                eprintln!("warning: the network has lost transaction {last}; ending all filters and subscriptions");
            }
            Ok(_) | Err(_) => return Err(Unconfirmed(last)),
        }
        Ok(())
    }

    /// Begins to watch for the next loss.
    pub(crate) fn watch(&self) -> LossWatch {
        LossWatch { count: Arc::clone(&self.count), count_at_start: self.count.load(Ordering::SeqCst) }
    }
}

impl LossWatch {
    /// Whether a response has shown a loss.
    pub(crate) fn has_seen_loss(&self) -> bool {
        self.count.load(Ordering::SeqCst) != self.count_at_start
    }
}
