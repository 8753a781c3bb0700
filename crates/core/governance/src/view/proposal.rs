//! Proposals: summaries for lists, and complete views.

use serde::{Deserialize, Serialize};
use synod_types::ActorId;

use super::AsOf;
use crate::actions::{Action, ActionKind};
use crate::entries::{BallotRecord, Count, Decision, PolicyCount, Proposal, Source, Status};
use crate::proposals::decide::{count, evaluate};
use crate::proposals::facts::Facts;
use crate::proposals::outdated::outdated_settings;
use crate::proposals::powers::{adapter_additions, further_policies};
use crate::proposals::replaced_settings::{SettingsChange, settings_changes};
use crate::proposals::succession::successions;
use crate::proposals::tally::Choice;
use crate::tables::{ProposalId, Read, Tables};

/// A summary of a proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Its id.
    pub id: ProposalId,
    /// The digest that ballots refer to.
    pub digest: String,
    /// The status, see [`Status::name`].
    pub status: String,
    /// The proposer.
    pub proposer: String,
    /// The proposer's name at submission.
    pub proposer_name: String,
    /// The kind of each action, in order.
    pub kinds: Vec<ActionKind>,
    /// One line for each action, in order. Quoted values are escaped, and long lines are shortened.
    pub summary: Vec<String>,
    /// The proposer's explanation, shortened after the proposal closes.
    pub note: String,
    /// The submission.
    pub submitted: Submitted,
    /// The expiry in ledger time.
    pub expires: Option<u64>,
    /// The ballots that count; after the decision, those that counted.
    pub votes: Count,
    /// The reader's choice.
    pub mine: Option<Choice>,
}

/// A submission.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submitted {
    /// The transaction.
    pub txid: Option<String>,
    /// Its ledger time.
    pub time: u64,
}

/// The complete view of a proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposalView {
    /// The network.
    pub network: String,
    /// The transaction that the view reflects.
    pub txid: String,
    /// The ledger time of that transaction.
    pub time: u64,
    /// The summary, as in lists.
    #[serde(flatten)]
    pub summary: Summary,
    /// The random bytes in the signed proposal. Together with the following fields, they allow recomputing the digest
    /// of an open proposal.
    pub nonce: String,
    /// The expiry in the signed proposal.
    pub expires_signed: Option<u64>,
    /// The actions, in order. Empty after the decision: the ledger has them, and [`Summary::summary`] describes them.
    pub actions: Vec<Action>,
    /// Each policy that applies, with its current verdict; after the decision, the final one.
    pub policies: Vec<PolicyCount>,
    /// All ballots, by member id.
    pub ballots: Vec<BallotView>,
    /// The decision.
    pub decision: Option<DecisionView>,
    /// Whether the proposal is open, but a setting that it replaces has changed. Its next ballot then makes it fail.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_outdated: bool,
    /// What the accepted proposal has done to the settings of adapters. Nodes keep that for recent decisions, from protocol 8 on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<SettingsChange>,
}

/// One member's ballot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BallotView {
    /// The member.
    pub member: String,
    /// The member's name; `None` if it was removed.
    pub name: Option<String>,
    /// The member's choice.
    pub choice: Choice,
    /// The signed counter.
    pub counter: u64,
    /// The transaction with the ballot.
    pub txid: Option<String>,
    /// The origin of the ballot: `signed` or `standing`.
    pub source: String,
    /// The digest of the standing rule.
    pub rule: Option<String>,
}

/// The decision on a proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecisionView {
    /// The final status, see [`Status::name`].
    pub status: String,
    /// The transaction that closed it.
    pub txid: Option<String>,
    /// Its ledger time.
    pub time: u64,
    /// The ballots that counted.
    pub count: Count,
    /// Each policy that applied, with its verdict. Empty if the decision needed no ballots.
    pub policies: Vec<PolicyCount>,
    /// The reasons for a failure.
    pub reasons: Vec<String>,
}

impl DecisionView {
    /// The view of this decision.
    pub fn new(decision: &Decision, as_of: &AsOf<'_>) -> Self {
        Self {
            status: decision.status.name().to_owned(),
            txid: as_of.txid_text(decision.seqno),
            time: decision.time,
            count: decision.count,
            policies: decision.policies.to_vec(),
            reasons: decision.reasons.iter().map(|note| note.as_str().to_owned()).collect(),
        }
    }
}

