//! The deadline of the node's disk.
//!
//! A disk can hang without an error. The node cannot cancel a write, or know how much of it has reached the disk, so it keeps waiting.
//! But the longer it waits, the less it lets others depend on it:
//!
//! | the oldest write has waited for | the disk is | the node |
//! |---|---|---|
//! | [`LATE_AFTER`] | *late* | no longer complains about its leader |
//! | [`DISK_STALLED_AFTER`] | *stalled* | starts no election and skips its turns. A leader [hands over](crate::health), and any other node turns its clients away |
//! | [`ABSENT_AFTER`] | *absent* | ignores the messages of consensus, so that its peers take it for down |
//!
//! All of that ends when the write completes. Reads have no ticket here, so the host reports when they stall.

use std::time::Duration;

use synod_consensus::Role;
use synod_types::Time;
use synod_types::boundary::Ticket;

use crate::context::Context;
use crate::event::{Action, Report};

/// How long this node has waited for its disk.
#[derive(Debug)]
pub struct DiskWatch {
    /// The oldest write that is not on disk.
    oldest: Option<Ticket>,
    /// How long it has been the oldest one.
    waited: Duration,
    checked_at: Time,
    stalled_after: Duration,
    are_reads_stalled: bool,
    /// As of the last check.
    is_stalled: bool,
}

/// A healthy disk syncs within milliseconds, and a follower complains only after three seconds.
const LATE_AFTER: Duration = Duration::from_secs(1);

/// How long a write may wait before the disk counts as stalled: longer than a busy disk takes, and short enough that clients succeed at
/// another node before their requests expire.
pub const DISK_STALLED_AFTER: Duration = Duration::from_secs(3);

/// How long a write may wait before the node ignores consensus. Until the next sync, the engine keeps some memory for each message. The
/// limit is far longer than a slow sync, because a leader whose followers are all silent steps down.
const ABSENT_AFTER: Duration = Duration::from_secs(30);

/// The most that the time between two events counts. A longer gap means that the process has stood still, and the host may not have
/// had a chance to report the write yet.
const GAP_MAX: Duration = Duration::from_secs(1);

impl Default for DiskWatch {
    fn default() -> Self {
        Self {
            oldest: None,
            waited: Duration::ZERO,
            checked_at: Time(0),
            stalled_after: DISK_STALLED_AFTER,
            are_reads_stalled: false,
            is_stalled: false,
        }
    }
}

impl DiskWatch {
    /// Whether the node may lack commits because of its own disk.
    pub fn is_late(&self) -> bool {
        self.is_stalled || self.waited >= LATE_AFTER
    }

    /// Whether a write or a read has missed its deadline.
    pub const fn is_stalled(&self) -> bool {
        self.is_stalled
    }

    /// Whether reads have stalled, and no late write explains that.
    pub fn are_only_reads_stalled(&self) -> bool {
        self.are_reads_stalled && self.waited < LATE_AFTER
    }

    /// Whether the node ignores the messages of consensus.
    pub fn is_absent(&self) -> bool {
        self.is_stalled && self.waited >= ABSENT_AFTER
    }
}

impl Context {
    /// How long this node has waited for its disk.
    pub const fn disk(&self) -> &DiskWatch {
        &self.disk
    }

    /// See [`crate::Node::set_disk_deadline`].
    pub const fn set_disk_deadline(&mut self, deadline: Duration) {
        self.disk.stalled_after = deadline;
    }

    /// See [`crate::Event::ReadsStalled`].
    pub const fn note_reads_stalled(&mut self, are_stalled: bool) {
        self.disk.are_reads_stalled = are_stalled;
    }

    /// Measures the wait for the disk. Call it after each event. It needs no timer of its own, because that of the engine always runs.
    pub fn check_disk(&mut self, now: Time) {
        let oldest = self.log.synced.oldest_pending();
        let disk = &mut self.disk;
        if oldest.is_some() && oldest == disk.oldest {
            disk.waited += now.since(disk.checked_at).min(GAP_MAX);
        } else {
            disk.oldest = oldest;
            disk.waited = Duration::ZERO;
        }
        disk.checked_at = now;
        let is_stalled = disk.are_reads_stalled || disk.waited >= disk.stalled_after;
        if is_stalled == disk.is_stalled {
            return;
        }
        disk.is_stalled = is_stalled;
        // A sole voter has no other node to leave the election to.
        let is_paused = is_stalled && self.voters().len() > 1;
        if let Some(consensus) = self.consensus_mut() {
            consensus.pause_campaigning(is_paused);
        }
        self.emit(Action::Report(if is_stalled { Report::DiskStalled } else { Report::DiskResponds }));
    }

    /// Whether clients should ask another node. A leader keeps them until it has handed over, because no other node could serve them.
    pub fn turns_clients_away(&self) -> bool {
        self.disk.is_stalled && self.consensus().is_none_or(|consensus| consensus.role() != Role::Leader)
    }
}
