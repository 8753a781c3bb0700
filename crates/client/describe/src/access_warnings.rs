//! Warns voters of changes to the Ethereum adapter's settings that can disclose data or freeze a contract.
//!
//! The list of changes may be cut, and it shows IDs. These warnings are never cut, and they name the actors.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use synod_governance::{Action, Constitution};
use synod_types::ActorId;

use crate::printable::printable;

/// The warnings for replacing the settings `before` by `after`, in a proposal with these `actions`.
pub(crate) fn warnings(constitution: &Constitution, actions: &[Action], before: &Value, after: &Value) -> Vec<String> {
    let actors = Actors { constitution, actions };
    let mut warnings = Vec::new();
    if before["policy"] != after["policy"] && after["policy"] != "confidential" && !after["policy"].is_null() {
        warnings.push("every actor can then read all data, also that from before".to_owned());
    }
    for id in texts(&after["auditors"]).difference(&texts(&before["auditors"])) {
        warnings.push(format!("{} can then read all data as an auditor", actors.subject(id)));
    }
    for instance in items(&after["instances"]) {
        let earlier = items(&before["instances"]).find(|earlier| earlier["name"] == instance["name"]);
        let earlier_access = earlier.map_or(&Value::Null, |earlier| &earlier["access"]);
        let name = printable(&instance["name"].to_string());
        for warning in of_access(&actors, earlier_access, &instance["access"]) {
            warnings.push(format!("instance {name}: {warning}"));
        }
    }
    warnings.into_iter().map(|warning| format!("warning: {warning}")).collect()
}

/// The actors in force, and those that the proposal admits.
struct Actors<'a> {
    constitution: &'a Constitution,
    actions: &'a [Action],
}

impl Actors<'_> {
    /// The actor with this ID as the subject of a sentence. The proposer chooses the name of a new actor, so the text marks it as new.
    fn subject(&self, text: &str) -> String {
        let id = ActorId::from_hex(text);
        if let Some(name) = id.and_then(|id| self.constitution.name_of(&id)) {
            return format!("{name:?}");
        }
        for action in self.actions {
            if let Action::AddMember(actor) | Action::AddParticipant(actor) = action
                && id.is_some()
                && actor.certificate.actor_id() == id
            {
                return format!("{:?}, which this proposal admits,", actor.name.as_str());
            }
        }
        format!("{}, which is no actor,", printable(text))
    }
}

/// Compares the setting `access` of one instance.
fn of_access(actors: &Actors<'_>, before: &Value, after: &Value) -> Vec<String> {
    if before == after {
        return Vec::new();
    }
    // Nodes also read a table from a list of its values, in which the lookups below would find nothing.
    if before.is_array() || after.is_array() {
        return vec!["the access settings change, and are written as a list: read them whole".to_owned()];
    }
    let mut warnings = Vec::new();
    for (key, consequence) in SWITCHES {
        if after[key] == false && before[key] != false {
            warnings.push(format!("{key} is switched off, so {consequence}"));
        }
    }
    for (id, earlier, regulator) in changed_entries(&before["regulators"], &after["regulators"]) {
        if !regulator.is_null() && !is_within(regulator, earlier) {
            warnings.push(format!("{} can then read {} as a regulator", actors.subject(&id), scope(regulator)));
        }
    }
    for (hash, _, rules) in changed_entries(&before["code"], &after["code"]) {
        let change = if rules.is_null() { "lose their access rules" } else { "get new access rules" };
        warnings
            .push(format!("contracts with the code hash {} {change}, unless they have their own", printable(&hash)));
    }
    for (address, earlier, decided) in changed_entries(&before["contracts"], &after["contracts"]) {
        warnings.extend(of_contract(actors, &printable(&address), earlier, decided));
    }
    warnings
}

/// Whether the scope of `regulator` has no further contract than `earlier`, and ends no later.
fn is_within(regulator: &Value, earlier: &Value) -> bool {
    let end = |scope: &Value| synod_evm::utc_seconds(scope["until"].as_str()?);
    let (Some(end), Some(earlier_end)) = (end(regulator), end(earlier)) else { return false };
    end <= earlier_end && texts(&regulator["contracts"]).is_subset(&texts(&earlier["contracts"]))
}