/// The complete view of proposal `id` for `reader`; `None` if it does not exist.
///
/// # Errors
/// If another version of the code wrote the tables.
pub fn proposal(
    tables: Tables<'_>,
    as_of: &AsOf<'_>,
    id: ProposalId,
    reader: Option<&ActorId>,
) -> Read<Option<ProposalView>> {
    let Some(proposal) = tables.proposal(id)? else { return Ok(None) };
    let facts = Facts::read(tables)?;
    let decision = tables.decision(id)?;
    let policies = match &decision {
        Some(decision) => decision.policies.to_vec(),
        None => {
            let mut policies = evaluate(tables, &proposal.actions, &facts.tally(id, &proposal)?)?;
            policies.extend(further_policies(tables, &facts, id, &proposal)?);
            policies
        }
    };
    let ballot = |(member, ballot): (ActorId, BallotRecord)| -> Read<BallotView> {
        let name = tables.actor(&member)?.map(|actor| actor.name.as_str().to_owned());
        let (source, rule) = source(&ballot.source);
        let txid = as_of.txid_text(ballot.seqno);
        Ok(BallotView {
            member: member.to_hex(),
            name,
            choice: ballot.choice,
            counter: ballot.counter,
            txid,
            source,
            rule,
        })
    };
    let ballots = tables.ballots(id)?.into_iter().map(ballot).collect::<Read<_>>()?;
    Ok(Some(ProposalView {
        network: as_of.network.to_hex(),
        txid: as_of.txid.to_string(),
        time: as_of.time.0,
        summary: summary(tables, as_of, &facts, id, &proposal, reader)?,
        nonce: proposal.nonce.to_hex(),
        expires_signed: proposal.expires_signed,
        actions: proposal.actions.to_vec(),
        policies,
        ballots,
        decision: decision.map(|decision| DecisionView::new(&decision, as_of)),
        is_outdated: !outdated_settings(tables.0.state(), &proposal)?.is_empty(),
        settings: settings_changes(tables, id)?,
    }))
}

/// The origin of a ballot, and its rule.
pub(super) fn source(source: &Source) -> (String, Option<String>) {
    match source {
        Source::Signed(_) => ("signed".to_owned(), None),
        Source::Standing(rule) => ("standing".to_owned(), Some(rule.to_hex())),
    }
}

/// The summary of a proposal.
pub(super) fn summary(
    tables: Tables<'_>,
    as_of: &AsOf<'_>,
    facts: &Facts<'_>,
    id: ProposalId,
    proposal: &Proposal,
    reader: Option<&ActorId>,
) -> Read<Summary> {
    let (status, votes, mine) = match tables.decision(id)? {
        Some(decision) => {
            let ballot = reader.map_or(Ok(None), |reader| tables.ballot(id, reader))?;
            (decision.status, decision.count, ballot.map(|ballot| ballot.choice))
        }
        None => {
            let tally = facts.tally(id, proposal)?;
            let status = tables.status(id, as_of.time)?.unwrap_or(Status::Open);
            (status, count(&tally), reader.and_then(|reader| tally.of(reader)).flatten())
        }
    };
    let mut lines = proposal.lines();
    // For programs that vote by this view. A closed proposal has no actions, so its lines stay as they are stored.
    for succession in successions(tables, &proposal.actions)? {
        lines[succession.place].insert_str(0, "the new key will read everything: ");
    }
    for place in adapter_additions(tables, &proposal.actions)? {
        lines[place].insert_str(0, "this adds an adapter for good: ");
    }
    Ok(Summary {
        id,
        digest: proposal.digest.to_hex(),
        status: status.name().to_owned(),
        proposer: proposal.proposer.to_hex(),
        proposer_name: proposal.proposer_name.as_str().to_owned(),
        kinds: proposal.kinds(),
        summary: lines,
        note: proposal.note.as_str().to_owned(),
        submitted: Submitted { txid: as_of.txid_text(proposal.seqno), time: proposal.time },
        expires: proposal.expires,
        votes,
        mine,
    })
}
