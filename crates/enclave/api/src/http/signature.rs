//! The header `synod-signature`: the time of the signature in microseconds, a colon, and the signature in hexadecimal digits.

use bytes::Bytes;
use data_encoding::HEXLOWER_PERMISSIVE;
use synod_ledger::RequestSignature;
use synod_types::Time;

/// The value of the header. The leader verifies it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignatureHeader {
    /// The time of the signature.
    pub signed_at: Time,
    /// The signature, with the request's path if it is in a batch.
    pub signature: Bytes,
}

impl SignatureHeader {
    /// Parses the value; `None` if it is malformed.
    pub fn parse(text: &str) -> Option<Self> {
        let (time, digits) = text.split_once(':')?;
        let signature = HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()?;
        RequestSignature::parse(&signature)?;
        Some(Self { signed_at: Time(time.parse().ok()?), signature: signature.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_a_time_and_a_signature_that_fits() {
        let value = |time: &str, byte: &str, size| SignatureHeader::parse(&format!("{time}:{}", byte.repeat(size)));
        let parsed = value("17", "fF", 64).unwrap();
        assert_eq!((parsed.signed_at, &parsed.signature[..]), (Time(17), &[255; 64][..]));
        assert!(value("1", "00", 96).is_some());
        for (time, byte, size) in
            [("", "00", 64), ("-1", "00", 64), ("1", "0g", 64), ("1", "0", 127), ("1", "00", 71), ("1", "00", 98)]
        {
            assert_eq!(value(time, byte, size), None, "{time} {byte} {size}");
        }
    }
}
