//! What governance and the adapter that holds the bonds of nodes tell each other.

use synod_types::codec::field::{List, Text};
use synod_types::{AdapterId, Digest, encode_fields};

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

/// The terms, and the bonds that have ended, some of which earlier orders had too: see [`Adapter::settle_bonds`](crate::Adapter::settle_bonds).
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
