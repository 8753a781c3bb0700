//! The claims of Ethereum transactions in the ledger's receipts.

use alloy_primitives::B256;
use synod_types::Digest;

/// The origin of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// It was sent to a live instance, and changed the state that all participants share.
    Live,
    /// It was imported into a historic instance, whose creator chose the state and the blocks.
    Imported,
}

/// The digest in the receipt of the transaction `hash`, which ended with `success` on `instance`:
/// SHA-256(tag || hash, 32 B || 1 or 0, 1 B || name of the instance), with a tag for each origin.
///
/// ```
/// use synod_evm::{Origin, claims};
///
/// let hash = [7; 32].into();
/// assert_ne!(claims("main", Origin::Live, hash, true), claims("main", Origin::Imported, hash, true));
/// ```
pub fn claims(instance: &str, origin: Origin, hash: B256, success: bool) -> Digest {
    let tag = match origin {
        Origin::Live => "synod evm live transaction v1",
        Origin::Imported => "synod evm imported transaction v1",
    };
    synod_crypto::sha256(&[tag.as_bytes(), hash.as_slice(), &[u8::from(success)], instance.as_bytes()])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn claims_differ_by_instance_origin_hash_and_outcome() {
        let mut all = BTreeSet::new();
        for instance in ["main", "mine", "main-2"] {
            for origin in [Origin::Live, Origin::Imported] {
                for hash in [1, 2] {
                    all.extend([true, false].map(|success| claims(instance, origin, B256::repeat_byte(hash), success)));
                }
            }
        }
        assert_eq!(all.len(), 3 * 2 * 2 * 2);
    }

    #[test]
    fn claims_digests_are_stable() {
        for (origin, vector) in [
            (Origin::Live, "f2beb1a875aeede34775dda47734ec29de5093c18d32f09baf84d17a8784ded0"),
            (Origin::Imported, "c03b6c44cdaea17cc420d67aa293974f7fcb78431805ef8b277a6adb4760ef0f"),
        ] {
            assert_eq!(claims("main", origin, B256::repeat_byte(7), true).to_hex(), vector);
        }
    }
}
