//! The text form of proposals, rules and events.

use std::fmt::Write as _;

use serde::Serialize;
use serde_json::{Value, json};
use synod_client::governance::ServerEvent;
use synod_client::now;
use synod_governance::entries::{Count, PolicyCount};
use synod_governance::view::{ProposalView, Summary};
use synod_governance::{Choice, Constitution, Members, Policy, ProposalBody, Reason, Verdict};
use synod_types::TxId;

pub use crate::names::with_names;
use crate::{council, events, evidence, settings_diff, succession};

/// The heading of a list.
pub const LIST_HEAD: &str = "   id  status     votes                  you        proposer\n";

/// The lines of a proposal: a summary, and one line per action. `now` is in microseconds. `has_vote` is true for
/// members.
pub fn line(proposal: &Summary, now: u64, has_vote: bool) -> String {
    let Count { members, accepting, rejecting } = proposal.votes;
    let mine = match proposal.mine {
        Some(Choice::Accept) => "accepted",
        Some(Choice::Reject) => "rejected",
        None if has_vote => "not voted",
        None => "no vote",
    };
    let mut text = format!(
        "{:>5}  {:<9}  {accepting} for, {rejecting} against of {members}  {mine:<9}  {:?}",
        proposal.id,
        status(proposal, now),
        proposal.proposer_name
    );
    for action in &proposal.summary {
        let _ = write!(text, "\n{:>5}  {action}", "");
    }
    text + "\n"
}

/// The status of a proposal. Nodes close expired proposals with the next governance transaction, but accept no votes
/// before.
pub fn status(proposal: &Summary, now: u64) -> String {
    match proposal.expires {
        Some(expires) if proposal.status == "Open" && expires <= now => "expired".into(),
        _ => proposal.status.to_lowercase(),
    }
}

/// The votes so far, and what each open policy needs, such as `1 for, 0 against, 2 needed to accept`.
pub fn progress(view: &ProposalView) -> String {
    let Count { members, accepting, rejecting } = view.summary.votes;
    let open = view.policies.iter().filter(|policy| policy.verdict == Verdict::Open);
    let condition = |policy: &PolicyCount| match needed(&policy.policy, members.into()) {
        Some(needed) => format!(", {needed} needed to accept"),
        None => format!(", under the policy {}", inline(&policy.policy)),
    };
    let mut conditions: Vec<_> = open.map(condition).collect();
    conditions.dedup();
    format!("{accepting} for, {rejecting} against{}", conditions.concat())
}

/// The number of acceptances that the policy needs, if it only counts members.
fn needed(policy: &Policy, members: u64) -> Option<u64> {
    match *policy {
        Policy::Unanimous => Some(members),
        Policy::Majority => Some(synod_types::Threshold::Ballots.of(members as usize) as u64),
        Policy::MOfN(count) => Some(count.into()),
        Policy::OneOfN => Some(1),
        Policy::Fraction { den: 0, .. } => None,
        Policy::Fraction { num, den } => Some(members.checked_mul(num.into())?.div_ceil(den.into())),
        Policy::Required(_) | Policy::AllOf(_) | Policy::AnyOf(_) | Policy::AtLeast { .. } => None,
    }
}

/// Who must accept under this policy, such as `a majority of the members (2 of 3)`. `members` is their number.
pub fn policy_in_words(policy: &Policy, members: u64, constitution: &Constitution) -> String {
    let count = needed(policy, members).map(|needed| format!("{needed} of {members}")).unwrap_or_default();
    let each =
        |of: &[Policy]| of.iter().map(|it| policy_in_words(it, members, constitution)).collect::<Vec<_>>().join("; ");
    match policy {
        Policy::Unanimous => format!("all members ({count})"),
        Policy::Majority => format!("a majority of the members ({count})"),
        Policy::MOfN(_) | Policy::OneOfN => format!("{count} members"),
        Policy::Fraction { num, den } => format!("{num}/{den} of the members ({count})"),
        Policy::Required(Members(required)) => {
            with_names(&required.iter().map(|id| id.to_hex()).collect::<Vec<_>>().join(" and "), constitution)
        }
        Policy::AllOf(of) => format!("all of [{}]", each(of)),
        Policy::AnyOf(of) => format!("any of [{}]", each(of)),
        Policy::AtLeast { k, of } => format!("at least {k} of [{}]", each(of)),
    }
}

