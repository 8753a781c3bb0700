//! The accounts that the check invents. They have no keys, so no contract has a reason to trust them.

use alloy_primitives::{Address, address};

/// Makes the calls. It has code, so that contracts call it back.
pub(super) const RIVAL: Address = address!("0xbadbadbadbadbadbadbadbadbadbadbadbadbad1");

/// Its data must stay hidden from the rival.
pub(super) const HOLDER: Address = address!("0x600d600d600d600d600d600d600d600d600d6002");

/// A third account, for functions that compare two.
pub(super) const BYSTANDER: Address = address!("0x0dd0dd0dd0dd0dd0dd0dd0dd0dd0dd0dd0dd0dd3");

/// Which of the accounts a storage slot is derived from, as by the keys of mappings.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Keys {
    pub(super) has_rival: bool,
    pub(super) has_holder: bool,
}

impl Keys {
    /// The accounts whose addresses occur in `bytes`.
    pub(super) fn found_in(bytes: &[u8]) -> Self {
        let contains = |account: Address| memchr::memmem::find(bytes, account.as_slice()).is_some();
        Self { has_rival: contains(RIVAL), has_holder: contains(HOLDER) }
    }

    #[must_use]
    pub(super) const fn with(self, other: Self) -> Self {
        Self { has_rival: self.has_rival || other.has_rival, has_holder: self.has_holder || other.has_holder }
    }

    /// Whether the slot belongs to the holder. One that the two share, such as an allowance, is no secret from the rival.
    pub(super) const fn is_holders(self) -> bool {
        self.has_holder && !self.has_rival
    }

    /// Whether the slot belongs to the rival alone.
    pub(super) const fn is_rivals(self) -> bool {
        self.has_rival && !self.has_holder
    }
}

/// How a report names `account`.
pub(super) fn name(account: Address) -> String {
    match account {
        RIVAL => "rival".into(),
        HOLDER => "holder".into(),
        BYSTANDER => "bystander".into(),
        _ => account.to_string(),
    }
}
