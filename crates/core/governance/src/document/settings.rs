//! Completes the proposed settings of an adapter, if they are a JSON object.
//!
//! Members sign and decide the whole document, and [`crate::execute()`] never parses it. Its author may write less:
//!
//! - An omitted key keeps its value, and `null` removes a key. A given value replaces the old one as a whole, so a list or a table
//!   of actors loses each entry that it omits. Only the instances of `evm`, and their `access`, keep their omitted keys too.
//! - The key [`BASED_ON`] names the settings from which the author has started.
//!
//! Values keep their text, because a parser would round large numbers, and hide a repeated key from the adapter.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// The key that names the settings from which a document has started. No adapter gets it.
pub const BASED_ON: &str = "_based_on";

/// Settings that are ready to be proposed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completed {
    /// The whole document.
    pub settings: Vec<u8>,
    /// The omitted keys, such as `instances.main.fork`.
    pub kept: Vec<String>,
}

/// The settings have changed since the author has copied them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("these settings are based on others than those in force, so they would undo a decision (SettingsChanged)")]
pub struct Outdated;

/// Adds the key [`BASED_ON`] to a `text` that starts from the settings `in_force`. Other texts than JSON objects stay as they are.
pub fn mark_base(text: &str, in_force: &[u8]) -> String {
    let Some(object) = Object::parse(text.as_bytes()) else { return text.to_owned() };
    let members = text.trim_start().strip_prefix('{').expect("it is an object");
    let separator = if object.0.is_empty() { "\n" } else { "," };
    format!("{{\n  \"{BASED_ON}\": {}{separator}{members}", base_of(in_force))
}

/// Completes the `proposed` settings of `adapter` from those `in_force`, which a new adapter lacks.
///
/// ```
/// use synod_governance::document::settings::complete;
///
/// let completed = complete("payloads", Some(br#"{"quota_mib":1,"expiry":false}"#), br#"{"quota_mib":2}"#).unwrap();
/// assert_eq!(completed.settings, br#"{"quota_mib":2,"expiry":false}"#);
/// ```
///
/// # Errors
/// If they are based on other settings.
pub fn complete(adapter: &str, in_force: Option<&[u8]>, proposed: &[u8]) -> Result<Completed, Outdated> {
    let unchanged = || Completed { settings: proposed.to_vec(), kept: Vec::new() };
    let old = in_force.and_then(Object::parse);
    let omits_all = proposed.trim_ascii().is_empty() && old.is_some();
    let Some(written) = Object::parse(if omits_all { b"{}" } else { proposed }) else { return Ok(unchanged()) };

    let mut new = written.clone();
    let base = new.remove(BASED_ON);
    let mut kept = Vec::new();
    if let Some(old) = &old {
        new.keep_omitted(old, "", &mut kept);
        if adapter == EVM {
            complete_instances(&mut new, old, &mut kept);
        }
    }
    if new == written {
        return Ok(unchanged());
    }
    let Some(in_force) = in_force else { return Ok(Completed { settings: new.to_string().into_bytes(), kept }) };
    let is_outdated = base.is_some_and(|base| base != base_of(in_force));
    if (is_outdated || !kept.is_empty()) && old.is_some_and(|old| old.has_members_of(&new)) {
        // With the same bytes, nodes say that nothing changes. Or they recognise the repetition of an accepted proposal.
        return Ok(Completed { settings: in_force.to_vec(), kept });
    }
    if is_outdated {
        return Err(Outdated);
    }
    Ok(Completed { settings: new.to_string().into_bytes(), kept })
}

/// The value of [`BASED_ON`] as JSON: the start of the SHA-256 that proposals show. It guards against mistakes, not against members.
fn base_of(settings: &[u8]) -> String {
    format!("\"{}\"", &synod_crypto::sha256(&[settings]).to_hex()[..16])
}

/// Completes each instance from the one with the same name.
fn complete_instances(new: &mut Object, old: &Object, kept: &mut Vec<String>) {
    let (Some(written), Some(old_instances)) = (new.instances(), old.instances()) else { return };
    let mut instances = written.clone();
    for instance in &mut instances {
        let Some(name) = instance.name() else { continue };
        let Some(old) = old_instances.iter().find(|old| old.name().as_ref() == Some(&name)) else { continue };
        instance.keep_omitted(old, &format!("instances.{name}."), kept);
        let (Some(written_access), Some(old_access)) = (instance.access(), old.access()) else { continue };
        let mut access = written_access.clone();
        access.keep_omitted(&old_access, &format!("instances.{name}.access."), kept);
        if access != written_access {
            instance.replace("access", access.to_string());
        }
    }
    if instances != written {
        let texts: Vec<_> = instances.iter().map(Object::to_string).collect();
        new.replace("instances", format!("[{}]", texts.join(",")));
    }
}

/// The keys of a JSON object in their order, each with the text of its value.
#[derive(Clone, PartialEq, Eq)]
struct Object(Vec<(String, String)>);

