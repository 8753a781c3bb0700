//! The frames between a process and the child that serves its bucket.
//!
//! ```text
//! call    8 bytes, little-endian: the number of the call
//! kind    1 byte
//! length  4 bytes, little-endian
//! body    numbers of 8 bytes, then a name, a text or data
//! ```
//! | call | request | answer |
//! |---|---|---|
//! | put | `Data`, any number of times, then `Put` | `Done` |
//! | get | `Get` | `Data`, any number of times, then `Done` |
//! | delete | `Delete` | `Done` |
//! | list | `List` | `Entry`, any number of times, then `Done` |
//!
//! `Failed` may end any answer. The frames of different calls alternate, so that a large object delays no small one. Both ends are the same
//! program, so the format has no version.

use std::io::{self, ErrorKind, Read, Write};
use std::ops::Range;

use bytes::{Buf, Bytes};

use crate::terminal::printable;

/// One frame, without the number of its call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The next part of an object, at most [`FRAME_BYTES_MAX`].
    Data(Bytes),
    /// Stores the data of this call under a name.
    Put(String),
    /// Reads a range of an object.
    Get(String, Range<u64>),
    /// Removes an object.
    Delete(String),
    /// Lists a folder.
    List(String),
    /// The name and the size of a listed object, and when it was written, in seconds since 1970.
    Entry(String, u64, u64),
    /// The call has succeeded.
    Done,
    /// The call has failed, for this reason.
    Failed(ErrorKind, String),
}

impl Frame {
    /// Writes the frame of the call with the number `call`.
    ///
    /// # Errors
    /// If the other process has ended, or the frame is too long.
    pub fn write(&self, call: u64, output: &mut impl Write) -> io::Result<()> {
        let (kind, numbers, rest) = match self {
            Self::Data(bytes) => (DATA, vec![], &bytes[..]),
            Self::Put(name) => (PUT, vec![], name.as_bytes()),
            Self::Get(name, range) => (GET, vec![range.start, range.end], name.as_bytes()),
            Self::Delete(name) => (DELETE, vec![], name.as_bytes()),
            Self::List(folder) => (LIST, vec![], folder.as_bytes()),
            Self::Entry(name, size, written_at) => (ENTRY, vec![*size, *written_at], name.as_bytes()),
            Self::Done => (DONE, vec![], &[][..]),
            Self::Failed(kind, reason) => {
                let code = ERROR_KINDS.iter().position(|known| known == kind).unwrap_or(0);
                (FAILED, vec![code as u64], reason.as_bytes())
            }
        };
        let length = size_of_val(numbers.as_slice()) + rest.len();
        if length > FRAME_BYTES_MAX {
            return Err(invalid("a frame is too long"));
        }
        let mut head = call.to_le_bytes().to_vec();
        head.push(kind);
        head.extend_from_slice(&(length as u32).to_le_bytes());
        for number in numbers {
            head.extend_from_slice(&number.to_le_bytes());
        }
        output.write_all(&head)?;
        output.write_all(rest)
    }

    /// Reads one frame, and the number of its call. The reason of a failure becomes [one line](one_line).
    ///
    /// # Errors
    /// If the input ends, or is not a frame.
    pub fn read(input: &mut impl Read) -> io::Result<(u64, Self)> {
        let mut head = [0; 13];
        input.read_exact(&mut head)?;
        let mut head = &head[..];
        let call = head.get_u64_le();
        let kind = head.get_u8();
        let length = head.get_u32_le() as usize;
        if length > FRAME_BYTES_MAX {
            return Err(invalid("a frame is too long"));
        }
        let mut body = vec![0; length];
        input.read_exact(&mut body)?;
        Ok((call, Self::decode(kind, body.into())?))
    }

