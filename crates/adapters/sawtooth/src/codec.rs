//! Synod's codec for records with lists and texts. Protobuf has no bounds on lists, so the enclave parses it only in signed headers.

use bytes::Bytes;
use synod_types::limits::VALUE_BYTES_MAX;
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, TxId};

/// The most items of a list in a message of the Sawtooth adapter, such as the addresses that a batch reads.
pub const ITEMS_MAX: usize = 10_000;

/// A field of a message.
pub trait Field: Sized {
    /// Appends the value.
    fn write(&self, out: &mut Encoder);

    /// Reads a value.
    ///
    /// # Errors
    /// If it is malformed or above a limit.
    fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError>;
}

/// Implements [`Field`] for types that have the codec.
macro_rules! fields {
    ($($kind:ty),*) => {$(
        impl $crate::codec::Field for $kind {
            fn write(&self, out: &mut synod_types::Encoder) {
                synod_types::Encode::encode(self, out);
            }

            fn read(input: &mut synod_types::Decoder<'_>) -> Result<Self, synod_types::DecodeError> {
                synod_types::Decode::decode(input)
            }
        }
    )*};
}

/// Implements the codec and [`Field`] for structs: the listed fields in their order.
macro_rules! records {
    ($($name:ident { $($field:ident),* })*) => {$(
        impl synod_types::Encode for $name {
            fn encode(&self, _out: &mut synod_types::Encoder) {
                $($crate::codec::Field::write(&self.$field, _out);)*
            }
        }

        impl synod_types::Decode for $name {
            fn decode(_input: &mut synod_types::Decoder<'_>) -> Result<Self, synod_types::DecodeError> {
                Ok(Self { $($field: $crate::codec::Field::read(_input)?),* })
            }
        }

        $crate::codec::fields!($name);
    )*};
}

pub(crate) use {fields, records};

fields!(bool, u64, Digest, TxId);

impl Field for Bytes {
    fn write(&self, out: &mut Encoder) {
        out.bytes(self);
    }

    fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        input.shared_bytes(VALUE_BYTES_MAX)
    }
}

impl Field for String {
    fn write(&self, out: &mut Encoder) {
        out.bytes(self.as_bytes());
    }

    fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        input.text(VALUE_BYTES_MAX).map(Self::from)
    }
}

impl<T: Field> Field for Option<T> {
    fn write(&self, out: &mut Encoder) {
        self.is_some().encode(out);
        self.iter().for_each(|value| value.write(out));
    }

    fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        bool::decode(input)?.then(|| T::read(input)).transpose()
    }
}

impl<T: Field> Field for Vec<T> {
    fn write(&self, out: &mut Encoder) {
        out.count(self.len());
        self.iter().for_each(|item| item.write(out));
    }

    fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        (0..input.count(ITEMS_MAX)?).map(|_| T::read(input)).collect()
    }
}
