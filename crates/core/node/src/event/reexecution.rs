//! Executes the calls of a block again, and compares the results with the recorded ones.
//!
//! That takes as long as it took the leader, so another thread does it: [`Action::Reexecute`](crate::Action::Reexecute) starts
//! it, and [`Event::Reexecuted`] returns the result.

use std::sync::Arc;

use synod_crypto::VerifyingKey;
use synod_ledger::{BlockHeader, BlockKind, CallRecord, Content, SealedBlock, Speculated, adapter_claims};
use synod_misbehaviour::{Computation, Signed};
use synod_types::boundary::LogRecord;
use synod_types::{Encode, NodeId, Seqno, TxId};
use synod_worker::{
    ActorFacts, ActorKind, Apply, BlockEnv, Call, Configure, Inconclusive, Outcome, Reexecutor, Speculations,
    WorkerSnapshot,
};

use crate::event::Event;
use crate::governance::{self, settings};
use crate::keys::epochs::KeyRing;
use crate::log::chain::Readable;
use crate::log::sealing::decode;

/// Blocks to apply to an earlier state, some of them after a check.
pub struct Reexecution {
    pub(crate) purpose: Purpose,
    pub(crate) base: Seqno,
    pub(crate) steps: Vec<Step>,
    pub(crate) ring: KeyRing,
    /// The names of the adapters, by ID.
    pub(crate) adapters: Vec<String>,
}

/// Why blocks are executed again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// This node has not acknowledged them yet.
    Sample,
    /// A peer has accused the signer.
    Confirm { accuser: NodeId },
}

/// A block with transactions.
pub(crate) struct Step {
    pub record: LogRecord,
    /// Its content, if the node has decrypted it already.
    pub content: Option<Arc<Readable>>,
    /// Whether to execute it again.
    pub is_checked: bool,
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
}

