//! The roots of a block's transactions and receipts, and its bloom filter. These hashes take a third of the time of a public transfer.
//!
//! The key of an item is its index in RLP. So 16 neighbours differ only in the last nibble, and share a branch of each trie, which
//! another thread can hash.

use alloy_consensus::proofs::ordered_trie_root_encoded;
use alloy_primitives::{B256, Bloom};
use alloy_trie::{HashBuilder, Nibbles};
use bytes::Bytes;
use synod_worker::threads::{Threads, map_jobs};

use crate::formats::receipt::Receipt;

/// The children of a branch.
const RADIX: usize = 16;

/// What a header says of some transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Roots {
    pub(crate) bloom: Bloom,
    pub(crate) transactions: B256,
    pub(crate) receipts: B256,
    /// The size of the encoded receipts.
    pub(crate) receipt_bytes: usize,
}

/// A signed transaction, and its receipt.
pub(crate) type Item<'r> = (Bytes, &'r Receipt);

/// The leaves or branches of both tries at one key.
enum Nodes {
    Leaves { transaction: Bytes, receipt: Vec<u8> },
    Branches { transactions: B256, receipts: B256 },
}

impl Roots {
    pub(crate) fn of(items: &[Item<'_>], threads: Option<&dyn Threads>) -> Self {
        match threads {
            Some(threads) if items.len() >= 3 * RADIX => Self::in_pool(items, threads),
            _ => Self::with_tries(items.iter().map(|(raw, receipt)| (raw, *receipt)), |values| {
                ordered_trie_root_encoded(values)
            }),
        }
    }

    fn with_tries<'i>(items: impl Iterator<Item = (&'i Bytes, &'i Receipt)>, root: fn(&[&[u8]]) -> B256) -> Self {
        let mut bloom = Bloom::ZERO;
        let (transactions, receipts): (Vec<&[u8]>, Vec<_>) =
            items.map(|(raw, receipt)| (&raw[..], encode(raw, receipt, &mut bloom))).unzip();
        Self {
            bloom,
            transactions: root(&transactions),
            receipts: root(&Vec::from_iter(receipts.iter().map(Vec::as_slice))),
            receipt_bytes: receipts.iter().map(Vec::len).sum(),
        }
    }

    fn in_pool(items: &[Item<'_>], threads: &dyn Threads) -> Self {
        // The first group is no branch, because the key of index 0 is 0x80.
        let (groups, rest) = items[RADIX..].as_chunks::<RADIX>();
        let singles = (0..RADIX).chain(items.len() - rest.len()..items.len());
        let owned =
            groups.iter().map(|group| group.iter().map(|(raw, receipt)| (raw.clone(), (*receipt).clone())).collect());
        let hash =
            |group: &Vec<(Bytes, Receipt)>| Self::with_tries(group.iter().map(|(raw, receipt)| (raw, receipt)), branch);
        let branches = map_jobs(owned.collect(), hash, threads);

        let mut bloom = Bloom::ZERO;
        let mut receipt_bytes = 0;
        let mut nodes = Vec::new();
        for (roots, group) in branches.into_iter().zip(1..) {
            bloom |= roots.bloom;
            receipt_bytes += roots.receipt_bytes;
            let mut prefix = key(group * RADIX);
            prefix.pop();
            nodes.push((prefix, Nodes::Branches { transactions: roots.transactions, receipts: roots.receipts }));
        }
        for index in singles {
            let (raw, receipt) = &items[index];
            let receipt = encode(raw, receipt, &mut bloom);
            receipt_bytes += receipt.len();
            nodes.push((key(index), Nodes::Leaves { transaction: raw.clone(), receipt }));
        }
        let (transactions, receipts) = join(nodes);
        Self { bloom, transactions, receipts, receipt_bytes }
    }
}

/// The entry of the trie of receipts. Adds the logs to the `bloom` of the block.
fn encode(raw: &[u8], receipt: &Receipt, bloom: &mut Bloom) -> Vec<u8> {
    let own = receipt.bloom();
    *bloom |= own;
    receipt.encode_2718(raw, None, &own)
}

fn key(index: usize) -> Nibbles {
    Nibbles::unpack(alloy_rlp::encode_fixed_size(&index))
}

/// The hash of a full branch of leaves. It is too long to be embedded in its parent.
fn branch(values: &[&[u8]]) -> B256 {
    let mut trie = HashBuilder::default();
    for (nibble, value) in (0..).zip(values) {
        trie.add_leaf(Nibbles::from_nibbles([nibble]), value);
    }
    trie.root()
}

/// The roots of transactions and receipts.
fn join(mut nodes: Vec<(Nibbles, Nodes)>) -> (B256, B256) {
    nodes.sort_by_key(|(key, _)| *key);
    let mut of_transactions = HashBuilder::default();
    let mut of_receipts = HashBuilder::default();
    for (key, nodes) in nodes {
        match nodes {
            Nodes::Leaves { transaction, receipt } => {
                of_transactions.add_leaf(key, &transaction);
                of_receipts.add_leaf(key, &receipt);
            }
            Nodes::Branches { transactions, receipts } => {
                of_transactions.add_branch(key, transactions, false);
                of_receipts.add_branch(key, receipts, false);
            }
        }
    }
    (of_transactions.root(), of_receipts.root())
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, Log, keccak256};
    use synod_kv::HistoryJob;

    use super::*;

    struct NewThreads;

    impl Threads for NewThreads {
        fn pool_size(&self) -> usize {
            2
        }

        fn work_ahead(&self, job: Box<dyn FnOnce() + Send>) {
            std::thread::spawn(job);
        }

        fn build_history(&self, job: HistoryJob) {
            job.run();
        }
    }

    /// Keys grow at the indexes 128 and 256. Short transactions are embedded in their branches.
    #[test]
    fn branches_from_a_pool_give_the_roots_of_the_whole_tries() {
        let receipt = |index: u64| {
            let log = Log::new_unchecked(Address::ZERO, vec![keccak256(index.to_be_bytes())], Default::default());
            Receipt { cumulative_gas_used: index, logs: vec![log], ..Receipt::default() }
        };
        let receipts: Vec<_> = (0..4_113).map(receipt).collect();
        let items: Vec<Item<'_>> = (0..).map(|index| vec![2; 1 + index % 70].into()).zip(&receipts).collect();
        for count in
            [48, 49, 50, 63, 127, 128, 129, 130, 144, 145, 255, 256, 257, 272, 273, 512, 528, 1_000, 4_112, 4_113]
        {
            assert_eq!(Roots::of(&items[..count], Some(&NewThreads)), Roots::of(&items[..count], None), "{count}");
        }
    }
}
