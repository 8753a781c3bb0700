//! The frames of a WebSocket (RFC 6455, section 5).
//!
//! tungstenite's own stream allocates each length that a client announces, and keeps the buffers of its largest messages until the
//! connection ends. So the gateway uses only its formats, and reads each message as an [`Upload`].

use std::io::{self, Cursor};
use std::sync::Arc;

use bytes::Bytes;
use synod_types::limits::REQUEST_BODY_BYTES_MAX;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader, BufWriter,
};
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Control, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::frame::{Frame, FrameHeader};

use crate::budget::{Budget, Holder};
use crate::pace::{PIECE_BYTES, Pace};
use crate::upload::{Unread, Upload};

/// The side from the client.
pub(super) struct Reader<S> {
    stream: BufReader<S>,
    budget: Arc<Budget>,
    holder: Holder,
    /// The message whose next fragment is due, and its type. Control frames may precede that fragment.
    unfinished: Option<(Upload, Data)>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Received {
    Message(Bytes),
    Ping(Bytes),
    Pong,
}

/// Why no further message follows.
#[derive(Debug)]
pub(super) enum Stop {
    /// The client has sent a close frame with this code.
    Closed(Option<CloseCode>),
    Unread(Unread),
    Malformed,
    Disconnected,
}

/// The beginning of a frame.
struct Head {
    opcode: OpCode,
    is_final: bool,
    mask: [u8; 4],
    length: u64,
    /// The payload, if it is a control frame.
    control: Vec<u8>,
}

impl<S: AsyncRead + Unpin> Reader<S> {
    pub(super) fn new(stream: S, budget: Arc<Budget>, holder: Holder) -> Self {
        Self { stream: BufReader::new(stream), budget, holder, unfinished: None }
    }

    /// The next message or control frame. Not safe to cancel.
    pub(super) async fn next(&mut self) -> Result<Received, Stop> {
        loop {
            // Each error must drop the upload, because the close frame may wait for a client that does not read.
            let unfinished = self.unfinished.take();
            let head = match &unfinished {
                Some((upload, _)) => upload.wait(read_head(&mut self.stream)).await??,
                None => read_head(&mut self.stream).await?,
            };
            let kind = match head.opcode {
                OpCode::Data(kind) => kind,
                OpCode::Control(kind) => {
                    let received = control(kind, head.control)?;
                    self.unfinished = unfinished;
                    return Ok(received);
                }
            };
            let (mut upload, kind) = match (unfinished, kind) {
                (Some(unfinished), Data::Continue) => unfinished,
                (None, Data::Text | Data::Binary) => {
                    (Upload::new(self.budget.lease(self.holder.clone()), REQUEST_BODY_BYTES_MAX), kind)
                }
                _ => return Err(Stop::Malformed),
            };
            self.read_payload(&head, &mut upload).await?;
            if !head.is_final {
                self.unfinished = Some((upload, kind));
                continue;
            }
            let message = upload.finish();
            if kind == Data::Text && str::from_utf8(&message).is_err() {
                return Err(Stop::Malformed);
            }
            return Ok(Received::Message(message));
        }
    }

