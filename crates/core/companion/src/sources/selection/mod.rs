//! Selects the value of a question in the body of a response.
//!
//! This runs in the worker, because a source chooses the bytes that these parsers read. The ledger records only the result, so
//! later releases may read more forms.

mod xml;
mod xpath;

use bytes::Bytes;
use synod_types::codec::field::{Blob, Text};
use synod_types::limits::{SOURCE_BODY_BYTES_MAX, SOURCE_RESPONSE_BYTES_MAX};
use synod_types::{Decode, encode_fields};
use synod_worker::sources::{Failure, QUESTION_FIELD_BYTES_MAX, select_json};

use crate::companion::AnswerRefused;

/// A body, and what a question wants of it.
pub struct Selection {
    /// Without any content coding.
    pub body: Bytes,
    /// A JSON pointer, or an XPath if the body is XML. The empty one selects the whole body.
    pub pointer: String,
}

/// The worker's answer to a [`Selection`].
pub(super) struct Selected(pub(super) Bytes);

impl Selection {
    /// The selected value.
    ///
    /// # Errors
    /// If the response lacks the value, or a limit is exceeded.
    pub fn value(&self) -> Result<Bytes, Failure> {
        let body = &self.body;
        let text = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body).trim_ascii_start();
        let value = if text.starts_with(b"<") && !self.pointer.is_empty() {
            xpath::select(&String::from_utf8_lossy(text), &self.pointer).map(Bytes::from)
        } else {
            select_json(body, &self.pointer)
        };
        match value {
            None => Err(Failure::ValueMissing),
            Some(value) if value.len() > SOURCE_RESPONSE_BYTES_MAX => Err(Failure::TooLarge),
            Some(value) => Ok(value),
        }
    }

    /// Reads the worker's answer, which is the result of [`Self::value`].
    ///
    /// # Errors
    /// If it is malformed.
    pub fn read(answer: &[u8]) -> Result<Result<Bytes, Failure>, AnswerRefused> {
        Ok(match Result::<Selected, Failure>::from_bytes(answer)? {
            Ok(Selected(value)) => Ok(value),
            Err(Failure::TooLarge) => Err(Failure::TooLarge),
            Err(_) => Err(Failure::ValueMissing),
        })
    }
}

encode_fields! {
    Selection { body: Blob(SOURCE_BODY_BYTES_MAX), pointer: Text(QUESTION_FIELD_BYTES_MAX) }
    Selected as "selected value" { 0: Blob(SOURCE_RESPONSE_BYTES_MAX) }
}
