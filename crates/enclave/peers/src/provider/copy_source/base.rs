//! The *base snapshot*: the newest one from which the node could start with another key, and from which members could recover.
//!
//! A node with the whole ledger can do without one. Once it has deleted old blocks, it keeps its base until a newer snapshot is confirmed.

use std::io;
use std::sync::Arc;

use synod_governance::entries::HorizonMove;
use synod_lsm::{Manifest, Rotation};
use synod_types::{LogIndex, Seqno};

use super::CopySource;
use crate::history::ListingSnapshot;

/// What a process knows about its base snapshot.
#[derive(Default)]
pub(super) struct Base {
    snapshot: Option<Arc<ListingSnapshot>>,
    /// Whether the node is about to delete old blocks.
    is_needed: bool,
}

impl CopySource {
    /// The entry of the base snapshot.
    ///
    /// # Errors
    /// If the host cannot list the snapshots.
    pub fn base_snapshot(&self) -> io::Result<Option<LogIndex>> {
        let mut base = self.base.lock();
        self.update_base(&mut base)?;
        Ok(base.snapshot.as_ref().map(|snapshot| snapshot.facts.index))
    }

    /// Removes all snapshots but the `kept` newest ones, and but the base of a node that needs one. Returns which have stayed.
    ///
    /// # Errors
    /// If the host cannot list the snapshots.
    pub fn rotate_snapshots(&self, kept: usize) -> io::Result<Rotation> {
        let mut base = self.base.lock();
        let stored = self.update_base(&mut base)?;
        let mut rotation = Rotation::newest(kept);
        if base.is_needed || self.ledger.has_deleted_part() {
            let base_index = base.snapshot.as_ref().map(|snapshot| snapshot.facts.index);
            match stored.iter().position(|index| Some(*index) == base_index) {
                Some(newer) if newer + 1 < stored.len() => rotation = Rotation::newest(kept.max(newer + 1)),
                // An earlier process has kept its base as the oldest snapshot, or has had newer confirmed ones.
                Some(_) | None => rotation.keeps_oldest = true,
            }
        }
        for (newer, index) in stored.iter().enumerate() {
            if !rotation.keeps(newer, stored.len()) {
                self.ledger.snapshots.remove(*index);
            }
        }
        Ok(rotation)
    }

    /// Removes all snapshots before the base, and the history that only they list, if the base follows the `moved` horizon. Once all that is
    /// gone, returns the oldest transaction whose history may remain. The node may then delete the blocks before the horizon.
    ///
    /// # Errors
    /// If the host cannot list the snapshots, or no worker runs.
    pub fn remove_history_before(&self, moved: &HorizonMove) -> io::Result<Option<Seqno>> {
        let mut base = self.base.lock();
        let stored = self.update_base(&mut base)?;
        let Some(snapshot) = base.snapshot.clone() else { return Ok(None) };
        let manifest = Manifest::decode(&snapshot.facts.manifest).map_err(io::Error::other)?;
        // The transaction that moves the horizon ends a run, after which the files are deleted.
        if manifest.upto() < Seqno(moved.seqno) {
            return Ok(None);
        }
        base.is_needed = true;
        let is_older = |index: &LogIndex| *index < snapshot.facts.index;
        stored.into_iter().filter(is_older).for_each(|index| self.ledger.snapshots.remove(index));
        let remaining = self.ledger.snapshots.list()?;
        drop(base);
        if remaining.iter().any(is_older) {
            return Err(io::Error::other("an old snapshot cannot be removed"));
        }
        let horizon = Seqno(moved.horizon.seqno);
        let worker = self.history.get().ok_or(io::ErrorKind::Unsupported)?;
        Ok(worker.snapshots_removed(manifest.complete_runs(), horizon)?.then(|| manifest.oldest_remaining(horizon)))
    }

    /// Looks for a newer base. Returns the entries of all snapshots, newest first.
    fn update_base(&self, base: &mut Base) -> io::Result<Vec<LogIndex>> {
        let stored = self.ledger.snapshots.list()?;
        base.snapshot.take_if(|snapshot| !stored.contains(&snapshot.facts.index));
        let known = base.snapshot.as_ref().map(|snapshot| snapshot.facts.index);
        let newer = stored.iter().take_while(|index| Some(**index) > known).filter_map(|index| self.shared(*index));
        if let Some(confirmed) = newer.into_iter().find(|snapshot| self.has_voucher(snapshot)) {
            base.snapshot = Some(confirmed);
        }
        Ok(stored)
    }

    /// Whether the node's own disk would give `snapshot` a [voucher](crate::Vouchers).
    fn has_voucher(&self, snapshot: &ListingSnapshot) -> bool {
        let index = snapshot.facts.index;
        let Some((cosigners, digest)) = snapshot.facts.cosigners.as_ref().zip(snapshot.facts.digest) else {
            return *self.confirmed.lock() == Some(index);
        };
        let has_sole_signer = cosigners.nodes().any(|sole| cosigners.suffice(|node| node == sole));
        !has_sole_signer && self.ledger.signatures.confirm(index, digest, cosigners)
    }
}
