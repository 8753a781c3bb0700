//! The text of a contract's `console.log`. Hardhat's and Foundry's libraries encode its arguments as a call of `log(TYPES)`.

use std::collections::HashMap;
use std::sync::LazyLock;

use alloy_primitives::{Address, B256, I256, U256, hex, keccak256};
use synod_describe::escape_invisible;
use synod_evm::development::ConsoleCalls;

/// The lines for the `calls` of one request. Each call gives one, with the line breaks that its text has.
pub(crate) fn lines(calls: &ConsoleCalls) -> Vec<String> {
    let mut lines: Vec<String> = calls.inputs.iter().map(|input| printable(&line(input))).collect();
    if calls.is_truncated {
        lines.push("warning: this request logs too much; the rest of its console.log is dropped".into());
    }
    lines
}

/// A contract must not control the terminal, so only line breaks stay as they are.
fn printable(text: &str) -> String {
    let mut printable = String::with_capacity(text.len());
    for part in text.split('\n') {
        printable += &escape_invisible(part);
        printable.push('\n');
    }
    printable.pop();
    printable
}

/// The line for the `input` of one call.
fn line(input: &[u8]) -> String {
    let Some((kinds, arguments)) = decode(input) else {
        return format!("console.log with unknown arguments: {}", hex::encode_prefixed(input));
    };
    let mut arguments = arguments.into_iter();
    let first = arguments.next().unwrap_or_default();
    let has_format = kinds.len() > 1 && kinds[0] == "string";
    let mut line = if has_format { format(&first, &mut arguments) } else { first };
    for argument in arguments {
        line.push(' ');
        line.push_str(&argument);
    }
    line
}

/// Replaces the placeholders of Node.js's `util.format` while there are arguments.
fn format(pattern: &str, arguments: &mut impl Iterator<Item = String>) -> String {
    let mut text = String::new();
    let mut letters = pattern.chars().peekable();
    while let Some(letter) = letters.next() {
        let replacement = match (letter, letters.peek()) {
            ('%', Some('%')) => Some("%".to_owned()),
            ('%', Some('s' | 'd' | 'i' | 'o' | 'O')) => arguments.next(),
            _ => None,
        };
        match replacement {
            Some(replacement) => {
                letters.next();
                text.push_str(&replacement);
            }
            None => text.push(letter),
        }
    }
    text
}

/// The types and the texts of the arguments.
fn decode(input: &[u8]) -> Option<(&'static [String], Vec<String>)> {
    let (selector, data) = input.split_first_chunk()?;
    let kinds = SIGNATURES.get(selector)?;
    let arguments = kinds.iter().enumerate().map(|(place, kind)| argument(kind, data, 32 * place));
    Some((kinds, arguments.collect::<Option<_>>()?))
}

fn argument(kind: &str, data: &[u8], at: usize) -> Option<String> {
    let word = word(data, at)?;
    Some(match kind {
        "uint256" => word.to_string(),
        "int256" => I256::from_raw(word).to_string(),
        "bool" => (!word.is_zero()).to_string(),
        "address" => Address::from_word(word.into()).to_string(),
        "string" => String::from_utf8_lossy(dynamic(data, word)?).into_owned(),
        "bytes" => hex::encode_prefixed(dynamic(data, word)?),
        fixed => hex::encode_prefixed(&B256::from(word)[..fixed.strip_prefix("bytes")?.parse().ok()?]),
    })
}

fn word(data: &[u8], at: usize) -> Option<U256> {
    Some(U256::from_be_bytes::<32>(*data.get(at..)?.first_chunk()?))
}

fn dynamic(data: &[u8], offset: U256) -> Option<&[u8]> {
    let offset = usize::try_from(offset).ok()?;
    let size = usize::try_from(word(data, offset)?).ok()?;
    data.get(offset + 32..)?.get(..size)
}

/// The types of the arguments, by selector. Older libraries write `uint` and `int` in the signature.
static SIGNATURES: LazyLock<HashMap<[u8; 4], Vec<String>>> = LazyLock::new(|| {
    let mut lists =
        vec![vec![], vec!["int256".to_owned()], vec!["bytes".into()], vec!["string".into(), "int256".into()]];
    lists.extend((1..=32).map(|size| vec![format!("bytes{size}")]));
    // Each list of one to four of these types.
    let common = ["uint256", "string", "bool", "address"];
    for count in 1..=4 {
        for digits in 0..4usize.pow(count) {
            lists.push((0..count).map(|place| common[digits / 4usize.pow(place) % 4].to_owned()).collect());
        }
    }
    let mut signatures = HashMap::new();
    for kinds in lists {
        let signature = format!("log({})", kinds.join(","));
        for signature in [signature.replace("int256", "int"), signature] {
            let [a, b, c, d, ..] = keccak256(signature).0;
            signatures.insert([a, b, c, d], kinds.clone());
        }
    }
    signatures
});

#[cfg(test)]
mod tests {
    use super::*;

    fn input(signature: &str, words: &[U256], text: &str) -> Vec<u8> {
        let mut input = keccak256(signature)[..4].to_vec();
        input.extend(words.iter().flat_map(U256::to_be_bytes::<32>));
        input.extend(U256::from(text.len()).to_be_bytes::<32>());
        input.extend(text.as_bytes());
        input
    }

    #[test]
    fn arguments_fill_placeholders_or_follow_the_text() {
        let words = [96, 7, 1].map(U256::from);
        for (text, expected) in [("a", "a 7 true"), ("%d%% is", "7% is true"), ("%s %s %s %", "7 true %s %")] {
            assert_eq!(line(&input("log(string,uint256,bool)", &words, text)), expected);
            assert_eq!(line(&input("log(string,uint,bool)", &words, text)), expected);
        }
        assert_eq!(line(&input("log(int256)", &[U256::MAX], "")), "-1");
        assert_eq!(line(&input("log(bytes2)", &[U256::MAX], "")), "0xffff");
        assert_eq!(line(&input("log(bytes)", &[U256::from(32)], "hi")), "0x6869");
        assert_eq!(line(&input("log()", &[], "")), "");
    }

    #[test]
    fn only_line_breaks_reach_the_terminal() {
        let mut calls = ConsoleCalls::default();
        calls.inputs.push(input("log(string)", &[U256::from(32)], "a\u{1b}[2K\r\nb").into());
        assert_eq!(lines(&calls), [concat!(r"a\u{1b}[2K\r", "\nb")]);
    }

    #[test]
    fn malformed_calls_are_shown_as_they_are() {
        let whole = input("log(string)", &[U256::from(32)], "text");
        let torn = (0..whole.len()).map(|end| whole[..end].to_vec());
        for input in torn.chain([input("log(string)", &[U256::from(u64::MAX)], "text")]) {
            assert!(line(&input).starts_with("console.log with unknown arguments"));
        }
    }
}
