//! The gas that the rules of contracts may use in one block, for records that a request has not named.
//!
//! An actor can fill a block with events whose rules take more work than a request may cause. No reader could then get that block, nor the
//! records of others in it. So in a block's list, each submitter has its own allowance. The records beyond it stay *undecided*.
//!
//! Before revision 4, all answers leave undecided records out. From then on, no answer is incomplete in silence:
//!
//! | answer | beyond the allowance |
//! |---|---|
//! | logs, receipts, the change feed | They have no allowance. If the whole request runs out of gas, it fails. |
//! | the transactions of a block | An undecided transaction is blank, like one of which the viewer reads a log. |
//! | the bloom of a header | It has all bits, so that no indexer skips the block. |

use std::collections::BTreeMap;

use synod_types::ActorId;

use super::error::RpcError;
use super::reader::Reader;

/// What the rules have used for each submitter in one block.
pub(super) struct Allowance {
    /// The gas from which a submitter's further records stay undecided.
    gas_full: u64,
    spent: BTreeMap<ActorId, u64>,
    /// The number of records that have stayed undecided.
    pub(super) undecided_count: u64,
}

impl Allowance {
    /// For logs and receipts.
    pub(super) fn for_logs(reader: &Reader<'_>) -> Self {
        Self::new(if reader.has_revision_4() { u64::MAX } else { OLD_ALLOWANCE_GAS_FULL })
    }

    /// For the list of a block's transactions, and for its header.
    pub(super) fn for_list(reader: &Reader<'_>) -> Self {
        Self::new(if reader.has_revision_4() { ALLOWANCE_GAS_FULL } else { OLD_ALLOWANCE_GAS_FULL })
    }

    const fn new(gas_full: u64) -> Self {
        Self { gas_full, spent: BTreeMap::new(), undecided_count: 0 }
    }

    /// Runs `check`, unless the allowance of `submitter` is used up. The result is then false.
    pub(super) fn spend(
        &mut self,
        reader: &Reader<'_>,
        submitter: ActorId,
        check: impl FnOnce() -> Result<bool, RpcError>,
    ) -> Result<bool, RpcError> {
        let spent = self.spent.entry(submitter).or_default();
        if *spent >= self.gas_full {
            self.undecided_count += 1;
            return Ok(false);
        }
        let gas_before = reader.gas_left.get();
        let is_allowed = check()?;
        *spent += gas_before - reader.gas_left.get();
        Ok(is_allowed)
    }
}

/// The gas that rules may use for one submitter in a block's list: once for the transactions, and once for their logs. That is enough for a
/// full block of ordinary transfers, and one submitter still leaves a fifth of a request's gas to the others.
const ALLOWANCE_GAS_FULL: u64 = 120_000_000;

/// The same before revision 4, where it also limits logs and receipts: enough for two thousand ordinary rules.
const OLD_ALLOWANCE_GAS_FULL: u64 = 40_000_000;
