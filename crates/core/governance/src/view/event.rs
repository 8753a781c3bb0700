//! Governance events as JSON.

use serde::Serialize;
use synod_crypto::crl::RevocationList;
use synod_types::{ActorId, NodeId, Seqno};

use super::AsOf;
use super::proposal::{DecisionView, source};
use crate::actions::ActionKind;
use crate::entries::{Consequence, CrlEntry, Proposal, Role};
use crate::event::Event;
use crate::proposals::tally::Choice;
use crate::tables::{ProposalId, Read, Tables};

/// An event of a governance transaction.
#[derive(Clone, PartialEq, Eq, Serialize)]
pub struct EventView {
    /// The kind of event, such as `proposed`. Not part of the JSON document.
    #[serde(skip)]
    pub name: &'static str,
    /// The transaction.
    pub txid: String,
    /// Its ledger time.
    pub time: u64,
    /// The fields of the event.
    #[serde(flatten)]
    pub fields: EventFields,
}

/// The fields of each kind of event.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum EventFields {
    /// `proposed`
    Proposed {
        /// The proposal.
        id: ProposalId,
        /// The digest that ballots refer to.
        digest: String,
        /// The proposer.
        proposer: String,
        /// The proposer's name.
        proposer_name: String,
        /// The kind of each action, in order.
        kinds: Vec<ActionKind>,
        /// One line for each action, in order.
        summary: Vec<String>,
        /// The proposer's explanation.
        note: String,
        /// The expiry in ledger time.
        expires: Option<u64>,
    },
    /// `voted`
    Voted {
        /// The proposal.
        id: ProposalId,
        /// The member.
        member: String,
        /// The member's name.
        name: Option<String>,
        /// The member's choice.
        choice: Choice,
        /// The origin of the ballot: `signed` or `standing`.
        source: String,
        /// The digest of the standing rule.
        rule: Option<String>,
    },
    /// `closed`
    Closed {
        /// The proposal.
        id: ProposalId,
        /// The final status, as in the decision.
        status: String,
        /// One line for each action, in order.
        summary: Vec<String>,
        /// The decision.
        decision: DecisionView,
    },
    /// `actor_added`, `actor_changed`, `actor_removed`
    Actor {
        /// The actor.
        id: String,
        /// The actor's name.
        name: Option<String>,
        /// The actor's role, or its role before the removal.
        role: Option<Role>,
        /// The number of the new revocation list, if it changed.
        #[serde(skip_serializing_if = "Option::is_none")]
        revocation_list: Option<u64>,
        /// The number of revoked certificates in that list.
        #[serde(skip_serializing_if = "Option::is_none")]
        certificates_revoked: Option<usize>,
    },
    /// `recovered`
    Recovered {
        /// The node that continues the ledger.
        node: NodeId,
        /// The names of the members who approved it.
        members: Vec<String>,
    },
    /// `paused`
    Paused {
        /// The seqno of the last transaction before the pause.
        after: u64,
    },
    /// `horizon_moved`
    HorizonMoved {
        /// The seqno of the first transaction that nodes must keep.
        before: u64,
    },
    /// `deletion_confirmed`
    DeletionConfirmed {
        /// The node.
        node: NodeId,
        /// Its name.
        name: Option<String>,
        /// The seqno of the oldest transaction of which it may still have data.
        oldest_remaining: u64,
    },
    /// `node_convicted`
    Convicted {
        /// The culprit.
        node: NodeId,
        /// Its name.
        name: Option<String>,
        /// The kind of offence, such as `equivocation`.
        offence: &'static str,
        /// What the node did, in words.
        deed: &'static str,
        /// What happens to it.
        consequence: Consequence,
        /// The digest of the proof.
        proof: String,
    },
    /// `key_renewed`
    KeyRenewed {
        /// The node.
        node: NodeId,
        /// Its name.
        name: Option<String>,
        /// The digest of its new key.
        key: String,
        /// The code that it runs.
        code: Option<String>,
    },
    /// `bond_changed`
    Bond(super::BondView),
    /// `lease_renewed`, `lease_ended`, `bond_missing`
    Lease {
        /// The node.
        node: NodeId,
        /// Its name.
        name: Option<String>,
    },
    /// `service_key_replaced`
    None {},
    /// `rule_set`, `rule_removed`
    Rule {
        /// The member.
        member: String,
        /// The member's name.
        name: Option<String>,
        /// The digest of the rule.
        rule: String,
    },
}

