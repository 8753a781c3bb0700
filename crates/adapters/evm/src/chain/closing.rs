//! Closes blocks: computes roots and the bloom filter, and updates the indexes.

use std::ops::Bound;

use alloy_consensus::proofs::ordered_trie_root;
use alloy_rlp::Encodable;
use revm::primitives::BLOCK_HASH_HISTORY;
use revm::primitives::hardfork::SpecId;
use synod_kv::{Lookup, Tx};
use synod_worker::threads::Threads;

use super::roots::Roots;
use super::{Chain, OpenBlock, Runtime};
use crate::access::event_tree::BlockEvents;
use crate::error::StateError;
use crate::formats::block::{Ancestor, Block, BlockItem, Position};
use crate::formats::block_extras::BlockExtras;
use crate::formats::receipt::Receipt;
use crate::meter;
use crate::state::log_index::BlockIndex;
use crate::state::store::HEAD;

impl Chain {
    /// Closes an imported block after its last transaction, and indexes it.
    pub(crate) fn close(
        &self,
        tx: &mut Tx<'_>,
        runtime: Runtime<'_>,
        block: OpenBlock,
        extras: BlockExtras,
    ) -> Result<Block, StateError> {
        let number = block.header.number;
        let receipts: Vec<_> =
            self.store(&*tx, runtime).receipts(number, block.progress.transactions).collect::<Result<_, _>>()?;
        BlockIndex::of(&receipts).write(tx, &self.maps, number);
        let contents = self.contents(tx, runtime, number, &receipts, None, None)?;
        self.close_unindexed(tx, block, &contents, extras, None)
    }

    /// Closes a block with these `contents`: completes the header, writes the block and makes it
    /// the head. With access rules, it also commits to its restricted `events`.
    pub(crate) fn close_unindexed(
        &self,
        tx: &mut Tx<'_>,
        OpenBlock { mut header, begins, progress, .. }: OpenBlock,
        contents: &Contents,
        extras: BlockExtras,
        events: Option<BlockEvents>,
    ) -> Result<Block, StateError> {
        let number = header.number;
        header.gas_used = progress.gas_used;
        header.logs_bloom = contents.roots.bloom;
        header.transactions_root = contents.roots.transactions;
        // Before Byzantium a receipt held the state root after its transaction, which we do not
        // compute: the given root stays.
        if self.instance.fork_at(number, header.timestamp).is_enabled_in(SpecId::BYZANTIUM) {
            header.receipts_root = contents.roots.receipts;
        }
        header.withdrawals_root = extras.withdrawals.as_deref().map(ordered_trie_root);

        let block = Block::new((header, begins), extras, progress.transactions, contents.size);
        if let Some(events) = events {
            events.write(tx, &self.maps)?;
        }
        self.put_head(tx, &block);
        Ok(block)
    }

    /// Writes a closed block and makes it the head.
    pub(crate) fn put_head(&self, tx: &mut Tx<'_>, block: &Block) {
        let number = block.header.number.to_be_bytes();
        self.maps.blocks.put(tx, number, block.encode());
        self.maps.numbers.put(tx, block.hash.as_slice(), number);
        tx.put(&self.maps.meta, HEAD, number);

        let oldest = block.header.number.saturating_sub(BLOCK_HASH_HISTORY - 1).to_be_bytes();
        let outdated = tx.range(&self.maps.ancestors, (Bound::Unbounded, Bound::Excluded(&oldest[..])));
        let outdated: Vec<_> = outdated.map(|(number, _)| number.to_vec()).collect();
        outdated.iter().for_each(|number| tx.remove(&self.maps.ancestors, number.as_slice()));
        tx.put(&self.maps.ancestors, number, Ancestor::from(block).encode());
    }

    /// What the transactions of a block leave in its header. Also collects its restricted `events`.
    pub(crate) fn contents(
        &self,
        tx: &Tx<'_>,
        runtime: Runtime<'_>,
        number: u64,
        all_receipts: &[Receipt],
        mut events: Option<&mut BlockEvents>,
        threads: Option<&dyn Threads>,
    ) -> Result<Contents, StateError> {
        let store = self.store(tx, runtime);
        let mut items = Vec::new();
        for (place, receipt) in (0..).zip(all_receipts) {
            if let Some(events) = &mut events {
                events.add(&store, place, receipt)?;
            }
            // All actors read this header and its hash, so it covers only public transactions.
            if receipt.parties.is_some() {
                continue;
            }
            let transaction = store.transaction(Position { block: number, index: place })?;
            let transaction = transaction.ok_or(StateError::Damaged("transaction"))?;
            items.push((transaction.raw, receipt));
        }
        let size = items.iter().map(|(raw, _)| BlockItem(raw).length()).sum::<usize>();
        let roots = Roots::of(&items, threads);
        runtime.meter.spend_each(items.len(), meter::CALL_GAS);
        runtime.meter.spend_each(size + roots.receipt_bytes, meter::BYTE_GAS);
        Ok(Contents { roots, size })
    }
}

pub(crate) struct Contents {
    roots: Roots,
    /// What the transactions take in the block's encoding, in bytes.
    size: usize,
}