impl Object {
    fn parse(text: &[u8]) -> Option<Self> {
        serde_json::from_slice(text).ok()
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| known == key).map(|(_, value)| value.as_str())
    }

    fn remove(&mut self, key: &str) -> Option<String> {
        let place = self.0.iter().position(|(known, _)| known == key)?;
        Some(self.0.remove(place).1)
    }

    fn replace(&mut self, key: &str, value: String) {
        let member = self.0.iter_mut().find(|(known, _)| known == key).expect("the caller has read this key");
        member.1 = value;
    }

    fn name(&self) -> Option<String> {
        serde_json::from_str(self.get("name")?).ok()
    }

    fn instances(&self) -> Option<Vec<Self>> {
        serde_json::from_str(self.get("instances")?).ok()
    }

    fn access(&self) -> Option<Self> {
        Self::parse(self.get("access")?.as_bytes())
    }

    /// Adds the keys of `old` that this object omits, and names them in `kept`. Then removes the keys that it sets to `null`.
    fn keep_omitted(&mut self, old: &Self, path: &str, kept: &mut Vec<String>) {
        let written: BTreeSet<_> = self.0.iter().map(|(key, _)| key.clone()).collect();
        self.0.retain(|(_, value)| value != NULL);
        for (key, value) in &old.0 {
            if !written.contains(key) && value != NULL {
                kept.push(format!("{path}{key}"));
                self.0.push((key.clone(), value.clone()));
            }
        }
    }

    /// Whether both objects have the same keys and the same texts of values, in any order.
    fn has_members_of(&self, other: &Self) -> bool {
        let [mut own, mut others] = [self.0.clone(), other.0.clone()];
        own.sort();
        others.sort();
        own == others
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let member = |(key, value): &(String, String)| format!("{}:{value}", serde_json::Value::from(key.as_str()));
        write!(f, "{{{}}}", self.0.iter().map(member).collect::<Vec<_>>().join(","))
    }
}

impl<'de> Deserialize<'de> for Object {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ObjectVisitor)
    }
}

struct ObjectVisitor;

impl<'de> Visitor<'de> for ObjectVisitor {
    type Value = Object;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Object, A::Error> {
        let mut members = Vec::new();
        while let Some((key, value)) = map.next_entry::<String, &'de RawValue>()? {
            members.push((key, without_spaces(value.get())));
        }
        Ok(Object(members))
    }
}

/// Valid JSON without the white space between its tokens, so that the layout of a value makes no difference.
fn without_spaces(json: &str) -> String {
    let mut compact = String::with_capacity(json.len());
    let mut is_in_string = false;
    let mut is_escaped = false;
    for character in json.chars() {
        if is_in_string || !character.is_ascii_whitespace() {
            compact.push(character);
        }
        if character == '"' && !is_escaped {
            is_in_string = !is_in_string;
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    compact
}

const EVM: &str = "evm";

const NULL: &str = "null";

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(adapter: &str, in_force: &str, proposed: &str, expected: &str, kept: &[&str]) {
        let completed = complete(adapter, Some(in_force.as_bytes()), proposed.as_bytes()).unwrap();
        assert_eq!(String::from_utf8(completed.settings).unwrap(), expected);
        assert_eq!(completed.kept, kept);
    }

    #[test]
    fn an_omitted_key_keeps_its_value_and_null_removes_it() {
        let in_force = r#"{"quota_mib": 1, "expiry": false}"#;
        check("payloads", in_force, r#"{"quota_mib": 2}"#, r#"{"quota_mib":2,"expiry":false}"#, &["expiry"]);
        check("payloads", in_force, r#"{"expiry": null}"#, r#"{"quota_mib":1}"#, &["quota_mib"]);
        check("payloads", in_force, r#"{"expiry": false}"#, in_force, &["quota_mib"]);
        check("payloads", in_force, "", in_force, &["quota_mib", "expiry"]);
    }

    #[test]
    fn complete_settings_and_other_formats_keep_their_text() {
        for proposed in [r#"{ "a" : 2 }"#, "a = 2", "[2]", r#"{"a": 2, "a": 3}"#, "{"] {
            check("shop", r#"{"a": 1}"#, proposed, proposed, &[]);
        }
        check("shop", "a = 1", "", "", &[]);
    }

    #[test]
    fn kept_values_are_exact() {
        let in_force = r#"{"wei": 100000000000000000000001, "text": "a \" \\", "list": [ 1 ]}"#;
        let expected = r#"{"list":[],"wei":100000000000000000000001,"text":"a \" \\"}"#;
        check("shop", in_force, r#"{"list": [ ]}"#, expected, &["wei", "text"]);
    }

    #[test]
    fn instances_keep_their_keys_but_tables_lose_entries() {
        let in_force = r#"{"policy": "confidential", "instances": [
            {"name": "main", "fork": "prague", "access": {"start_closed": true, "deployers": ["a"], "regulators": {"a": 1, "b": 2}}}]}"#;
        let proposed = r#"{"instances": [{"name": "new"}, {"name": "main", "access": {"regulators": {"b": 2}, "deployers": null}}]}"#;
        let expected = r#"{"instances":[{"name":"new"},{"name":"main","access":{"regulators":{"b":2},"start_closed":true},"fork":"prague"}],"policy":"confidential"}"#;
        let kept = ["policy", "instances.main.fork", "instances.main.access.start_closed"];
        check("evm", in_force, proposed, expected, &kept);
    }

    #[test]
    fn a_copy_of_replaced_settings_is_refused() {
        let copied = r#"{"auditors": ["a"], "import": false}"#;
        let edited = mark_base(copied, copied.as_bytes()).replace("false", "true");
        let expected = r#"{"auditors":["a"],"import":true}"#;
        check("evm", copied, &edited, expected, &[]);
        assert_eq!(complete("evm", Some(br#"{"auditors": [], "import": false}"#), edited.as_bytes()), Err(Outdated));
        // The copy's own proposal has been accepted.
        check("evm", expected, &edited, expected, &[]);
        assert_eq!(complete("evm", None, edited.as_bytes()).unwrap().settings, expected.as_bytes());
    }

    #[test]
    fn only_objects_name_their_base() {
        assert_eq!(mark_base("a = 1", b"a = 1"), "a = 1");
        assert_eq!(mark_base("{}", b"{}"), "{\n  \"_based_on\": \"44136fa355b3678a\"\n}");
    }
}
