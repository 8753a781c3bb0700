//! The import of a whole chain, in steps that know their place.
//!
//! A step that is done already succeeds without effect, and one that comes too early is refused. So a request can hold many
//! blocks, and after any failure the importer simply sends it again.

use alloy_consensus::Header;
use alloy_primitives::{B256, keccak256};
use synod_kv::{Lookup, Tx};
use synod_types::Seqno;

use super::historic::{check_retained, refused};
use crate::call::Step;
use crate::chain::{AcceptedTransaction, Chain, Progress, Runtime, placed};
use crate::error::{HttpError, StateError};
use crate::formats::account::Account;
use crate::formats::block::Block;
use crate::formats::receipt::Receipt;
use crate::formats::refusal::TxRefused;
use crate::formats::signed::{self, Fees, SignedTransaction};
use crate::state::settle::put_account;
use crate::state::store::{OPEN, PROGRESS};

/// What a step has done.
pub(crate) enum Stepped {
    /// Nothing, because it was done before.
    Repeated,
    /// It has opened or closed a block.
    Block,
    Transaction(AcceptedTransaction),
}

impl Step {
    /// Its block, and the number of that block's steps before it.
    fn place(&self) -> (u64, u64) {
        match self {
            Self::Open(header, _) => (header.number, 0),
            Self::Transaction(at, _) | Self::Private(at, _) | Self::Close(at, _) => (at.block, 1 + u64::from(at.index)),
        }
    }
}

impl Chain {
    /// Takes `step` if it is the next one. The caller drops the writes after an error.
    pub(crate) fn step(
        &self,
        tx: &mut Tx<'_>,
        runtime: Runtime<'_>,
        seqno: Seqno,
        step: Step,
    ) -> Result<Stepped, HttpError> {
        let (place @ (number, _), next) = (step.place(), self.next_place(tx, runtime)?);
        if place < next {
            return Ok(Stepped::Repeated);
        }
        if place > next {
            let message = format!("the import continues in block {}, after {} steps", next.0, next.1);
            return Err(HttpError::new(409, "StepTooEarly", message, "send the blocks after the head again"));
        }
        let stepped = match step {
            Step::Open(header, extras) => {
                self.open_block(tx, runtime, (*header, seqno), extras).map(|()| Stepped::Block)
            }
            Step::Transaction(_, signed) => self.import(tx, runtime, seqno, &signed).map(Stepped::Transaction),
            Step::Private(_, signed) => self.import_private(tx, runtime, &signed).map(Stepped::Transaction),
            Step::Close(_, hash) => self.close_block(tx, runtime).and_then(|block| check_hash(&block, hash)),
        };
        stepped.map_err(|error| error.within(&format!("block {number}")))
    }

    fn next_place(&self, tx: &Tx<'_>, runtime: Runtime<'_>) -> Result<(u64, u64), StateError> {
        let meta = &self.maps.meta;
        let Some((open, progress)) = tx.get(meta, OPEN).zip(tx.get(meta, PROGRESS)) else {
            return Ok((self.store(tx, runtime).head()?.map_or(0, |head| head.saturating_add(1)), 0));
        };
        let transactions = Progress::decode(progress.as_slice())?.transactions;
        Ok((Block::decode(open.as_slice())?.header.number, 1 + u64::from(transactions)))
    }

    /// In public, a private transaction raises its sender's nonce, pays for its intrinsic gas, and succeeds without using gas.
    fn import_private(
        &self,
        tx: &mut Tx<'_>,
        runtime: Runtime<'_>,
        transaction: &SignedTransaction,
    ) -> Result<AcceptedTransaction, HttpError> {
        let (block, extras) = self.open(tx)?;
        check_retained(tx, &block)?;
        let envelope = signed::decode(&transaction.raw).map_err(|error| refused(error.into()))?;
        if !block.is_of_authority {
            return Err(refused(TxRefused::Invalid("only a block of authority has private transactions".into())));
        }
        self.check_policy(&envelope, &block).map_err(refused)?;
        let env = signed::tx_env(&envelope, transaction.sender, Fees::Signed, runtime.meter);
        let sender = self.store(&*tx, runtime).account(transaction.sender)?.unwrap_or_default();
        let nonce = sender.nonce.checked_add(1).filter(|_| sender.nonce == env.nonce);
        let nonce =
            nonce.ok_or_else(|| refused(TxRefused::Invalid("a private transaction has a wrong nonce".into())))?;
        put_account(tx, &self.maps, transaction.sender, &Account { nonce, ..sender });
        let gas = signed::intrinsic_gas(&env, block.cfg.spec).0;
        self.charge(tx, &block, transaction, gas)?;
        self.forward_tip(tx, (&block, &extras), transaction, gas, runtime.meter)?;
        let receipt =
            placed(Receipt { success: true, hash: keccak256(&transaction.raw), ..Receipt::default() }, &block);
        self.add_imported(tx, &block, transaction, &Receipt { seqno: None, ..receipt })
    }
}

fn check_hash(block: &Block, expected: B256) -> Result<Stepped, HttpError> {
    if block.hash == expected {
        return Ok(Stepped::Block);
    }
    let Header { gas_used, receipts_root, .. } = block.header;
    let message = format!("it has another result here, with {gas_used} gas and the receipts root {receipts_root}");
    let hint = "check the forks and the limits in the genesis file, and import under another name";
    Err(HttpError::new(409, "BlockDiffers", message, hint))
}
