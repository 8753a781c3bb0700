//! Registers standing rules and casts their automatic votes.

use synod_types::ActorId;

use crate::context::{Work, signed_by_member, statement_digest};
use crate::entries::{Proposal, RuleRecord, Source};
use crate::event::Event;
use crate::format::bounded::Blob;
use crate::identity::Caller;
use crate::limits::{RULE_STEPS_MAX, SIGNED_BALLOT_BYTES_MAX, STANDING_RULES_MAX};
use crate::proposals::ballot::cast;
use crate::proposals::facts::Facts;
use crate::proposals::powers::further_policies;
use crate::proposals::tally::Choice;
use crate::protocol;
use crate::refused::Refused;
use crate::request::Statement;
use crate::statement::{RuleBody, RuleRemovalBody, StatementRefused, rule_digest};
use crate::tables::{NODES_PENDING, OPEN, ProposalId, Read, STANDING, STANDING_COUNTERS};

pub(crate) fn set_rule(work: &mut Work<'_>, caller: &Caller, statement: &Statement) -> Result<(), Refused> {
    let (body, member, _) = signed_by_member::<RuleBody>(work, caller, statement)?;
    raise_counter(work, &member, body.counter)?;
    let digest = rule_digest(&body.rule);
    let known = work.tables().standing_rules_of(&member)?;
    if known.contains_key(&digest) {
        return Err(Refused::RuleKnown);
    }
    if known.len() >= STANDING_RULES_MAX {
        return Err(Refused::TooManyRules);
    }
    body.rule.check(&work.tables().auto_votes()?).map_err(|why| Refused::Rule { why })?;
    let needed = body.rule.condition.protocol();
    if !protocol::includes(work.tables().protocol()?, needed) {
        return Err(Refused::ProtocolTooLow { what: "a kind of action in this rule", needed });
    }
    if statement.len() > SIGNED_BALLOT_BYTES_MAX {
        return Err(StatementRefused::Value { what: "a standing rule takes 128 KiB at most" }.into());
    }
    let statement = statement_digest(statement);
    let record = RuleRecord { rule: body.rule, seqno: work.env.seqno.0, statement };
    STANDING.put(&mut work.tx, &(member, digest), &record);
    work.events.push(Event::RuleSet { member, rule: digest });
    Ok(())
}

pub(crate) fn remove_rule(work: &mut Work<'_>, caller: &Caller, statement: &Statement) -> Result<(), Refused> {
    let (body, member, _) = signed_by_member::<RuleRemovalBody>(work, caller, statement)?;
    raise_counter(work, &member, body.counter)?;
    let key = (member, body.rule);
    if !STANDING.has(&work.tx, &key) {
        return Err(Refused::NoSuchRule);
    }
    STANDING.remove(&mut work.tx, &key);
    work.events.push(Event::RuleRemoved { member, rule: body.rule });
    Ok(())
}

fn raise_counter(work: &mut Work<'_>, member: &ActorId, counter: u64) -> Result<(), Refused> {
    let last = work.tables().standing_counter(member)?;
    if counter <= last {
        return Err(Refused::CounterNotAbove { counter, last });
    }
    let key = work.tables().key_of(member)?;
    STANDING_COUNTERS.put(&mut work.tx, &key, &counter);
    Ok(())
}

/// Casts the automatic votes on a new proposal, in the order of member ids. Returns whether there was one.
pub(crate) fn vote_by_rules(work: &mut Work<'_>, id: ProposalId, proposal: &Proposal) -> Read<bool> {
    let mut ballots = Vec::new();
    let tables = work.tables();
    let facts = Facts::read(tables)?;
    // No rule discloses an actor's data without its consent, or adds code.
    if !further_policies(tables, &facts, id, proposal)?.is_empty() {
        return Ok(false);
    }
    let cases = facts.cases(proposal, |owner| pending_before(work, id, owner))?;
    for member in facts.members() {
        let mut steps = RULE_STEPS_MAX;
        for (digest, record) in tables.standing_rules_of(member)? {
            if facts.accepts(&record.rule, record.seqno, &cases, &mut steps) {
                ballots.push((*member, digest));
                break;
            }
        }
    }
    for (member, digest) in &ballots {
        let rule = Blob::new(digest.0.to_vec()).expect("a digest has 32 bytes");
        cast(work, id, *member, Choice::Accept, 0, Source::Standing(rule));
    }
    Ok(!ballots.is_empty())
}

/// The number of nodes that earlier open proposals would give an actor.
fn pending_before(work: &Work<'_>, id: ProposalId, owner: &ActorId) -> Read<u32> {
    let own = OPEN.get(&work.tx, &id)?.map(|open| open.nodes_pending).unwrap_or_default();
    let own = own.iter().find(|pending| pending.owner == *owner).map_or(0, |pending| pending.count);
    Ok(NODES_PENDING.get(&work.tx, owner)?.unwrap_or(0).saturating_sub(own))
}
