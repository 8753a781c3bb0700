//! Lets a follower check the signatures of a block while its disk syncs that block.
//!
//! All other checks come before the write, and the engine gets the block only after the signatures. If one is invalid, the node
//! removes the record again. After a crash in between, [`Start`](crate::Start) does that.

use bytes::Bytes;
use synod_consensus::{Admitted, NewEntries};
use synod_types::{NodeId, Time, View};

use crate::context::Context;
use crate::log::sealing::Unverified;
use crate::membership::ignored_leader::excess_time;
use crate::precautions::Precaution;

#[derive(Default)]
pub struct WriteAhead {
    pending: Option<Box<WrittenAhead>>,
    /// The last view with a wrong signature. Its leader must not cause a truncation for every block.
    failed_in: Option<View>,
}

/// An append whose block is on its way to the disk.
struct WrittenAhead {
    view: View,
    from: NodeId,
    received_at: Time,
    message: Bytes,
    block: Unverified,
}

impl WriteAhead {
    pub const fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Writes the block of an ordinary append from the leader, and defers the rest of its `message`. Returns false for other messages.
    pub fn begin(&mut self, now: Time, cx: &mut Context, from: NodeId, admitted: &Admitted, message: &Bytes) -> bool {
        let NewEntries { after, records } = admitted.entries();
        let [record] = &records[..] else { return false };
        let parent = cx.log().chain.last();
        let is_next_of_leader = *after == parent.tip.index
            && admitted.view() == cx.consensus().map(|consensus| consensus.view())
            && admitted.view() == Some(record.view)
            && admitted.view() != self.failed_in;
        // A start would keep a block that only an execution shows to be invalid.
        let may_execute = cx.governance().has_checkers() || cx.takes(Precaution::CheckBeforeStoring);
        let is_busy = self.is_pending() || cx.has_record_ahead();
        // A leader on trial may have had entries discarded, which leave the disk only with the next ordinary append.
        let may_be_longer_on_disk = cx.log().vote_record.has_withdrawn_promises();
        if !is_next_of_leader || may_execute || is_busy || may_be_longer_on_disk {
            return false;
        }
        let Some(block) = cx.log().seals.check_ahead(record, parent) else { return false };
        if excess_time(cx.network_time(now), parent.tip.time, block.header().time).is_some() {
            return false;
        }
        cx.write_ahead(record.clone());
        let append = WrittenAhead { view: record.view, from, received_at: now, message: message.clone(), block };
        self.pending = Some(Box::new(append));
        true
    }

    /// Checks the signatures of the pending append, if there is one, and returns its sender and message.
    pub fn finish(&mut self, cx: &mut Context) -> Option<(NodeId, Bytes)> {
        let append = self.pending.take()?;
        match append.block.verify() {
            Ok(position) => {
                cx.note_block_time(append.received_at, position.tip.time);
                cx.note_checked(position);
            }
            Err(_) => self.failed_in = Some(append.view),
        }
        Some((append.from, append.message))
    }
}
