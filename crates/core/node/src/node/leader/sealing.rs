//! The block between the worker and the log. The worker may execute the next one meanwhile.
//!
//! The block is in the layers and in the request table already, because the next one depends on that. It has the next index of the
//! log, so all other entries wait.

use synod_ledger::Content;
use synod_types::{LogIndex, Time, TxId};

use super::Leadership;
use crate::context::Context;
use crate::event::Action;
use crate::event::sealing::{Sealing, Unsigned};
use crate::probe::{Probe, Stage};

/// The largest block that a leader without other work seals itself, with 8 KiB for its overhead. That is faster than waking another thread.
const SEALED_AT_ONCE_BYTES_MAX: usize = 16 << 10;

/// The block that is being sealed.
#[derive(Debug)]
pub(super) struct Unsealed {
    pub index: LogIndex,
    pub time: Time,
    /// The last transaction before it.
    pub base: TxId,
    /// Its last transaction.
    pub upto: TxId,
    /// An upper bound of its size.
    pub size_max: usize,
    pub request_bytes: usize,
}

impl Leadership {
    /// Seals the last layer, or has it sealed. `is_busy` says whether further requests wait.
    pub(super) fn begin_sealing(
        &mut self,
        cx: &mut Context,
        probe: &mut dyn Probe,
        block: Unsealed,
        content: Content,
        is_busy: bool,
    ) {
        probe.passed(Stage::Executed);
        let log = cx.log();
        let sealing = Sealing {
            sealer: log.chain.last().sealer.clone(),
            parent: log.chain.last().tip.clone(),
            moment: log.moment(block.upto.view, block.time),
            content,
            adapters: cx.governance().adapters().to_vec(),
            hashing: log.seals.hashing.clone(),
        };
        let Unsealed { size_max, time, .. } = *self.unsealed.insert(block);
        if size_max <= SEALED_AT_ONCE_BYTES_MAX && !is_busy {
            return self.sign_and_propose(cx, probe, sealing.seal());
        }
        self.pacing.executed(time);
        cx.emit(Action::Seal(Box::new(sealing)));
    }

    pub(super) fn sign_and_propose(&mut self, cx: &mut Context, probe: &mut dyn Probe, unsigned: Unsigned) {
        let block = self.unsealed.take().expect("only requested blocks are sealed");
        probe.passed(Stage::Sealed);
        let position = cx.log().seals.sign(cx.log().chain.last(), unsigned.draft, unsigned.checkpoint);
        probe.passed(Stage::Signed);
        self.pacing.sealed(position.record.payload.len(), block.request_bytes);
        cx.propose(position);
    }
}
