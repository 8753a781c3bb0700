//! Explains why a ledger whose oldest blocks were deleted cannot be continued without a snapshot.

use synod_enclave::{ContinueError, StoredLedger};
use synod_host::LedgerError;

use crate::failure::{Failure, Hint};

/// Fails if `ledger` has a deleted part, and no snapshot after it that a recovery could try.
pub(crate) fn check(ledger: &StoredLedger) -> Result<(), Failure> {
    let Some(end) = (ledger.deleted_end)() else { return Ok(()) };
    let snapshots = ledger.snapshots.shared().hint("make the copy readable")?;
    if snapshots.iter().any(|index| *index >= end) {
        return Ok(());
    }
    Err(Failure::new(format!("{DELETED}, but the copy has no snapshot after record {end}"), OTHER_COPY))
}

/// Names the cause, if a recovery has failed because it has passed over all snapshots, and then found the oldest blocks deleted.
pub(crate) fn explain(failure: Failure) -> Failure {
    let Some(ContinueError::Unreadable(error)) = failure.error().downcast_ref() else { return failure };
    let Some(LedgerError::Deleted { .. }) = error.get_ref().and_then(|cause| cause.downcast_ref()) else {
        return failure;
    };
    Failure::new(
        format!("{DELETED}, but each snapshot in the copy is unconfirmed, damaged, or lacks history"),
        OTHER_COPY,
    )
}

const DELETED: &str = "the oldest blocks were deleted after their retention period, so a recovery needs a snapshot";

const OTHER_COPY: &str =
    "nothing was changed; use a backup that was made without --ledger-only, or the copy of another node";
