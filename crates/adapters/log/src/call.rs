//! The encoding of calls between the frontend and the ordered part.
//!
//! ```text
//! call = 0: u8, key: u64 big-endian, message: the rest
//!      | 1: u8, key: u64 big-endian
//!      | 2: u8, key: u64 big-endian, readers: UTF-8, 255: u8, message: the rest
//!      | 3: u8, name: UTF-8, 255: u8, actors: the rest
//!      | 4: u8, key: u64 big-endian
//!      | 5: u8, key: u64 big-endian
//!      | 6: u8, the fields of 2
//!      | 7: u8, key: u64 big-endian
//! ```
//!
//! Nodes plan each signed request again, so a request keeps the call that the first release with its path has planned. Calls 6 and 7
//! come from paths that older releases refuse, and are refused until revision 2.

use bytes::Bytes;

use crate::MESSAGE_BYTES_MAX;

/// A call of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogCall<'a> {
    /// Write `message` at `key`.
    Put { key: u64, message: &'a [u8] },
    /// Draw 32 bytes and write them at `key`.
    Random { key: u64 },
    /// Write `message` at the actor's own `key`, for `readers`.
    PutForReaders { key: u64, readers: &'a str, message: &'a [u8] },
    /// The same, also before revision 2.
    PutPrivate { key: u64, readers: &'a str, message: &'a [u8] },
    /// Replace the actors of the actor's own group `name`.
    SetGroup { name: &'a str, actors: &'a [u8] },
    /// Delete the message at `key`.
    Delete { key: u64 },
    /// Delete the message at the actor's own `key`, also before revision 2.
    DeletePrivate { key: u64 },
    /// Delete the [shared message](crate::legacy) at `key`.
    DeleteShared { key: u64 },
}

const PUT: u8 = 0;
const RANDOM: u8 = 1;
const PUT_PRIVATE: u8 = 2;
const SET_GROUP: u8 = 3;
const DELETE: u8 = 4;
const DELETE_PRIVATE: u8 = 5;
const PUT_FOR_READERS: u8 = 6;
const DELETE_SHARED: u8 = 7;

impl<'a> LogCall<'a> {
    pub fn encode(self) -> Bytes {
        let parts: &[&[u8]] = match self {
            Self::Put { key, message } => &[&[PUT], &key.to_be_bytes(), message],
            Self::Random { key } => &[&[RANDOM], &key.to_be_bytes()],
            Self::PutForReaders { key, readers, message } => {
                &[&[PUT_FOR_READERS], &key.to_be_bytes(), readers.as_bytes(), &[END], message]
            }
            Self::PutPrivate { key, readers, message } => {
                &[&[PUT_PRIVATE], &key.to_be_bytes(), readers.as_bytes(), &[END], message]
            }
            Self::SetGroup { name, actors } => &[&[SET_GROUP], name.as_bytes(), &[END], actors],
            Self::Delete { key } => &[&[DELETE], &key.to_be_bytes()],
            Self::DeletePrivate { key } => &[&[DELETE_PRIVATE], &key.to_be_bytes()],
            Self::DeleteShared { key } => &[&[DELETE_SHARED], &key.to_be_bytes()],
        };
        parts.concat().into()
    }

    /// Decodes a call; `None` if it is malformed. Calls may come from another node's frontend.
    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        let (kind, rest) = bytes.split_first()?;
        if *kind == SET_GROUP {
            return text_and_body(rest).map(|(name, actors)| Self::SetGroup { name, actors });
        }
        let (key, rest) = rest.split_first_chunk()?;
        let key = u64::from_be_bytes(*key);
        match *kind {
            PUT if rest.len() <= MESSAGE_BYTES_MAX => Some(Self::Put { key, message: rest }),
            RANDOM if rest.is_empty() => Some(Self::Random { key }),
            PUT_PRIVATE => text_and_body(rest).map(|(readers, message)| Self::PutPrivate { key, readers, message }),
            DELETE if rest.is_empty() => Some(Self::Delete { key }),
            DELETE_PRIVATE if rest.is_empty() => Some(Self::DeletePrivate { key }),
            PUT_FOR_READERS => {
                text_and_body(rest).map(|(readers, message)| Self::PutForReaders { key, readers, message })
            }
            DELETE_SHARED if rest.is_empty() => Some(Self::DeleteShared { key }),
            _ => None,
        }
    }

    /// Whether a follower may execute this call for the leader. A draw needs its block. A deletion is left to the leader, because
    /// the nodes of earlier releases accept no speculation of it.
    pub const fn allows_speculation(self) -> bool {
        match self {
            Self::Put { .. } | Self::PutForReaders { .. } | Self::PutPrivate { .. } | Self::SetGroup { .. } => true,
            Self::Random { .. } | Self::Delete { .. } | Self::DeletePrivate { .. } | Self::DeleteShared { .. } => false,
        }
    }
}

/// Ends a text. UTF-8 never contains this byte.
const END: u8 = 0xff;

fn text_and_body(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let mut parts = bytes.splitn(2, |byte| *byte == END);
    let (text, body) = (str::from_utf8(parts.next()?).ok()?, parts.next()?);
    (body.len() <= MESSAGE_BYTES_MAX).then_some((text, body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_round_trip_and_invalid_ones_are_refused() {
        let calls = [
            (LogCall::Put { key: 7, message: b"hello" }, &b"\0\0\0\0\0\0\0\0\x07hello"[..]),
            (LogCall::Put { key: 7, message: b"" }, b"\0\0\0\0\0\0\0\0\x07"),
            (LogCall::Random { key: 256 }, b"\x01\0\0\0\0\0\0\x01\0"),
            (LogCall::Delete { key: 7 }, b"\x04\0\0\0\0\0\0\0\x07"),
            (LogCall::DeletePrivate { key: 7 }, b"\x05\0\0\0\0\0\0\0\x07"),
            (LogCall::PutForReaders { key: 7, readers: "r", message: b"m" }, b"\x06\0\0\0\0\0\0\0\x07r\xffm"),
            (LogCall::DeleteShared { key: 7 }, b"\x07\0\0\0\0\0\0\0\x07"),
        ];
        for (call, bytes) in calls {
            assert_eq!(call.encode(), bytes);
            assert_eq!(LogCall::decode(bytes), Some(call));
        }
        for kind in [DELETE, DELETE_PRIVATE, DELETE_SHARED] {
            assert_eq!(LogCall::decode(&[kind; 8]), None, "the key is cut short");
            assert_eq!(LogCall::decode(&[kind; 10]), None, "a byte follows the key");
        }
        let oversized = LogCall::Put { key: 7, message: &vec![0; MESSAGE_BYTES_MAX + 1] }.encode();
        for bytes in
            [&b""[..], b"\0", b"\0\0\0\0\0\0\0\0", b"\x02\0\0\0\0\0\0\0\x07", b"\x01\0\0\0\0\0\0\0\x07x", &oversized]
        {
            assert_eq!(LogCall::decode(bytes), None);
        }
    }
}