fn scope(regulator: &Value) -> String {
    let Some(until) = regulator["until"].as_str() else { return "contracts".to_owned() };
    let count = texts(&regulator["contracts"]).len();
    let noun = if count == 1 { "contract" } else { "contracts" };
    format!("{count} {noun} until {}", printable(until))
}

/// Compares the members' decisions about one contract.
fn of_contract(actors: &Actors<'_>, address: &str, before: &Value, after: &Value) -> Vec<String> {
    if before.is_array() || after.is_array() {
        return vec![format!("the rules or the manager of contract {address} change")];
    }
    let mut warnings = Vec::new();
    if before["rules"] != after["rules"] {
        warnings.push(match &after["rules"] {
            Value::Null => format!("the manager of contract {address} can then change its access rules again"),
            rules if rules == "none" => {
                format!("contract {address} loses its access rules, which can disclose its data")
            }
            _ => format!("contract {address} gets new access rules, which can disclose its data or freeze it"),
        });
    }
    // A manager that the settings no longer name stays in office.
    if let Some(manager) = after["manager"].as_str().filter(|manager| before["manager"] != *manager) {
        let powers = format!("can then disclose or freeze contract {address} as its manager");
        warnings.push(match manager {
            "none" => format!("contract {address} loses its manager, so only a vote can change its access rules"),
            account if account.starts_with("0x") => format!("account {} {powers}", printable(account)),
            id => format!("{} {powers}", actors.subject(id)),
        });
    }
    warnings
}

/// The keys whose values differ between two tables, with both values. A missing value is `null`.
fn changed_entries<'v>(before: &'v Value, after: &'v Value) -> Vec<(String, &'v Value, &'v Value)> {
    let before = entries(before);
    let after = entries(after);
    let mut changed = Vec::new();
    for key in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
        let old = before.get(key).copied().unwrap_or(&Value::Null);
        let new = after.get(key).copied().unwrap_or(&Value::Null);
        if old != new {
            changed.push((key.clone(), old, new));
        }
    }
    changed
}

/// The entries of a table with hexadecimal keys, which are put in lower case.
fn entries(table: &Value) -> BTreeMap<String, &Value> {
    table.as_object().into_iter().flatten().map(|(key, value)| (key.to_ascii_lowercase(), value)).collect()
}

