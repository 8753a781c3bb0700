//! Reads decimal numbers without floating point.
//!
//! Nodes and auditors repeat this on old blocks: its results must never change.

/// A signed integer of 256 bits, in two's complement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Number {
    high: i128,
    low: u128,
}

impl Number {
    /// A decimal number with an optional exponent, times 10^18 and rounded towards zero.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(text).ok().filter(|text| text.len() <= NUMBER_BYTES_MAX)?.trim_ascii();
        let magnitude = text.strip_prefix('-').unwrap_or(text);
        let (digits, exponent) = magnitude.split_once(['e', 'E']).unwrap_or((magnitude, "0"));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
        if [whole, fraction].iter().any(|part| part.is_empty() || !part.bytes().all(|byte| byte.is_ascii_digit())) {
            return None;
        }
        let kept = whole.len().saturating_add_signed(isize::from(exponent.parse::<i8>().ok()?) + DECIMALS);
        let mut digits = whole.bytes().chain(fraction.bytes()).chain(std::iter::repeat(b'0')).take(kept);
        let number = digits.try_fold(Self { high: 0, low: 0 }, |number, digit| number.append(digit - b'0'))?;
        Some(if text.starts_with('-') { number.negated() } else { number })
    }

    /// The number, if its magnitude has at most 127 bits.
    pub fn to_i128(self) -> Option<i128> {
        let narrow = self.low.cast_signed();
        (self.high == narrow >> 127 && narrow != i128::MIN).then_some(narrow)
    }

    pub fn to_be_bytes(self) -> [u8; 32] {
        [self.high.to_be_bytes(), self.low.to_be_bytes()].as_flattened().try_into().expect("each half has 16 bytes")
    }

    /// Appends a decimal digit to a number that is not negative.
    fn append(self, digit: u8) -> Option<Self> {
        let (low, carry) = self.low.carrying_mul(10, digit.into());
        Some(Self { high: self.high.checked_mul(10)?.checked_add_unsigned(carry)?, low })
    }

    fn negated(self) -> Self {
        Self { high: -self.high - i128::from(self.low != 0), low: self.low.wrapping_neg() }
    }
}

/// Rewrites a decimal of XML Schema (part 2, section 3.2.3), such as `.50`, `5.` or `+5`, in a form that
/// [`Answer::number`](super::Answer::number) reads. `None` if `value` already has such a form, or is no number.
pub fn normalised_decimal(value: &[u8]) -> Option<String> {
    if value.len() > NUMBER_BYTES_MAX || Number::parse(value).is_some() {
        return None;
    }
    let Ok(text) = std::str::from_utf8(value.trim_ascii()) else { return None };
    let sign = if text.starts_with('-') { "-" } else { "" };
    let magnitude = text.strip_prefix(['-', '+']).unwrap_or(text);
    if !magnitude.starts_with(|first: char| first.is_ascii_digit() || first == '.') {
        return None;
    }
    let (digits, exponent) = magnitude.split_at(magnitude.find(['e', 'E']).unwrap_or(magnitude.len()));
    let normalised = match digits.split_once('.') {
        Some((whole, "")) => format!("{sign}{whole}{exponent}"),
        Some(("", _)) => format!("{sign}0{magnitude}"),
        _ => format!("{sign}{magnitude}"),
    };
    Number::parse(normalised.as_bytes()).map(|_| normalised)
}

/// The longest number, in bytes. A liar could otherwise pad the median until its callback fails.
const NUMBER_BYTES_MAX: usize = 64;

const DECIMALS: isize = 18;

#[cfg(test)]
mod tests {
    use super::*;

    fn decimal(text: &[u8]) -> Option<i128> {
        Number::parse(text)?.to_i128()
    }

    #[test]
    fn numbers_have_256_bits() {
        let parse = |text: &str| Number::parse(text.as_bytes());
        assert_eq!(parse("340282366920938463463.374607431768211457"), Some(Number { high: 1, low: 1 }));
        assert_eq!(parse("-1e-18").unwrap().to_be_bytes(), [0xff; 32]);
        assert!(["-5.7e58", "-1e21", "-1", "-0", "1", "1e21", "5.7e58"].map(|text| parse(text).unwrap()).is_sorted());
        assert_eq!([parse("5.8e58"), parse("-5.8e58")], [None; 2]);
        assert_eq!(decimal(b"-170141183460469231731.687303715884105728"), None);
    }

    #[test]
    fn decimals_of_xml_schema_are_normalised() {
        for (text, expected) in
            [(".50", "0.50"), ("-.5", "-0.5"), ("+.5", "0.5"), (" 5.\n", "5"), ("+1.5", "1.5"), ("5.E2", "5E2")]
        {
            assert_eq!(normalised_decimal(text.as_bytes()).as_deref(), Some(expected), "{text}");
        }
        for text in ["1.5", "", ".", "+", "-.", ".e1", "+-1", "++1", "+ 1", "1..", "1.5.", "..5", ".com", "+49 30"] {
            assert_eq!(normalised_decimal(text.as_bytes()), None, "{text}");
        }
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
