//! Bounded texts without invisible characters.

use serde::{Deserialize, Serialize};

use crate::format::bounded::BoundRefused;
use crate::limits::{NAME_BYTES_MAX, NOTE_BYTES_MAX};

/// A name: one line of 1 to 256 bytes without surrounding or double spaces. Invisible characters and those that change
/// the text direction are forbidden too, because they could make one name look like another, or like other output.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Name(String);

impl Name {
    /// Checks and wraps this text.
    ///
    /// # Errors
    /// If the text is not a valid name.
    pub fn new(text: impl Into<String>) -> Result<Self, BoundRefused> {
        let text = text.into();
        if text.is_empty() || text.len() > NAME_BYTES_MAX {
            return Err(BoundRefused::Text { rule: "a name has 1 to 256 bytes" });
        }
        if text.trim() != text || text.contains("  ") || text.chars().any(is_invisible) {
            let rule = "a name has no invisible characters, and no surrounding or double spaces";
            return Err(BoundRefused::Text { rule });
        }
        Ok(Self(text))
    }
}

/// A note: up to 8 KiB of text without invisible characters, except for line breaks.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Note(String);

impl Note {
    /// Checks and wraps this text.
    ///
    /// # Errors
    /// If the text is too long or contains forbidden characters.
    pub fn new(text: impl Into<String>) -> Result<Self, BoundRefused> {
        let text = text.into();
        if text.len() > NOTE_BYTES_MAX {
            return Err(BoundRefused::Text { rule: "a note has at most 8 KiB" });
        }
        if text.chars().any(|c| c != '\n' && is_invisible(c)) {
            return Err(BoundRefused::Text { rule: "a note has no invisible characters" });
        }
        Ok(Self(text))
    }

    /// Creates a note from any text: escapes invisible characters and cuts the rest.
    pub fn lossy(text: &str) -> Self {
        let mut kept = String::new();
        for c in text.chars() {
            let shown = if c != '\n' && is_invisible(c) { c.escape_default().to_string() } else { c.to_string() };
            if kept.len() + shown.len() > NOTE_BYTES_MAX {
                break;
            }
            kept.push_str(&shown);
        }
        Self(kept)
    }
}

/// Control characters, and Unicode characters that are invisible or change the text direction.
pub(crate) fn is_invisible(c: char) -> bool {
    if c.is_ascii() {
        return c.is_ascii_control();
    }
    c.is_control()
        || matches!(c, '\u{ad}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{2800}' | '\u{3164}' | '\u{ffa0}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

/// Implements the conversions and the codec of a wrapper around a `String` that its function `new` checks.
macro_rules! text_forms {
    ($name:ident, $bytes_max:expr, $refused:ty) => {
        impl $name {
            /// The text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl TryFrom<String> for $name {
            type Error = $refused;

            fn try_from(text: String) -> Result<Self, $refused> {
                Self::new(text)
            }
        }

        impl From<$name> for String {
            fn from(text: $name) -> Self {
                text.0
            }
        }

        /// Prints the size only, because names, notes and addresses are private.
        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}({} bytes)", stringify!($name), self.0.len())
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl synod_types::Encode for $name {
            fn encode(&self, out: &mut synod_types::Encoder) {
                out.bytes(self.0.as_bytes());
            }
        }

        impl synod_types::Decode for $name {
            fn decode(input: &mut synod_types::Decoder<'_>) -> Result<Self, synod_types::DecodeError> {
                let at = input.clone();
                let text = input.text($bytes_max)?;
                Self::new(text).map_err(|_| at.error(synod_types::codec::DecodeReason::ValueNotAllowed))
            }
        }
    };
}

pub(crate) use text_forms;

text_forms!(Name, NAME_BYTES_MAX, BoundRefused);
text_forms!(Note, NOTE_BYTES_MAX, BoundRefused);

#[cfg(test)]
mod tests {
    use synod_types::{Decode, Encode, Encoder};

    use super::*;

    #[test]
    fn confusable_names_are_refused() {
        for text in ["Port of Antwerp", "Ω-1", "a", &"x".repeat(256)] {
            assert_eq!(Name::new(text).unwrap().as_str(), text);
            assert_eq!(
                Name::from_bytes(&Name::new(text).unwrap().to_bytes()),
                Name::new(text).map_err(|_| unreachable!())
            );
        }
        for text in [
            "",
            " a",
            "a ",
            "a  b",
            "a\u{2800}b",
            "a\nb",
            "a\u{202e}b",
            "a\u{200b}b",
            "\u{feff}a",
            "a\0",
            &"x".repeat(257),
        ] {
            assert!(Name::new(text).is_err(), "{text:?}");
        }
        let mut bytes = Encoder::default();
        bytes.bytes(b"a\x00");
        assert!(Name::from_bytes(&bytes.finish()).is_err());
    }

    #[test]
    fn a_note_may_have_lines_and_a_lossy_one_always_fits() {
        assert!(Note::new("one\ntwo").is_ok());
        assert!(Note::new("one\ttwo").is_err());
        let lossy = Note::lossy(&"ä\u{202e}".repeat(5_000));
        assert!(Note::new(lossy.as_str()).is_ok());
        assert!(lossy.as_str().starts_with("ä\\u{202e}ä"));
    }
}
