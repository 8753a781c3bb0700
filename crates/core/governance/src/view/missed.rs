//! Reconstructs past events of proposals from the tables, for clients that were offline longer than events are kept.
//!
//! `execute` emits the events of a transaction in a fixed order: closed proposals of removed actors, expired proposals,
//! the requested change (a proposal with automatic votes, a ballot, or a withdrawal), and the resulting decision. The
//! position of each event can therefore be computed, and a client that counts positions sees every event exactly once.

use std::collections::BTreeSet;

use synod_kv::{KeyCodec, State};
use synod_types::{Seqno, Time};

use crate::entries::{Decision, Source, Status};
use crate::event::Event;
use crate::limits::EXPIRED_PER_TRANSACTION_MAX;
use crate::tables::{PROPOSALS, ProposalId, Read, Tables};

/// The position of an event in the global order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventPlace {
    /// The seqno of its transaction.
    pub seqno: Seqno,
    /// The event's position within the transaction, from 1.
    pub place: u32,
}

impl EventPlace {
    /// The last possible position of a transaction.
    pub const fn end_of(seqno: Seqno) -> Self {
        Self { seqno, place: u32::MAX }
    }
}

/// The earliest `Proposed` and `Closed` events after position `after` and before transaction `until`, in order: about
/// `count` of them, fewer if their proposals are large, and at least one if there is any.
///
/// # Errors
/// If another version of the code wrote the tables.
pub fn missed(state: &State, after: EventPlace, until: Seqno, count: usize) -> Read<Vec<(EventPlace, Event)>> {
    let tables = Tables(state);
    let mut found = Found { count_max: count.max(2 * OF_TRANSACTION_MAX + 1), entries: BTreeSet::new(), is_cut: false };
    for id in tables.proposal_ids(first_since(state, after.seqno)?) {
        let Some(seqno) = submitted(state, id)?.filter(|seqno| *seqno < until) else { break };
        if !found.add(seqno, EventKind::Proposed, id) {
            break;
        }
    }
    for entry in tables.decided(after.seqno.0) {
        let ((seqno, id), _) = entry?;
        let seqno = Seqno(seqno);
        if seqno >= until {
            break;
        }
        if let Some(decision) = tables.decision(id)? {
            let what = match decision.status {
                Status::Abandoned => EventKind::Abandoned,
                Status::Expired => EventKind::Expired,
                _ => EventKind::Closed,
            };
            if !found.add(seqno, what, id) {
                break;
            }
        }
    }
    let mut events = Vec::new();
    let mut bytes = 0;
    for of_one in found.whole().chunk_by(|a, b| a.0 == b.0) {
        if bytes >= PROPOSAL_BYTES_MISSED_MAX && !events.is_empty() {
            break;
        }
        bytes += of_one.iter().map(|(_, _, id)| tables.proposal_size(*id)).sum::<usize>();
        events.extend(of_transaction(tables, of_one)?.into_iter().filter(|(place, _)| *place > after));
    }
    Ok(events)
}

/// The ledger time of an event that [`missed`] found.
///
/// # Errors
/// If another version of the code wrote the tables.
pub fn event_time(event: &Event, tables: Tables<'_>) -> Read<Time> {
    Ok(Time(match event {
        Event::Proposed { id, .. } => tables.proposal(*id)?.map_or(0, |proposal| proposal.time),
        Event::Closed { decision, .. } => decision.time,
        _ => 0,
    }))
}

/// The events of a proposal, in the order within a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EventKind {
    Abandoned,
    Expired,
    Proposed,
    Closed,
}

type Entry = (Seqno, EventKind, ProposalId);

/// The earliest events found.
struct Found {
    /// Larger than the maximum for the transaction of `after` and the next one together, so that there is always
    /// progress.
    count_max: usize,
    entries: BTreeSet<Entry>,
    /// Whether later events were dropped.
    is_cut: bool,
}

impl Found {
    /// Adds an event. Returns false if it is not among the earliest.
    fn add(&mut self, seqno: Seqno, what: EventKind, id: ProposalId) -> bool {
        let entry = (seqno, what, id);
        self.entries.insert(entry);
        if self.entries.len() <= self.count_max {
            return true;
        }
        self.is_cut = true;
        self.entries.pop_last() != Some(entry)
    }