/// The hexadecimal texts of a list, in lower case.
fn texts(list: &Value) -> BTreeSet<String> {
    items(list).filter_map(Value::as_str).map(str::to_ascii_lowercase).collect()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The protections that `false` switches off, each with the consequence. Without its key, a protection stays as it is.
const SWITCHES: [(&str, &str); 3] = [
    ("constant_gas", "gas can reveal hidden data, such as whether a balance is zero"),
    ("protect_safes", "other actors can read what a Safe without its own rules may read"),
    ("protect_entry_points", "other actors can read what an account of ERC-4337 may read"),
];

#[cfg(test)]
mod tests {
    use serde_json::json;
    use synod_crypto::ActorKey;
    use synod_crypto::x509::{Validity, actor_certificate};
    use synod_governance::bounded::Name;
    use synod_types::Time;

    use super::*;

    fn warned(actions: &[Action], before: &Value, after: &Value) -> Vec<String> {
        warnings(&Constitution::named(Name::new("net").unwrap()), actions, before, after)
    }

    /// Checks that changing the setting `access` causes one warning for each of the `expected` parts.
    #[track_caller]
    fn check(before: &Value, after: &Value, expected: &[&str]) {
        let before = json!({"instances": [{"name": "main", "access": before}]});
        let after = json!({"instances": [{"name": "other"}, {"name": "main", "access": after}]});
        let lines = warned(&[], &before, &after);
        assert_eq!(lines.len(), expected.len(), "{lines:?}");
        for (line, part) in lines.iter().zip(expected) {
            assert!(line.starts_with("warning: instance \"main\": ") && line.contains(part), "{line}");
        }
    }

    #[test]
    fn an_auditor_that_the_proposal_admits_is_named() {
        let certificate = actor_certificate(&ActorKey::generate(), "desk", Validity::days(Time(0), 1));
        let admission = json!({"action": "add_participant", "name": "west", "certificate": certificate.to_pem()});
        let after = json!({"auditors": [certificate.actor_id().to_hex()]});
        assert_eq!(
            warned(&[serde_json::from_value(admission).unwrap()], &json!({}), &after),
            ["warning: \"west\", which this proposal admits, can then read all data as an auditor"]
        );
        assert!(warned(&[], &json!({}), &after)[0].contains("which is no actor"));
    }

    #[test]
    fn only_new_and_wider_regulators_cause_a_warning() {
        let regulator = |contracts: &[&str], year: u32| {
            let scope = json!({"contracts": contracts, "until": format!("{year}-01-01T00:00:00Z")});
            json!({"regulators": {"ab".repeat(32): scope}})
        };
        let before = regulator(&["0xaa", "0xbb"], 2030);
        check(&Value::Null, &before, &["can then read 2 contracts until 2030-01-01T00:00:00Z as a regulator"]);
        check(&before, &regulator(&["0xcc"], 2030), &["1 contract until 2030"]);
        check(&before, &regulator(&["0xaa"], 2031), &["1 contract until 2031"]);
        check(&before, &regulator(&["0xAA"], 2029), &[]);
        check(&before, &json!({}), &[]);
    }

    #[test]
    fn decisions_about_a_contract_cause_a_warning() {
        let contract = |decision: Value| json!({"contracts": {"0xaa": decision}});
        let protected = contract(json!({"rules": {"preset": "erc20"}}));
        check(&json!({}), &protected, &["contract 0xaa gets new access rules"]);
        check(&protected, &contract(json!({"rules": "none"})), &["contract 0xaa loses its access rules"]);
        check(&protected, &json!({}), &["can then change its access rules again"]);
        check(&protected, &json!({"contracts": {"0xAA": {"rules": {"preset": "erc20"}}}}), &[]);

        let managed = contract(json!({"manager": "0xbb"}));
        check(&json!({}), &managed, &["account 0xbb can then disclose or freeze contract 0xaa"]);
        check(&managed, &contract(json!({"manager": "ab".repeat(32)})), &["which is no actor, can then disclose"]);
        check(&managed, &contract(json!({"manager": "none"})), &["contract 0xaa loses its manager"]);
        check(&managed, &json!({}), &[]);
    }

    #[test]
    fn rules_by_code_hash_and_switches_cause_a_warning() {
        let code = |preset: &str| json!({"code": {"0xcc": {"preset": preset}}});
        check(&code("safe"), &code("erc20"), &["code hash 0xcc get new access rules"]);
        check(&code("safe"), &json!({}), &["code hash 0xcc lose their access rules"]);

        let switches = |is_on: bool| json!({"constant_gas": is_on, "protect_safes": is_on});
        check(&Value::Null, &switches(false), &["constant_gas is switched off", "protect_safes is switched off"]);
        check(&Value::Null, &json!({"protect_entry_points": false}), &["protect_entry_points is switched off"]);
        check(&switches(false), &switches(true), &[]);
        check(&switches(true), &json!({}), &[]);
    }

    #[test]
    fn a_proposer_cannot_avoid_or_imitate_a_warning() {
        check(&json!({}), &json!([false, false]), &["written as a list"]);
        check(&json!({}), &json!({"contracts": {"0xaa": [null, "none"]}}), &["of contract 0xaa change"]);
        check(&json!({}), &json!({"regulators": {"ab": [["0xaa"], "2030-01-01T00:00:00Z"]}}), &["as a regulator"]);
        check(&json!({}), &json!({"code": {"0x\nnote": {}}}), &["0x\\nnote"]);
    }
}
