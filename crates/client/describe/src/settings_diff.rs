//! Compares adapter settings entry by entry, so that members need not read long documents.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use synod_governance::view::SettingsChange;
use synod_governance::{Action, Constitution};
use synod_types::ActorId;

use crate::access_warnings::warnings;
use crate::names::with_names;
use crate::printable::{CHARS_MAX, printable};

/// One line for each added, removed or changed entry between the current settings of adapter `name` and `settings`,
/// such as `+ instances[1].chain_id = 4242`. `None` if one of the documents is not JSON. `actions` are those of the whole proposal,
/// which may admit an actor that the settings name.
pub fn changes(constitution: &Constitution, actions: &[Action], name: &str, settings: &[u8]) -> Option<Vec<String>> {
    let in_force = constitution.adapters.iter().find(|adapter| adapter.name.as_str() == name);
    between(constitution, actions, name, in_force.map_or(&[], |adapter| &adapter.settings[..]), settings)
}

/// Like [`changes`], for what an accepted proposal has changed. Settings that are not JSON are shown whole.
pub fn decided(constitution: &Constitution, change: &SettingsChange) -> Vec<String> {
    let whole = |sign: &str, settings: &[u8]| printable(&format!("{sign} {:?}", String::from_utf8_lossy(settings)));
    between(constitution, &[], change.adapter.as_str(), &change.before, &change.after)
        .unwrap_or_else(|| vec![whole("-", &change.before), whole("+", &change.after)])
}

/// One line for each entry of `settings`, such as `policy = "confidential"`, with the names of actors.
pub fn entries(constitution: &Constitution, settings: &[u8]) -> Vec<String> {
    let mut lines = Vec::new();
    match serde_json::from_slice(settings) {
        Ok(Value::Object(table)) => list("", &table, &mut lines),
        _ => lines.extend(String::from_utf8_lossy(settings).lines().map(str::to_owned)),
    }
    if lines.len() > ENTRIES_MAX {
        let more = lines.len() - ENTRIES_MAX;
        lines.truncate(ENTRIES_MAX);
        lines.push(format!("and {more} more entries: see synod constitution show --adapter"));
    }
    lines.iter().map(|line| printable(&with_names(line, constitution))).collect()
}

/// Lists the plain values of a table before its tables and lists, so that a long list hides no switch.
fn list(prefix: &str, table: &Map<String, Value>, lines: &mut Vec<String>) {
    let (nested, plain): (Vec<_>, Vec<_>) = table.iter().partition(|(_, value)| value.is_object() || value.is_array());
    for (key, value) in plain.into_iter().chain(nested) {
        list_value(&format!("{prefix}{key}"), value, lines);
    }
}

fn list_value(path: &str, value: &Value, lines: &mut Vec<String>) {
    match value {
        // The accounts of block 0 never change, and may be thousands.
        Value::Object(accounts) if path.ends_with("].alloc") => {
            lines.push(format!("{path}: {} accounts", accounts.len()));
        }
        Value::Object(table) if !table.is_empty() => list(&format!("{path}."), table, lines),
        Value::Array(items) if !items.is_empty() => {
            for (place, item) in items.iter().enumerate() {
                list_value(&format!("{path}[{place}]"), item, lines);
            }
        }
        // Its name will be in quotes.
        Value::String(id) if ActorId::from_hex(id).is_some() => lines.push(format!("{path} = {id}")),
        _ => lines.push(format!("{path} = {value}")),
    }
}

/// The most entries that a page shows of one adapter's settings: those of some dozen instances.
const ENTRIES_MAX: usize = 500;

fn between(constitution: &Constitution, actions: &[Action], name: &str, old: &[u8], new: &[u8]) -> Option<Vec<String>> {
    let before = if old.is_empty() { json!({}) } else { serde_json::from_slice(old).ok()? };
    let after = serde_json::from_slice(new).ok()?;
    let mut lines = Vec::new();
    compare("", Some(&before), Some(&after), &mut lines);
    let is_complete = lines.len() <= LINES_MAX && lines.iter().all(|line| line.chars().count() < CHARS_MAX);
    if lines.len() > LINES_MAX {
        let more = lines.len() - LINES_MAX;
        lines.truncate(LINES_MAX);
        lines.push(format!("and {more} more changes: compare the files"));
    }
    if !is_complete {
        lines.push(SHORTENED.to_owned());
    }
    if name == synod_evm::NAME {
        lines.extend(warnings(constitution, actions, &before, &after));
    }
    Some(lines)
}

