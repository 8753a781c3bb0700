//! Decodes text files as editors and shells save them, and prepares the messages of parsers for readers.
//!
//! Notepad and spreadsheets begin UTF-8 with a byte order mark, Windows PowerShell redirects to UTF-16, and both end lines with
//! CRLF. All of these decode to the same text. An 8-bit code page cannot be told from another one, so it is refused.

use std::borrow::Cow;

/// Why bytes are not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TextRefused {
    /// They are binary, or in a code page such as Windows-1252.
    #[error("line {line} is not in the encoding UTF-8; save the file as UTF-8")]
    NotUtf8 {
        /// The line of the first such byte, from 1.
        line: usize,
    },
    /// They begin like UTF-16, and do not continue so. `>>` in a shell can mix encodings.
    #[error("it begins in the encoding UTF-16 or UTF-32, but is not valid UTF-16; save the file as UTF-8")]
    NotUtf16,
}

/// Decodes UTF-8 or UTF-16. The text has no byte order marks at the starts of lines, and its lines end with LF.
///
/// ```
/// use synod_types::text::decode;
///
/// assert_eq!(decode(b"\xef\xbb\xbfa = 1\r\n").unwrap(), "a = 1\n");
/// assert_eq!(decode(b"\xff\xfea\0\r\0\n\0").unwrap(), "a\n");
/// ```
///
/// # Errors
/// If the bytes are neither.
pub fn decode(bytes: &[u8]) -> Result<String, TextRefused> {
    let unit: fn([u8; 2]) -> u16 = match bytes {
        // Without a mark, the first character is from ASCII in all formats that Synod reads.
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => u16::from_be_bytes,
        _ => {
            let text = str::from_utf8(bytes)
                .map_err(|error| TextRefused::NotUtf8 { line: line_of(bytes, error.valid_up_to()) })?;
            return Ok(normalised(text.chars(), text.len()));
        }
    };
    let (units, rest) = bytes.as_chunks();
    let characters = || char::decode_utf16(units.iter().copied().map(unit));
    if !rest.is_empty() || characters().any(|character| matches!(character, Err(_) | Ok('\0'))) {
        return Err(TextRefused::NotUtf16);
    }
    Ok(normalised(characters().flatten(), units.len()))
}

fn normalised(characters: impl Iterator<Item = char>, capacity: usize) -> String {
    let mut text = String::with_capacity(capacity);
    let mut characters = characters.peekable();
    while let Some(character) = characters.next() {
        match character {
            '\r' if characters.peek() == Some(&'\n') => {}
            '\r' => text.push('\n'),
            // Joined files have several marks.
            '\u{feff}' if text.is_empty() || text.ends_with('\n') => {}
            // `copy a + b` of Windows appends Ctrl-Z.
            '\u{1a}' if characters.peek().is_none() => {}
            other => text.push(other),
        }
    }
    text
}

/// The line of the byte at `offset`, counted from 1.
pub fn line_of(text: impl AsRef<[u8]>, offset: usize) -> usize {
    text.as_ref().iter().take(offset).filter(|byte| **byte == b'\n').count() + 1
}

/// Adds to a parser's `message` the likely cause that a reader would overlook in this `line` of `text`, counted from 1.
///
/// ```
/// let message = synod_types::text::explain("expected a value", "name = “Alpha”", 1);
/// assert!(message.contains("typographic quotation mark"));
/// ```
pub fn explain(message: &str, text: &str, line: usize) -> String {
    let lookalike = |character: char| {
        let (what, fix) = match character {
            '‘'..='‟' | '«' | '»' => ("a typographic quotation mark", "use straight quotes"),
            '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{3000}' => {
                ("a non-breaking or wide space", "use a plain space")
            }
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => ("an invisible character", "remove it"),
            '‐'..='―' | '−' => ("a typographic dash", "use a hyphen"),
            _ => return None,
        };
        Some(format!("{message}; the line contains {what} (U+{:04X}): {fix}", u32::from(character)))
    };
    let line = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let foreign = || {
        let what = match line.trim_start() {
            start if start.starts_with("```") => "a code fence of Markdown",
            start if start.starts_with("//") || start.starts_with("/*") => "a comment that this format does not have",
            _ => return None,
        };
        Some(format!("{message}; the line is {what}: remove it"))
    };
    foreign().or_else(|| line.chars().find_map(lookalike)).unwrap_or_else(|| message.to_owned())
}

/// Omits the middle of a long error `message`. Parsers quote the input that they refuse, and name the cause before or after it.
///
/// ```
/// let message = format!("unknown field `{}`, expected `name`", "x".repeat(1 << 20));
/// let short = synod_types::text::shorten(&message);
/// assert!(short.len() < 2_000 && short.starts_with("unknown field") && short.ends_with("expected `name`"));
/// ```
pub fn shorten(message: &str) -> Cow<'_, str> {
    if message.len() <= MESSAGE_BYTES_MAX {
        return Cow::Borrowed(message);
    }
    let start = &message[..message.floor_char_boundary(KEPT_BYTES)];
    let end = &message[message.ceil_char_boundary(message.len() - KEPT_BYTES)..];
    Cow::Owned(format!("{start} [{} bytes omitted] {end}", message.len() - start.len() - end.len()))
}

/// The longest error message that nodes and gateways send in full, in bytes. Only a quotation of the input makes one longer.
pub const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// What remains of each end of a longer message.
const KEPT_BYTES: usize = 500;

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAN: &str = "name = \"Zürich 🏦\"\n\n[peers]\n";

    #[test]
    fn all_forms_decode_to_the_clean_text() {
        for text in [CLEAN.to_owned(), CLEAN.replace('\n', "\r\n"), CLEAN.replace('\n', "\r"), format!("{CLEAN}\u{1a}")]
        {
            for text in [format!("\u{feff}{text}"), text.replace("[peers]", "\u{feff}[peers]"), text] {
                let little: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
                let big: Vec<_> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
                for bytes in [text.as_bytes(), &little, &big] {
                    assert_eq!(decode(bytes).as_deref(), Ok(CLEAN), "{bytes:?}");
                }
            }
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn lines_of_other_formats_are_named() {
        assert!(explain("bad", "```toml\na = 1", 1).contains("code fence"));
        assert!(explain("bad", "{\n  // why\n}", 2).contains("a comment"));
        assert_eq!(explain("bad", "url = https://a.example", 1), "bad");
    }

    #[test]
    fn other_encodings_are_refused() {
        assert_eq!(decode(b"a = 1\nname = 'Z\xfcrich'"), Err(TextRefused::NotUtf8 { line: 2 }));
        for bytes in [&b"\xff\xfea\0b"[..], b"\xff\xfe\0\xd8a\0", b"\xff\xfe\0\0a\0\0\0"] {
            assert_eq!(decode(bytes), Err(TextRefused::NotUtf16), "{bytes:?}");
        }
    }

    #[test]
    fn only_the_line_of_an_error_explains_it() {
        let text = "note = 'a — b'\nkey\u{a0}= 1\nplain\n";
        assert_eq!(
            explain("no", text, 2),
            "no; the line contains a non-breaking or wide space (U+00A0): use a plain space"
        );
        assert_eq!((explain("no", text, 3), explain("no", text, 9)), ("no".into(), "no".into()));
    }
}
