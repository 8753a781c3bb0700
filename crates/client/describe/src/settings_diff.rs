//! Compares adapter settings entry by entry, so that members need not read long documents.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use synod_governance::{Action, Constitution};

use crate::access_warnings::warnings;
use crate::printable::{CHARS_MAX, printable};

/// One line for each added, removed or changed entry between the current settings of adapter `name` and `settings`,
/// such as `+ instances[1].chain_id = 4242`. `None` if one of the documents is not JSON. `actions` are those of the whole proposal,
/// which may admit an actor that the settings name.
pub fn changes(constitution: &Constitution, actions: &[Action], name: &str, settings: &[u8]) -> Option<Vec<String>> {
    let before = match constitution.adapters.iter().find(|adapter| adapter.name.as_str() == name) {
        Some(adapter) => serde_json::from_slice(&adapter.settings).ok()?,
        None => json!({}),
    };
    let after = serde_json::from_slice(settings).ok()?;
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
