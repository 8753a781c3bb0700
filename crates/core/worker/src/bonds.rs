//! What governance and the adapter that holds the bonds of nodes tell each other.

use synod_types::codec::field::{List, Text};
use synod_types::{AdapterId, Decode, Digest, Encode, Seqno, encode_fields};

use crate::DecidedSettings;

/// Where bonds are, and how large.
#[derive(Clone, PartialEq, Eq)]
pub struct BondTerms {
    /// The adapter that holds them.
    pub adapter: AdapterId,
    /// The instance.
    pub instance: String,
    /// The address of the token.
    pub token: [u8; 20],
    /// How much of it a node needs.
    pub amount: u128,
}

/// The terms, and the bonds that have ended since the last orders: see [`Adapter::settle_bonds`](crate::Adapter::settle_bonds).
#[derive(Clone, PartialEq, Eq)]
pub struct BondOrders {
    /// The terms from now on.
    pub terms: BondTerms,
    /// The key of each bond, and the address that gets it; `None` for its depositor.
    pub payees: Vec<(Digest, Option<[u8; 20]>)>,
}

encode_fields! {
    BondTerms as "terms of bonds" { adapter, instance: Text(1 << 10), token, amount }
    #[format(FORMAT)]
    BondOrders as "orders for bonds" { terms, payees: List(1 << 20) }
}

const FORMAT: u8 = 1;

impl DecidedSettings {
    /// `orders`, which are complete up to the transaction `at`, in the form of governance's own settings.
    pub fn of_bonds(at: Seqno, orders: &BondOrders) -> Self {
        Self { adapter: AdapterId::GOVERNANCE, at, settings: orders.to_bytes().into() }
    }

    /// The orders, if these are the result of [`Self::of_bonds`].
    pub fn bonds(&self) -> Option<BondOrders> {
        (self.adapter == AdapterId::GOVERNANCE).then(|| BondOrders::from_bytes(&self.settings).ok()).flatten()
    }

    /// The adapter that gets them.
    pub fn recipient(&self) -> AdapterId {
        self.bonds().map_or(self.adapter, |orders| orders.terms.adapter)
    }
}

/// Settings are private.
impl std::fmt::Debug for BondTerms {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BondTerms").finish_non_exhaustive()
    }
}

impl std::fmt::Debug for BondOrders {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BondOrders").field("payees", &self.payees.len()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_match_their_vector() {
        let terms = BondTerms { adapter: AdapterId(2), instance: "m".into(), token: [3; 20], amount: 4 };
        let orders = BondOrders { terms, payees: vec![(Digest([5; 32]), Some([6; 20]))] };
        let decided = DecidedSettings::of_bonds(Seqno(9), &orders);
        let vector: [&[u8]; 8] =
            [b"\x01\x02\x01\0\0\0m", &[3; 20], &[4], &[0; 15], b"\x01\0\0\0", &[5; 32], &[1], &[6; 20]];
        assert_eq!(decided.settings, vector.concat());
        assert_eq!((decided.bonds(), decided.recipient()), (Some(orders), AdapterId(2)));
    }
}