    fn decode(kind: u8, mut body: Bytes) -> io::Result<Self> {
        Ok(match kind {
            DATA => Self::Data(body),
            PUT => Self::Put(text(&body)),
            GET => {
                let start = number(&mut body)?;
                let end = number(&mut body)?;
                Self::Get(text(&body), start..end)
            }
            DELETE => Self::Delete(text(&body)),
            LIST => Self::List(text(&body)),
            ENTRY => {
                let size = number(&mut body)?;
                let written_at = number(&mut body)?;
                Self::Entry(text(&body), size, written_at)
            }
            DONE => Self::Done,
            FAILED => {
                let code = usize::try_from(number(&mut body)?).unwrap_or(usize::MAX);
                let kind = ERROR_KINDS.get(code).ok_or_else(|| invalid("a frame has an unknown error"))?;
                Self::Failed(*kind, one_line(&text(&body)))
            }
            _ => return Err(invalid("a frame has an unknown kind")),
        })
    }
}

/// A text as one short line, which can neither forge a line of the log nor control a terminal.
pub fn one_line(text: &str) -> String {
    let words: Vec<_> = text.split_whitespace().collect();
    let mut line = printable(&words.join(" "));
    line.truncate(line.floor_char_boundary(REASON_BYTES_MAX));
    line
}

fn number(body: &mut Bytes) -> io::Result<u64> {
    body.try_get_u64_le().map_err(|_| invalid("a frame is too short"))
}

fn text(body: &[u8]) -> String {
    String::from_utf8_lossy(body).into_owned()
}

fn invalid(reason: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason)
}

/// The longest body of a frame to or from the bucket's process. Other calls wait while one frame crosses the pipe.
pub const FRAME_BYTES_MAX: usize = 256 << 10;

/// The longest reason for a failed call to a bucket. It becomes a part of one line of the log.
const REASON_BYTES_MAX: usize = 600;

/// The kinds of errors that cross the pipe. Any other becomes the first.
const ERROR_KINDS: [ErrorKind; 7] = [
    ErrorKind::Other,
    ErrorKind::NotFound,
    ErrorKind::PermissionDenied,
    ErrorKind::TimedOut,
    ErrorKind::StorageFull,
    // The server asks the client to try again later.
    ErrorKind::WouldBlock,
    // The server is unreachable, or its response has broken off.
    ErrorKind::NotConnected,
];

const DATA: u8 = 1;
const PUT: u8 = 2;
const GET: u8 = 3;
const DELETE: u8 = 4;
const LIST: u8 = 5;
const ENTRY: u8 = 6;
const DONE: u8 = 7;
const FAILED: u8 = 8;

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(frame: &Frame) -> Vec<u8> {
        let mut bytes = Vec::new();
        frame.write(7, &mut bytes).unwrap();
        bytes
    }

    #[test]
    fn only_whole_frames_are_read() {
        for frame in [
            Frame::Data("abc".into()),
            Frame::Put("a/b".into()),
            Frame::Get("a".into(), 3..u64::MAX),
            Frame::Delete("a".into()),
            Frame::List(String::new()),
            Frame::Entry("a".into(), 9, 5),
            Frame::Done,
            Frame::Failed(ErrorKind::NotFound, "no such object".into()),
        ] {
            let bytes = encoded(&frame);
            assert_eq!(Frame::read(&mut &bytes[..]).unwrap(), (7, frame));
            for length in 0..bytes.len() {
                Frame::read(&mut &bytes[..length]).unwrap_err();
            }
        }
    }

    #[test]
    fn malformed_frames_are_refused() {
        for (rest, cause) in [
            (&[DATA, 255, 255, 255, 255][..], "too long"),
            (&[0, 0, 0, 0, 0], "unknown kind"),
            (&[ENTRY, 1, 0, 0, 0, 9], "too short"),
            (&[FAILED, 8, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0], "unknown error"),
        ] {
            let bytes = [&[0; 8], rest].concat();
            assert!(Frame::read(&mut &bytes[..]).unwrap_err().to_string().contains(cause), "{cause}");
        }
    }

    #[test]
    fn a_reason_becomes_one_short_line() {
        let reason = format!("no\r\nerror: \u{1b}[2J{}", "é".repeat(9000));
        let bytes = encoded(&Frame::Failed(ErrorKind::Other, reason));
        let Ok((_, Frame::Failed(_, line))) = Frame::read(&mut &bytes[..]) else { panic!("not a failure") };
        assert!(line.starts_with(r"no error: \u{1b}[2J") && line.len() <= REASON_BYTES_MAX, "{line}");
    }
}
