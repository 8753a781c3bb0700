//! An adapter's answer about something that members want to vote on.

use synod_types::codec::field::{Optional, Text};
use synod_types::{Decode, encode_fields};

use crate::companion::AnswerRefused;

/// The reason against the vote, if there is one.
pub struct Objection(pub Option<String>);

impl Objection {
    /// Reads the worker's answer.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn read(answer: &[u8]) -> Result<Option<String>, AnswerRefused> {
        Ok(Self::from_bytes(answer)?.0)
    }
}

encode_fields! { Objection as "objection" { 0: Optional(Text(OBJECTION_BYTES_MAX)) } }

/// An adapter's reason against a proposal, in bytes: far more than a sentence.
const OBJECTION_BYTES_MAX: usize = 64 << 10;
