//! The output side of an HTTP/1.1 session: writes responses in request order.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{OUTPUT_BYTES_MAX, Session};

/// The rest of a response body that exceeds the output buffer. The whole body stays in memory until its last part is
/// written.
#[derive(Default)]
pub struct Sending {
    pub rest: Bytes,
    pub size: usize,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Session<S> {
    /// Encodes the responses whose turn it is.
    pub(super) fn answer(&mut self) {
        let mut sent = 0;
        while self.output.len() < OUTPUT_BYTES_MAX {
            if !self.sending.rest.is_empty() {
                sent += self.send_on();
                continue;
            }
            let Some((response, keep_alive)) = self.in_flight.pop() else { break };
            let size = response.reply.body.len();
            // A 204 response has no body, whatever the adapter returned (RFC 9110, section 15.3.5).
            if size <= OUTPUT_BYTES_MAX || response.reply.status == 204 {
                sent += size;
                response.write(!keep_alive, &mut self.output);
            } else {
                response.write_head(!keep_alive, &mut self.output);
                self.sending = Sending { rest: response.reply.body, size };
            }
        }
        self.connection.answers.sent(sent, self.in_flight.first());
        // An interim response also keeps request order (RFC 9110, section 15.2).
        if self.continue_due && self.in_flight.is_empty() && self.sending.rest.is_empty() {
            self.continue_due = false;
            self.output.extend_from_slice(b"HTTP/1.1 100 Continue\r\n\r\n");
        }
    }

    /// Copies as much of a large body as fits into the output buffer. Returns the size of the body after its last
    /// part, and 0 before.
    fn send_on(&mut self) -> usize {
        let rest = &mut self.sending.rest;
        let part = rest.split_to(rest.len().min(OUTPUT_BYTES_MAX - self.output.len()));
        self.output.extend_from_slice(&part);
        if rest.is_empty() { std::mem::take(&mut self.sending).size } else { 0 }
    }

    pub(super) fn write(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        while !self.output.is_empty() {
            match Pin::new(&mut self.io).poll_write(cx, &self.output) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(Ok(size)) => self.output.advance(size),
                Poll::Ready(Err(error)) => return Err(error),
            }
            self.flushed = false;
        }
        if !self.flushed && Pin::new(&mut self.io).poll_flush(cx)?.is_ready() {
            self.flushed = true;
            // Free the buffer of an idle connection: consumed bytes no longer show in its capacity.
            self.output = BytesMut::new();
        }
        Ok(())
    }
}
