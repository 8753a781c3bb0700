//! Executes the calls of a block again, and compares the results with the recorded ones.
//!
//! That takes as long as it took the leader, so another thread does it: [`Action::Reexecute`](crate::Action::Reexecute) starts
//! it, and [`Event::Reexecuted`] returns the result.

use std::sync::Arc;

use synod_ledger::SealedBlock;
use synod_misbehaviour::EntryRef;
use synod_types::boundary::LogRecord;
use synod_types::{Digest, LogIndex, NodeId, Seqno};
use synod_worker::{Execute, Outcome, Reexecutor, WorkerSnapshot};

use crate::event::Event;
use crate::event::comparison::{BlockExecutor, Computed, Requirements, first_fault};
use crate::governance;
use crate::keys::epochs::KeyRing;
use crate::log::chain::Readable;
use crate::log::sealing::decode;
use crate::precautions::Precaution;
use crate::requests::signatures::RequestVerifier;

/// Blocks to apply to an earlier state, some of them after a check.
pub struct Reexecution {
    pub(crate) purpose: Purpose,
    pub(crate) base: Seqno,
    pub(crate) steps: Vec<Step>,
    pub(crate) ring: KeyRing,
    pub(crate) verifier: RequestVerifier,
    /// The names of the adapters, by ID.
    pub(crate) adapters: Vec<String>,
    /// The request of a [`Purpose::Answer`].
    pub(crate) request: Option<Box<Execute>>,
}

/// Why blocks are executed again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// This node has not acknowledged them yet.
    Sample,
    /// A peer has accused the signer.
    Confirm { accuser: NodeId },
    /// The leader says that a forwarded request writes nothing. There are no blocks.
    Answer,
}

/// A block with transactions.
pub(crate) struct Step {
    pub record: LogRecord,
    /// Its content, if the node has decrypted it already.
    pub content: Option<Arc<Readable>>,
    /// Whether to execute it again.
    pub is_checked: bool,
    /// What members required of it.
    pub required: Requirements,
}

/// The result of a [`Reexecution`].
#[derive(Debug)]
pub struct Reexecuted {
    /// Whether the worker has ended before the last block. The node then draws its sample again.
    pub is_interrupted: bool,
    pub(crate) purpose: Purpose,
    /// The number of transactions that gave the recorded results.
    pub confirmed: u64,
    /// The blocks that did not, each with the follower that is at fault in place of its signer.
    pub(crate) invalid: Vec<(SealedBlock, Option<Computed>)>,
    /// The blocks that did, with the chain after each.
    pub(crate) valid: Vec<(LogIndex, Digest)>,
    /// The outcomes of a [`Purpose::Answer`]; none if they are inconclusive.
    pub(crate) outcomes: Vec<Outcome>,
}

impl Reexecution {
    /// Executes `request` on the state before it, without effect.
    pub(crate) fn dry_run(request: Execute) -> Self {
        let (base, request) = (Seqno(request.env.first_seqno.0 - 1), Some(Box::new(request)));
        Self {
            purpose: Purpose::Answer,
            base,
            steps: Vec::new(),
            ring: KeyRing::new(&[]),
            verifier: RequestVerifier::default(),
            adapters: Vec::new(),
            request,
        }
    }

    /// The last transaction of the state that [`Self::run`] needs: see [`synod_worker::Worker::snapshot_at`].
    pub const fn base(&self) -> Seqno {
        self.base
    }

    /// Executes the blocks. Send the returned event to the node.
    pub fn run(self, reexecutor: &mut Reexecutor, base: Option<WorkerSnapshot>) -> Event {
        let Some(base) = base else { return Event::Reexecuted(self.skip()) };
        reexecutor.reset(base);
        let event = Event::Reexecuted(self.run_on(reexecutor));
        // An old state keeps memory and files.
        reexecutor.reset(WorkerSnapshot::default());
        event
    }

    /// Like [`Self::run`], with an executor that has the state after [`Self::base`].
    pub fn run_on(self, executor: &mut dyn BlockExecutor) -> Reexecuted {
        let mut result = self.skip();
        self.run_steps(executor, &mut result);
        result.outcomes = self.request.and_then(|request| executor.dry_run(*request).ok()).unwrap_or_default();
        result
    }

    /// The result if that state is not available: nothing is confirmed, and no node is accused.
    pub const fn skip(&self) -> Reexecuted {
        Reexecuted {
            purpose: self.purpose,
            confirmed: 0,
            invalid: Vec::new(),
            valid: Vec::new(),
            outcomes: Vec::new(),
            is_interrupted: false,
        }
    }

    fn run_steps(&self, reexecutor: &mut dyn BlockExecutor, result: &mut Reexecuted) {
        for (place, Step { record, content, is_checked, required }) in self.steps.iter().enumerate() {
            let block = decode(record).expect("the node has checked the block");
            let Some(readable) = content.clone().or_else(|| self.open(&block)) else { return };
            if *is_checked {
                let Self { verifier, adapters, .. } = self;
                match first_fault(reexecutor, verifier, adapters, &block.header, &readable.content, required) {
                    Ok(None) => {
                        result.confirmed += u64::from(record.count);
                        result.valid.push((record.index, EntryRef::of_block(&block.header).chain));
                    }
                    Ok(Some(difference)) => {
                        result.invalid.push((block, difference.computed));
                        // Forged writes could lift the limits of later calls, which would then occupy the workers of all voters.
                        if required.takes(Precaution::StopAtInvalidBlock) {
                            return;
                        }
                    }
                    Err(_) => {}
                }
            }
            if place + 1 < self.steps.len() {
                reexecutor.apply(&readable.apply);
            }
        }
    }

    /// `None` if the node has forgotten the keys.
    fn open(&self, block: &SealedBlock) -> Option<Arc<Readable>> {
        let (opened, _) = self.ring.open(block)?;
        let content = opened.content.or_else(|| governance::content(&opened.admin?).ok())?;
        Readable::new(block.header.first_seqno, content).ok().map(Arc::new)
    }
}
