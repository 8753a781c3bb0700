//! Hashes the leaves of a block, which is most of the work of sealing or opening it.

use std::sync::Arc;

use bytes::Bytes;
use synod_crypto::HmacKey;
use synod_types::{Digest, Seqno, TxId};

use crate::claims::{NO_CLAIMS, governance_claims};
use crate::content::{AdminRecord, Content};
use crate::header::BlockKind;
use crate::leaf::{Leaf, WriteSetSalt};
use crate::pool::JobPool;

/// What the leaf of a transaction covers. It shares the memory of the block.
pub(crate) struct Transaction {
    application: Option<Bytes>,
    admin: Option<Bytes>,
    claims: Option<Digest>,
    /// Only in a salted application block.
    salt: Option<WriteSetSalt>,
}

impl Transaction {
    fn leaf(&self, seqno: Seqno) -> Leaf {
        if let (Some(salt), Some(write_set)) = (&self.salt, &self.application) {
            return Leaf { write_set: salt.digest(seqno, write_set), claims: self.claims.unwrap_or(NO_CLAIMS) };
        }
        Leaf::new(self.application.as_deref(), self.admin.as_deref(), self.claims)
    }
}

/// The transactions of a block. Those of governance claim the block's public part, `public`.
///
/// Genesis and governance need no salt: every actor may read the constitution and the tables.
pub(crate) fn transactions(
    kind: BlockKind,
    content: Option<&Content>,
    admin: Option<&AdminRecord>,
    public: &[u8],
) -> Vec<Transaction> {
    let admin = admin.map(|record| record.write_set.clone());
    let only = match kind {
        BlockKind::ViewStart | BlockKind::EpochStart | BlockKind::Certificate => return Vec::new(),
        BlockKind::Application => {
            let calls = content.into_iter().flat_map(Content::writing_calls);
            let salt = content.and_then(Content::salt);
            return calls
                .map(|call| Transaction { application: call.write_set.clone(), admin: None, claims: call.claims, salt })
                .collect();
        }
        BlockKind::Genesis => Transaction {
            application: content.and_then(|content| content.setup.clone()),
            admin,
            claims: None,
            salt: None,
        },
        BlockKind::Governance | BlockKind::Recovery => {
            Transaction { application: None, admin, claims: Some(governance_claims(public)), salt: None }
        }
    };
    if only.application.is_some() || only.admin.is_some() { vec![only] } else { Vec::new() }
}

/// The leaves of consecutive transactions.
pub(crate) struct Subtree {
    pub leaves: Vec<Leaf>,
    pub digests: Vec<Digest>,
}

/// Hashes the `transactions` from `first` on in `pool`, where it also passes each subtree to `finish`.
pub(crate) fn hash_subtrees<T: Send + 'static>(
    transactions: Vec<Transaction>,
    first: TxId,
    evidence_key: &HmacKey,
    pool: &JobPool,
    finish: fn(Subtree) -> T,
) -> Vec<T> {
    if (1..=SUBTREE_LEAVES).contains(&transactions.len()) {
        return vec![finish(hash_subtree(&transactions, first, evidence_key))];
    }
    // A key that moves with each job would leave copies in memory.
    let evidence_key = Arc::new(evidence_key.clone());
    let starts = (0..transactions.len() as u64).step_by(SUBTREE_LEAVES);
    let mut rest = transactions.into_iter();
    let job = |start: u64| {
        let own: Vec<_> = rest.by_ref().take(SUBTREE_LEAVES).collect();
        let first = TxId::new(first.view, first.seqno.plus(start));
        let evidence_key = Arc::clone(&evidence_key);
        move || finish(hash_subtree(&own, first, &evidence_key))
    };
    pool.begin(starts.map(job)).wait()
}

fn hash_subtree(transactions: &[Transaction], first: TxId, evidence_key: &HmacKey) -> Subtree {
    let hash = |(transaction, offset): (&Transaction, u64)| {
        let id = TxId::new(first.view, first.seqno.plus(offset));
        let leaf = transaction.leaf(id.seqno);
        (leaf, leaf.digest(id, evidence_key))
    };
    let (leaves, digests) = transactions.iter().zip(0..).map(hash).unzip();
    Subtree { leaves, digests }
}

/// The leaves of one job, which takes some tenths of a millisecond.
const SUBTREE_LEAVES: usize = 64;

const _: () = assert!(SUBTREE_LEAVES.is_power_of_two(), "the tree over the subtrees is the tree over the leaves");

#[cfg(test)]
mod tests {
    use synod_types::View;

    use super::*;
    use crate::merkle::tree;

    #[test]
    fn subtrees_from_other_threads_give_the_root_of_the_whole_tree() {
        let pool = JobPool::new(|job| drop(std::thread::spawn(job)));
        let key = HmacKey::new(b"key");
        let first = TxId::new(View(2), Seqno(7));
        for count in [1, 63, 64, 65, 128, 129, 193, 1_000] {
            let numbered = |number: u32| Transaction {
                application: Some(number.to_string().into()),
                admin: None,
                claims: None,
                salt: Some(WriteSetSalt::new(&[9; 32])),
            };
            let transactions: Vec<_> = (0..count).map(numbered).collect();
            let whole = hash_subtree(&transactions, first, &key);
            let roots = hash_subtrees(transactions, first, &key, &pool, |subtree| tree(&subtree.digests).unwrap());
            assert_eq!(tree(&roots), tree(&whole.digests), "{count}");
        }
    }
}
