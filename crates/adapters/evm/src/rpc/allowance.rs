//! The gas that the rules of contracts may use in one block, for records that a request has not named.
//!
//! An actor can fill a block with events whose rules take more work than a request may cause. No reader could then get that block, nor the
//! records of others in it. So in a block's list, each submitter has its own allowance. The records beyond it stay *undecided*.
//!
//! Release 0.2.0 leaves undecided records out of all answers. From revision 4 on, no answer is incomplete in silence:
//!
//! | answer | beyond the allowance |
//! |---|---|
//! | logs, receipts, the change feed | They have no allowance. If the whole request runs out of gas, it fails. |
//! | a transaction, and the list of a block | An undecided transaction is blank, like one of which the viewer reads a log. |
//! | the bloom of a header | It has all bits, so that no indexer skips the block. |

use std::collections::BTreeMap;

use synod_types::ActorId;

use super::error::RpcError;
use super::reader::Reader;

/// The gas that rules may use for one submitter in a block's list: once for the transactions, and once for their logs. That is enough for a
/// full block of ordinary transfers.
const ALLOWANCE_GAS_FULL: u64 = 110_000_000;

/// The same for all submitters together. One of them cannot reach it alone, and twice this amount fits into the gas of a request.
const BLOCK_ALLOWANCE_GAS_FULL: u64 = 140_000_000;

/// The allowance of a submitter before revision 4, where it also limits logs and receipts: enough for two thousand ordinary rules.
const OLD_ALLOWANCE_GAS_FULL: u64 = 40_000_000;

/// What the rules have used in one block.
pub(super) struct Allowance {
    /// The gas from which a submitter's further records stay undecided.
    submitter_gas_full: u64,
    /// The gas from which those of all submitters do.
    block_gas_full: u64,
    spent_by_submitter: BTreeMap<ActorId, u64>,
    spent: u64,
}

impl Allowance {
    /// For logs and receipts.
    pub(super) fn for_logs(reader: &Reader<'_>) -> Self {
        Self::new(if may_omit(reader) { OLD_ALLOWANCE_GAS_FULL } else { u64::MAX }, u64::MAX)
    }

    /// For transactions, and for headers.
    pub(super) fn for_list(reader: &Reader<'_>) -> Self {
        if may_omit(reader) {
            Self::new(OLD_ALLOWANCE_GAS_FULL, u64::MAX)
        } else {
            Self::new(ALLOWANCE_GAS_FULL, BLOCK_ALLOWANCE_GAS_FULL)
        }
    }

    const fn new(submitter_gas_full: u64, block_gas_full: u64) -> Self {
        Self { submitter_gas_full, block_gas_full, spent_by_submitter: BTreeMap::new(), spent: 0 }
    }

    /// Whether further records of `submitter` stay undecided.
    pub(super) fn is_used_up(&self, submitter: ActorId) -> bool {
        let spent_by_submitter = self.spent_by_submitter.get(&submitter).copied().unwrap_or_default();
        spent_by_submitter >= self.submitter_gas_full || self.spent >= self.block_gas_full
    }

    /// Runs `check`, unless the allowance of `submitter` is used up. The result is then false.
    pub(super) fn spend(
        &mut self,
        reader: &Reader<'_>,
        submitter: ActorId,
        check: impl FnOnce() -> Result<bool, RpcError>,
    ) -> Result<bool, RpcError> {
        if self.is_used_up(submitter) {
            return Ok(false);
        }
        let gas_before = reader.gas_left.get();
        let is_allowed = check()?;
        let gas = gas_before - reader.gas_left.get();
        *self.spent_by_submitter.entry(submitter).or_default() += gas;
        self.spent += gas;
        Ok(is_allowed)
    }
}

/// Whether answers leave undecided records out, as those of release 0.2.0 do. That release has no requests with several logins.
pub(super) fn may_omit(reader: &Reader<'_>) -> bool {
    !reader.has_revision_4() && reader.proof().is_ok_and(|proof| proof.further_accounts.is_empty())
}
