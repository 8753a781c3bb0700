//! The names of privacy groups and of their members, and the limits of a group. [`crate::privacy`] stores the groups.

use std::collections::BTreeSet;

use alloy_primitives::keccak256;

/// Declares a name of 32 bytes, which JSON has in base64.
macro_rules! base64_name {
    ($(#[$doc:meta])* $name:ident, $expected:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) struct $name(pub(crate) [u8; 32]);

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                base64::display::Base64Display::new(&self.0, &base64::prelude::BASE64_STANDARD).fmt(f)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                use base64::prelude::{BASE64_STANDARD, Engine as _};
                let read = |text: &str| BASE64_STANDARD.decode(text).ok()?.try_into().ok();
                $crate::formats::hex::text(deserializer, $expected, read).map(Self)
            }
        }

        impl synod_types::Encode for $name {
            fn encode(&self, out: &mut synod_types::Encoder) {
                out.raw(&self.0);
            }
        }

        impl synod_types::Decode for $name {
            fn decode(input: &mut synod_types::Decoder<'_>) -> Result<Self, synod_types::DecodeError> {
                input.array().map(Self)
            }
        }
    };
}

base64_name! {
    /// A name of an organisation.
    PartyKey, "a party key: 32 bytes in base64"
}

base64_name! {
    /// The ID of a privacy group.
    GroupId, "the ID of a privacy group: 32 bytes in base64"
}

/// The most members of a group. Each transaction writes an entry for each of them.
pub(crate) const MEMBERS_MAX: usize = 128;

/// The most groups that one party may have created with the same members. With more, it could make their list too large for the others.
pub(crate) const SAME_MEMBERS_MAX: usize = 1_000;

impl GroupId {
    /// The ID of the group of all transactions with `privateFor` among these parties.
    ///
    /// Clients compute it too, so the order is that of Besu: by Java's `Arrays.hashCode`.
    pub(crate) fn of_parties(parties: &BTreeSet<PartyKey>) -> Self {
        let step = |hash: i32, byte: &u8| hash.wrapping_mul(31).wrapping_add(byte.cast_signed().into());
        let mut keys: Vec<_> = parties.iter().map(|key| key.0).collect();
        keys.sort_by_key(|key| key.iter().fold(1, step));
        Self(keccak256(alloy_rlp::encode(keys)).0)
    }
}
