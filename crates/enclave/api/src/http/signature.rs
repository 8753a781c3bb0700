//! The header `synod-signature`: the time of the signature in microseconds, a colon, and the signature in hexadecimal digits.

use bytes::Bytes;
use data_encoding::HEXLOWER_PERMISSIVE;
use synod_ledger::REQUEST_SIGNATURE_BYTES_MAX;
use synod_types::Time;

/// The value of the header. The leader verifies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignatureHeader {
    /// The time of the signature.
    pub signed_at: Time,
    size: u8,
    bytes: [u8; REQUEST_SIGNATURE_BYTES_MAX],
}

impl SignatureHeader {
    /// Parses the value; `None` if it is malformed.
    pub fn parse(text: &str) -> Option<Self> {
        let ((time, digits), mut bytes) = (text.split_once(':')?, [0; REQUEST_SIGNATURE_BYTES_MAX]);
        let room = bytes.get_mut(..HEXLOWER_PERMISSIVE.decode_len(digits.len()).ok()?)?;
        let size = HEXLOWER_PERMISSIVE.decode_mut(digits.as_bytes(), room).ok()?;
        Some(Self { signed_at: Time(time.parse().ok()?), size: size.try_into().ok()?, bytes })
    }

    /// The signature.
    pub fn signature(&self) -> Bytes {
        Bytes::copy_from_slice(&self.bytes[..usize::from(self.size)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_a_time_and_a_signature_that_fits() {
        let parsed = SignatureHeader::parse("17:0aFf").unwrap();
        assert_eq!((parsed.signed_at, &parsed.signature()[..]), (Time(17), &[10, 255][..]));
        assert!(SignatureHeader::parse(&format!("1:{}", "00".repeat(96))).is_some());
        for malformed in ["", "17", ":0a", "-1:0a", "17:0", "17:0g", &format!("1:{}", "00".repeat(97))] {
            assert_eq!(SignatureHeader::parse(malformed), None, "{malformed}");
        }
    }
}
