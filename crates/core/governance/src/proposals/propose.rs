//! Submitting proposals.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_kv::{State, Tx};
use synod_types::{ActorId, Digest};

use crate::actions::reason::ActionReason;
use crate::actions::{Action, SetProtocol};
use crate::context::{Env, Work, signed, statement_digest};
use crate::entries::{ActorEntry, Proposal, Proposers, Role};
use crate::event::Event;
use crate::format::bounded::{Blob, List, Note};
use crate::identity::Caller;
use crate::limits::{
    EVIDENCE_PER_PARTICIPANT_PROPOSAL_MAX, PERIOD_SECONDS_MAX, PROPOSAL_BYTES_SMALL, PROPOSALS_A_DAY_MAX,
    PROPOSALS_OPEN_BYTES_MAX, PROPOSALS_OPEN_BYTES_OF_PARTICIPANTS_MAX, PROPOSALS_OPEN_BYTES_PER_ACTOR_MAX,
    PROPOSALS_OPEN_BYTES_PER_PARTICIPANT_MAX, PROPOSALS_OPEN_MAX, PROPOSALS_OPEN_OF_PARTICIPANTS_MAX,
    PROPOSALS_OPEN_PER_ACTOR_MAX, PROPOSALS_OPEN_PER_PARTICIPANT_MAX,
};
use crate::proposals::decide::{apply_actions, close_expired, decide, excess_evidence, expire_key};
use crate::proposals::outdated::outdated_settings;
use crate::proposals::rules::vote_by_rules;
use crate::protocol::Feature;
use crate::refused::Refused;
use crate::request::Statement;
use crate::statement::{ProposalBody, proposal_digest};
use crate::tables::{
    EXPIRING, Mark, NODES_PENDING, OPEN, OpenEntry, PROPOSALS, PROPOSALS_BY_DIGEST, PROPOSALS_LAST, PROPOSED,
    PendingNodes, ProposalId, Proposed, Read,
};

pub(crate) fn propose(work: &mut Work<'_>, caller: &Caller, statement: &Statement) -> Result<ProposalId, Refused> {
    let (body, proposer, entry) = signed::<ProposalBody>(work, caller, statement)?;
    if body.proposer != proposer {
        return Err(Refused::SignerIsNotCaller);
    }
    let digest = proposal_digest(&work.env.network, &body);
    if let Some(id) = work.tables().proposal_by_digest(&digest)? {
        return Err(Refused::ProposalKnown { id });
    }
    let draft = Draft { proposer, actions: &body.actions, expires: body.expires, size: statement.len() };
    let expires = admit(work, entry.role, &draft)?;
    let (id, proposal) = open(work, body, entry, expires, statement_digest(statement))?;
    let reasons = outdated_settings(work.state, &proposal)?;
    if !reasons.is_empty() {
        return Err(Refused::Actions { reasons });
    }
    if vote_by_rules(work, id, &proposal)? {
        decide(work, id, &proposal)?;
    }
    Ok(id)
}

/// What decides whether a proposal is opened, apart from its signature.
#[derive(Clone, Copy, Debug)]
pub struct Draft<'a> {
    /// The proposer.
    pub proposer: ActorId,
    /// The actions.
    pub actions: &'a [Action],
    /// The expiry that the proposer asks for.
    pub expires: Option<u64>,
    /// The size of the signed statement in bytes.
    pub size: usize,
}

/// Checks a proposal exactly as its submission would, and writes nothing.
///
/// # Errors
/// The refusal that the submission would get.
pub fn check_draft(state: &State, env: &Env, draft: &Draft<'_>) -> Result<(), Refused> {
    let mut work = Work { state, env, tx: Tx::new(state), events: Vec::new() };
    close_expired(&mut work)?;
    let entry = work.tables().actor(&draft.proposer)?.ok_or(Refused::NotAnActor { id: draft.proposer })?;
    admit(&mut work, entry.role, draft)?;
    check_platforms(draft.actions, work.tables().protocol()?)
}

/// Checks that the protocol `in_force` has the platforms of all new nodes. Leaders do so before they order a proposal. Its
/// execution cannot: in a network without rules, earlier releases ignore evidence that they cannot read.
///
/// # Errors
/// If a platform needs a higher protocol, and no earlier action raises it.
pub fn check_platforms(actions: &[Action], in_force: u32) -> Result<(), Refused> {
    match actions.iter().position(|action| action.states_cloud(in_force)) {
        Some(place)
            if !Feature::CloudPlatforms.is_in(SetProtocol::requested(&actions[..place]).unwrap_or(in_force)) =>
        {
            Err(Refused::ProtocolTooLow { what: "the node's platform", needed: Feature::CloudPlatforms.protocol() })
        }
        _ => Ok(()),
    }
}

