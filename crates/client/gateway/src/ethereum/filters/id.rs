//! The IDs of filters and subscriptions.

use std::fmt;

use alloy_primitives::U256;
use serde::{Deserialize, Deserializer};

/// An ID is a quantity. Clients such as Web3j keep it as a number, so it has no leading zero, and is compared by value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Id(U256);

impl Id {
    /// An ID that other users cannot guess.
    pub(crate) fn random() -> Self {
        Self(U256::from_be_slice(&synod_crypto::random_bytes::<16>()).saturating_add(U256::ONE))
    }

    /// What a text stands for that is no quantity. It is not found, like any unknown ID.
    const UNKNOWN: Self = Self(U256::ZERO);
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let value = text.strip_prefix("0x").and_then(|digits| U256::from_str_radix(digits, 16).ok());
        Ok(value.map_or(Self::UNKNOWN, Self))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_quantities() {
        let parse = |text: &str| serde_json::from_value::<Id>(text.into()).unwrap();
        for text in ["0x7e2", "0x07e2", "0x7E2"] {
            assert_eq!(parse(text).to_string(), "0x7e2");
        }
        for text in ["", "7e2", "0xg"] {
            assert_eq!(parse(text), Id::UNKNOWN);
        }
    }
}
