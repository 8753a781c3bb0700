//! The calls of the adapter. A leader must recognise deletions, because they may use the reserve of disk space.

use synod_types::{Decode, encode_variants};

use super::record::Content;

/// A call of the adapter's ordered part.
pub enum Call {
    /// Creates the record of a payload.
    Create(Content),
    /// Deletes the payload with this ID.
    Delete(u64),
}

impl Call {
    /// Whether `input` is a [`Self::Delete`].
    pub fn is_deletion(input: &[u8]) -> bool {
        matches!(Self::from_bytes(input), Ok(Self::Delete(_)))
    }
}

encode_variants! { Call as "call" { 0 => Create(content), 1 => Delete(id) } }