/// Checks a proposal, and counts it for a participant's day. Returns its expiry.
fn admit(work: &mut Work<'_>, role: Role, draft: &Draft<'_>) -> Result<Option<u64>, Refused> {
    check_may_propose(work, draft.proposer, role, draft.actions)?;
    check_quotas(work, draft.proposer, role, draft.size)?;
    let expires = expiry(work, draft.expires)?;
    let reasons = try_actions(work, role, draft.actions)?;
    if !reasons.is_empty() {
        return Err(Refused::Actions { reasons });
    }
    if role == Role::Participant {
        count_of_day(work, draft.proposer)?;
    }
    Ok(expires)
}

/// Opens a proposal in the name of `proposer` that has no signed statement. `cause` is the digest of what leads to it. Standing
/// rules do not vote on it, and it does not expire.
pub(crate) fn propose_for(
    work: &mut Work<'_>,
    proposer: ActorId,
    action: Action,
    note: &str,
    cause: Digest,
) -> Result<ProposalId, Refused> {
    let entry = work.tables().actor(&proposer)?.ok_or(Refused::NotAnActor { id: proposer })?;
    let nonce = Blob::new(work.env.root.0[..16].to_vec()).expect("sixteen bytes");
    let actions = List::new(vec![action]).expect("one action");
    let body = ProposalBody { proposer, nonce, actions, expires: None, note: Note::lossy(note) };
    Ok(open(work, body, entry, None, Blob::new(cause.0.to_vec()).expect("a digest of this size"))?.0)
}

/// Continues the IDs from the ledger's time in milliseconds. After a recovery, the next IDs may be those of lost proposals, and a member
/// who votes by such an ID would accept something else. No network keeps up a thousand proposals a second, so the lost IDs are lower.
pub(crate) fn skip_lost_ids(work: &mut Work<'_>) -> Read<()> {
    if !work.tables().has(Feature::RecordedRecoveries)? {
        return Ok(());
    }
    let milliseconds = work.env.time.0 / 1_000;
    let last = work.tables().proposals_last()?.max(milliseconds);
    PROPOSALS_LAST.put(&mut work.tx, &(), &last);
    Ok(())
}

fn open(
    work: &mut Work<'_>,
    body: ProposalBody,
    entry: ActorEntry,
    expires: Option<u64>,
    statement: Blob<32>,
) -> Read<(ProposalId, Proposal)> {
    let (proposer, digest) = (body.proposer, proposal_digest(&work.env.network, &body));
    let id = work.tables().proposals_last()? + 1;
    let proposal = Proposal {
        proposer,
        proposer_name: entry.name,
        digest,
        actions: body.actions,
        outline: None,
        note: body.note,
        nonce: body.nonce,
        expires_signed: body.expires,
        seqno: work.env.seqno.0,
        time: work.env.time.0,
        expires,
        statement,
    };
    file(work, id, &proposal, entry.role)?;
    work.events.push(Event::Proposed { id, proposer, digest });
    Ok((id, proposal))
}

/// The constitution restricts each kind of action to members or allows it to all actors. Participants may only propose
/// actions about themselves. Every actor may propose the renewal of its own certificate.
fn check_may_propose(work: &Work<'_>, proposer: ActorId, role: Role, actions: &[Action]) -> Result<(), Refused> {
    if actions.is_empty() {
        return Err(Refused::NoActions);
    }
    for (place, action) in (1..).zip(actions) {
        let kind = action.kind();
        let may = role == Role::Member
            || action.renewed_actor(work.tables())? == Some(proposer)
            || (work.tables().proposers_of(kind)? == Proposers::Actors
                && action.handler().is_about(&proposer, work.tables())?);
        if !may {
            return Err(Refused::MayNotPropose { place, kind });
        }
    }
    Ok(())
}

/// The number of open proposals and their total size in bytes.
#[derive(Clone, Copy, Default)]
struct Sum {
    count: u32,
    bytes: usize,
}

impl Sum {
    const fn add(&mut self, bytes: usize) {
        self.count += 1;
        self.bytes += bytes;
    }
}

