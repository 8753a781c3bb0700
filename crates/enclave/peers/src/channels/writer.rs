//! The sending half of a connection to a peer, which two threads share.
//!
//! The manager writes short messages itself, which saves a wake-up. The connection's task writes the others, because encrypting a
//! large block for each follower would hold up the next one. It also sends signs of life while the manager is busy,
//! as long as the socket takes them at once.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf, BytesMut};
use synod_link::Sender;
use synod_transport::Lock;
use synod_types::Time;
use tokio::io::AsyncWrite;
use tokio::time::timeout_at;

use super::{Connection, Link};

pub(super) struct Writer {
    io: Pin<Box<dyn AsyncWrite + Send>>,
    connection: Connection,
    frames: BytesMut,
    /// Whether the last frames have not reached the host yet. Only the task continues with them.
    is_writing: bool,
}

enum Step {
    Wrote,
    /// There is nothing to write before this time, unless a message or a pong comes.
    Idle(Time),
}

impl Writer {
    pub fn new(io: impl AsyncWrite + Send + 'static, connection: Connection) -> Self {
        Self { io: Box::pin(io), connection, frames: BytesMut::new(), is_writing: false }
    }

    /// Writes the next frames without waiting. Returns whether nothing is left for the task.
    pub fn write_now(&mut self, link: &Link) -> bool {
        if self.is_writing {
            return false;
        }
        let cx = &mut Context::from_waker(Waker::noop());
        // The task meets a lasting error again.
        let Poll::Ready(Ok(_)) = self.poll_step(cx, link) else { return false };
        let Ok(_timeout) = self.take_frames(link) else { return false };
        !self.is_writing
    }

    /// Takes the sender's next frames, if it has any. Returns its timeout.
    fn take_frames(&mut self, link: &Link) -> io::Result<Time> {
        link.with_sender(self.connection.number, |sender: &mut Sender| {
            self.is_writing = sender.poll_transmit(self.connection.now(), &mut self.frames);
            sender.poll_timeout()
        })
    }

    fn poll_step(&mut self, cx: &mut Context<'_>, link: &Link) -> Poll<io::Result<Step>> {
        if !self.is_writing {
            let timeout = self.take_frames(link)?;
            if !self.is_writing {
                return Poll::Ready(Ok(Step::Idle(timeout)));
            }
        }
        while !self.frames.is_empty() {
            match ready!(self.io.as_mut().poll_write(cx, &self.frames))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                size => self.frames.advance(size),
            }
        }
        ready!(self.io.as_mut().poll_flush(cx))?;
        self.is_writing = false;
        Poll::Ready(Ok(Step::Wrote))
    }
}

/// The task's part. Runs until the connection fails or is replaced.
pub(super) async fn send(writer: &Lock<Writer>, link: &Link, connection: Connection) -> io::Result<()> {
    loop {
        let step = std::future::poll_fn(|cx| writer.lock().poll_step(cx, link)).await;
        // The new connection may be waiting for the notification that has woken this one.
        if let Step::Idle(until) = step.inspect_err(|_| link.wake.notify_one())? {
            let _ = timeout_at(connection.began + until.since(Time(0)), link.wake.notified()).await;
        }
    }
}
