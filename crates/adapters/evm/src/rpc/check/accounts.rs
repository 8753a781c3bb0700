//! The accounts that the check invents. They have no keys, so no contract has a reason to trust them.

use alloy_primitives::{Address, B256, address};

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
    /// Whether one of the [real accounts](real_accounts_in) in the call's input is among them.
    pub(super) has_real_account: bool,
}

impl Keys {
    /// The accounts whose addresses occur in `bytes`.
    pub(super) fn found_in(bytes: &[u8], real_accounts: &[Address]) -> Self {
        let contains = |account: Address| memchr::memmem::find(bytes, account.as_slice()).is_some();
        Self {
            has_rival: contains(RIVAL),
            has_holder: contains(HOLDER),
            has_real_account: real_accounts.iter().copied().any(contains),
        }
    }

    #[must_use]
    pub(super) const fn with(self, other: Self) -> Self {
        Self {
            has_rival: self.has_rival || other.has_rival,
            has_holder: self.has_holder || other.has_holder,
            has_real_account: self.has_real_account || other.has_real_account,
        }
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

/// The accounts in the input of a call that the check has not invented. They come from the lists under `only`, which the asker may have written.
pub(super) fn real_accounts_in(input: &[u8]) -> Vec<Address> {
    let arguments = input.get(4..).unwrap_or_default();
    let mut accounts = Vec::new();
    for word in arguments.as_chunks::<32>().0.iter().map(B256::from) {
        let account = Address::from_word(word);
        let is_address = account.into_word() == word && !could_be_amount(account);
        if is_address && ![RIVAL, HOLDER, BYSTANDER].contains(&account) && !accounts.contains(&account) {
            accounts.push(account);
        }
    }
    accounts
}

/// Whether `account` is below 2^96 as a number. No key and no creation leads to such an address.
///
/// A signature can declare an address where the contract reads an amount. With a list of such addresses, the asker could search for a secret.
pub(super) fn could_be_amount(account: Address) -> bool {
    account[..8].iter().all(|byte| *byte == 0)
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
