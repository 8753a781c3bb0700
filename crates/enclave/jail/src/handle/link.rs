//! Carries queries to one worker, and its answers back.
//!
//! Tasks on the first thread of the sessions read and write the pipes. So an answer for that thread wakes no other, and all queries of a burst take one
//! write.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use synod_transport::Lock;
use synod_transport::{Call, Calls, Kept};
use synod_types::{Decode, Encode, Seqno};
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe;
use tokio::runtime::Handle;
use tokio::sync::Notify;

use super::process::Process;
use super::published::Published;
use crate::pipes::{AsyncReceiver, FRAME_BYTES_MAX, append_frame, recycle, violation};
use crate::protocol::queries::Query;

pub struct Link {
    pub process: Arc<Process>,
    published: Arc<Published>,
    /// Each ends with the frame of its answer, or with `None` if the worker has ended.
    pub calls: Arc<Calls<Option<Bytes>>>,
    /// `None` once the link is closed.
    pub unsent: Lock<Option<Vec<u8>>>,
    /// See [`super::stalls`].
    pub is_stalled: AtomicBool,
    more: Notify,
}

/// Why a query has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryFailed {
    /// The worker has stalled, or it has ended and the next one is not ready. The query may be the cause, so the node does not repeat it.
    #[error("the worker of this node is restarting")]
    Unavailable,
    /// The adapter has panicked.
    #[error("the adapter failed")]
    AdapterFailed,
}

impl Link {
    pub fn new(process: Arc<Process>, published: Arc<Published>) -> Arc<Self> {
        Arc::new(Self {
            process,
            published,
            calls: Arc::default(),
            unsent: Lock::new(Some(Vec::new())),
            is_stalled: AtomicBool::new(false),
            more: Notify::new(),
        })
    }

    /// Starts the tasks that serve the pipes.
    pub fn connect(self: &Arc<Self>, runtime: &Handle, queries: OwnedFd, answers: impl IntoIterator<Item = OwnedFd>) {
        self.spawn(runtime, Arc::clone(self).write(queries));
        answers.into_iter().for_each(|answers| self.spawn(runtime, Arc::clone(self).read(answers)));
    }

    /// Runs a task whose end is the end of the link and the worker, also if the runtime drops it.
    pub fn spawn(self: &Arc<Self>, runtime: &Handle, task: impl Future<Output = io::Result<()>> + Send + 'static) {
        struct Closer(Arc<Link>);

        impl Drop for Closer {
            fn drop(&mut self) {
                self.0.close();
            }
        }

        let closer = Closer(Arc::clone(self));
        runtime.spawn(async move { closer.0.process.guard(task.await) });
    }

    /// Queues a query. `kept` is dropped when the worker has answered, even if the caller is gone by then.
    pub fn send(&self, query: &Query, kept: Kept) -> Result<Call<Option<Bytes>>, QueryFailed> {
        // A client can ask another node. The node's own queries have no other worker, and show when this one responds again.
        let is_own = matches!(query, Query::Health | Query::Companion { .. });
        if !is_own && self.is_stalled.load(Ordering::Relaxed) {
            return Err(QueryFailed::Unavailable);
        }
        let mut unsent = self.unsent.lock();
        let frames =
            unsent.as_mut().filter(|frames| frames.len() < UNSENT_BYTES_MAX).ok_or(QueryFailed::Unavailable)?;
        if frames.is_empty() {
            self.more.notify_one();
        }
        let call = self.calls.open(kept);
        append_frame(frames, |out| {
            call.token.encode(out);
            query.encode(out);
        });
        Ok(call)
    }

    pub fn is_open(&self) -> bool {
        self.unsent.lock().is_some()
    }

    pub fn close(&self) {
        if self.unsent.lock().take().is_some() {
            self.process.kill();
            self.calls.finish_all(|| None);
            self.more.notify_one();
        }
    }

    async fn write(self: Arc<Self>, pipe: OwnedFd) -> io::Result<()> {
        let mut pipe = pipe::Sender::from_owned_fd(pipe)?;
        let mut frames = Vec::new();
        loop {
            self.more.notified().await;
            match &mut *self.unsent.lock() {
                Some(unsent) => std::mem::swap(unsent, &mut frames),
                None => return Ok(()),
            }
            pipe.write_all(&frames).await?;
            recycle(&mut frames);
        }
    }

    async fn read(self: Arc<Self>, pipe: OwnedFd) -> io::Result<()> {
        let mut answers = AsyncReceiver::new(pipe)?;
        loop {
            self.deliver(answers.receive().await?)?;
        }
    }

    /// Passes an answer to its caller, who decodes the rest. Unknown tokens have no effect.
    pub fn deliver(&self, frame: Bytes) -> io::Result<()> {
        let (token, seqno) = <(u64, Seqno)>::decode(&mut synod_types::Decoder::new(&frame)).map_err(violation)?;
        // The announcement of this commit may still be in another pipe.
        self.published.advance(seqno)?;
        self.calls.finish([(token, Some(frame))]);
        Ok(())
    }
}

/// Bytes of queries that wait for the worker's pipe, above which further ones fail. The actors' quotas allow fewer, unless the worker hangs.
const UNSENT_BYTES_MAX: usize = 8 * FRAME_BYTES_MAX;
