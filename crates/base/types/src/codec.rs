//! The bounded codec of Synod's own formats.
//!
//! Integers are little-endian with fixed width. A byte string is a `u32` length and its bytes. A list is a `u32`
//! count and its items. An array of bytes has no length prefix.
//!
//! Every value has exactly one encoding, so digests of encodings are stable. Decoding never
//! allocates more than the input size, and errors name the field and its offset.

pub mod field;
mod macros;

use std::sync::Arc;

use bytes::Bytes;

/// Why decoding failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason} at byte {offset} while reading {what}")]
pub struct DecodeError {
    /// The field that was being decoded.
    pub what: &'static str,
    /// The offset in the input where decoding stopped.
    pub offset: usize,
    /// The reason.
    pub reason: DecodeReason,
}

/// The reasons for a [`DecodeError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeReason {
    /// The input is shorter than its content claims.
    #[error("input ends early")]
    InputEndsEarly,
    /// A length or count exceeds its limit.
    #[error("length above the limit")]
    LengthAboveLimit,
    /// Bytes follow the last field.
    #[error("bytes left over")]
    BytesLeftOver,
    /// A value that the format does not allow, or not in this order.
    #[error("value not allowed")]
    ValueNotAllowed,
}

/// A value with one canonical encoding.
pub trait Encode {
    /// Appends the encoding to `out`.
    fn encode(&self, out: &mut Encoder);

    /// Returns the encoding.
    fn to_bytes(&self) -> Vec<u8> {
        let mut out = Encoder::with_capacity(ENCODING_BYTES_TYPICAL);
        self.encode(&mut out);
        out.finish()
    }
}

/// The first size of a buffer for an encoding. An empty one would be reallocated three times up to this size.
const ENCODING_BYTES_TYPICAL: usize = 64;

/// A value that can be decoded from its canonical encoding.
pub trait Decode: Sized {
    /// Decodes one value from the front of `input`.
    ///
    /// # Errors
    /// If `input` does not start with a valid encoding.
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError>;

    /// Decodes `bytes` as a single value.
    ///
    /// # Errors
    /// If `bytes` is not exactly one valid encoding.
    fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        whole(Decoder::new(bytes))
    }

    /// Decodes `bytes` as a single value, whose [`Decoder::shared_bytes`] share their memory.
    ///
    /// # Errors
    /// If `bytes` is not exactly one valid encoding.
    fn from_shared(bytes: &Bytes) -> Result<Self, DecodeError> {
        whole(Decoder { shared: Some(bytes), ..Decoder::new(bytes) })
    }
}

fn whole<T: Decode>(mut input: Decoder<'_>) -> Result<T, DecodeError> {
    let value = T::decode(&mut input)?;
    input.finish()?;
    Ok(value)
}

/// Builds an encoding.
#[derive(Debug, Default)]
pub struct Encoder {
    buffer: Vec<u8>,
}

impl Encoder {
    /// Creates an encoder with this capacity in bytes.
    pub fn with_capacity(capacity: usize) -> Self {
        Self { buffer: Vec::with_capacity(capacity) }
    }

    /// Appends `bytes` as they are, without a length.
    pub fn raw(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Appends a length and `bytes`.
    ///
    /// # Panics
    /// If `bytes` is 4 GiB or longer: every caller caps sizes far below.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.raw(bytes);
    }

    /// Appends the count of a list, before its items.
    ///
    /// # Panics
    /// If `count` does not fit 32 bits: every caller caps sizes far below.
    pub fn count(&mut self, count: usize) {
        u32::try_from(count).expect("lengths are capped far below 4 GiB").encode(self);
    }

    /// Appends a count and the items' encodings.
    pub fn list<T: Encode>(&mut self, items: &[T]) {
        self.count(items.len());
        items.iter().for_each(|item| item.encode(self));
    }

    /// The size so far, in bytes.
    pub fn size(&self) -> usize {
        self.buffer.len()
    }

    /// The encoding.
    pub fn finish(self) -> Vec<u8> {
        self.buffer
    }
}

/// Continues after these bytes.
impl From<Vec<u8>> for Encoder {
    fn from(buffer: Vec<u8>) -> Self {
        Self { buffer }
    }
}

/// Decodes from the front of the input.
#[derive(Clone, Debug)]
pub struct Decoder<'a> {
    input: &'a [u8],
    /// The owner of `input`, if values may share its memory.
    shared: Option<&'a Bytes>,
    offset: usize,
    /// The number of values around the next one that contain values of their own type.
    depth: usize,
    what: &'static str,
}

