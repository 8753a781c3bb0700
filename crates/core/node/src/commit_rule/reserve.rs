//! A lying leader would ignore the [reserve of disk space](crate::requests::disk_space), and fill all disks before members can
//! remove it. So co-signers that are low limit what each leader writes into the reserve.

use std::collections::BTreeMap;

use synod_ledger::BlockKind;
use synod_types::NodeId;

use crate::context::Context;
use crate::log::chain::Position;
use crate::requests::disk_space::DiskSpace;

/// The most bytes of one leader's application blocks that co-signers accept while disk space is low, and of its other blocks.
/// Together, that is an eighth of the default reserve.
const RESERVE_BYTES_PER_LEADER_MAX: usize = 64 << 20;

/// What each leader has committed since the co-signers last had enough space.
#[derive(Clone, Debug, Default)]
pub struct LeaderShares(BTreeMap<NodeId, Used>);

/// Bytes of blocks. A liar can hide from an honest leader that space is low, whose applications must then not displace ballots.
#[derive(Clone, Copy, Debug, Default)]
struct Used {
    applications: usize,
    others: usize,
}

impl LeaderShares {
    /// Counts a committed entry.
    pub fn note_commit(&mut self, cx: &Context, space: &DiskSpace, position: &Position) {
        if are_cosigners_low(cx, space) {
            self.count(position);
        } else if !self.0.is_empty() {
            self.0.clear();
        }
    }

    /// Whether `leader` must keep the rest of its share for members' decisions.
    pub fn is_kept_for_members(&self, leader: NodeId) -> bool {
        self.0.get(&leader).is_some_and(|used| used.applications + used.others >= RESERVE_BYTES_PER_LEADER_MAX / 2)
    }

    /// As co-signer: whether the `added` entries stay within the shares of their leaders.
    pub fn endorses<'p>(&self, cx: &Context, space: &DiskSpace, mut added: impl Iterator<Item = &'p Position>) -> bool {
        if !space.is_low(cx.id()) || !are_cosigners_low(cx, space) {
            return true;
        }
        let mut after = self.clone();
        added.all(|position| after.count(position) <= RESERVE_BYTES_PER_LEADER_MAX)
    }

    /// Returns what the signer of this entry has then used for such entries.
    fn count(&mut self, position: &Position) -> usize {
        let Some(block) = &position.block else { return 0 };
        let used = self.0.entry(block.header.signer).or_default();
        let bytes = if block.header.kind == BlockKind::Application { &mut used.applications } else { &mut used.others };
        *bytes += position.record.payload.len();
        *bytes
    }
}

/// Whether co-signers take turns, and cannot commit without the low ones.
pub fn are_cosigners_low(cx: &Context, space: &DiskSpace) -> bool {
    let committed = cx.log().chain.committed();
    if space.low_nodes().is_empty() || !committed.mode.takes_turns() {
        return false;
    }
    committed.certification.cosigners().is_some_and(|cosigners| !cosigners.suffice(|node| !space.is_low(node)))
}
