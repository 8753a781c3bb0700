//! Transactions, receipts and logs as one viewer sees them. The methods get them only from here.
//!
//! | record | reader set |
//! |---|---|
//! | transaction | its submitter, its sender, its recipient, and whom the recipient's `canReadTx` allows |
//! | log | the submitter and the sender of its transaction, and whom the emitter's `canReadEvent` allows |
//! | receipt | readers of the transaction; readers of one of its logs get status and position only |
//! | header | all actors; its roots and its bloom cover the records that each of them reads |
//!
//! A hidden record is `None` here, or missing from a list, like one that does not exist.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use alloy_consensus::Header;
use alloy_consensus::proofs::ordered_trie_root_encoded;
use alloy_primitives::{Address, B256, Bloom, Log};
use synod_types::{ActorId, Seqno};
use synod_worker::{Readers, may_read};

use super::error::RpcError;
use super::reader::Reader;
use super::rules;
use super::viewer::Viewer;
use crate::access::Parties;
use crate::block::{Block, Position};
use crate::call::SignedTransaction;
use crate::evm::{KECCAK_BLOCK_BYTES, KECCAK_BLOCK_WORK};
use crate::instance::Instance;
use crate::receipt::Receipt;

/// The records of an instance that a viewer may read.
pub(super) struct Visible<'a> {
    pub(super) reader: &'a Reader<'a>,
    pub(super) viewer: Viewer,
}

/// How a request names a transaction.
#[derive(Clone, Copy)]
pub(super) enum TransactionId {
    Hash(B256),
    Position(Position),
}

/// A transaction and its place.
pub(super) struct VisibleTransaction {
    pub(super) block: Rc<Block>,
    pub(super) index: u32,
    pub(super) stored: SignedTransaction,
}

/// A receipt without hidden logs.
pub(super) struct VisibleReceipt {
    pub(super) block: Rc<Block>,
    pub(super) index: u32,
    pub(super) receipt: Receipt,
    pub(super) log_indexes: Vec<u64>,
    /// `None` if the viewer may read only logs.
    pub(super) stored: Option<SignedTransaction>,
}

/// A block whose header agrees with what the viewer gets for it. Its hash is that of the stored header.
pub(super) struct VisibleBlock {
    pub(super) block: Block,
    /// Like [`Visible::transactions`].
    pub(super) transactions: Vec<(u32, SignedTransaction, B256)>,
}

/// Whether the stored header of `block` may leave out transactions, so that readers need [`Visible::block`]. A block that was
/// closed under the confidential policy shows no gas. On a confidential instance, the result reveals no hidden transaction.
pub(super) fn has_partial_header(instance: &Instance, block: &Block) -> bool {
    instance.is_live_at(block.header.number)
        && block.header.gas_used == 0
        && (instance.is_confidential() || block.transactions > 0)
}

