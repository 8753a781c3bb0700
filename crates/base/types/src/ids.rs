//! Identifiers and times. Each is a newtype, so that a seqno cannot be used as a view.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::encode_fields;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        encode_fields! { $name { 0 } }
    };
}

number! {
    /// The term of a leader. It increases with each election; 0 is before the first.
    View(u64)
}
number! {
    /// The position of a transaction in the ledger. The genesis transaction is 1.
    Seqno(u64)
}
number! {
    /// The position of an entry in the consensus log, which also contains engine entries. The genesis block is 1.
    LogIndex(u64)
}
number! {
    /// A node's slot in the governed node list. Slots start at 1; 0 is not a node.
    NodeId(u64)
}
number! {
    /// The period of one set of session keys. The first is 1.
    Epoch(u32)
}
number! {
    /// An adapter's index in the genesis document.
    AdapterId(u8)
}

impl Seqno {
    /// The seqno after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        self.plus(1)
    }

    /// The seqno `count` after this one.
    #[must_use]
    pub const fn plus(self, count: u64) -> Self {
        Self(self.0 + count)
    }
}

impl LogIndex {
    /// The index after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Epoch {
    /// The epoch after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// A transaction id: the view in which the leader ordered the transaction, and its seqno.
///
/// Written `view.seqno`, as in `2.14`.
///
/// ```
/// use synod_types::TxId;
///
/// let id: TxId = "2.14".parse()?;
/// assert_eq!((id.view.0, id.seqno.0), (2, 14));
/// assert_eq!(id.to_string(), "2.14");
/// # Ok::<(), synod_types::ids::ParseTxIdError>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TxId {
    /// The view in which the transaction was ordered.
    pub view: View,
    /// The transaction's seqno.
    pub seqno: Seqno,
}

impl TxId {
    /// The id of transaction `seqno`, ordered in `view`.
    pub const fn new(view: View, seqno: Seqno) -> Self {
        Self { view, seqno }
    }
}

impl fmt::Display for TxId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.view, self.seqno)
    }
}

/// A text that is not `view.seqno`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("transaction id is not of the form view.seqno, such as 2.14")]
pub struct ParseTxIdError;

/// The largest view, seqno or index. No network will reach it (a million a second for 146,000 years), and sums with
/// small numbers do not overflow.
pub const NUMBER_MAX: u64 = 1 << 62;

impl FromStr for TxId {
    type Err = ParseTxIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (view, seqno) = text.split_once('.').ok_or(ParseTxIdError)?;
        let number = |digits: &str| {
            // `parse` alone would accept a leading plus sign.
            let is_number = digits.bytes().all(|b| b.is_ascii_digit());
            let number = if is_number { digits.parse().ok() } else { None };
            number.filter(|number| *number <= NUMBER_MAX).ok_or(ParseTxIdError)
        };
        Ok(Self::new(View(number(view)?), Seqno(number(seqno)?)))
    }
}

encode_fields! { TxId { view, seqno } }

macro_rules! fixed_bytes {
    ($(#[$doc:meta])* $name:ident[$size:literal], $what:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub struct $name(pub [u8; $size]);

        impl $name {
            /// The size in bytes.
            pub const SIZE: usize = $size;

            /// The bytes as lower-case hexadecimal digits.
            pub fn to_hex(&self) -> String {
                self.to_string()
            }

            /// Parses the format of `to_hex`; `None` for anything else.
            pub fn from_hex(text: &str) -> Option<Self> {
                HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()?.try_into().ok().map(Self)
            }
        }

        impl AsRef<[u8]> for $name {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                HEXLOWER.encode_display(&self.0).fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({self})", stringify!($name))
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                let refused = || D::Error::custom(format!("not {}: {} hexadecimal digits", $what, 2 * $size));
                Self::from_hex(&text).ok_or_else(refused)
            }
        }

        encode_fields! { $name { 0 } }
    };
}

fixed_bytes! {
    /// A SHA-256 digest.
    Digest[32], "a SHA-256 digest"
}
fixed_bytes! {
    /// The id of an actor: the SHA-256 digest of its first public key (SubjectPublicKeyInfo, DER).
    ActorId[32], "an actor's id"
}
fixed_bytes! {
    /// The id that a client gives to a write, so that retries are executed once.
    RequestId[16], "a request id"
}

/// A point in time: microseconds since the Unix epoch. A node's own clock is monotonic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Time(pub u64);

impl Time {
    /// The time `delay` after this one, saturating.
    #[must_use]
    pub fn after(self, delay: Duration) -> Self {
        Self(self.0.saturating_add(u64::try_from(delay.as_micros()).unwrap_or(u64::MAX)))
    }

    /// The time `lead` before this one, saturating.
    #[must_use]
    pub fn before(self, lead: Duration) -> Self {
        Self(self.0.saturating_sub(u64::try_from(lead.as_micros()).unwrap_or(u64::MAX)))
    }

    /// The duration since `earlier`; zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }

    /// Whole seconds since the Unix epoch.
    pub const fn seconds(self) -> u64 {
        self.0 / 1_000_000
    }
}

encode_fields! { Time { 0 } }

impl AdapterId {
    /// Represents governance, which is not an adapter. No network has this many adapters.
    pub const GOVERNANCE: Self = Self(u8::MAX);

    /// Represents changes of adapter settings, which have no actor. No network has this many adapters.
    pub const SETTINGS: Self = Self(u8::MAX - 1);
}

/// The server name (SNI) of governance connections. Nodes reserve capacity for them, so that application load does
/// not keep members from voting, and serve `/gov/` only on them. The name is never resolved: clients dial a node's
/// address, and pin the service key.
pub const GOVERNANCE_NAME: &str = "governance.synod.internal";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transaction_ids_have_exactly_one_text_form() {
        for text in ["0.0", "2.14", "4611686018427387904.1"] {
            assert_eq!(text.parse::<TxId>().unwrap().to_string(), text);
        }
        for text in [
            "",
            ".",
            "2",
            "2.",
            ".3",
            "2.3.4",
            "+2.3",
            "2.-3",
            "2.18446744073709551616",
            "2.18446744073709551615",
            "4611686018427387905.1",
            " 2.3",
        ] {
            assert_eq!(text.parse::<TxId>(), Err(ParseTxIdError), "{text}");
        }
    }

    #[test]
    fn digests_survive_a_hexadecimal_round_trip() {
        let digest = Digest(std::array::from_fn(|i| i as u8));
        assert_eq!(Digest::from_hex(&digest.to_hex()), Some(digest));
        assert_eq!(Digest::from_hex("00"), None);
        assert_eq!(Digest::from_hex(&"zz".repeat(32)), None);
        assert_eq!(Digest::from_hex(&"é".repeat(32)), None);
    }
}
