//! Sends commands to the worker without ever blocking the manager.
//!
//! The manager writes to the pipe itself, which saves a switch between threads. What does not fit waits for a thread that may block.

use std::collections::VecDeque;
use std::io::{self, PipeWriter, Write};
use std::sync::{Arc, Condvar, PoisonError};

use rustix::event::{PollFd, PollFlags, poll};
use synod_transport::Lock;

/// The commands for one worker. They may collect before it exists.
#[derive(Default)]
pub struct Outlet {
    queue: Lock<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    pipe: Option<Arc<PipeWriter>>,
    waiting: VecDeque<Vec<u8>>,
    /// Includes what the thread is writing.
    bytes: usize,
    is_closed: bool,
}

impl Outlet {
    pub fn send(&self, mut frames: &[u8]) {
        let mut queue = self.queue.lock();
        if let Some(mut pipe) = queue.pipe.as_deref().filter(|_| queue.bytes == 0) {
            // The thread meets a lasting error again.
            frames = &frames[pipe.write(frames).unwrap_or(0)..];
        }
        if !frames.is_empty() && !queue.is_closed {
            queue.bytes += frames.len();
            queue.waiting.push_back(frames.to_vec());
            self.changed.notify_one();
        }
    }

    /// The bytes that are not yet in the pipe.
    pub fn backlog(&self) -> usize {
        self.queue.lock().bytes
    }

    /// Writes to `pipe` until [`Self::close`].
    pub fn run(&self, pipe: PipeWriter) -> io::Result<()> {
        rustix::io::ioctl_fionbio(&pipe, true)?;
        let pipe = Arc::new(pipe);
        let mut queue = self.queue.lock();
        queue.pipe = (!queue.is_closed).then(|| Arc::clone(&pipe));
        loop {
            let is_idle = |queue: &mut Queue| queue.waiting.is_empty() && !queue.is_closed;
            queue = self.changed.wait_while(queue, is_idle).unwrap_or_else(PoisonError::into_inner);
            let Some(frames) = queue.waiting.pop_front() else { return Ok(()) };
            drop(queue);
            write_all(&pipe, &frames)?;
            queue = self.queue.lock();
            queue.bytes -= frames.len();
        }
    }

    pub fn close(&self) {
        let mut queue = self.queue.lock();
        *queue = Queue { is_closed: true, bytes: queue.bytes, ..Queue::default() };
        self.changed.notify_one();
    }
}

fn write_all(mut pipe: &PipeWriter, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(pipe, PollFlags::OUT)], None))?;
        match pipe.write(bytes) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            written => bytes = &bytes[written?..],
        }
    }
    Ok(())
}