/// The complete text of a proposal. `body` was checked against the digest; `None` for closed proposals.
pub fn proposal(view: &ProposalView, body: Option<&ProposalBody>, constitution: &Constitution) -> String {
    let mut text = what(&view.summary, body.map(|body| (body, constitution)));
    let field = |text: &mut String, name: &str, value: &str| {
        let _ = writeln!(text, "{name:<10} {value}");
    };
    let Count { members, accepting, rejecting } = view.summary.votes;
    for change in &view.settings {
        field(&mut text, "changed", &format!("adapter {:?}", change.adapter.as_str()));
        for line in settings_diff::decided(constitution, change) {
            field(&mut text, "", &format!("  {line}"));
        }
    }
    field(&mut text, "status", &status(&view.summary, now().0));
    if view.is_outdated {
        field(&mut text, "outdated", OUTDATED);
    }
    field(&mut text, "votes", &format!("{accepting} for, {rejecting} against, of {members} members"));
    let policies = view.decision.as_ref().map_or(&view.policies, |decision| &decision.policies);
    policies.iter().for_each(|policy| field(&mut text, "policy", &with_names(&self::policy(policy), constitution)));
    for ballot in &view.ballots {
        let who = ballot.name.as_ref().map_or_else(|| ballot.member.clone(), |name| format!("{name:?}"));
        let how = ballot.rule.as_ref().map(|rule| format!(", by standing rule {rule}")).unwrap_or_default();
        let txid = ballot.txid.as_deref().unwrap_or("?");
        field(&mut text, "ballot", &format!("{who}: {}{how}, at {txid}", inline(&ballot.choice)));
    }
    if let Some(decision) = &view.decision {
        let txid = decision.txid.as_deref().unwrap_or("?");
        field(&mut text, "decision", &format!("{} at {txid}", decision.status.to_lowercase()));
        decision.reasons.iter().for_each(|reason| field(&mut text, "reason", &reason_in_words(reason)));
    }
    text
}

/// What an [outdated](ProposalView::is_outdated) proposal means for its voters.
pub const OUTDATED: &str = "a setting that it replaces has changed since, so the next ballot makes it fail";

/// Explains the stored reason of a failed proposal, which is only a code and the place of an action.
pub fn reason_in_words(stored: &str) -> String {
    let (code, place) = match stored.split_once(": ") {
        Some((code, place)) => (code, format!("{place}: ")),
        None => (stored, String::new()),
    };
    let Some(hint) = Reason::hint_of(code) else { return stored.to_owned() };
    let outdated = Reason::SettingsChanged;
    let cause = if code == outdated.code() { outdated.to_string() } else { words_of(code) };
    format!("{place}{cause} ({code}); {hint}")
}

