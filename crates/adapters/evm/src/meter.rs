//! Measures the work of a call in gas: a billion takes about a second.
//!
//! Work is counted where it happens and not derived from results, so refused calls report it too.

use std::cell::Cell;

/// The work of one ordered call, or of the reads in one request.
#[derive(Debug, Default)]
pub(crate) struct Meter(Cell<u64>);

impl Meter {
    /// Counts work.
    pub(crate) fn spend(&self, gas: u64) {
        self.0.set(self.0.get().saturating_add(gas));
    }

    /// Counts `count` pieces of work that cost `each`.
    pub(crate) fn spend_each(&self, count: usize, each: u64) {
        self.spend((count as u64).saturating_mul(each));
    }

    /// Returns and resets the counted work.
    pub(crate) fn take(&self) -> u64 {
        self.0.take()
    }
}

/// The overhead of any call: decoding, finding the instance, and its share in closing the block.
pub(crate) const CALL_GAS: u64 = 5_000;
/// A byte that is decoded, encoded again and hashed twice.
pub(crate) const BYTE_GAS: u64 = 10;
/// Reading a small record among others.
pub(crate) const RECORD_GAS: u64 = 200;
/// A record that is written.
pub(crate) const WRITE_GAS: u64 = 1_000;
/// Recovering the signer of a signature.
pub(crate) const RECOVERY_GAS: u64 = 40_000;