    async fn read_payload(&mut self, head: &Head, upload: &mut Upload) -> Result<(), Stop> {
        let length = upload.announce(head.length)?;
        let mut missing = length;
        while missing > 0 {
            let arrived = upload.wait(self.stream.fill_buf()).await??;
            let size = arrived.len().min(missing);
            if size == 0 {
                return Err(Stop::Disconnected);
            }
            upload.append(&arrived[..size]).await?;
            self.stream.consume(size);
            missing -= size;
        }
        unmask(upload.tail(length), head.mask);
        Ok(())
    }
}

async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> Result<Head, Stop> {
    let mut bytes = [0; 14];
    stream.read_exact(&mut bytes[..2]).await?;
    // The second byte says how many follow for the length and the mask. Clients must mask each frame.
    let size = match bytes[1] {
        ..0x80 => return Err(Stop::Malformed),
        0xfe => 8,
        0xff => 14,
        _ => 6,
    };
    stream.read_exact(&mut bytes[2..size]).await?;
    let parsed = FrameHeader::parse(&mut Cursor::new(&bytes[..size]));
    let Ok(Some((FrameHeader { is_final, rsv1: false, rsv2: false, rsv3: false, opcode, mask: Some(mask) }, length))) =
        parsed
    else {
        return Err(Stop::Malformed);
    };
    let mut control = Vec::new();
    if matches!(opcode, OpCode::Control(_)) {
        if !is_final || length > CONTROL_PAYLOAD_SIZE {
            return Err(Stop::Malformed);
        }
        control.resize(length as usize, 0);
        stream.read_exact(&mut control).await?;
        unmask(&mut control, mask);
    }
    Ok(Head { opcode, is_final, mask, length, control })
}

fn control(kind: Control, payload: Vec<u8>) -> Result<Received, Stop> {
    match kind {
        Control::Ping => Ok(Received::Ping(payload.into())),
        Control::Pong => Ok(Received::Pong),
        Control::Close => Err(Stop::Closed(payload.first_chunk().map(|code| u16::from_be_bytes(*code).into()))),
        Control::Reserved(_) => Err(Stop::Malformed),
    }
}

fn unmask(payload: &mut [u8], mask: [u8; 4]) {
    let (words, rest) = payload.as_chunks_mut::<4>();
    for word in words {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    for (byte, mask) in rest.iter_mut().zip(mask) {
        *byte ^= mask;
    }
}

impl Stop {
    /// The frame that ends the connection.
    pub(super) fn reply(self) -> Option<Frame> {
        Some(match self {
            Self::Closed(None) => Frame::close(None),
            Self::Closed(Some(code)) if code.is_allowed() => close(code, ""),
            Self::Closed(Some(_)) | Self::Malformed => close(CloseCode::Protocol, "a frame is malformed"),
            Self::Unread(unread @ Unread::TooLarge(_)) => close(CloseCode::Size, &unread.to_string()),
            Self::Unread(unread) => close(CloseCode::Again, &unread.to_string()),
            Self::Disconnected => return None,
        })
    }
}

impl From<Unread> for Stop {
    fn from(unread: Unread) -> Self {
        Self::Unread(unread)
    }
}

impl From<io::Error> for Stop {
    fn from(_: io::Error) -> Self {
        Self::Disconnected
    }
}

pub(super) fn text(json: impl Into<Bytes>) -> Frame {
    Frame::message(json, OpCode::Data(Data::Text), true)
}

pub(super) fn close(code: CloseCode, reason: &str) -> Frame {
    Frame::close(Some(CloseFrame { code, reason: reason.into() }))
}

pub(super) fn is_close(frame: &Frame) -> bool {
    frame.header().opcode == OpCode::Control(Control::Close)
}

/// Writes `frames` without a copy of large payloads.
pub(super) async fn write(
    stream: &mut BufWriter<impl AsyncWrite + Unpin>,
    frames: &[Frame],
    pace: &Pace,
) -> io::Result<()> {
    for frame in frames {
        let mut head = Vec::new();
        frame.header().format(frame.payload().len() as u64, &mut head).map_err(io::Error::other)?;
        stream.write_all(&head).await?;
        for piece in frame.payload().chunks(PIECE_BYTES) {
            stream.write_all(piece).await?;
            pace.note(piece.len());
        }
    }
    stream.flush().await
}

/// The longest payload of a control frame (RFC 6455, section 5.5).
const CONTROL_PAYLOAD_SIZE: u64 = 125;

#[cfg(test)]
mod tests {
    use super::*;

    /// What the gateway receives from these bytes, and the code with which it then closes.
    async fn receive(bytes: &[u8]) -> (Vec<Received>, Option<u16>) {
        let mut reader = Reader::new(bytes, Budget::new(0), Holder::User("ann".into()));
        let mut received = Vec::new();
        loop {
            match reader.next().await {
                Ok(next) => received.push(next),
                Err(stop) => {
                    let code = |frame: Frame| u16::from_be_bytes(*frame.payload().first_chunk().unwrap());
                    return (received, stop.reply().map(code));
                }
            }
        }
    }

    #[tokio::test]
    async fn fragments_are_joined_around_control_frames() {
        let bytes = b"\x01\x85\x01\x02\x03\x04\x60\x60\x60\x60\x64\x89\x81\0\0\0\0p\x80\xfe\0\x01\0\0\0\0f";
        let expected = vec![Received::Ping("p".into()), Received::Message("abcdef".into())];
        assert_eq!(receive(bytes).await, (expected, None));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_message_frees_its_room() {
        for (what, rest) in [("silence", &b""[..]), ("no mask", b"\x80\x01a"), ("a close", b"\x88\x80\0\0\0\0")] {
            let budget = Budget::new(0);
            let (mut client, stream) = tokio::io::duplex(1 << 16);
            client.write_all(&[b"\x01\xfe\x80\0\0\0\0\0", &[b' '; 1 << 15][..], rest].concat()).await.unwrap();
            let mut reader = Reader::new(stream, Arc::clone(&budget), Holder::User("ann".into()));
            assert!(reader.next().await.is_err(), "{what}");
            assert!(budget.lease(Holder::User("bob".into())).try_grow(1 << 20), "{what}");
        }
    }

    #[tokio::test]
    async fn each_violation_has_its_close_code() {
        for (what, bytes, code) in [
            ("the client's own close", &b"\x88\x82\0\0\0\0\x03\xe8"[..], Some(1000)),
            ("no mask", b"\x81\x01a", Some(1002)),
            ("an extension", b"\xc1\x81\0\0\0\0a", Some(1002)),
            ("a continuation of nothing", b"\x80\x81\0\0\0\0a", Some(1002)),
            ("a message within another", b"\x01\x81\0\0\0\0a\x81\x81\0\0\0\0a", Some(1002)),
            ("a long ping", b"\x89\xfe\0\x7e\0\0\0\0", Some(1002)),
            ("text that is not UTF-8", b"\x81\x81\0\0\0\0\xff", Some(1002)),
            ("the announcement of a terabyte", b"\x81\xff\0\0\x01\0\0\0\0\0\0\0\0\0", Some(1009)),
            ("a truncated payload", b"\x81\x82\0\0\0\0a", None),
        ] {
            assert_eq!(receive(bytes).await, (Vec::new(), code), "{what}");
        }
    }
}