fn compare(path: &str, before: Option<&Value>, after: Option<&Value>, lines: &mut Vec<String>) {
    match (before, after) {
        _ if before == after => {}
        (Some(Value::Object(before)), Some(Value::Object(after))) => {
            for key in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
                let dot = if path.is_empty() { "" } else { "." };
                compare(&format!("{path}{dot}{key}"), before.get(key), after.get(key), lines);
            }
        }
        (Some(Value::Array(before)), Some(Value::Array(after))) => {
            for place in 0..before.len().max(after.len()) {
                compare(&format!("{path}[{place}]"), before.get(place), after.get(place), lines);
            }
        }
        // Entry by entry, because the end of a long line is cut off.
        (None, Some(after @ Value::Object(_))) if is_long(path, after) => {
            compare(path, Some(&json!({})), Some(after), lines)
        }
        (None, Some(after @ Value::Array(_))) if is_long(path, after) => {
            compare(path, Some(&json!([])), Some(after), lines)
        }
        _ => {
            let line = |sign: &str, value: &Value| printable(&format!("{sign} {path} = {value}"));
            lines.extend(before.map(|value| line("-", value)));
            lines.extend(after.map(|value| line("+", value)));
        }
    }
}

/// Whether the line for this list or table would be cut, although it has entries.
fn is_long(path: &str, value: &Value) -> bool {
    let text = value.to_string();
    text.len() > "{}".len() && format!("+ {path} = {text}").len() >= CHARS_MAX
}

const SHORTENED: &str = "warning: this list is shortened: read the whole settings before you vote";

/// Two screens. Members would not read a longer list before a vote.
const LINES_MAX: usize = 40;

#[cfg(test)]
mod tests {
    use synod_governance::bounded::Name;
    use synod_governance::entries::AdapterEntry;

    use super::*;

    fn changed(before: &Value, after: &Value) -> Option<Vec<String>> {
        let mut constitution = Constitution::named(Name::new("net").unwrap());
        let settings = synod_governance::bounded::TextBlob::new(before.to_string().into_bytes()).unwrap();
        constitution.adapters.push(AdapterEntry { name: Name::new("evm").unwrap(), settings });
        changes(&constitution, &[], "evm", after.to_string().as_bytes())
    }

    #[test]
    fn only_entries_that_differ_are_listed() {
        let alloc: Vec<_> = (0..1_000).collect();
        let before = json!({"instances": [{"name": "main", "fork": "prague", "alloc": alloc}], "old": 1});
        let after = json!({
            "instances": [{"name": "main", "fork": "osaka", "alloc": alloc}, {"name": "second"}],
        });
        let expected = [
            "- instances[0].fork = \"prague\"",
            "+ instances[0].fork = \"osaka\"",
            "+ instances[1] = {\"name\":\"second\"}",
            "- old = 1",
        ];
        assert_eq!(changed(&before, &after).unwrap(), expected);
        assert_eq!(changed(&before, &before).unwrap(), [""; 0]);
    }

    #[test]
    fn entries_begin_with_the_plain_values() {
        let settings = json!({"auditors": [], "instances": [{"alloc": {"a": 1}, "name": "main"}], "policy": "open"});
        let lines = entries(&Constitution::named(Name::new("net").unwrap()), settings.to_string().as_bytes());
        let expected =
            ["policy = \"open\"", "auditors = []", "instances[0].name = \"main\"", "instances[0].alloc: 1 accounts"];
        assert_eq!(lines, expected);
    }

    #[test]
    fn a_proposer_cannot_disguise_a_change() {
        let lines = changed(&json!({}), &json!({"a\n+ b": "\u{202e}x"})).unwrap();
        assert_eq!(lines, ["+ a\\n+ b = \"\\u{202e}x\""]);
        let many: Vec<_> = (0..100).collect();
        let lines = changed(&json!([]), &json!(many)).unwrap();
        assert_eq!(lines[40..], ["and 60 more changes: compare the files", SHORTENED]);

        let lines = changed(&json!({}), &json!({"new": {"a": "x".repeat(150), "b": "x".repeat(150), "z": 1}})).unwrap();
        assert_eq!((lines.len(), lines[2].as_str()), (3, "+ new.z = 1"));
        assert_eq!(changed(&json!({}), &json!({"code": "x".repeat(300)})).unwrap()[1], SHORTENED);
    }
}