    /// The events of complete transactions only.
    fn whole(self) -> Vec<Entry> {
        let mut entries: Vec<_> = self.entries.into_iter().collect();
        if self.is_cut
            && let Some((last, _, _)) = entries.last().copied()
        {
            entries.retain(|(seqno, _, _)| *seqno < last);
        }
        entries
    }
}

/// The events of one transaction, with their positions.
fn of_transaction(tables: Tables<'_>, entries: &[Entry]) -> Read<Vec<(EventPlace, Event)>> {
    let mut expired = Vec::new();
    let mut events = Vec::new();
    for (seqno, what, id) in entries {
        let Some(proposal) = tables.proposal(*id)? else { continue };
        let place = |place: usize| EventPlace { seqno: *seqno, place: u32::try_from(place).unwrap_or(u32::MAX) };
        match (what, tables.decision(*id)?) {
            (EventKind::Abandoned, Some(decision)) => expired.push((what, None, *id, decision)),
            // Expired proposals are closed in the order of their expiry.
            (EventKind::Expired, Some(decision)) => expired.push((what, proposal.expires, *id, decision)),
            (EventKind::Proposed, _) => {
                let event = Event::Proposed { id: *id, proposer: proposal.proposer, digest: proposal.digest };
                events.push((place(expired.len() + 1), event));
            }
            (EventKind::Closed, Some(decision)) => {
                let before = expired.len() + events_before(tables, *id, Seqno(proposal.seqno), &decision)?;
                events.push((place(before + 1), Event::Closed { id: *id, decision }));
            }
            (_, None) => {}
        }
    }
    expired.sort_by_key(|(what, expires, id, _)| (**what, *expires, *id));
    let seqno = entries.first().map_or_else(Seqno::default, |(seqno, _, _)| *seqno);
    let expired = (1..).zip(expired).map(|(place, (_, _, id, decision))| {
        let event = Event::Closed { id, decision };
        (EventPlace { seqno, place }, event)
    });
    Ok(expired.chain(events).collect())
}

/// The number of events of the request before the one that closed a proposal.
fn events_before(tables: Tables<'_>, id: ProposalId, submitted: Seqno, decision: &Decision) -> Read<usize> {
    if decision.status == Status::Withdrawn {
        return Ok(0);
    }
    if submitted.0 != decision.seqno {
        // The deciding ballot.
        return Ok(1);
    }
    // Automatic votes decided it at submission. Ballots on a closed proposal are never replaced.
    let ballots = tables.ballots(id)?;
    let by_rules = ballots.values().filter(|ballot| matches!(ballot.source, Source::Standing(_)));
    Ok(1 + by_rules.count())
}

/// The lowest id from which on all proposals were submitted at `seqno` or later. Ids ascend with seqnos, and may have gaps.
fn first_since(state: &State, seqno: Seqno) -> Read<ProposalId> {
    let (mut from, mut to) = (1, Tables(state).proposals_last()? + 1);
    while from < to {
        let middle = from + (to - from) / 2;
        let is_later = match Tables(state).proposal_ids(middle).next() {
            Some(id) => submitted(state, id)?.is_some_and(|at| at >= seqno),
            None => true,
        };
        if is_later {
            to = middle;
        } else {
            from = middle + 1;
        }
    }
    Ok(from)
}

/// The seqno of a proposal's submission. The entry of an open proposal never changes, so its version is the submission;
/// a closed proposal has a small entry with the seqno.
fn submitted(state: &State, id: ProposalId) -> Read<Option<Seqno>> {
    let tables = Tables(state);
    if tables.is_closed(id) {
        return Ok(tables.proposal(id)?.map(|proposal| Seqno(proposal.seqno)));
    }
    Ok(state.version(PROPOSALS.name(), &id.key_bytes()))
}

/// The maximum number of proposal events in one transaction: some expire, one is submitted, one is closed.
const OF_TRANSACTION_MAX: usize = EXPIRED_PER_TRANSACTION_MAX + 2;

/// Stop reading after this many bytes of proposals: some tens of milliseconds.
const PROPOSAL_BYTES_MISSED_MAX: usize = 4 << 20;
