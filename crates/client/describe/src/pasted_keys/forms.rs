//! The forms in which wallets and tools print private keys.

use std::ops::Range;

/// Whether `text` contains what may be a private key: a long hexadecimal number, a key in PEM, a key of Bitcoin, or a mnemonic.
///
/// Digests and the IDs of actors have that form too.
pub fn looks_like_key(text: &str) -> bool {
    FINDERS.iter().any(|find| find(text).is_some())
}

/// Like [`looks_like_key`], for a sentence. Any twelve short words would pass for a mnemonic.
pub(super) fn looks_like_key_in_prose(text: &str) -> bool {
    pem(text).or_else(|| single_word(text)).is_some()
}

/// `text` with `<redacted>` in place of everything that [looks like a key](looks_like_key).
///
/// ```
/// let message = format!("invalid value '0x{}'", "ab".repeat(32));
/// assert_eq!(synod_describe::pasted_keys::redact(&message), "invalid value '<redacted>'");
/// ```
pub fn redact(text: &str) -> String {
    let mut redacted = text.to_owned();
    for find in FINDERS {
        let mut rest = redacted.as_str();
        let mut result = String::new();
        while let Some(key) = find(rest) {
            assert!(!key.is_empty(), "each round removes something, so the loop ends");
            result.push_str(&rest[..key.start]);
            result.push_str("<redacted>");
            rest = &rest[key.end..];
        }
        redacted = result + rest;
    }
    redacted
}

/// From the label of a key in PEM to the end of its base64, also if the text is cut off or has escaped line breaks.
fn pem(text: &str) -> Option<Range<usize>> {
    const LABEL: &str = "PRIVATE KEY-----";
    let start = text.find(LABEL)?;
    let body = &text[start + LABEL.len()..];
    let is_in_body = |c: char| c.is_ascii_alphanumeric() || c.is_ascii_whitespace() || "+/=\\-".contains(c);
    let body_size = body.find(|c| !is_in_body(c)).unwrap_or(body.len());
    Some(start..start + LABEL.len() + body_size)
}

/// A word with a long hexadecimal number, or a key of Bitcoin.
fn single_word(text: &str) -> Option<Range<usize>> {
    find_part(text, |c| !c.is_ascii_alphanumeric(), |word| has_long_number(word) || is_bitcoin_key(word))
}

/// A mnemonic of BIP 39 that is the whole text, is quoted, or is a part of a path. Elsewhere, it cannot be told from a sentence.
fn mnemonic(text: &str) -> Option<Range<usize>> {
    let is_word = |word: &str| (3..=8).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_alphabetic());
    let is_mnemonic =
        |part: &str| part.split_whitespace().all(is_word) && part.split_whitespace().count() >= MNEMONIC_WORDS_MIN;
    find_part(text, |c| "\"'`\\/".contains(c), is_mnemonic)
}

/// The first part of `text` between separators that `is_key` accepts.
fn find_part(text: &str, is_separator: fn(char) -> bool, is_key: impl Fn(&str) -> bool) -> Option<Range<usize>> {
    let mut start = 0;
    for with_separator in text.split_inclusive(is_separator) {
        let part = with_separator.strip_suffix(is_separator).unwrap_or(with_separator);
        if is_key(part) {
            return Some(start..start + part.len());
        }
        start += with_separator.len();
    }
    None
}

fn has_long_number(word: &str) -> bool {
    word.split(|c: char| !c.is_ascii_hexdigit()).any(|digits| digits.len() >= KEY_DIGITS_MIN)
}

/// The wallet import format has 51 or 52 characters, and an extended key of BIP 32 has 111. No address has these forms.
fn is_bitcoin_key(word: &str) -> bool {
    let is_base58 = !word.contains(['0', 'O', 'I', 'l']);
    match word.len() {
        51 | 52 => is_base58 && word.starts_with(['5', '9', 'K', 'L', 'c']),
        111 => is_base58 && word[1..].starts_with("prv"),
        _ => false,
    }
}

/// Finds the first key of one form.
type Finder = fn(&str) -> Option<Range<usize>>;

/// PEM comes first, because its lines contain words.
const FINDERS: [Finder; 3] = [pem, single_word, mnemonic];

/// The fewest hexadecimal digits that count as a key. An address has 40, and a key that has lost a few of its 64 is still secret.
const KEY_DIGITS_MIN: usize = 48;

/// The words of the shortest mnemonic of BIP 39.
const MNEMONIC_WORDS_MIN: usize = 12;

#[cfg(test)]
mod tests {
    use synod_crypto::ActorKey;

    use super::*;

    #[test]
    fn each_form_of_a_key_is_removed() {
        let digits = "4c".repeat(32);
        for key in [
            digits.clone(),
            format!("0x{digits}"),
            format!("0X{}", digits.to_uppercase()),
            digits[..60].to_owned(),
            format!("K{}", "w".repeat(51)),
            format!("xprv{}", "w".repeat(107)),
            ["wagon"; 12].join(" "),
        ] {
            assert!(looks_like_key(&format!(" {key}\n")), "{key}");
            assert_eq!(redact(&format!("é {key:?} and '{key}'")), "é \"<redacted>\" and '<redacted>'");
        }
    }

    #[test]
    fn pem_is_removed_also_if_escaped_or_cut_off() {
        let key = ActorKey::from_seed(&[7; 32]).expose_pem().to_string();
        for quoted in [format!("\"{key}\""), format!("{key:?}"), format!("\"{key:.80}\"")] {
            assert_eq!(redact(&format!("{quoted} is wrong")), "\"-----BEGIN <redacted>\" is wrong");
        }
    }

    #[test]
    fn names_addresses_and_sentences_stay() {
        for text in [
            "member-1",
            "0x5FbDB2315678afecb367f032d93F642f64180aa3",
            &format!("bc1p{}", "q".repeat(58)),
            "the rules file has another entry for it, so leave out one of the two and try again",
            "",
        ] {
            assert!(!looks_like_key(text), "{text}");
            assert_eq!(redact(text), text);
        }
    }
}