/// The parts of a reader set that depend on the viewer's account.
enum Rule<'a> {
    Account(Address),
    CanReadTx(&'a Parties),
    CanReadEvent { log: &'a Log, is_guarded: bool },
}

impl Visible<'_> {
    /// One transaction.
    pub(super) fn transaction(&self, id: TransactionId) -> Result<Option<VisibleTransaction>, RpcError> {
        let lookup = || {
            let Some((block, at)) = self.find(id)? else { return Ok(None) };
            if !self.viewer.sees_all && !self.may_read_transaction(&self.reader.receipt(at)?)? {
                return Ok(None);
            }
            Ok(Some(VisibleTransaction { block, index: at.index, stored: self.reader.transaction(at)? }))
        };
        self.padded_unless(lookup, Option::is_some)
    }

    /// The receipt of one transaction.
    pub(super) fn receipt(&self, hash: B256) -> Result<Option<VisibleReceipt>, RpcError> {
        let lookup = || match self.find(TransactionId::Hash(hash))? {
            Some((block, at)) => self.receipt_at(block, at.index, &mut Allowance::default()),
            None => Ok(None),
        };
        // Tools ask for the receipt of each transaction that they send, and nothing in it is hidden from them.
        self.padded_unless(lookup, |found| {
            found.as_ref().is_some_and(|found| self.hidden_parties(&found.receipt).is_none())
        })
    }

    /// The ledger transaction that has executed this one. Only for readers of the whole receipt: others could count the hidden
    /// transactions between two.
    pub(super) fn seqno(&self, hash: B256) -> Result<Option<Seqno>, RpcError> {
        let lookup = || {
            let Some((_, at)) = self.find(TransactionId::Hash(hash))? else { return Ok(None) };
            let receipt = self.reader.receipt(at)?;
            Ok(receipt.seqno.filter(|_| self.hidden_parties(&receipt).is_none()))
        };
        self.padded_unless(lookup, Option::is_some)
    }

    /// The number of a block's transactions.
    pub(super) fn count(&self, block: &Block) -> Result<usize, RpcError> {
        if self.viewer.sees_all { Ok(block.transactions as usize) } else { Ok(self.hashes(block)?.len()) }
    }

    /// The indexes and hashes of a block's transactions.
    pub(super) fn hashes(&self, block: &Block) -> Result<Vec<(u32, B256)>, RpcError> {
        self.padded(|| self.list(block))
    }

    /// A block's transactions, with their indexes and hashes.
    pub(super) fn transactions(&self, block: &Block) -> Result<Vec<(u32, SignedTransaction, B256)>, RpcError> {
        let load =
            |(index, hash)| Ok((index, self.reader.transaction(Position { block: block.header.number, index })?, hash));
        self.hashes(block)?.into_iter().map(load).collect()
    }

    /// A live block with the roots of [`Self::transactions`] and [`Self::receipts`], and the bloom of all visible logs.
    ///
    /// go-ethereum refuses a block unless its transactions and their root are both empty, or neither. Indexers skip blocks by
    /// their bloom.
    pub(super) fn block(&self, block: &Block) -> Result<VisibleBlock, RpcError> {
        self.padded(|| self.recompute(block))
    }

    /// Passes the receipts of [`Self::transactions`] to `visit`, one at a time, because each may take megabytes.
    pub(super) fn receipts(
        &self,
        block: &Rc<Block>,
        mut visit: impl FnMut(VisibleReceipt) -> Result<(), RpcError>,
    ) -> Result<(), RpcError> {
        let mut allowance = Allowance::default();
        let load = |(index, _)| self.receipt_at(Rc::clone(block), index, &mut allowance)?.map_or(Ok(()), &mut visit);
        self.padded(|| self.list(block)?.into_iter().try_for_each(load))
    }

    /// The receipt at `at` with the visible logs of `contracts`, and the indexes of these logs. `contracts` is sorted. If
    /// it is empty, all contracts count, and their rules use `allowance`.
    ///
    /// Among consecutive logs of one contract, hidden ones leave no gap in the indexes. Those of other contracts do. If a
    /// foreign rule could move the index of a token's event, indexers would count the event twice.
    pub(super) fn logs(
        &self,
        at: Position,
        contracts: &[Address],
        allowance: &mut Allowance,
    ) -> Result<(Receipt, Vec<u64>), RpcError> {
        self.without_hidden_logs(self.reader.receipt(at)?, contracts, allowance)
    }

    fn without_hidden_logs(
        &self,
        mut receipt: Receipt,
        contracts: &[Address],
        allowance: &mut Allowance,
    ) -> Result<(Receipt, Vec<u64>), RpcError> {
        let parties = self.hidden_parties(&receipt).copied();
        let (mut indexes, mut emitter, mut next_index) = (Vec::new(), None, 0);
        for (place, log) in (receipt.first_log..).zip(std::mem::take(&mut receipt.logs)) {
            if emitter.replace(log.address) != Some(log.address) {
                next_index = place;
            }
            let is_guarded = receipt.guarded.contains(&log.address);
            let check = || self.is_in([Readers::Rule(Rule::CanReadEvent { log: &log, is_guarded })]);
            let is_visible = match parties {
                _ if !contracts.is_empty() && contracts.binary_search(&log.address).is_err() => false,
                None => true,
                Some(parties) if contracts.is_empty() => allowance.spend(self.reader, parties.submitter, check)?,
                Some(_) => check()?,
            };
            if is_visible {
                receipt.logs.push(log);
                indexes.push(next_index);
                next_index += 1;
            }
        }
        Ok((receipt, indexes))
    }

    /// Those of the logs of a simulated call that the viewer may read. It has not sent a transaction, so only rules count.
    pub(super) fn simulated_logs(&self, logs: &[Log], guarded: &BTreeSet<Address>) -> Result<Vec<Log>, RpcError> {
        let visible = |log: &Log| {
            let rule = Rule::CanReadEvent { log, is_guarded: guarded.contains(&log.address) };
            self.is_in([Readers::Rule(rule)]).map(|is_visible| is_visible.then(|| log.clone())).transpose()
        };
        self.padded(|| logs.iter().filter_map(visible).collect())
    }

    /// Whether the viewer reads all of `receipt`.
    pub(super) fn reads_whole(&self, receipt: &Receipt) -> bool {
        self.hidden_parties(receipt).is_none()
    }

    /// Runs a lookup that may meet hidden records, and hides how much work it took.
    pub(super) fn padded<T>(&self, lookup: impl FnOnce() -> Result<T, RpcError>) -> Result<T, RpcError> {
        self.padded_unless(lookup, |_| false)
    }

    /// Like [`Self::padded`], except if nothing is hidden in the result.
    pub(super) fn padded_unless<T>(
        &self,
        lookup: impl FnOnce() -> Result<T, RpcError>,
        is_complete: impl Fn(&T) -> bool,
    ) -> Result<T, RpcError> {
        if self.viewer.sees_all { lookup() } else { self.reader.padded(lookup, is_complete) }
    }

    fn find(&self, id: TransactionId) -> Result<Option<(Rc<Block>, Position)>, RpcError> {
        let at = match id {
            TransactionId::Hash(hash) => self.reader.store.position(hash)?,
            TransactionId::Position(at) => Some(at),
        };
        let Some(at) = at else { return Ok(None) };
        // A transaction of a block that an import has not closed yet is in no block.
        let block = self.reader.block_at(at.block)?.filter(|block| at.index < block.transactions);
        Ok(block.map(|block| (block, at)))
    }

    fn list(&self, block: &Block) -> Result<Vec<(u32, B256)>, RpcError> {
        if self.viewer.sees_all {
            self.reader.count_read(block.transactions as usize * size_of::<B256>())?;
            return Ok((0..).zip(self.reader.store.transaction_hashes(block)?).collect());
        }
        let (mut listed, mut allowance) = (Vec::new(), Allowance::default());
        for index in 0..block.transactions {
            let receipt = self.reader.receipt(Position { block: block.header.number, index })?;
            listed.extend(self.is_listed(&receipt, &mut allowance)?.then_some((index, receipt.hash)));
        }
        Ok(listed)
    }

    fn is_listed(&self, receipt: &Receipt, allowance: &mut Allowance) -> Result<bool, RpcError> {
        match self.hidden_parties(receipt) {
            Some(parties) if self.viewer.account != Some(parties.recipient) => {
                allowance.spend(self.reader, parties.submitter, || self.may_read_transaction(receipt))
            }
            _ => Ok(true),
        }
    }

    fn recompute(&self, block: &Block) -> Result<VisibleBlock, RpcError> {
        // A list of transactions and a search for logs each have their own allowance, and the header must agree with both.
        let (mut for_list, mut for_logs) = (Allowance::default(), Allowance::default());
        let (mut transactions, mut receipts, mut logs_bloom, mut permutations) =
            (Vec::new(), Vec::new(), Bloom::ZERO, 0);
        for index in 0..block.transactions {
            let at = Position { block: block.header.number, index };
            let (receipt, _) = self.without_hidden_logs(self.reader.receipt(at)?, &[], &mut for_logs)?;
            let bloom = receipt.bloom();
            logs_bloom |= bloom;
            permutations += receipt.logs.iter().map(|log| 1 + log.topics().len() as u64).sum::<u64>();
            if self.is_listed(&receipt, &mut for_list)? {
                let (hash, stored) = (receipt.hash, self.reader.transaction(at)?);
                let encoded = self.without_hidden_gas(receipt).encode_2718(&stored.raw, None, &bloom);
                permutations += ((stored.raw.len() + encoded.len()) as u64).div_ceil(KECCAK_BLOCK_BYTES);
                receipts.push(encoded);
                transactions.push((index, stored, hash));
            }
        }
        // Last, so that the logs of others cannot make a block unreadable.
        self.reader.spend_gas(permutations * KECCAK_BLOCK_WORK);
        let raw: Vec<&[u8]> = transactions.iter().map(|(_, stored, _)| &stored.raw[..]).collect();
        let (transactions_root, receipts_root) =
            (ordered_trie_root_encoded(&raw), ordered_trie_root_encoded(&receipts));
        let header = Header { transactions_root, receipts_root, logs_bloom, ..block.header.clone() };
        Ok(VisibleBlock { block: Block { header, ..block.clone() }, transactions })
    }

    fn receipt_at(
        &self,
        block: Rc<Block>,
        index: u32,
        allowance: &mut Allowance,
    ) -> Result<Option<VisibleReceipt>, RpcError> {
        let at = Position { block: block.header.number, index };
        let (receipt, log_indexes) = self.logs(at, &[], allowance)?;
        let stored = self.may_read_transaction(&receipt)?.then(|| self.reader.transaction(at)).transpose()?;
        let receipt = self.without_hidden_gas(receipt);
        Ok((stored.is_some() || !receipt.logs.is_empty()).then_some(VisibleReceipt {
            block,
            index,
            receipt,
            log_indexes,
            stored,
        }))
    }

    /// The gas would reveal the size of hidden logs, and which way the contracts took.
    fn without_hidden_gas(&self, receipt: Receipt) -> Receipt {
        match self.hidden_parties(&receipt) {
            Some(_) => Receipt { gas_used: 0, cumulative_gas_used: 0, ..receipt },
            None => receipt,
        }
    }

    /// The parties of a transaction, unless the viewer may read all of it without asking a contract.
    fn hidden_parties<'p>(&self, receipt: &'p Receipt) -> Option<&'p Parties> {
        let parties = receipt.parties.as_ref().filter(|_| !self.viewer.sees_all)?;
        let owners = [Readers::Actor(parties.submitter), Readers::Rule(Rule::Account(parties.sender))];
        let is_owner = self.is_in(owners).expect("only the rules of contracts can fail");
        (!is_owner).then_some(parties)
    }

    fn may_read_transaction(&self, receipt: &Receipt) -> Result<bool, RpcError> {
        let Some(parties) = self.hidden_parties(receipt) else { return Ok(true) };
        self.is_in([Rule::Account(parties.recipient), Rule::CanReadTx(parties)].map(Readers::Rule))
    }

    fn is_in<'p>(&self, reader_set: impl IntoIterator<Item = Readers<Rule<'p>>>) -> Result<bool, RpcError> {
        let Self { reader, viewer } = *self;
        may_read(reader.store.view, viewer.actor, reader_set, |rule| match rule {
            Rule::Account(account) => Ok(viewer.account == Some(account)),
            Rule::CanReadTx(parties) => rules::can_read_tx(reader, viewer, parties),
            Rule::CanReadEvent { log, is_guarded } => rules::can_read_event(reader, viewer, log, is_guarded),
        })
    }
}

/// The gas that rules have used in one block, of contracts that the request has not named.
///
/// Each submitter has its own. So expensive rules hide only that submitter's records, and the block stays readable.
#[derive(Default)]
pub(super) struct Allowance(BTreeMap<ActorId, u64>);

impl Allowance {
    /// Runs `check`, or denies the read if the allowance of `submitter` is used up.
    fn spend(
        &mut self,
        reader: &Reader<'_>,
        submitter: ActorId,
        check: impl FnOnce() -> Result<bool, RpcError>,
    ) -> Result<bool, RpcError> {
        let (spent, before) = (self.0.entry(submitter).or_default(), reader.gas_left.get());
        let is_allowed = *spent < ALLOWANCE_GAS_FULL && check()?;
        *spent += before - reader.gas_left.get();
        Ok(is_allowed)
    }
}

/// The gas that rules may use for one submitter's transactions in one block, unless a request names their
/// contracts: enough for two thousand ordinary rules.
const ALLOWANCE_GAS_FULL: u64 = 40_000_000;
