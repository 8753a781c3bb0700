//! Chooses the copy that a recovery continues, and checks that the copies have all their files.

use std::path::PathBuf;

use synod_daemon::ledger_files::LedgerStore;
use synod_daemon::recovery::check_not_continued;

use crate::command::backup::{Extent, FileFaults, NO_SNAPSHOT};
use crate::command::ledger_copy::LedgerCopy;
use crate::failure::Failure;

/// The copy to continue, and the others. Of several with the newest end, that is one with all its files.
pub(super) fn choose(dirs: &[PathBuf]) -> Result<(LedgerCopy, Vec<LedgerCopy>), Failure> {
    let (mut newest, mut others) = LedgerCopy::newest(dirs)?;
    for other in &mut others {
        if other.last == newest.last && other.root() == newest.root() && rank(other)? > rank(&newest)? {
            std::mem::swap(other, &mut newest);
        }
    }
    Ok((newest, others))
}

/// Fails if a recovery has continued one of the copies, because a second new node would fork the ledger. A copy from an earlier epoch may
/// have a mark, because the `newest` one may be the continuation.
pub(super) fn refuse_continued(newest: &LedgerCopy, others: &[LedgerCopy]) -> Result<(), Failure> {
    for copy in [newest].into_iter().chain(others).filter(|copy| copy.epoch >= newest.epoch) {
        check_not_continued(LedgerStore::open(&copy.dir)?.folder())?;
    }
    Ok(())
}

/// Orders copies with the same end, from the least useful one on.
fn rank(copy: &LedgerCopy) -> Result<(bool, bool, bool), Failure> {
    let faults = faults_of(copy, Extent::Names)?;
    Ok((!faults.lacks_snapshot, faults.describe(&copy.dir).is_empty(), !faults.is_ledger_only))
}

/// Fails if no node can continue the `newest` copy. Unless the user `accepts_losses`, it also fails for a missing or damaged file in any copy.
pub(super) fn check(newest: &LedgerCopy, others: &[LedgerCopy], accepts_losses: bool) -> Result<(), Failure> {
    // Reading all of an old network takes hours, and would not change the decision.
    let extent = if accepts_losses { Extent::Sample } else { Extent::All };
    let faults = faults_of(newest, extent)?;
    if faults.lacks_snapshot {
        let what = format!("{} {NO_SNAPSHOT}", newest.dir.display());
        return Err(Failure::new(what, "plan with the copy of another node, made without --ledger-only"));
    }
    let mut sentences = faults.describe(&newest.dir);
    for other in others {
        sentences.extend(faults_of(other, extent)?.describe(&other.dir));
    }
    if accepts_losses {
        sentences.iter().for_each(|sentence| eprintln!("accepted: {sentence}"));
    } else if !sentences.is_empty() {
        return Err(Failure::new(
            sentences.join("; "),
            "restore these files, or plan with other copies; if there are none, add --accept-losses",
        ));
    }
    Ok(())
}

fn faults_of(copy: &LedgerCopy, extent: Extent<'_>) -> Result<FileFaults, Failure> {
    let store = LedgerStore::open(&copy.dir)?;
    let mut faults = FileFaults::find(&store, copy.last, extent)?;
    if extent == Extent::All {
        faults.read_ledger_before(&store, copy.verified_from)?;
    }
    Ok(faults)
}
