//! Codecs for fields whose type does not determine how to decode them, usually because the format sets a limit.
//!
//! [`encode_fields!`](crate::encode_fields) and [`encode_variants!`](crate::encode_variants) take one after the name of a field.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{Decode, DecodeError, Decoder, Encode, Encoder};

/// A way to encode and decode fields of type `T`.
pub trait FieldCodec<T> {
    /// Appends the encoding of `value` to `out`. Limits apply only to decoding.
    fn encode(&self, value: &T, out: &mut Encoder);

    /// Decodes one value from the front of `input`.
    ///
    /// # Errors
    /// If `input` does not start with a valid encoding, or the value exceeds a limit.
    fn decode(&self, input: &mut Decoder<'_>) -> Result<T, DecodeError>;
}

/// The type's own [`Encode`] and [`Decode`]: the default of a field.
#[derive(Clone, Copy, Debug)]
pub struct Plain;

impl<T: Encode + Decode> FieldCodec<T> for Plain {
    fn encode(&self, value: &T, out: &mut Encoder) {
        value.encode(out);
    }

    fn decode(&self, input: &mut Decoder<'_>) -> Result<T, DecodeError> {
        T::decode(input)
    }
}

/// `N` bytes without a length, for another library's wrapper of an array.
#[derive(Clone, Copy, Debug)]
pub struct Array<const N: usize>;

impl<T: AsRef<[u8; N]> + From<[u8; N]>, const N: usize> FieldCodec<T> for Array<N> {
    fn encode(&self, value: &T, out: &mut Encoder) {
        out.raw(value.as_ref());
    }

    fn decode(&self, input: &mut Decoder<'_>) -> Result<T, DecodeError> {
        input.array().map(T::from)
    }
}

/// A byte string of at most this size. Decoding copies it.
#[derive(Clone, Copy, Debug)]
pub struct Blob(pub usize);

impl<T: AsRef<[u8]> + From<Vec<u8>>> FieldCodec<T> for Blob {
    fn encode(&self, value: &T, out: &mut Encoder) {
        out.bytes(value.as_ref());
    }

    fn decode(&self, input: &mut Decoder<'_>) -> Result<T, DecodeError> {
        input.bytes(self.0).map(|bytes| bytes.to_vec().into())
    }
}

/// A byte string of at most this size. After [`Decode::from_shared`], it keeps the whole input in memory.
#[derive(Clone, Copy, Debug)]
pub struct SharedBlob(pub usize);

impl FieldCodec<Bytes> for SharedBlob {
    #[inline]
    fn encode(&self, value: &Bytes, out: &mut Encoder) {
        out.bytes(value);
    }

    #[inline]
    fn decode(&self, input: &mut Decoder<'_>) -> Result<Bytes, DecodeError> {
        input.shared_bytes(self.0)
    }
}

/// UTF-8 of at most this size in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Text(pub usize);

impl<T: AsRef<str> + for<'a> From<&'a str>> FieldCodec<T> for Text {
    fn encode(&self, value: &T, out: &mut Encoder) {
        out.bytes(value.as_ref().as_bytes());
    }

    fn decode(&self, input: &mut Decoder<'_>) -> Result<T, DecodeError> {
        input.text(self.0).map(T::from)
    }
}

/// A list of at most this many items.
#[derive(Clone, Copy, Debug)]
pub struct List(pub usize);

impl<T: Encode + Decode> FieldCodec<Vec<T>> for List {
    fn encode(&self, items: &Vec<T>, out: &mut Encoder) {
        out.list(items);
    }

    fn decode(&self, input: &mut Decoder<'_>) -> Result<Vec<T>, DecodeError> {
        input.list(self.0)
    }
}

/// Decoding accepts any order and repeated items, so different inputs can give the same set.
impl<T: Encode + Decode + Ord> FieldCodec<BTreeSet<T>> for List {
    fn encode(&self, items: &BTreeSet<T>, out: &mut Encoder) {
        out.count(items.len());
        items.iter().for_each(|item| item.encode(out));
    }

    fn decode(&self, input: &mut Decoder<'_>) -> Result<BTreeSet<T>, DecodeError> {
        input.list(self.0).map(BTreeSet::from_iter)
    }
}

/// A list of at most this many items, each with the given codec.
#[derive(Clone, Copy, Debug)]
pub struct ListOf<C>(pub usize, pub C);

impl<T, C: FieldCodec<T>> FieldCodec<Vec<T>> for ListOf<C> {
    fn encode(&self, items: &Vec<T>, out: &mut Encoder) {
        out.count(items.len());
        items.iter().for_each(|item| self.1.encode(item, out));
    }

    fn decode(&self, input: &mut Decoder<'_>) -> Result<Vec<T>, DecodeError> {
        (0..input.count(self.0)?).map(|_| self.1.decode(input)).collect()
    }
}

/// An `Option` whose value has the given codec.
#[derive(Clone, Copy, Debug)]
pub struct Optional<C>(pub C);

impl<T, C: FieldCodec<T>> FieldCodec<Option<T>> for Optional<C> {
    fn encode(&self, value: &Option<T>, out: &mut Encoder) {
        value.is_some().encode(out);
        if let Some(value) = value {
            self.0.encode(value, out);
        }
    }

    fn decode(&self, input: &mut Decoder<'_>) -> Result<Option<T>, DecodeError> {
        bool::decode(input)?.then(|| self.0.decode(input)).transpose()
    }
}
