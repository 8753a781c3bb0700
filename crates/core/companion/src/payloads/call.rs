//! The calls of the adapter. A leader must recognise deletions, because they may use the reserve of disk space.

use synod_types::{Decode, Time, encode_variants};

use super::record::Content;

/// A call of the adapter's ordered part.
pub enum Call {
    /// Creates the record of a payload.
    Create(Content),
    /// Deletes the payload with this ID, or the caller's copy of it.
    Delete(u64),
    /// Creates the record of a payload that expires at this time. From protocol 7 on, like the next call.
    CreateExpiring(Content, Time),
    /// Deletes the payload with this expiry and this ID.
    Expire(Time, u64),
}

impl Call {
    /// Whether `input` is a [`Self::Delete`] or a [`Self::Expire`].
    pub fn is_deletion(input: &[u8]) -> bool {
        matches!(Self::from_bytes(input), Ok(Self::Delete(_) | Self::Expire(..)))
    }
}

encode_variants! {
    Call as "call" {
        0 => Create(content),
        1 => Delete(id),
        2 => CreateExpiring(content, expires_at),
        3 => Expire(expires_at, id),
    }
}