/// `name taken`, from `NameTaken`.
fn words_of(code: &str) -> String {
    let mut words = String::new();
    for letter in code.chars() {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}

/// The actions and the proposer of a proposal. With `body`, which was checked, the actions are complete.
pub fn what(summary: &Summary, body: Option<(&ProposalBody, &Constitution)>) -> String {
    // The digest does not cover these two, so a node could put any text there.
    let txid = summary.submitted.txid.as_deref().filter(|txid| txid.parse::<TxId>().is_ok()).unwrap_or("?");
    let proposer = match body {
        Some((body, constitution)) => {
            constitution.name_of(&body.proposer).map_or_else(|| body.proposer.to_hex(), Into::into)
        }
        None => summary.proposer_name.clone(),
    };
    let mut text = format!("proposal   {} of {proposer:?}, at {txid}\n", summary.id);
    let _ = writeln!(text, "digest     {}", summary.digest);
    if let Some(expires) = summary.expires.filter(|_| summary.status == "Open") {
        let _ = match expires.checked_sub(now().0) {
            Some(left) => writeln!(text, "expires    in {}", duration(left / 1_000_000)),
            None => writeln!(text, "expires    expired: no further votes are accepted"),
        };
    }
    let note = body.map_or(summary.note.as_str(), |(body, _)| body.note.as_str());
    text.extend(note_lines(note).into_iter().map(|line| format!("note       {line}\n")));
    match body {
        Some((body, constitution)) => {
            for (place, action) in body.actions.iter().enumerate() {
                let _ = writeln!(text, "action     {}", action.summary());
                text += &crate::action::fields(action, &body.actions, constitution);
                text += &evidence::lines(&body.actions[..place], action, constitution, now());
            }
            text += &succession::lines(&body.actions, constitution, now());
            text += &council::lines(&body.actions, constitution);
            text += &evidence::consequences(&body.actions, constitution, now());
        }
        None => text.extend(summary.summary.iter().map(|action| format!("action     {action}\n"))),
    }
    text
}

/// The lines of a note. One with many lines loses its line breaks, or it would push the actions out of sight.
pub(crate) fn note_lines(note: &str) -> Vec<String> {
    if note.lines().count() > NOTE_LINES_MAX { folded(note) } else { note.lines().flat_map(folded).collect() }
}

/// The line breaks that are shown in the note of a proposal.
const NOTE_LINES_MAX: usize = 20;

/// The parts of one line of a note. A terminal continues a long line at its left edge, where a note could imitate an action.
fn folded(line: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in line.split_whitespace() {
        match lines.last_mut() {
            Some(last) if last.is_empty() => last.push_str(word),
            // A character takes at least as many bytes as columns.
            Some(last) if last.len() + 1 + word.len() <= NOTE_COLUMNS_MAX => *last += &format!(" {word}"),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// The width of a note: that of a terminal with 80 columns, without the heading.
const NOTE_COLUMNS_MAX: usize = 69;

/// A duration, rounded to the largest unit with at least two of it.
pub fn duration(seconds: u64) -> String {
    let units = [(86_400, "days"), (3_600, "hours"), (60, "minutes")];
    let (size, unit) = units.into_iter().find(|(size, _)| seconds / size >= 2).unwrap_or((1, "seconds"));
    format!("{} {unit}", seconds.saturating_add(size / 2) / size)
}

fn policy(policy: &PolicyCount) -> String {
    format!("{}: {} ({})", policy.of.as_str(), inline(&policy.policy), inline(&policy.verdict))
}

/// An item in the form of documents: `{ m_of_n = 3 }`.
pub fn inline(item: &impl Serialize) -> String {
    inline_with(&json!(item), &str::to_owned)
}

/// A value on one line. `string` gives the form of each text in it.
pub(crate) fn inline_with(value: &Value, string: &dyn Fn(&str) -> String) -> String {
    let inner = |value| inline_with(value, string);
    match value {
        Value::String(text) => string(text),
        Value::Array(items) => format!("[{}]", items.iter().map(inner).collect::<Vec<_>>().join(", ")),
        Value::Object(entries) => {
            let entries: Vec<_> = entries.iter().map(|(key, value)| format!("{key} = {}", inner(value))).collect();
            format!("{{ {} }}", entries.join(", "))
        }
        other => other.to_string(),
    }
}

/// The line of an event.
pub fn event(event: &ServerEvent) -> String {
    let data: Value = serde_json::from_str(&event.data).unwrap_or_default();
    let text = |key: &str| data[key].as_str().unwrap_or_default().to_owned();
    let name = || data["name"].as_str().map_or_else(|| text("member"), |name| format!("{name:?}"));
    let summary = || data["summary"].as_array().map_or_else(String::new, |all| inline_list(all));
    let what = match event.event.as_str() {
        "proposed" => format!("proposal {} by {:?}: {}", data["id"], text("proposer_name"), summary()),
        "voted" => {
            let rule = data["rule"].as_str().map(|rule| format!(" by standing rule {rule}")).unwrap_or_default();
            format!("proposal {}: {} says {}{rule}", data["id"], name(), text("choice"))
        }
        "closed" => format!("proposal {} {}: {}", data["id"], text("status").to_lowercase(), summary()),
        "actor_added" | "actor_removed" => format!("{} {:?} ({})", text("role"), text("name"), text("id")),
        "actor_changed" => {
            let what = match data["revocation_list"].as_u64() {
                Some(number) => events::revocation_list(number, &data),
                None => "another certificate, name or pins".to_owned(),
            };
            format!("{} {:?} ({}): {what}", text("role"), text("name"), text("id"))
        }
        "rule_set" | "rule_removed" => format!("rule {} of {}", text("rule"), name()),
        name => events::lines(name, &data).iter().map(|line| line.trim()).collect::<Vec<_>>().join("; "),
    };
    format!("{}  {}  {what}\n", text("txid"), event.event)
}

fn inline_list(items: &[Value]) -> String {
    items.iter().map(inline).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use synod_governance::bounded::Name;

    use super::*;

    #[test]
    fn durations_are_rounded_to_a_unit_for_people() {
        let rows =
            [(0, "0 seconds"), (119, "119 seconds"), (120, "2 minutes"), (7_199, "120 minutes"), (604_799, "7 days")];
        for (seconds, text) in rows {
            assert_eq!(duration(seconds), text);
        }
    }

    #[test]
    fn stored_reasons_are_explained() {
        let rows = [
            ("NameTaken: action 1", "action 1: name taken (NameTaken); choose a unique name"),
            ("NoVoter", "no voter (NoVoter); add a node without the role validator"),
            ("OfALaterRelease: action 2", "OfALaterRelease: action 2"),
        ];
        for (stored, expected) in rows {
            assert_eq!(reason_in_words(stored), expected);
        }
    }

    #[test]
    fn missing_votes_are_counted_for_thresholds() {
        let rows = [
            (json!("majority"), 4, Some(3)),
            (json!("majority"), 3, Some(2)),
            (json!("unanimous"), 3, Some(3)),
            (json!({"m_of_n": 2}), 5, Some(2)),
            (json!({"fraction": {"num": 2, "den": 3}}), 4, Some(3)),
            (json!({"fraction": {"num": 2, "den": 0}}), 4, None),
            (json!({"any_of": ["majority"]}), 4, None),
        ];
        for (policy, members, expected) in rows {
            assert_eq!(needed(&serde_json::from_value(policy).unwrap(), members), expected);
        }
    }

    #[test]
    fn an_open_proposal_past_its_time_is_listed_as_expired() {
        let summary = |expires| {
            let summary = json!({
                "id": 4, "digest": "ab", "status": "Open", "proposer": "cd", "proposer_name": "A", "kinds": [],
                "summary": ["remove node 1"], "note": "", "submitted": {"txid": "2.4", "time": 1}, "expires": expires,
                "votes": {"members": 3, "accepting": 0, "rejecting": 0}, "mine": null,
            });
            serde_json::from_value::<Summary>(summary).unwrap()
        };
        for (expires, expected) in [(None, "open"), (Some(8), "open"), (Some(7), "expired")] {
            let line = line(&summary(expires), 7, true);
            assert_eq!(line.split_whitespace().nth(1), Some(expected), "{line}");
        }
        let mut forged = summary(None);
        forged.submitted.txid = Some("2.4\naction     nothing".into());
        assert!(what(&forged, None).starts_with("proposal   4 of \"A\", at ?\ndigest"));
        assert!(line(&summary(None), 7, true).contains("  not voted  "));
        assert!(line(&summary(None), 7, false).contains("  no vote    "), "a participant");
    }

    #[test]
    fn each_event_takes_one_line() {
        let rows = [
            (
                "proposed",
                json!({"txid": "2.4", "id": 1, "proposer_name": "A", "summary": ["one", "two"]}),
                "2.4  proposed  proposal 1 by \"A\": one; two\n",
            ),
            (
                "voted",
                json!({"txid": "2.5", "id": 1, "name": "A", "choice": "accept", "rule": null}),
                "2.5  voted  proposal 1: \"A\" says accept\n",
            ),
            (
                "closed",
                json!({"txid": "2.5", "id": 1, "status": "Accepted", "summary": ["one"]}),
                "2.5  closed  proposal 1 accepted: one\n",
            ),
            (
                "actor_removed",
                json!({"txid": "2.5", "id": "ab", "name": "B", "role": "member"}),
                "2.5  actor_removed  member \"B\" (ab)\n",
            ),
            ("rule_set", json!({"txid": "2.6", "member": "cd", "rule": "ef"}), "2.6  rule_set  rule ef of cd\n"),
        ];
        for (kind, data, expected) in rows {
            let told = event(&ServerEvent { id: "x".into(), event: kind.into(), data: data.to_string() });
            assert_eq!(told, expected);
        }
    }

    #[test]
    fn closed_proposals_are_summarised() {
        let votes = json!({"members": 3, "accepting": 0, "rejecting": 0});
        let view = json!({
            "network": "", "txid": "2.5", "time": 2, "id": 4, "digest": "ab", "status": "Withdrawn", "proposer": "cd", "proposer_name": "A",
            "kinds": ["set_lease"], "summary": ["nodes prove themselves each 60 s"], "note": "why…",
            "submitted": {"txid": "2.4", "time": 1}, "expires": null, "votes": votes, "mine": null,
            "nonce": "", "expires_signed": null, "actions": [], "policies": [], "ballots": [],
            "decision": {"status": "Withdrawn", "txid": "2.5", "time": 2, "count": votes, "policies": [], "reasons": []},
        });
        let view: ProposalView = serde_json::from_value(view).unwrap();
        let text = proposal(&view, None, &Constitution::named(Name::new("net").unwrap()));
        let lines = ["action     nodes prove themselves each 60 s", "note       why…", "decision   withdrawn at 2.5"];
        assert!(lines.iter().all(|line| text.lines().any(|shown| shown == *line)), "{text}");
    }

    #[test]
    fn notes_cannot_imitate_other_lines() {
        let imitation = format!("harmless{}action     replace node 3", " ".repeat(61));
        assert_eq!(folded(&imitation), ["harmless action replace node 3"]);
        let filled = folded(&format!("{} action replace node 3", "x ".repeat(34)));
        assert_eq!(filled, ["x ".repeat(34).trim(), "action replace node 3"]);
        assert_eq!(note_lines(&format!("a{}b", "\n".repeat(3_000))), ["a b"]);
        assert_eq!((folded(""), folded(" one  two ")), (vec![String::new()], vec!["one two".into()]));
    }

    #[test]
    fn policies_are_put_in_words() {
        let policy = json!({"any_of": ["unanimous", {"all_of": [{"m_of_n": 2}, {"fraction": {"num": 2, "den": 3}}]}]});
        let constitution = Constitution::named(Name::new("net").unwrap());
        assert_eq!(
            policy_in_words(&serde_json::from_value(policy).unwrap(), 4, &constitution),
            "any of [all members (4 of 4); all of [2 of 4 members; 2/3 of the members (3 of 4)]]"
        );
    }

    #[test]
    fn policies_look_as_in_documents() {
        let value = json!({"all_of": ["majority", {"m_of_n": 3}]});
        assert_eq!(inline(&value), "{ all_of = [majority, { m_of_n = 3 }] }");
    }
}