impl<'a> Decoder<'a> {
    /// A decoder at the start of `input`.
    pub const fn new(input: &'a [u8]) -> Self {
        Self { input, shared: None, offset: 0, depth: 0, what: "value" }
    }

    /// Names the next field for error messages.
    pub const fn reading(&mut self, what: &'static str) -> &mut Self {
        self.what = what;
        self
    }

    /// Creates an error at the current offset.
    pub const fn error(&self, reason: DecodeReason) -> DecodeError {
        DecodeError { what: self.what, offset: self.offset, reason }
    }

    /// The remaining bytes.
    pub fn rest(&self) -> &'a [u8] {
        &self.input[self.offset..]
    }

    /// The offset of the next byte to read.
    pub const fn offset(&self) -> usize {
        self.offset
    }

    /// Reads `size` bytes.
    ///
    /// # Errors
    /// If fewer are left.
    pub fn raw(&mut self, size: usize) -> Result<&'a [u8], DecodeError> {
        let bytes = self.rest().get(..size).ok_or(self.error(DecodeReason::InputEndsEarly))?;
        self.offset += size;
        Ok(bytes)
    }

    /// Reads an array of fixed size.
    ///
    /// # Errors
    /// If fewer bytes are left.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        Ok(self.raw(N)?.try_into().expect("raw returned N bytes"))
    }

    /// Reads a length of at most `size_max` and that many bytes.
    ///
    /// # Errors
    /// If the length is above `size_max` or fewer bytes are left.
    pub fn bytes(&mut self, size_max: usize) -> Result<&'a [u8], DecodeError> {
        let size = self.count(size_max)?;
        self.raw(size)
    }

    /// Reads a length of at most `size_max` and that many bytes of UTF-8.
    ///
    /// # Errors
    /// If the length is above `size_max`, fewer bytes are left, or they are not UTF-8.
    pub fn text(&mut self, size_max: usize) -> Result<&'a str, DecodeError> {
        let at = self.clone();
        std::str::from_utf8(self.bytes(size_max)?).map_err(|_| at.error(DecodeReason::ValueNotAllowed))
    }

    /// Reads a length of at most `size_max` and that many bytes, which share the memory of the input if possible: see
    /// [`Decode::from_shared`].
    ///
    /// # Errors
    /// If the length is above `size_max` or fewer bytes are left.
    pub fn shared_bytes(&mut self, size_max: usize) -> Result<Bytes, DecodeError> {
        let bytes = self.bytes(size_max)?;
        Ok(self.shared.map_or_else(|| Bytes::copy_from_slice(bytes), |shared| shared.slice_ref(bytes)))
    }

    /// Reads a value that must equal `expected`, such as the version of a format.
    ///
    /// # Errors
    /// If it is another value.
    pub fn constant<T: Decode + PartialEq>(&mut self, expected: T) -> Result<(), DecodeError> {
        let at = self.clone();
        if T::decode(self)? == expected { Ok(()) } else { Err(at.error(DecodeReason::ValueNotAllowed)) }
    }

    /// Reads a value that may contain values of its own type, at most `depth_max` levels deep. Without the limit,
    /// malicious input could overflow the stack.
    ///
    /// # Errors
    /// If the value is nested too deeply, or `read` fails.
    pub fn nested<T>(
        &mut self,
        depth_max: usize,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        if self.depth == depth_max {
            return Err(self.error(DecodeReason::ValueNotAllowed));
        }
        self.depth += 1;
        let value = read(self);
        self.depth -= 1;
        value
    }

    /// Reads the count of a list of at most `count_max` items.
    ///
    /// An item takes at least one byte, so a count above what is left is refused before anything is allocated.
    ///
    /// # Errors
    /// If the count is above `count_max` or above the bytes left.
    pub fn count(&mut self, count_max: usize) -> Result<usize, DecodeError> {
        let at = self.clone();
        let count = u32::decode(self)? as usize;
        if count > count_max {
            return Err(at.error(DecodeReason::LengthAboveLimit));
        }
        if count > self.rest().len() {
            return Err(at.error(DecodeReason::InputEndsEarly));
        }
        Ok(count)
    }

    /// Reads a count of at most `count_max` and that many items.
    ///
    /// # Errors
    /// If the count is too large or an item is refused.
    pub fn list<T: Decode>(&mut self, count_max: usize) -> Result<Vec<T>, DecodeError> {
        let count = self.count(count_max)?;
        (0..count).map(|_| T::decode(self)).collect()
    }

    /// Checks that all input was read.
    ///
    /// # Errors
    /// If bytes are left over.
    pub const fn finish(&self) -> Result<(), DecodeError> {
        if self.offset == self.input.len() { Ok(()) } else { Err(self.error(DecodeReason::BytesLeftOver)) }
    }
}

