//! A handle without pipes, for tests that act as the node. Quick queries are answered before their call returns.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use synod_types::{ActorId, Decode, Seqno};
use synod_worker::{AdapterKit, Reader};

use super::WorkerHandle;
use super::link::Link;
use crate::worker::dispatcher::{AnswerPipe, Dispatcher};

impl WorkerHandle {
    /// Answers queries from `reader`, with the worker's own dispatcher and pools.
    ///
    /// # Errors
    /// If a thread cannot be started.
    pub fn direct(reader: Reader, kits: &[AdapterKit]) -> io::Result<Self> {
        let handle = Self::new(kits.iter().map(|kit| kit.name.to_owned()).collect(), |_, _| ());
        let link = Link::new(Arc::default(), Arc::clone(&handle.0.published));
        let answers = std::array::from_fn(|_| AnswerPipe::new(Delivery(Arc::clone(&link))));
        let dispatcher = Dispatcher::start(reader, &synod_companion::BUILT_IN, None, answers, 2)?;
        handle.0.direct.get_or_init(|| dispatcher);
        handle.0.published.set_committed(Seqno(u64::MAX));
        *handle.0.link.lock() = link;
        Ok(handle)
    }

    /// Announces that the reader has the transactions up to `seqno`.
    pub fn publish(&self, seqno: Seqno) {
        self.0.published.advance(seqno).expect("everything counts as committed");
    }

    /// Sends the further reads of `actor` to the background.
    pub fn use_up_allowance(&self, actor: ActorId) {
        let hour = Duration::from_hours(1);
        let permit = self.0.direct.get().and_then(|direct| direct.read_time.foreground(Instant::now() + hour, actor));
        permit.expect("an hour repays any read of a test").charge(Instant::now(), hour);
    }

    pub(super) fn dispatch_directly(&self, link: &Link) {
        let Some(dispatcher) = self.0.direct.get() else { return };
        let unsent = link.unsent.lock().as_mut().map(std::mem::take).unwrap_or_default();
        for frame in frames(unsent.into()) {
            let (token, query) = Decode::from_shared(&frame).expect("this process has encoded it");
            dispatcher.dispatch(token, query);
        }
        dispatcher.flush();
    }
}

struct Delivery(Arc<Link>);

impl Write for Delivery {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        frames(Bytes::copy_from_slice(bytes)).try_for_each(|frame| self.0.deliver(frame))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn frames(mut bytes: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || bytes.try_get_u32_le().ok().map(|size| bytes.split_to(size as usize)))
}
