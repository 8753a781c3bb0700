//! Which storage is hidden from the rival.
//!
//! A slot is hidden if it is derived from the holder's address, in any contract that the asker may read. Other slots of the checked
//! contract are hidden if a closed view returns them, or if the calls of holders change them and no open view returns them.
//!
//! A slot can hold several variables. So a secret is a *field*: the bytes of a slot that a view returns.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, Selector, U256};

use super::accounts::{BYSTANDER, HOLDER};
use super::calls::LARGE;
use super::recorder::{Read, Slot};
use crate::formats::abi;

/// A balance that covers the rival's payments, and that no sum overflows. Its lowest byte also makes a flag true.
pub(super) const FUNDS: U256 = U256::from_limbs([(1 << 50) + 1, 1 << 26, 0, 0]);

/// A word in which each packed variable is valid, and is not zero.
pub(super) const ONES: U256 = U256::from_be_bytes([1; 32]);

/// The bits of an address.
const ADDRESS_BITS: usize = 160;

/// What a survey has learnt about the storage of the checked contract.
#[derive(Default)]
pub(super) struct Secrets {
    pub(super) fields: BTreeMap<Slot, Vec<Field>>,
    /// The slots that belong to no account, and that the calls of holders change.
    pub(super) changed: BTreeSet<Slot>,
    /// The slots that the rival has as an ordinary holder, such as its balance. Its other slots may be roles.
    pub(super) holdings: BTreeSet<Slot>,
}

/// Some bytes of a slot.
#[derive(Clone)]
pub(super) struct Field {
    pub(super) mask: U256,
    /// Whether its views return only true or false.
    pub(super) is_flag: bool,
    /// The views that return it, and that not everyone may call.
    pub(super) closed_views: Vec<Selector>,
    pub(super) open_views: Vec<Selector>,
}

impl Secrets {
    /// Notes that the views of `found` return it from `slot`.
    pub(super) fn add_view(&mut self, slot: Slot, found: Field) {
        let fields = self.fields.entry(slot).or_default();
        // A view that returns 1 may only have compared or divided a number, which another view returns whole.
        let explains =
            |number: &Field, flag: &Field| !number.is_flag && flag.is_flag && (flag.mask & !number.mask).is_zero();
        if fields.iter().any(|field| explains(field, &found)) {
            return;
        }
        fields.retain(|field| !explains(&found, field));
        let Some(field) = fields.iter_mut().find(|field| field.mask == found.mask) else { return fields.push(found) };
        field.closed_views.extend(found.closed_views);
        field.open_views.extend(found.open_views);
    }

    /// The fields that views return from a slot, whether they are hidden or not.
    pub(super) fn fields_of(&self, slot: Slot) -> &[Field] {
        self.fields.get(&slot).map_or(&[], Vec::as_slice)
    }

    /// The hidden fields of a slot that a call has read.
    pub(super) fn hidden_in(&self, read: &Read) -> Vec<Field> {
        if read.keys.has_rival {
            return Vec::new();
        }
        let fields = self.fields_of(read.slot);
        let is_hidden = |field: &&Field| read.keys.has_holder || !field.closed_views.is_empty();
        let mut hidden: Vec<_> = fields.iter().filter(is_hidden).cloned().collect();
        let rest = fields.iter().fold(U256::MAX, |rest, field| rest & !field.mask);
        if !rest.is_zero() && (read.keys.has_holder || self.changed.contains(&read.slot)) {
            hidden.push(Field::without_view(rest));
        }
        hidden
    }
}

impl Field {
    pub(super) const fn without_view(mask: U256) -> Self {
        Self { mask, is_flag: false, closed_views: Vec::new(), open_views: Vec::new() }
    }

    /// The views that name it. Closed ones count first, so that an open view cannot pass a balance off as something else.
    pub(super) fn views(&self) -> &[Selector] {
        if self.closed_views.is_empty() { &self.open_views } else { &self.closed_views }
    }

    pub(super) fn has_view(&self, signature: &str) -> bool {
        self.views().contains(&abi::selector(signature))
    }

    /// Its value in `word`.
    pub(super) fn get(&self, word: U256) -> U256 {
        (word & self.mask) >> self.mask.trailing_zeros()
    }

    /// `word` with this field set to `value`, as far as that fits.
    pub(super) fn set(&self, word: U256, value: U256) -> U256 {
        (word & !self.mask) | ((value << self.mask.trailing_zeros()) & self.mask)
    }

    /// The values to try. They lie on both sides of the rival's amounts, and equal or differ from the accounts that it names.
    pub(super) fn values(&self) -> Vec<U256> {
        if self.is_flag {
            return vec![U256::ZERO, U256::ONE];
        }
        if self.views().is_empty() {
            return vec![U256::ZERO, U256::ONE, FUNDS, number(HOLDER), ONES];
        }
        let bits = self.mask.count_ones();
        if bits == ADDRESS_BITS {
            return vec![U256::ZERO, number(HOLDER), number(BYSTANDER)];
        }
        // Half of the range leaves room for a payment.
        let largest = U256::MAX >> (257 - bits);
        vec![U256::ZERO, U256::ONE, LARGE.min(largest), FUNDS.min(largest)]
    }
}

/// An address as storage has it.
pub(super) fn number(account: Address) -> U256 {
    account.into_word().into()
}
