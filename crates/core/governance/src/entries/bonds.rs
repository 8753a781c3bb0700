//! The rule for bonds, and the bond of each node key.

use std::fmt;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Serialize};
use synod_types::{ActorId, Digest, NodeId, encode_fields};

use crate::format::bounded::Name;
use crate::format::macros::{record, tagged};

record! {
    /// The bond that each node needs.
    pub struct BondRule {
        /// The instance of the adapter `evm` with the token.
        pub instance: Name,
        /// The ERC-20 token.
        pub token: Account,
        /// How much of it, in its smallest unit. With 0, nodes need no bond.
        pub amount: Amount,
        /// How long a bond stays locked after its node has left, and how long a listed node has to lock one.
        pub notice_seconds: u64,
        /// Who gets forfeited bonds.
        pub fund: Account,
        /// Whether a conviction for a contradiction forfeits the bond without a vote.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub forfeit_contradictions: bool,
    }
}

record! {
    /// The bond for one node key. It stays with the slot when the node renews its key.
    #[derive(Copy)]
    pub struct Bond {
        /// How much is locked.
        pub amount: Amount,
        /// Its state.
        pub status: BondStatus,
        /// The node, once one was listed with the key.
        pub node: Option<NodeId>,
        /// The node's last owner.
        pub owner: Option<ActorId>,
        /// While no node needs it: the ledger time at which the notice ends, in microseconds.
        pub release_at: Option<u64>,
    }
}

tagged! {
    /// The state of a [`Bond`].
    #[derive(Copy)]
    pub enum BondStatus {
        /// It admits a node.
        0 => Locked,
        /// Its node is convicted, and members must decide.
        1 => Frozen,
        /// It belongs to the fund.
        2 => Forfeited,
        /// It belongs to its depositor.
        3 => Released,
    }
}

impl BondStatus {
    /// Its name in documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Locked => "locked",
            Self::Frozen => "frozen",
            Self::Forfeited => "forfeited",
            Self::Released => "released",
        }
    }

    /// Whether the bond can never change again.
    pub const fn has_ended(self) -> bool {
        matches!(self, Self::Forfeited | Self::Released)
    }
}

record! {
    /// Tokens in the contract for bonds.
    #[derive(Copy, PartialOrd, Ord)]
    pub struct Deposit {
        /// The digest of the node key for which they are locked.
        pub key: Digest,
        /// How many.
        pub amount: Amount,
    }
}

/// A number of tokens. Documents have it as text, because TOML and JSON lack such large integers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Amount(pub u128);

/// An Ethereum address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Account(pub [u8; 20]);

encode_fields! {
    Amount { 0 }
    Account { 0 }
}

impl TryFrom<String> for Amount {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(Self).map_err(|_| "an amount is a text of decimal digits, in the token's smallest unit")
    }
}

impl TryFrom<String> for Account {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes = text.strip_prefix("0x").and_then(|digits| HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok());
        // The contract takes the zero address for "no payee".
        let account = bytes.and_then(|bytes| bytes.try_into().ok()).filter(|bytes| *bytes != [0; 20]);
        account.map(Self).ok_or("an address is 0x and 40 hexadecimal digits, not all of them zeros")
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0x{}", HEXLOWER.encode_display(&self.0))
    }
}

impl From<Amount> for String {
    fn from(amount: Amount) -> Self {
        amount.to_string()
    }
}

impl From<Account> for String {
    fn from(account: Account) -> Self {
        account.to_string()
    }
}
