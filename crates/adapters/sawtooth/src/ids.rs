//! Addresses and IDs. Sawtooth writes them in lower-case hexadecimal digits, and no other spelling is valid.

use std::fmt;

use data_encoding::HEXLOWER;
use synod_types::codec::field::Blob;
use synod_types::encode_fields;

macro_rules! hexadecimal {
    ($($(#[$doc:meta])* $name:ident[$size:literal])*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub [u8; $size]);

        impl $name {
            /// `None` unless the text has exactly the digits.
            pub fn parse(text: &str) -> Option<Self> {
                HEXLOWER.decode(text.as_bytes()).ok()?.try_into().ok().map(Self)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                HEXLOWER.encode_write(&self.0, f)
            }
        }

        encode_fields! { $name { 0 } }
    )*};
}

hexadecimal! {
    /// The key of a value in the state. By convention, the first three bytes are the namespace of a family.
    Address[35]
    /// The ID of a block, or the signature of a batch or a transaction.
    Id[64]
}

/// The first bytes of addresses. The empty one covers all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prefix(Vec<u8>);

impl Prefix {
    /// `None` unless the text has the digits of whole bytes, at most those of an address.
    pub fn parse(text: &str) -> Option<Self> {
        HEXLOWER.decode(text.as_bytes()).ok().filter(|bytes| bytes.len() <= size_of::<Address>()).map(Self)
    }

    /// Whether `address` begins with one of `prefixes`.
    pub fn covers(prefixes: &[Self], address: &Address) -> bool {
        prefixes.iter().any(|prefix| address.0.starts_with(&prefix.0))
    }

    /// The first and the last address with this prefix.
    pub(crate) fn bounds(&self) -> [Address; 2] {
        [0, u8::MAX].map(|fill| Address(std::array::from_fn(|place| self.0.get(place).copied().unwrap_or(fill))))
    }
}

encode_fields! { Prefix { 0: Blob(size_of::<Address>()) } }
