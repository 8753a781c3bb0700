//! Paginated lists of proposals.

use serde::{Deserialize, Serialize};
use synod_types::ActorId;

use super::AsOf;
use super::proposal::{Summary, summary};
use crate::entries::{Source, Status};
use crate::proposals::facts::Facts;
use crate::tables::{ProposalId, Read, Tables};

/// The filter of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wanted<'a> {
    /// The status of the proposals.
    pub which: Which,
    /// Only open proposals on which this member has not voted.
    pub awaiting: Option<&'a ActorId>,
    /// Only proposals with a higher id; 0 for all.
    pub after: ProposalId,
    /// The maximum number of proposals; never more than [`PROPOSALS_LISTED_MAX`].
    pub count_max: usize,
}

/// A filter by status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Which {
    /// Proposals that accept votes.
    Open,
    /// Closed proposals.
    Closed,
    /// All proposals.
    All,
}

/// Proposals, ascending by id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposalList {
    /// The network.
    pub network: String,
    /// The transaction that the list reflects.
    pub txid: String,
    /// The ledger time of that transaction.
    pub time: u64,
    /// The proposals.
    pub proposals: Vec<Summary>,
    /// The value of `after` for the next page, if there may be one. A page may be short or even empty if many proposals
    /// were skipped.
    pub next: Option<ProposalId>,
}

/// The proposals that match `wanted`, from the perspective of `reader`.
///
/// # Errors
/// If another version of the code wrote the tables.
pub fn proposals(
    tables: Tables<'_>,
    as_of: &AsOf<'_>,
    wanted: &Wanted<'_>,
    reader: Option<&ActorId>,
) -> Read<ProposalList> {
    let mut list = ProposalList {
        network: as_of.network.to_hex(),
        txid: as_of.txid.to_string(),
        time: as_of.time.0,
        proposals: Vec::new(),
        next: None,
    };
    let facts = Facts::read(tables)?;
    let votes_cost = facts.members().count() * VOTE_COST;
    let mut cost = 0;
    let mut looked_at = wanted.after;
    for id in ids(tables, wanted)? {
        if cost >= LIST_COST_MAX {
            list.next = Some(looked_at);
            break;
        }
        let (is_wanted, took) = is_wanted(tables, as_of, wanted, &facts, id)?;
        cost += took;
        if is_wanted {
            if list.proposals.len() >= wanted.count_max.clamp(1, PROPOSALS_LISTED_MAX) {
                list.next = list.proposals.last().map(|last| last.id);
                break;
            }
            if let Some(proposal) = tables.proposal(id)? {
                cost += tables.proposal_size(id) + votes_cost;
                list.proposals.push(summary(tables, as_of, &facts, id, &proposal, reader)?);
            }
        }
        looked_at = id;
    }
    Ok(list)
}

/// The candidate proposals. Open ones have their own table, so closed ones do not slow the list down.
fn ids<'s>(tables: Tables<'s>, wanted: &Wanted<'_>) -> Read<Box<dyn Iterator<Item = ProposalId> + 's>> {
    let first = wanted.after.saturating_add(1);
    if wanted.which == Which::Open || wanted.awaiting.is_some() {
        return Ok(Box::new(tables.open_proposals(first, usize::MAX)?.into_iter()));
    }
    Ok(Box::new(tables.proposal_ids(first)))
}

/// Whether the list includes a proposal, and the cost of the check.
fn is_wanted(
    tables: Tables<'_>,
    as_of: &AsOf<'_>,
    wanted: &Wanted<'_>,
    facts: &Facts<'_>,
    id: ProposalId,
) -> Read<(bool, usize)> {
    if wanted.which == Which::All && wanted.awaiting.is_none() {
        return Ok((true, LOOK_COST));
    }
    let mut cost = LOOK_COST;
    if let Some(member) = wanted.awaiting {
        if !facts.is_member(member) {
            return Ok((false, cost));
        }
        if let Some(ballot) = tables.ballot(id, member)? {
            // Whether an automatic ballot still counts depends on the whole proposal.
            let is_by_rule = matches!(ballot.source, Source::Standing(_));
            let proposal = if is_by_rule { tables.proposal(id)? } else { None };
            let counts = match proposal {
                Some(proposal) => {
                    cost += tables.proposal_size(id) + facts.members().count() * VOTE_COST;
                    facts.tally(id, &proposal)?.of(member).flatten().is_some()
                }
                None => facts.counts_since(member, ballot.seqno),
            };
            if counts {
                return Ok((false, cost));
            }
        }
    }
    let is_open = !tables.is_closed(id) && tables.status(id, as_of.time)? == Some(Status::Open);
    Ok((is_open == (wanted.which != Which::Closed), cost))
}

/// The maximum number of proposals in one list.
pub const PROPOSALS_LISTED_MAX: usize = 1_000;

/// The maximum cost of one list in bytes read, including skipped proposals. It covers a thousand ordinary proposals of
/// up to some sixty members, and takes some tens of milliseconds.
const LIST_COST_MAX: usize = 4 << 20;

/// The cost of reading an entry, in bytes.
const LOOK_COST: usize = 256;

/// The cost of finding a member's vote: a microsecond, in which a few times as many bytes are read.
const VOTE_COST: usize = 64;
