//! Disaster recovery: a new node continues a ledger whose nodes have lost their majority for good.
//!
//! ```text
//! copy of a ledger ── engine entry, recovery block, configuration changes ──▶ ledger of the new node
//! ```
//! These entries look as if the new node had been elected once, and had then become the only voter. So it starts from them like
//! any other node. The recovery block contains the approvals of the members, which every node and every audit checks again.

use std::collections::BTreeSet;

use bytes::Bytes;
use synod_companion::payloads::RECOVERED_VIEW_MIN;
use synod_consensus::Vote;
use synod_governance::bounded::List;
use synod_governance::limits::APPROVALS_MAX;
use synod_governance::protocol::Feature;
use synod_governance::{Event, Refused, Request, Statement, Tables, execute};
use synod_ledger::{BlockRefused, BlockTooLarge, Moment};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{ActorId, ConfigurationChange, ConfigurationStep, Encode, NodeId, RequestId, Time, View};
use synod_worker::{ActorFacts, ActorKind};

use crate::context::skipped_views;
use crate::governance::{self, Governance, public_change, rotates};
use crate::log::chain::Position;
use crate::log::vote_record::VoteRecord;
use crate::node::start::Start;

/// What a new node adds to its copy of a ledger.
#[derive(Debug)]
pub struct Recovered {
    /// The entries after the last block of the copy.
    pub records: Vec<LogRecord>,
    /// The node's vote record.
    pub vote: Bytes,
}

/// Why a ledger cannot be continued.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The approvals are not sufficient, or the new node cannot join.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The approvals are too large for a block.
    #[error("the approvals are too large")]
    TooLarge(#[from] BlockTooLarge),
    /// The copy ends with entries that cannot be continued.
    #[error("the copy of the ledger cannot be continued")]
    Ledger(#[from] BlockRefused),
}

/// How many views a recovery skips before protocol 8, for each second since the last block of the copy. Since then, the lost nodes may have opened later
/// views, and so may the node of an earlier recovery from the same copy. Their transactions must not have the same IDs as new ones. An
/// election takes at least a tenth of a second.
const SKIPPED_VIEWS_PER_SECOND: u64 = 100;

impl Start {
    /// Continues the ledger that was read, with only this node. It gets the next free slot.
    ///
    /// # Errors
    /// If the approvals are not sufficient.
    ///
    /// # Panics
    /// If the node has begun with a snapshot that is not [confirmed](Self::check_snapshot_confirmed).
    pub fn recover(mut self, now: Time, approvals: List<Statement, APPROVALS_MAX>) -> Result<Recovered, RecoverError> {
        self.check_snapshot_confirmed().expect("the caller has checked this");
        let id = Tables::new(&self.node.cx.log().chain.last().tables).next_slot().map_err(Refused::from)?;
        self.node.cx.seal_for_slot(id);
        // All entries of the copy continue, whether they were committed or not.
        let last = self.node.cx.log().chain.last().tip.index;
        self.restored.committed_through(last);
        let configuration = self.restored.configuration(self.consensus.voters.iter().copied());
        let earlier: BTreeSet<_> = configuration.iter().flat_map(|configuration| configuration.members()).collect();

        let elected = self.elected(id, now)?;
        let block = self.recovery_block(now, &elected, approvals)?;
        let view = elected.tip.entry_view;
        let mut records = vec![elected.record, block.record];
        let mut tip = block.tip;
        let joining = [ConfigurationStep::AddLearner, ConfigurationStep::Promote].map(|step| (step, id));
        let leaving = earlier.into_iter().map(|node| (ConfigurationStep::Remove, node));
        for (step, node) in joining.into_iter().chain(leaving) {
            let change = ConfigurationChange { step, node };
            tip = tip.after_configuration_entry(tip.index.next(), view, change)?;
            records.push(entry(&tip, EntryKind::Configuration, change.to_bytes().into()));
        }
        let vote = VoteRecord::first(Vote { view, voted_for: Some(id) }, (tip.index, view), &records);
        Ok(Recovered { records, vote: self.node.cx.log().seals.seal_vote(&vote) })
    }

    /// The position after an engine entry, with which the view of node `id` begins.
    fn elected(&self, id: NodeId, now: Time) -> Result<Position, BlockRefused> {
        let parent = self.node.cx.log().chain.last();
        let view = if parent.mode.has(Feature::SkippedViews) {
            skipped_views::view_after(parent, parent.tip.entry_view, now.max(parent.tip.time))
        } else {
            // Their clocks may differ by some seconds.
            let seconds = now.since(parent.tip.time).as_secs() + 10;
            View(parent.tip.entry_view.0 + seconds * SKIPPED_VIEWS_PER_SECOND)
        };
        assert!(view >= RECOVERED_VIEW_MIN, "the adapter for payloads recognises a recovery by its view");
        let tip = parent.tip.after_engine_entry(parent.tip.index.next(), view)?;
        let record = entry(&tip, EntryKind::Engine, Bytes::new());
        Ok(Position { sealer: parent.sealer.with_node(id).into(), ..Position::after(parent, tip, record, None) })
    }

    fn recovery_block(
        &mut self,
        now: Time,
        parent: &Position,
        approvals: List<Statement, APPROVALS_MAX>,
    ) -> Result<Position, RecoverError> {
        let tip = &parent.tip;
        let env = governance::env_after(tip, now);
        let request = Request::Recover(approvals);
        // The approvals are signed, so it does not matter who submits them.
        let caller = governance::caller(ActorFacts { id: ActorId::default(), kind: ActorKind::Member });
        let outcome = execute(&parent.tables, &env, &caller, &request)?;
        let Some(Event::Recovered { members, .. }) = outcome.events.last() else { unreachable!("it was accepted") };
        let actor = ActorFacts { id: members[0], kind: ActorKind::Member };

        let random: [u8; 48] = self.node.cx.random();
        let (request_id, salt) = random.split_first_chunk::<16>().expect("it is longer");
        let salt = salt.try_into().expect("the rest is a salt");
        let admin = governance::admin_record(RequestId(*request_id), &[request.to_bytes().into()], actor, &outcome);

        let seals = &self.node.cx.log().seals;
        let tables = governance::after(&parent.tables, &outcome.writes, &env);
        let service = rotates(&parent.tables, &tables).then(|| seals.next_service(parent, &salt));
        let mut change = public_change(&parent.tables, &tables, service.as_deref());
        let recovery = seals.recovery_after(parent, &tables, env.time).expect("a node starts with all keys");
        change.recovery = recovery.map(|recovery| recovery.to_bytes().into());
        let moment = Moment { view: tip.entry_view, time: env.time, committed: tip.seqno };
        let governance = Governance { tables, events: outcome.events, service };
        Ok(seals.seal_recovery(parent, moment, salt, &admin, change, governance)?)
    }
}

/// An entry without transactions at `tip`.
pub fn entry(tip: &synod_ledger::Tip, kind: EntryKind, payload: Bytes) -> LogRecord {
    LogRecord { index: tip.index, view: tip.entry_view, kind, first_seqno: tip.seqno.next(), count: 0, payload }
}
