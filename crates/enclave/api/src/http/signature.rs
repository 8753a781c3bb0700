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
        // Those of P-256 and Ed25519, and of P-384. DER has other sizes.
        [64, REQUEST_SIGNATURE_BYTES_MAX].contains(&size).then_some(Self {
            signed_at: Time(time.parse().ok()?),
            size: size.try_into().ok()?,
            bytes,
        })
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
        let value = |time: &str, byte: &str, size| SignatureHeader::parse(&format!("{time}:{}", byte.repeat(size)));
        let parsed = value("17", "fF", 64).unwrap();
        assert_eq!((parsed.signed_at, &parsed.signature()[..]), (Time(17), &[255; 64][..]));
        assert!(value("1", "00", 96).is_some());
        for (time, byte, size) in
            [("", "00", 64), ("-1", "00", 64), ("1", "0g", 64), ("1", "0", 127), ("1", "00", 71), ("1", "00", 97)]
        {
            assert_eq!(value(time, byte, size), None, "{time} {byte} {size}");
        }
    }
}