/// Refuses a proposal of `size` bytes if its proposer, or all actors of its role together, exceed their quota.
/// Participants have separate quotas, so that they cannot prevent members from governing.
///
/// Counts the open proposals every time: there are a few thousand at most, and a stored counter could drift.
fn check_quotas(work: &Work<'_>, proposer: ActorId, role: Role, size: usize) -> Result<(), Refused> {
    let (of_all, of_one) = match role {
        Role::Member => (
            Sum { count: PROPOSALS_OPEN_MAX, bytes: PROPOSALS_OPEN_BYTES_MAX },
            Sum { count: PROPOSALS_OPEN_PER_ACTOR_MAX, bytes: PROPOSALS_OPEN_BYTES_PER_ACTOR_MAX },
        ),
        Role::Participant => (
            Sum { count: PROPOSALS_OPEN_OF_PARTICIPANTS_MAX, bytes: PROPOSALS_OPEN_BYTES_OF_PARTICIPANTS_MAX },
            Sum { count: PROPOSALS_OPEN_PER_PARTICIPANT_MAX, bytes: PROPOSALS_OPEN_BYTES_PER_PARTICIPANT_MAX },
        ),
    };
    let (mut all, mut own) = (Sum::default(), Sum::default());
    for entry in OPEN.range(&work.tx, ..) {
        let (id, open) = entry?;
        let bytes = work.tables().proposal_size(id);
        if open.role == role {
            all.add(bytes);
        }
        if open.proposer == proposer {
            own.add(bytes);
        }
    }
    if own.count >= of_one.count {
        return Err(Refused::TooManyOpenOfActor);
    }
    if own.bytes + size > of_one.bytes {
        return Err(Refused::OpenTooLargeOfActor { used: own.bytes, size, max: of_one.bytes });
    }
    if all.count >= of_all.count {
        return Err(Refused::TooManyOpen);
    }
    if size > PROPOSAL_BYTES_SMALL && all.bytes + size > of_all.bytes {
        return Err(Refused::OpenTooLarge { max: of_all.bytes });
    }
    Ok(())
}

/// Limits the daily proposals of participants, because closed proposals keep using memory.
fn count_of_day(work: &mut Work<'_>, proposer: ActorId) -> Result<(), Refused> {
    let day = work.env.time.0 / DAY_US;
    let before = PROPOSED.get(&work.tx, &proposer)?.filter(|proposed| proposed.day == day);
    let count = before.map_or(0, |proposed| proposed.count);
    if count >= PROPOSALS_A_DAY_MAX {
        return Err(Refused::TooManyToday);
    }
    PROPOSED.put(&mut work.tx, &proposer, &Proposed { day, count: count + 1 });
    Ok(())
}

/// A day in microseconds.
const DAY_US: u64 = 86_400 * 1_000_000;

fn expiry(work: &Work<'_>, requested: Option<u64>) -> Result<Option<u64>, Refused> {
    let now = work.env.time;
    let Some(expires) = requested else {
        let default = work.tables().settings()?.proposal_expiry_seconds;
        return Ok(default.map(|seconds| now.after(Duration::from_secs(seconds)).0));
    };
    let latest = now.after(Duration::from_secs(PERIOD_SECONDS_MAX)).0;
    if expires <= now.0 || expires > latest { Err(Refused::ExpiryOutOfRange) } else { Ok(Some(expires)) }
}

/// Returns every reason against the actions on the current tables.
fn try_actions(work: &Work<'_>, role: Role, actions: &[Action]) -> Read<Vec<ActionReason>> {
    if role == Role::Participant
        && let Some(reason) = excess_evidence(actions, EVIDENCE_PER_PARTICIPANT_PROPOSAL_MAX)
    {
        return Ok(vec![reason]);
    }
    let mut scratch = Tx::resume(work.state, work.tx.writes().clone());
    apply_actions(&mut scratch, work.env, actions)
}

fn file(work: &mut Work<'_>, id: ProposalId, proposal: &Proposal, role: Role) -> Read<()> {
    let mut pending: BTreeMap<ActorId, u32> = BTreeMap::new();
    for action in proposal.actions.iter() {
        let subject = action.handler().subject(work.tables())?;
        if let Some(owner) = subject.owner.filter(|_| subject.adds_node) {
            *pending.entry(owner).or_default() += 1;
        }
    }
    let tx = &mut work.tx;
    for (owner, count) in &pending {
        let before = NODES_PENDING.get(tx, owner)?.unwrap_or(0);
        NODES_PENDING.put(tx, owner, &(before + count));
    }
    let pending = pending.into_iter().map(|(owner, count)| PendingNodes { owner, count }).collect();
    let nodes_pending = List::new(pending).expect("at most one for each action");
    let open = OpenEntry { proposer: proposal.proposer, role, expires: proposal.expires, nodes_pending };
    PROPOSALS_LAST.put(tx, &(), &id);
    PROPOSALS.put(tx, &id, proposal);
    PROPOSALS_BY_DIGEST.put(tx, &proposal.digest, &id);
    OPEN.put(tx, &id, &open);
    if let Some(key) = expire_key(id, proposal) {
        EXPIRING.put(tx, &key, &Mark {});
    }
    Ok(())
}