/// The view of an event. `before` and `after` are the tables around its transaction, which `as_of` identifies.
///
/// # Errors
/// If another version of the code wrote the tables.
pub fn event(event: &Event, before: Tables<'_>, after: Tables<'_>, as_of: &AsOf<'_>) -> Read<EventView> {
    let actor = |id: &ActorId| -> Read<(Option<String>, Option<Role>)> {
        // The name of a removed actor is in the tables before the transaction.
        let entry = after.actor(id)?.map_or_else(|| before.actor(id), |entry| Ok(Some(entry)))?;
        Ok(entry.map_or((None, None), |entry| (Some(entry.name.as_str().to_owned()), Some(entry.role))))
    };
    let node_name = |node| -> Read<_> { Ok(before.node(node)?.map(|node| node.name.as_str().to_owned())) };
    let (name, fields) = match event {
        Event::Proposed { id, proposer, digest } => {
            let proposal = after.proposal(*id)?;
            let fields = EventFields::Proposed {
                id: *id,
                digest: digest.to_hex(),
                proposer: proposer.to_hex(),
                proposer_name: proposal.as_ref().map_or_else(String::new, |p| p.proposer_name.as_str().to_owned()),
                kinds: proposal.as_ref().map(Proposal::kinds).unwrap_or_default(),
                summary: proposal.as_ref().map(Proposal::lines).unwrap_or_default(),
                note: proposal.as_ref().map_or_else(String::new, |proposal| proposal.note.as_str().to_owned()),
                expires: proposal.as_ref().and_then(|proposal| proposal.expires),
            };
            ("proposed", fields)
        }
        Event::Voted { id, member, choice, source: how } => {
            let ((source, rule), name) = (source(how), actor(member)?.0);
            ("voted", EventFields::Voted { id: *id, member: member.to_hex(), name, choice: *choice, source, rule })
        }
        Event::Closed { id, decision } => {
            let summary = after.proposal(*id)?.map(|proposal| proposal.lines()).unwrap_or_default();
            let decision = DecisionView::new(decision, as_of);
            ("closed", EventFields::Closed { id: *id, status: decision.status.clone(), summary, decision })
        }
        Event::ActorAdded { id } => ("actor_added", actor_fields(id, actor(id)?, None)),
        Event::ActorChanged { id } => {
            let (old, new) = (before.revoked(id)?, after.revoked(id)?);
            let (old_below, new_below) = (before.sub_ca_crls(id)?, after.sub_ca_crls(id)?);
            let below = new_below.into_iter().find(|(key, new)| old_below.get(key) != Some(new)).map(|(_, new)| new);
            ("actor_changed", actor_fields(id, actor(id)?, new.filter(|new| old.as_ref() != Some(new)).or(below)))
        }
        Event::ActorRemoved { id } => ("actor_removed", actor_fields(id, actor(id)?, None)),
        Event::Recovered { node, members } => {
            let name = |id: &ActorId| Ok(actor(id)?.0.unwrap_or_else(|| id.to_hex()));
            let members = members.iter().map(name).collect::<Read<_>>()?;
            ("recovered", EventFields::Recovered { node: *node, members })
        }
        Event::Paused { after } => ("paused", EventFields::Paused { after: after.0 }),
        Event::HorizonMoved { before } => ("horizon_moved", EventFields::HorizonMoved { before: before.0 }),
        &Event::DeletionConfirmed { node, oldest_remaining: Seqno(oldest_remaining) } => {
            ("deletion_confirmed", EventFields::DeletionConfirmed { node, name: node_name(node)?, oldest_remaining })
        }
        &Event::Convicted { node, offence, consequence, proof } => {
            let (name, deed, proof) = (node_name(node)?, offence.deed(), proof.to_hex());
            ("node_convicted", EventFields::Convicted { node, name, offence: offence.name(), deed, consequence, proof })
        }
        Event::ServiceKeyReplaced => ("service_key_replaced", EventFields::None {}),
        &Event::LeaseRenewed { node } => ("lease_renewed", EventFields::Lease { node, name: node_name(node)? }),
        &Event::LeaseEnded { node } => ("lease_ended", EventFields::Lease { node, name: node_name(node)? }),
        &Event::BondChanged { key, bond } => ("bond_changed", EventFields::Bond(super::BondView::new(key, bond))),
        &Event::BondMissing { node } => ("bond_missing", EventFields::Lease { node, name: node_name(node)? }),
        &Event::KeyRenewed { node, key } => {
            let code = after.node(node)?.and_then(|node| node.claims).map(|claims| claims.code.to_hex());
            ("key_renewed", EventFields::KeyRenewed { node, name: node_name(node)?, key: key.to_hex(), code })
        }
        Event::RuleSet { member, rule } => {
            ("rule_set", EventFields::Rule { member: member.to_hex(), name: actor(member)?.0, rule: rule.to_hex() })
        }
        Event::RuleRemoved { member, rule } => {
            ("rule_removed", EventFields::Rule { member: member.to_hex(), name: actor(member)?.0, rule: rule.to_hex() })
        }
    };
    Ok(EventView { name, txid: as_of.txid.to_string(), time: as_of.time.0, fields })
}

fn actor_fields(
    id: &ActorId,
    (name, role): (Option<String>, Option<Role>),
    revocation_list: Option<CrlEntry>,
) -> EventFields {
    let count = |list: &CrlEntry| RevocationList::from_der(&list.der).map_or(0, |list| list.count());
    EventFields::Actor {
        id: id.to_hex(),
        name,
        role,
        certificates_revoked: revocation_list.as_ref().map(count),
        revocation_list: revocation_list.map(|list| list.number),
    }
}
