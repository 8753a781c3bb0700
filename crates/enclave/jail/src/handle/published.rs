//! How far queries can see: the last transaction that the worker has committed.

use std::collections::VecDeque;
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use synod_transport::Lock;
use synod_types::Seqno;

use crate::pipes::violation;

/// Outlives workers, and never goes back: each new one begins with all that the node has committed.
#[derive(Default)]
pub struct Published {
    /// The last commit that the node has queued for the worker.
    committed: AtomicU64,
    published: AtomicU64,
    /// Ascending.
    deferred: Lock<VecDeque<(Seqno, Deferred)>>,
    pub listener: OnceLock<Box<dyn Fn(Seqno) + Send + Sync>>,
}

type Deferred = Box<dyn FnOnce() + Send>;

impl Published {
    #[inline]
    pub fn get(&self) -> Seqno {
        Seqno(self.published.load(Ordering::SeqCst))
    }

    pub fn committed(&self) -> Seqno {
        Seqno(self.committed.load(Ordering::SeqCst))
    }

    pub fn set_committed(&self, seqno: Seqno) {
        self.committed.store(seqno.0, Ordering::SeqCst);
    }

    /// Notes that the worker has published `seqno`.
    pub fn advance(&self, seqno: Seqno) -> io::Result<()> {
        if seqno <= self.get() {
            return Ok(());
        }
        if seqno > self.committed() {
            return Err(violation("it has published a transaction that is not committed"));
        }
        let mut deferred = self.deferred.lock();
        self.published.fetch_max(seqno.0, Ordering::SeqCst);
        while let Some((_, run)) = deferred.pop_front_if(|(needed, _)| *needed <= seqno) {
            run();
        }
        drop(deferred);
        self.notify(seqno);
        Ok(())
    }

    /// Tells the listener that queries may get new answers.
    pub fn notify(&self, published: Seqno) {
        self.listener.get().inspect(|listener| listener(published));
    }

    /// Calls `run` when all that is committed now is published.
    pub fn defer(&self, run: Deferred) {
        let mut deferred = self.deferred.lock();
        if self.get() >= self.committed() { run() } else { deferred.push_back((self.committed(), run)) }
    }
}
