//! Finds out whether a write to a source began before protocol 6, which changed the form of idempotency keys.
//!
//! An open write must keep its key while members raise the protocol. Otherwise, the source would execute it twice.

use synod_types::Seqno;

use crate::actions::{Action, ActionKind, SetProtocol};
use crate::entries::{Outline, Status};
use crate::protocol::{self, Feature};
use crate::refused::Refused;
use crate::statement::ProposalBody;
use crate::tables::{PROTOCOL, RECOVERIES, Read, Tables};

/// The action that changes the form of the keys.
const STEP: SetProtocol = SetProtocol { number: Feature::UuidIdempotencyKeys.protocol() };

impl Tables<'_> {
    /// Whether protocol 6 or a later one was in force for the transaction `seqno`. These tables must be committed ones.
    ///
    /// The tables keep only the last number, and the outlines of decisions. So this assumes that a network has not skipped protocol 6.
    /// Leaders refuse such a vote wherever a source allows writes.
    pub fn had_protocol_6_at(&self, seqno: Seqno) -> Read<bool> {
        let is_unchanged = self.0.state().version(PROTOCOL.name(), &[]) <= Some(seqno);
        if !self.has(Feature::UuidIdempotencyKeys)? {
            return Ok(false);
        }
        if !protocol::is_raise(STEP.number, self.protocol()?) {
            return Ok(is_unchanged);
        }
        Ok(is_unchanged || !self.has_voted_for_protocol_6_since(seqno)?)
    }

    /// Whether [`Self::had_protocol_6_at`] may be wrong about `seqno`. A recovery can raise the protocol to 6 without a proposal, and
    /// the next vote on the protocol removes the only trace of that.
    pub fn may_have_lost_protocol_at(&self, seqno: Seqno) -> Read<bool> {
        let is_changed = self.0.state().version(PROTOCOL.name(), &[]) > Some(seqno);
        let has_recovered = RECOVERIES.range(self.0, seqno.next().0..).next().is_some();
        Ok(is_changed && has_recovered && protocol::is_raise(STEP.number, self.protocol()?))
    }

    /// Whether a transaction from `seqno` on has accepted a proposal that raises the protocol to 6.
    fn has_voted_for_protocol_6_since(&self, seqno: Seqno) -> Read<bool> {
        for entry in self.decided(seqno.0) {
            let ((_, id), _) = entry?;
            let is_accepted = self.decision(id)?.is_some_and(|decision| decision.status == Status::Accepted);
            let outline = self.proposal(id)?.and_then(|proposal| proposal.outline);
            if is_accepted && outline.is_some_and(|outline| has_step(&outline)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Checks a request with these `proposals`, which follows the transaction `last` and leads to the tables `after`.
///
/// # Errors
/// If it proposes or decides to skip protocol 6 while a source allows writes.
pub fn check_skip(
    before: Tables<'_>,
    after: Tables<'_>,
    last: Seqno,
    proposals: &[ProposalBody],
) -> Result<(), Refused> {
    if before.has(Feature::UuidIdempotencyKeys)? {
        return Ok(());
    }
    let proposes_skip = proposals.iter().any(|body| skips_step(&body.actions));
    // After a skip, the tables would give this wrong answer about the last transaction.
    let decides_skip = after.had_protocol_6_at(last)?;
    if (proposes_skip || decides_skip) && before.sources()?.iter().any(|source| source.entry.allows_writes()) {
        return Err(Refused::ProtocolSkipped);
    }
    Ok(())
}

/// Whether `actions` ask for a protocol above 6, and not for 6 itself.
fn skips_step(actions: &[Action]) -> bool {
    let goes_further = SetProtocol::requested(actions).is_some_and(|number| protocol::is_raise(STEP.number, number));
    goes_further && !actions.contains(&Action::SetProtocol(STEP))
}

/// Whether a closed proposal had the action [`STEP`]. Even the shortest line of an outline has room for the number.
fn has_step(outline: &Outline) -> bool {
    let heading = STEP.heading();
    let mut actions = outline.kinds.iter().zip(outline.lines.iter());
    actions.any(|(kind, line)| *kind == ActionKind::SetProtocol && line.as_str().contains(&heading))
}
