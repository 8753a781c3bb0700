//! Which blocks of an instance remain once the state has a [horizon](State::horizon).
//!
//! Nodes delete whole files, so each record from before the horizon may or may not still exist. A block is therefore *available* only if
//! it began at or after the horizon. Then its transactions, its receipts, its entries in the indexes and the states since it exist too.
//!
//! Two older blocks get special treatment, because tools need them:
//!
//! - Block 0 of a live instance stays in the state. That of an instance from before revision 4 is served as long as its record or its
//!   hash is known.
//! - The head of an idle instance has a [stand-in](Retention::head_stand_in).

use std::cell::Cell;

use alloy_consensus::Header;
use alloy_primitives::B256;
use synod_kv::State;
use synod_types::Seqno;

use super::store::Store;
use crate::error::StateError;
use crate::formats::block::Block;
use crate::formats::instance::Instance;
use crate::formats::live_header::empty_block;

/// The available blocks of one instance in one snapshot. Without a horizon, all blocks are available.
pub(crate) struct Retention<'a> {
    instance: &'a Instance,
    store: Store<'a, State>,
    horizon: Option<Seqno>,
    /// The result of [`Self::first_available`], which takes a search.
    first_available: Cell<Option<u64>>,
}

impl<'a> Retention<'a> {
    /// `store` has the latest state of `instance`.
    pub(crate) fn new(instance: &'a Instance, store: Store<'a, State>) -> Self {
        Self { instance, store, horizon: store.view.horizon(), first_available: Cell::new(None) }
    }

    /// See [`State::horizon`].
    pub(crate) const fn horizon(&self) -> Option<Seqno> {
        self.horizon
    }

    /// The closed block with this number; `None` if there has never been one.
    ///
    /// # Errors
    /// [`StateError::Pruned`] if it is no longer available.
    pub(crate) fn block(&self, number: u64) -> Result<Option<Block>, StateError> {
        let block = self.available_block(number)?;
        if block.is_none() {
            self.check_number(number)?;
        }
        Ok(block)
    }

    /// Like [`Self::block`], but a block that is no longer available is `None` too.
    pub(crate) fn available_block(&self, number: u64) -> Result<Option<Block>, StateError> {
        let stored = self.store.block(number)?;
        if number == 0 && self.horizon.is_some() && self.instance.is_live_at(0) {
            return if stored.is_some() { Ok(stored) } else { self.rebuild_block_zero() };
        }
        Ok(stored.filter(|block| self.is_retained(block)))
    }

    /// Checks that the block `number` and all later ones are available.
    pub(crate) fn check_available_from(&self, number: u64) -> Result<(), StateError> {
        if self.horizon.is_none() {
            return Ok(());
        }
        // Most requests name a recent block. One read then replaces the search.
        if self.store.block(number)?.is_some_and(|block| self.is_retained(&block)) {
            return Ok(());
        }
        self.check_number(number)
    }

    /// The number from which all blocks are available: 0 without a horizon, and the number after the head if no block is available.
    pub(crate) fn first_available(&self) -> Result<u64, StateError> {
        if self.horizon.is_none() {
            return Ok(0);
        }
        if let Some(known) = self.first_available.get() {
            return Ok(known);
        }
        let mut first = self.search_first_retained()?;
        // Block 0 of a live instance has no seqno, not even if members have added the instance after the horizon.
        if first == 1 && self.available_block(0)?.is_some() {
            first = 0;
        }
        self.first_available.set(Some(first));
        Ok(first)
    }

    /// An empty block in place of a head that is no longer available.
    ///
    /// Its number, hash, parent and timestamp are real, because the state keeps them for `BLOCKHASH`. All other fields are those that
    /// an empty live block would have now, with a zero `mixHash`. So the header does not hash to the block's hash.
    pub(crate) fn head_stand_in(&self) -> Result<Block, StateError> {
        let number = self.store.head()?.ok_or(StateError::Damaged("head"))?;
        let head = self.store.ancestor(number)?.ok_or(StateError::Damaged("head"))?;
        let parent = match number.checked_sub(1) {
            Some(parent_number) => self.store.ancestor(parent_number)?,
            None => None,
        };
        let parent_hash = parent.map_or(B256::ZERO, |parent| parent.hash);
        let empty = empty_block(self.instance, number, head.timestamp);
        Ok(Block { hash: head.hash, header: Header { parent_hash, ..empty.header }, ..empty })
    }

    fn is_retained(&self, block: &Block) -> bool {
        self.horizon.is_none_or(|horizon| block.begins >= horizon)
    }

    fn check_number(&self, number: u64) -> Result<(), StateError> {
        if self.horizon.is_none() || self.store.head()?.is_none_or(|head| number > head) {
            return Ok(());
        }
        let first_available = self.first_available()?;
        if number < first_available {
            return Err(StateError::Pruned { first_available });
        }
        Ok(())
    }

    /// A binary search that tolerates missing records: those that nodes have deleted, and the numbers that an import has skipped.
    fn search_first_retained(&self) -> Result<u64, StateError> {
        let Some(head) = self.store.head()? else { return Ok(0) };
        // No block below `low` is retained, and neither is any block from `high` up to `first`.
        let mut low = 0;
        let mut high = head.saturating_add(1);
        let mut first = high;
        while low < high {
            let middle = low.midpoint(high);
            match self.store.first_block(middle, high - 1)? {
                Some(block) if self.is_retained(&block) => {
                    first = block.header.number;
                    high = middle;
                }
                Some(older) => low = older.header.number + 1,
                None => high = middle,
            }
        }
        Ok(first)
    }

    /// `None` for an older instance whose state no longer has the hash of block 0, or whose gas limit members have changed since.
    fn rebuild_block_zero(&self) -> Result<Option<Block>, StateError> {
        if let Some(kept) = self.store.kept_block_zero()? {
            return Ok(Some(kept));
        }
        let Some(known) = self.store.ancestor(0)? else { return Ok(None) };
        let block = empty_block(self.instance, 0, known.timestamp);
        Ok((block.hash == known.hash).then_some(block))
    }
}
