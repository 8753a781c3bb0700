//! Selects a value in a response. Numbers keep their digits, so no floating point is involved.
//!
//! Nodes and auditors repeat this on old blocks: its results must never change.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::value::RawValue;

/// The value at `pointer` (RFC 6901), as [`Answer::value`](super::Answer::value) has it. Of repeated keys, the last counts.
pub fn select(body: &Bytes, pointer: &str) -> Option<Bytes> {
    select_by(body, pointer, from_start)
}

/// The value at a JSON pointer in which the index -1 is the last element of a list, -2 the one before it, and so on.
pub fn select_json(body: &Bytes, pointer: &str) -> Option<Bytes> {
    select_by(body, pointer, |token, count| match token.strip_prefix('-') {
        Some(back) => count.checked_sub(from_start(back, count)?),
        None => from_start(token, count),
    })
}

/// Turns a token into an index for a list with this many elements.
type Indexing = fn(&str, usize) -> Option<usize>;

fn from_start(token: &str, _count: usize) -> Option<usize> {
    token.parse::<usize>().ok().filter(|index| index.to_string() == token)
}

fn select_by(body: &Bytes, pointer: &str, index: Indexing) -> Option<Bytes> {
    if pointer.is_empty() {
        return Some(body.clone());
    }
    let document = serde_json::from_slice(body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body)).ok()?;
    let mut steps = pointer.strip_prefix('/')?.split('/');
    let step = |value, token| step(value, token, index);
    let value = steps.by_ref().take(POINTER_STEPS_MAX).try_fold(document, step).filter(|_| steps.next().is_none())?;
    Some(match value.get() {
        text if text.starts_with('"') => serde_json::from_str::<String>(text).ok()?.into(),
        other => Bytes::copy_from_slice(other.as_bytes()),
    })
}

fn step<'j>(value: &'j RawValue, token: &str, index: Indexing) -> Option<&'j RawValue> {
    if value.get().starts_with('[') {
        let elements: Vec<&RawValue> = serde_json::from_str(value.get()).ok()?;
        return elements.get(index(token, elements.len())?).copied();
    }
    let key = token.replace("~1", "/").replace("~0", "~");
    serde_json::from_str::<BTreeMap<String, &RawValue>>(value.get()).ok()?.remove(&key)
}

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The most steps of a JSON pointer. Each may parse the whole response.
const POINTER_STEPS_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    /// The document and the first pointers are those of RFC 6901, section 5.
    #[test]
    fn pointers_select_as_the_rfc_says() {
        let body = r#"{"foo": ["bar", "baz"], "": 0, "a/b": 1, "c%d": 2, " ": 7, "m~n": 8, "~1": 1.10, "s": "a\"\u00e9", "n": null}"#;
        let rows = [
            ("", Some(body)),
            ("/foo", Some(r#"["bar", "baz"]"#)),
            ("/foo/0", Some("bar")),
            ("/", Some("0")),
            ("/a~1b", Some("1")),
            ("/c%d", Some("2")),
            ("/ ", Some("7")),
            ("/m~0n", Some("8")),
            ("/~01", Some("1.10")),
            ("/s", Some("a\"é")),
            ("/n", Some("null")),
        ];
        let missing = ["foo", "/foo/2", "/foo/01", "/foo/+1", "/foo/-", "/foo/-1", "/foo/0/0", "/x"];
        for (pointer, expected) in rows.into_iter().chain(missing.map(|pointer| (pointer, None))) {
            assert_eq!(select(&body.into(), pointer), expected.map(Bytes::from), "{pointer}");
        }
    }

    #[test]
    fn odd_documents_have_a_value_or_none() {
        assert_eq!(select(&"\u{feff}{\"a\": 1,\r\n\"a\": 2}\r\n".into(), "/a"), Some("2".into()));
        for body in ["<html>", r#"{"0": 1"#, r#"{"0": 1} x"#, &"[".repeat(60_000)] {
            assert_eq!(select(&body.to_owned().into(), "/0"), None);
        }
        let nested = Bytes::from(format!("{}7{}", "[".repeat(17), "]".repeat(17)));
        assert_eq!(select(&nested, &"/0".repeat(16)), Some("[7]".into()));
        assert_eq!(select(&nested, &"/0".repeat(17)), None);
    }
}