macro_rules! integer {
    ($($kind:ty),*) => {$(
        impl Encode for $kind {
            fn encode(&self, out: &mut Encoder) {
                out.raw(&self.to_le_bytes());
            }
        }

        impl Decode for $kind {
            fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
                input.array().map(Self::from_le_bytes)
            }
        }
    )*};
}

integer!(u8, u16, u32, u64, u128, i64);

impl Encode for bool {
    fn encode(&self, out: &mut Encoder) {
        u8::from(*self).encode(out);
    }
}

impl Decode for bool {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let at = input.clone();
        match u8::decode(input)? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(at.error(DecodeReason::ValueNotAllowed)),
        }
    }
}

impl<T: Encode> Encode for Option<T> {
    fn encode(&self, out: &mut Encoder) {
        self.is_some().encode(out);
        if let Some(value) = self {
            value.encode(out);
        }
    }
}

impl<T: Decode> Decode for Option<T> {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        if bool::decode(input)? { T::decode(input).map(Some) } else { Ok(None) }
    }
}

/// `true` and the value, or `false` and the error.
impl<T: Encode, E: Encode> Encode for Result<T, E> {
    fn encode(&self, out: &mut Encoder) {
        self.is_ok().encode(out);
        match self {
            Ok(value) => value.encode(out),
            Err(error) => error.encode(out),
        }
    }
}

impl<T: Decode, E: Decode> Decode for Result<T, E> {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        if bool::decode(input)? { T::decode(input).map(Ok) } else { E::decode(input).map(Err) }
    }
}

impl<A: Encode, B: Encode> Encode for (A, B) {
    fn encode(&self, out: &mut Encoder) {
        self.0.encode(out);
        self.1.encode(out);
    }
}

impl<A: Decode, B: Decode> Decode for (A, B) {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        Ok((A::decode(input)?, B::decode(input)?))
    }
}

impl<const N: usize> Encode for [u8; N] {
    fn encode(&self, out: &mut Encoder) {
        out.raw(self);
    }
}

impl<const N: usize> Decode for [u8; N] {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        input.array()
    }
}

impl<T: Encode> Encode for Arc<T> {
    fn encode(&self, out: &mut Encoder) {
        T::encode(self, out);
    }
}

impl<T: Decode> Decode for Arc<T> {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        T::decode(input).map(Self::new)
    }
}

impl Encode for Bytes {
    fn encode(&self, out: &mut Encoder) {
        out.bytes(self);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_survive_a_round_trip() {
        let mut out = Encoder::default();
        7u8.encode(&mut out);
        0x1234u16.encode(&mut out);
        Some(u64::MAX).encode(&mut out);
        None::<u32>.encode(&mut out);
        out.bytes(b"bytes");
        out.list(&[1u32, 2, 3]);
        let encoding = out.finish();

        let mut input = Decoder::new(&encoding);
        assert_eq!(u8::decode(&mut input), Ok(7));
        assert_eq!(u16::decode(&mut input), Ok(0x1234));
        assert_eq!(Option::<u64>::decode(&mut input), Ok(Some(u64::MAX)));
        assert_eq!(Option::<u32>::decode(&mut input), Ok(None));
        assert_eq!(input.bytes(5), Ok(&b"bytes"[..]));
        assert_eq!(input.list::<u32>(3), Ok(vec![1, 2, 3]));
        assert_eq!(input.finish(), Ok(()));
    }

    #[test]
    fn excessive_lengths_are_refused_before_allocation() {
        let encoding = [200, 0, 0, 0, 1];
        let refused = |limit| Decoder::new(&encoding).reading("list").bytes(limit).map_err(|e| (e.offset, e.reason));
        assert_eq!(refused(199), Err((0, DecodeReason::LengthAboveLimit)));
        assert_eq!(refused(200), Err((0, DecodeReason::InputEndsEarly)));
    }

    #[test]
    fn left_over_bytes_and_undefined_values_are_refused() {
        assert_eq!(u8::from_bytes(&[1, 2]).map_err(|e| e.reason), Err(DecodeReason::BytesLeftOver));
        assert_eq!(bool::from_bytes(&[2]).map_err(|e| e.reason), Err(DecodeReason::ValueNotAllowed));
        assert_eq!(
            u32::from_bytes(&[1, 2]).map_err(|e| e.to_string()),
            Err("input ends early at byte 0 while reading value".into())
        );
    }
}
