//! ZeroMQ's wire protocol, as a `ROUTER` with one `DEALER` and the mechanism `NULL` (ZMTP 3.0, <https://rfc.zeromq.org/spec/23/>).
//!
//! libzmq is a C++ library with threads of its own. This small part of it also tells us when a peer is gone, and bounds its frames.

use std::io::{self, ErrorKind};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// A connection after its handshake.
pub(super) struct Socket<S> {
    stream: S,
    input: BytesMut,
}

/// The largest message from a Sawtooth processor, in bytes: twice what a batch may write.
pub(super) const FRAME_BYTES_MAX: u64 = 8 << 20;

/// The largest message from a Sawtooth subscriber, or from a processor without a transaction, in bytes. Only one processor has one at a time.
pub(super) const IDLE_FRAME_BYTES_MAX: u64 = 256 << 10;

/// How long a Sawtooth processor or subscriber may take for its greeting, and to read a message.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(30);

/// The flags of a frame.
const MORE: u8 = 1;
const LONG: u8 = 2;
const COMMAND: u8 = 4;

/// Signature, version and mechanism. Zeros fill the greeting to 64 bytes.
const GREETING: &[u8; 16] = b"\xff\0\0\0\0\0\0\0\0\x7f\x03\0NULL";
const READY: &[u8] = b"\x05READY\x0bSocket-Type\0\0\0\x06ROUTER";

impl<S: AsyncRead + AsyncWrite + Unpin> Socket<S> {
    pub async fn accept(mut stream: S) -> io::Result<Self> {
        // libzmq sends ten bytes and waits, so ours go first.
        let mut greeting = [0; 64];
        greeting[..GREETING.len()].copy_from_slice(GREETING);
        stream.write_all(&greeting).await?;
        timeout(TRANSFER_TIME_MAX, stream.read_exact(&mut greeting)).await??;
        if !matches!(greeting, [0xff, _, _, _, _, _, _, _, _, 0x7f, 3, _, b'N', b'U', b'L', b'L', 0, ..]) {
            return Err(invalid("it does not speak ZeroMQ 3 without encryption"));
        }
        let mut socket = Self { stream, input: BytesMut::new() };
        socket.write(COMMAND, READY).await?;
        Ok(socket)
    }

    /// The next message. Commands are skipped: the peer's `READY` changes nothing. Safe to cancel.
    pub async fn receive(&mut self, bytes_max: u64) -> io::Result<Bytes> {
        loop {
            match self.take_frame(bytes_max)? {
                Some((flags, _)) if flags & COMMAND != 0 => {}
                Some((flags, _)) if flags & MORE != 0 => return Err(invalid("a message has several frames")),
                Some((_, frame)) => return Ok(frame),
                None if self.stream.read_buf(&mut self.input).await? == 0 => {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
                None => {}
            }
        }
    }

    pub async fn send(&mut self, message: &[u8]) -> io::Result<()> {
        self.write(0, message).await
    }

    async fn write(&mut self, flags: u8, body: &[u8]) -> io::Result<()> {
        let frame = match u8::try_from(body.len()) {
            Ok(size) => [&[flags, size], body].concat(),
            Err(_) => [&[flags | LONG][..], &(body.len() as u64).to_be_bytes(), body].concat(),
        };
        timeout(TRANSFER_TIME_MAX, self.stream.write_all(&frame)).await?
    }

    fn take_frame(&mut self, bytes_max: u64) -> io::Result<Option<(u8, Bytes)>> {
        let Some((&flags, rest)) = self.input.split_first() else { return Ok(None) };
        let digits = if flags & LONG == 0 { 1 } else { 8 };
        let Some(size) = rest.get(..digits).map(|mut size| size.get_uint(digits)) else { return Ok(None) };
        if size > bytes_max {
            return Err(invalid("a message is too large"));
        }
        if rest.len() < digits + size as usize {
            return Ok(None);
        }
        self.input.advance(1 + digits);
        // A copy: a slice would keep the whole buffer as long as a small value from it.
        let frame = Bytes::copy_from_slice(&self.input.split_to(size as usize));
        if size > IDLE_FRAME_BYTES_MAX {
            // The connection must not keep the allocation of a large message.
            self.input = BytesMut::from(&self.input[..]);
        }
        Ok(Some((flags, frame)))
    }
}

pub(super) fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a socket receives first from a peer that sends these bytes, one at a time.
    async fn receive(greeting: &[u8], frames: &[u8]) -> Result<Bytes, ErrorKind> {
        let (ours, theirs) = tokio::io::duplex(1);
        let (mut from_us, mut to_us) = tokio::io::split(theirs);
        let sent = [greeting, &[0; 48], frames].concat();
        tokio::spawn(async move { tokio::io::copy(&mut from_us, &mut tokio::io::sink()).await });
        tokio::spawn(async move { to_us.write_all(&sent).await.and(to_us.shutdown().await) });
        async { Socket::accept(ours).await?.receive(FRAME_BYTES_MAX).await }.await.map_err(|error| error.kind())
    }

    #[tokio::test]
    async fn frames_are_short_or_long_and_bounded() {
        for (frames, expected) in [
            (&b"\x04\x02hi\0\x02ab"[..], Ok("ab".into())),
            (b"\x02\0\0\0\0\0\0\0\x03abc", Ok("abc".into())),
            (b"\0\x03ab", Err(ErrorKind::UnexpectedEof)),
            (b"\x01\x01a\0\x01b", Err(ErrorKind::InvalidData)),
            (b"\x02\xff\xff\xff\xff\xff\xff\xff\xff", Err(ErrorKind::InvalidData)),
        ] {
            assert_eq!(receive(GREETING, frames).await, expected);
        }
        assert_eq!(receive(b"GET / HTTP/1.1\r\n", b"\0\x01a").await, Err(ErrorKind::InvalidData));
    }
}
