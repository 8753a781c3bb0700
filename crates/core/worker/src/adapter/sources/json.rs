//! Selects a value in a response. Numbers keep their digits, so no floating point is involved.
//!
//! Nodes and auditors repeat this on old blocks: its results must never change.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::value::RawValue;

/// The value at `pointer` (RFC 6901), as [`Answer::value`](super::Answer::value) has it. Of repeated keys, the last counts.
pub fn select(body: &Bytes, pointer: &str) -> Option<Bytes> {
    if pointer.is_empty() {
        return Some(body.clone());
    }
    let document = serde_json::from_slice(body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body)).ok()?;
    let mut steps = pointer.strip_prefix('/')?.split('/');
    let value = steps.by_ref().take(POINTER_STEPS_MAX).try_fold(document, step).filter(|_| steps.next().is_none())?;
    Some(match value.get() {
        text if text.starts_with('"') => serde_json::from_str::<String>(text).ok()?.into(),
        other => Bytes::copy_from_slice(other.as_bytes()),
    })
}

fn step<'j>(value: &'j RawValue, token: &str) -> Option<&'j RawValue> {
    if value.get().starts_with('[') {
        let index = token.parse::<usize>().ok().filter(|index| index.to_string() == token)?;
        return serde_json::from_str::<Vec<&RawValue>>(value.get()).ok()?.get(index).copied();
    }
    let key = token.replace("~1", "/").replace("~0", "~");
    serde_json::from_str::<BTreeMap<String, &RawValue>>(value.get()).ok()?.remove(&key)
}

/// A decimal number with an optional exponent, times 10^18 and rounded towards zero.
pub fn decimal(text: &[u8]) -> Option<i128> {
    let text = std::str::from_utf8(text).ok().filter(|text| text.len() <= NUMBER_BYTES_MAX)?.trim_ascii();
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
    if [whole, fraction].iter().any(|part| part.is_empty() || !part.bytes().all(|byte| byte.is_ascii_digit())) {
        return None;
    }
    let kept = whole.len().saturating_add_signed(isize::from(exponent.parse::<i8>().ok()?) + DECIMALS);
    let mut digits = whole.bytes().chain(fraction.bytes()).chain(std::iter::repeat(b'0')).take(kept);
    digits.try_fold(0_i128, |sum, digit| sum.checked_mul(10)?.checked_add((digit - b'0').into())).map(|it| sign * it)
}

/// The longest number, in bytes. A liar could otherwise pad the median until its callback fails.
const NUMBER_BYTES_MAX: usize = 64;

const DECIMALS: isize = 18;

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
        let missing = ["foo", "/foo/2", "/foo/01", "/foo/+1", "/foo/-", "/foo/0/0", "/x"];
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

    #[test]
    fn decimals_keep_eighteen_places() {
        const ONE: i128 = 1_000_000_000_000_000_000;
        let rows = [
            ("1.0842", 10_842 * ONE / 10_000),
            ("-3", -3 * ONE),
            (" 2.5E+2\n", 250 * ONE),
            ("15e-19", 1),
            ("-1e-100", 0),
            ("0.1234567890123456789", 123_456_789_012_345_678),
        ];
        for (text, expected) in rows {
            assert_eq!(decimal(text.as_bytes()), Some(expected), "{text}");
        }
        for text in ["", "-", "1.", ".5", "1,5", "+1", "1e", "0x10", "NaN", "1e21", "1e999", &"0".repeat(65)] {
            assert_eq!(decimal(text.as_bytes()), None, "{text}");
        }
    }
}
