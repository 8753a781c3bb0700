//! Isolates adapter code: a panic fails a request, not the node.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// An adapter panicked. Its fields may be inconsistent, so it must not be used again.
#[derive(Clone, Copy, Debug)]
pub struct AdapterFailed;

/// Runs an adapter's code.
///
/// # Errors
/// If the code panics.
pub fn guard<T>(run: impl FnOnce() -> T) -> Result<T, AdapterFailed> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|_| AdapterFailed)
}

/// Counts the failures to expand or index the blocks of other nodes. No client waits for that work, so only operators can notice them.
#[derive(Clone, Default)]
pub struct ExpansionFailures(Arc<AtomicU64>);

impl ExpansionFailures {
    pub fn add_one(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Like [`guard`], and counts a panic.
    pub fn guard<T>(&self, run: impl FnOnce() -> T) -> Result<T, AdapterFailed> {
        guard(run).inspect_err(|AdapterFailed| self.add_one())
    }
}
