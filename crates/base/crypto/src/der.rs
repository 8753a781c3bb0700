//! Splits and joins DER elements (ITU-T X.690), where bytes must be copied or verified exactly as they are.

use x509_parser::asn1_rs::{Any, FromDer};

/// One encoded value.
#[derive(Clone, Copy, Debug)]
pub struct Element<'d> {
    /// Its first byte, such as [`SEQUENCE`].
    pub tag: u8,
    /// Its tag, length and content.
    pub raw: &'d [u8],
    /// Its content.
    pub content: &'d [u8],
}

/// The elements at the start of `bytes`, up to the first malformed one.
pub fn elements(mut bytes: &[u8]) -> impl Iterator<Item = Element<'_>> {
    std::iter::from_fn(move || {
        let (rest, any) = Any::from_der(bytes).ok()?;
        let raw = &bytes[..bytes.len() - rest.len()];
        bytes = rest;
        Some(Element { tag: *raw.first()?, raw, content: any.data })
    })
}

/// The fields of the SEQUENCE at the start of `bytes`. None if there is something else.
pub fn fields(bytes: &[u8]) -> impl Iterator<Item = Element<'_>> {
    elements(bytes).take(1).filter(|outer| outer.tag == SEQUENCE).flat_map(|outer| elements(outer.content))
}

/// Encodes an element whose content is these parts.
pub(crate) fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let size = content.len().to_be_bytes();
    let digits = &size[size.iter().position(|digit| *digit != 0).unwrap_or(size.len() - 1)..];
    let count = [0x80 | digits.len() as u8];
    let long_form = if content.len() < 0x80 { &[][..] } else { &count };
    [&[tag], long_form, digits, &content].concat()
}

/// The tag of an INTEGER.
pub const INTEGER: u8 = 0x02;
/// The tag of a BIT STRING.
pub const BIT_STRING: u8 = 0x03;
/// The tag of an OCTET STRING.
pub const OCTET_STRING: u8 = 0x04;
/// The tag of an OBJECT IDENTIFIER.
pub const OBJECT_IDENTIFIER: u8 = 0x06;
/// The tag of a SEQUENCE.
pub const SEQUENCE: u8 = 0x30;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_have_their_shortest_form() {
        for (size, header) in [(0, &[4, 0][..]), (127, &[4, 127]), (128, &[4, 0x81, 128]), (256, &[4, 0x82, 1, 0])] {
            let content = vec![7; size];
            let encoded = encode(OCTET_STRING, &[&content]);
            assert_eq!(encoded, [header, &content].concat());
            let sequence = encode(SEQUENCE, &[&encoded, &encoded]);
            assert_eq!(fields(&sequence).map(|field| field.content).collect::<Vec<_>>(), [&content, &content]);
            assert_eq!(fields(&sequence[..sequence.len() - 1]).count(), 0);
        }
    }
}