impl Reexecution {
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
        result
    }

    /// The result if that state is not available: nothing is confirmed, and no node is accused.
    pub const fn skip(&self) -> Reexecuted {
        Reexecuted { purpose: self.purpose, confirmed: 0, invalid: Vec::new(), is_interrupted: false }
    }

    fn run_steps(&self, reexecutor: &mut dyn BlockExecutor, result: &mut Reexecuted) {
        for (place, Step { record, content, is_checked }) in self.steps.iter().enumerate() {
            let block = decode(record).expect("the node has checked the block");
            let Some(readable) = content.clone().or_else(|| self.open(&block)) else { return };
            if *is_checked {
                match first_difference(reexecutor, &self.adapters, &block.header, &readable.content) {
                    Ok(None) => result.confirmed += u64::from(record.count),
                    Ok(Some(difference)) => result.invalid.push((block, difference.computed)),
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

/// A [`Reexecutor`], in this process or in another. The methods are the same.
pub trait BlockExecutor {
    /// See [`Reexecutor::execute_as`].
    fn execute(
        &mut self,
        env: BlockEnv,
        calls: Vec<Call>,
        packed: Option<Speculations>,
    ) -> Result<Vec<Outcome>, Inconclusive>;

    /// See [`Reexecutor::configure`].
    fn configure(&mut self, configure: Configure) -> Result<Vec<Outcome>, Inconclusive>;

    /// See [`Reexecutor::apply`].
    fn apply(&mut self, apply: &Apply);
}

impl BlockExecutor for Reexecutor {
    fn execute(
        &mut self,
        env: BlockEnv,
        calls: Vec<Call>,
        packed: Option<Speculations>,
    ) -> Result<Vec<Outcome>, Inconclusive> {
        self.execute_as(env, &calls, packed.as_ref())
    }

    fn configure(&mut self, configure: Configure) -> Result<Vec<Outcome>, Inconclusive> {
        Self::configure(self, configure)
    }

    fn apply(&mut self, apply: &Apply) {
        Self::apply(self, apply);
    }
}

/// A transaction whose record differs from the result of its call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The transaction.
    pub txid: TxId,
    /// What differs: `write set`, `reply` or `claims`.
    pub part: &'static str,
    /// The follower that is at fault, if the block's signer is not.
    pub computed: Option<Computed>,
}

/// A follower, and its statement about a request.
pub type Computed = (NodeId, Signed<Computation>);

/// Executes the transactions of an application block on the state before it.
///
/// # Errors
/// If a difference would not prove that the leader has lied.
pub(crate) fn first_difference(
    reexecutor: &mut dyn BlockExecutor,
    adapters: &[String],
    header: &BlockHeader,
    content: &Content,
) -> Result<Option<Difference>, Inconclusive> {
    debug_assert_eq!(header.kind, BlockKind::Application);
    let mut compare = |speculations| compare(reexecutor, adapters, header, content, speculations);
    let Some(difference) = compare(Speculations::default())? else { return Ok(None) };
    let all = &content.speculated[..];
    if all.is_empty() || compare(speculations_of_transactions(content, all))?.is_some() {
        return Ok(Some(difference));
    }
    // The first difference does not show the culprit: if a forged call is refused, the block's closing writes move to an earlier
    // one. So bisect, until two runs with different results differ only in the speculations of one request.
    let (mut same, mut different) = (0, all.len());
    while same + 1 < different {
        let middle = same.midpoint(different);
        match compare(speculations_of_transactions(content, &all[middle..]))? {
            None => same = middle,
            Some(_) => different = middle,
        }
    }
    let computed = signed(header, content, &all[same]).map(|signed| (all[same].node, signed));
    Ok(Some(Difference { computed, ..difference }))
}

/// The follower's statement, if its signature is valid.
fn signed(header: &BlockHeader, content: &Content, speculated: &Speculated) -> Option<Signed<Computation>> {
    let request = &content.requests[speculated.request as usize];
    let calls = request.calls.iter().map(|call| &call.input).zip(&speculated.speculations);
    let statement = Computation::of(request.adapter, request.actor.id, calls);
    let signed = Signed { statement, signature: speculated.signature };
    signed.is_by(header.network, &VerifyingKey::from_point(&speculated.key).ok()?).then_some(signed)
}

fn speculations_of_transactions(content: &Content, speculated: &[Speculated]) -> Speculations {
    let (mut speculated, mut all) = (speculated.iter().peekable(), Vec::new());
    for (place, request) in (0..).zip(&content.requests) {
        let own = speculated.next_if(|speculated| speculated.request == place);
        let writing = request.calls.iter().enumerate().filter(|(_, call)| call.write_set.is_some());
        all.extend(writing.map(|(call, _)| own.map(|own| own.speculations[call].clone()).unwrap_or_default()));
    }
    Speculations(all)
}

/// The first difference of an execution with these speculations.
fn compare(
    reexecutor: &mut dyn BlockExecutor,
    adapters: &[String],
    header: &BlockHeader,
    content: &Content,
    speculations: Speculations,
) -> Result<Option<Difference>, Inconclusive> {
    let env = BlockEnv { view: header.view, first_seqno: header.first_seqno, time: header.time, seed: content.seed };
    let calls = content.requests.iter().flat_map(|request| request.calls.iter().map(move |call| (request, call)));
    let recorded: Vec<_> = calls.filter(|(_, call)| call.write_set.is_some()).collect();
    let outcomes = match settings::applied(content).filter(|decided| usize::from(decided.adapter.0) < adapters.len()) {
        Some(decided) => reexecutor.configure(Configure { env, decided })?,
        None => {
            let calls = recorded.iter().map(|(request, call)| {
                let kind = if request.actor.kind == ActorKind::Member as u8 {
                    ActorKind::Member
                } else {
                    ActorKind::Participant
                };
                Call {
                    adapter: request.adapter,
                    actor: ActorFacts { id: request.actor.id, kind },
                    input: call.input.clone(),
                }
            });
            reexecutor.execute(env, calls.collect(), content.is_packed.then_some(speculations))?
        }
    };
    Ok((0..).zip(&recorded).find_map(|(place, (request, call))| {
        let adapter = adapters.get(usize::from(request.adapter.0)).map_or("", String::as_str);
        let part = different_part(adapter, call, outcomes.get(place))?;
        let txid = TxId::new(header.view, header.first_seqno.plus(place as u64));
        Some(Difference { txid, part, computed: None })
    }))
}

fn different_part(adapter: &str, recorded: &CallRecord, outcome: Option<&Outcome>) -> Option<&'static str> {
    let Some(outcome) = outcome.filter(|outcome| outcome.write_set == recorded.write_set) else {
        return Some("write set");
    };
    if outcome.reply.to_bytes() != recorded.reply {
        return Some("reply");
    }
    (outcome.claims.map(|digest| adapter_claims(adapter, digest)) != recorded.claims).then_some("claims")
}

#[cfg(test)]
#[path = "reexecution_tests.rs"]
mod tests;
