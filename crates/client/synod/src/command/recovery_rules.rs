//! The rules for what nodes run, as a recovery finds and changes them.

use std::path::Path;

use synod_client::now;
use synod_describe::{action, evidence};
use synod_governance::bounded::List;
use synod_governance::limits::ACTIONS_MAX;
use synod_governance::protocol::{self, Feature};
use synod_governance::{Action, ActionKind, Constitution, Policy, PolicyKey, RecoveryBody};

use super::governance::file;
use crate::failure::{Failure, Hint};

/// Reads changes to the `rules` of a lost network from a proposal file.
pub fn read_changes(path: &Path, rules: &Constitution) -> Result<List<Action, ACTIONS_MAX>, Failure> {
    let changes = file::proposal(path, rules)?.actions;
    if changes.is_empty() {
        return Err(Failure::new(format!("{} has no action", path.display()), "leave out --changes"));
    }
    let changes = List::new(changes).hint("keep only the changes that the new node needs")?;
    let mut rules = raised(rules).after(&[], now());
    for (change, place) in changes.iter().zip(1..) {
        let refused = |why: &str| format!("{}: action {place}, {}, {why}", path.display(), change.kind());
        if !change.kind().changes_node_policy() {
            return Err(Failure::new(refused("cannot be part of a recovery"), "vote on it after the recovery"));
        }
        let after = rules.after(std::slice::from_ref(change), now());
        if after.node_policy() == rules.node_policy() {
            let hint = "leave it out if the rules have it already; otherwise check its platform and its ID";
            return Err(Failure::new(refused("changes no rule"), hint));
        }
        rules = after;
    }
    Ok(changes)
}

/// Whether `rules` allow the node of `body` after its changes.
pub fn admit(rules: &Constitution, body: &RecoveryBody) -> bool {
    let rules = if body.changes.is_empty() { rules.clone() } else { raised(rules).after(&body.changes, now()) };
    rules.admits(&Action::AddNode(body.node.clone()), now())
}

/// Appraises the node under protocol 6, which judges more of the evidence. Public rules can name protocol 3 although members have
/// raised it, and the constitution that the member has `known` may be outdated.
pub fn check_if_raised(rules: &[Constitution], known: &Constitution, body: &RecoveryBody) -> Result<(), Failure> {
    if rules.iter().all(|rules| !Feature::CloudPlatforms.is_in(rules.protocol_number()) || admit(&raised(rules), body))
    {
        return Ok(());
    }
    let finding = "the members' rules allow this node only before protocol 6";
    if known.actors.is_empty() {
        let hint = "set --constitution to the latest output of synod constitution show, or plan again with --changes";
        return Err(Failure::new(finding, hint));
    }
    eprintln!(
        "warning    {finding}; do not approve it if members have raised the protocol since you saved the constitution"
    );
    Ok(())
}

/// The changes of `body` in words, with the weaknesses that they add to `rules`.
pub fn describe_changes(rules: &Constitution, body: &RecoveryBody) -> String {
    if body.changes.is_empty() {
        return String::new();
    }
    let mut text =
        format!("changes    the protocol to {needed}, if it is lower\n", needed = Feature::RecoveryChanges.protocol());
    for (place, change) in body.changes.iter().enumerate() {
        text += &format!("changes    {}\n", change.summary());
        text += &action::fields(change, &body.changes, rules);
        text.extend(policy(rules, change.kind()).map(|policy| format!("policy     {policy}\n")));
        text += &evidence::lines(&body.changes[..place], change, rules, now());
    }
    if evidence::is_open_to_operators(&rules.after(&body.changes, now())) {
        text += &format!("warning    afterwards, {}\n", evidence::OPEN_TO_OPERATORS);
    }
    text += &synod_describe::council::lines(&body.changes, rules);
    text + &evidence::consequences(&body.changes, rules, now())
}

/// The voting policy for `kind`, if `rules` name one. The public rules of a ledger do not.
fn policy(rules: &Constitution, kind: ActionKind) -> Option<&Policy> {
    let kinds = std::iter::successors(Some(kind), |kind| kind.parent());
    kinds.map(PolicyKey::Kind).chain([PolicyKey::Default]).find_map(|key| rules.policies.get(&key))
}

/// `rules` with the protocol that changes bring along.
pub fn raised(rules: &Constitution) -> Constitution {
    Constitution {
        protocol: Some(protocol::highest(rules.protocol_number(), Feature::RecoveryChanges.protocol())),
        ..rules.clone()
    }
}
