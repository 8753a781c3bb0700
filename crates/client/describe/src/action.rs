//! The complete text of an action, for members who are about to vote.

use std::fmt::Write as _;

use serde_json::Value;
use synod_crypto::{Certificate, sha256};
use synod_governance::bounded::Blob;
use synod_governance::limits::EVIDENCE_BYTES_MAX;
use synod_governance::{Action, Constitution};
use synod_types::{ActorId, NodeId};

use crate::proposal::inline_with;
use crate::settings_diff;

/// The fields of an action, one per line. Different actions always have different texts. Ids of actors in
/// `constitution` are followed by their names. Certificates, evidence and very long texts are replaced by their digests, and
/// adapter settings by their changes. `actions` are those of the whole proposal.
pub fn fields(action: &Action, actions: &[Action], constitution: &Constitution) -> String {
    let value = serde_json::to_value(action).expect("an action has a JSON form");
    let Value::Object(fields) = value else { unreachable!("an action is a table") };
    if let Action::SetAdapter(set) = action
        && let Some(changes) = settings_diff::changes(constitution, actions, set.name.as_str(), &set.settings)
    {
        let digest = sha256(&[&set.settings[..]]);
        let mut text = format!("{:<10}   name = {:?}\n", "", set.name.as_str());
        let _ = writeln!(text, "{:<10}   settings = {} bytes, SHA-256 {digest}; they change:", "", set.settings.len());
        text.extend(changes.iter().map(|change| format!("{:<10}     {}\n", "", unaligned(change))));
        return text;
    }
    let before = node_before(action, constitution);
    let shown = fields.iter().filter(|(name, value)| *name != "action" && !value.is_null());
    shown.fold(String::new(), |mut text, (name, value)| {
        let shown = if name == "evidence" { digest_of(value) } else { field(value, constitution) };
        let _ = write!(text, "{:<10}   {name} = {}", "", unaligned(&shown));
        if name == "node" {
            text += &value.as_u64().and_then(|slot| node(slot, constitution)).unwrap_or_default();
        }
        if let Some(before) = before.get(name).filter(|before| *before != value) {
            let _ = write!(text, ", before: {}", unaligned(&field(before, constitution)));
        }
        text + "\n"
    })
}

/// The fields of the node that an action changes.
fn node_before(action: &Action, constitution: &Constitution) -> Value {
    let Action::ReplaceNode(change) = action else { return Value::Null };
    let node = constitution.nodes.get(&change.node);
    node.map_or(Value::Null, |node| serde_json::to_value(node).expect("a node has a JSON form"))
}

/// Escapes each space after another. On a terminal, a padded text could imitate the lines below it.
fn unaligned(text: &str) -> String {
    text.replace("  ", " \\u{20}")
}

/// The size and the digest of bytes in hexadecimal digits.
fn digest_of(value: &Value) -> String {
    let bytes: Blob<EVIDENCE_BYTES_MAX> = value.as_str().and_then(Blob::from_hex).unwrap_or_default();
    format!("{} bytes, SHA-256 {}", bytes.len(), sha256(&[&bytes]))
}

/// The name of the node in this slot, and its owner.
fn node(slot: u64, constitution: &Constitution) -> Option<String> {
    let node = constitution.nodes.get(&NodeId(slot))?;
    let owner = constitution.name_of(&node.owner).map_or_else(|| node.owner.to_hex(), |name| format!("{name:?}"));
    Some(format!(" ({:?} of {owner})", node.name.as_str()))
}

fn field(value: &Value, constitution: &Constitution) -> String {
    inline_with(value, &|text| string(text, constitution))
}

fn string(text: &str, constitution: &Constitution) -> String {
    if let Ok(certificate) = Certificate::from_pem(text) {
        let (id, digest) = (certificate.actor_id().to_hex(), sha256(&[certificate.der()]).to_hex());
        let name = certificate.common_name().map(|name| format!(", named {name:?}")).unwrap_or_default();
        return format!("certificate of key {id}, SHA-256 {digest}{name}");
    }
    if let Some(name) = ActorId::from_hex(text).and_then(|id| constitution.name_of(&id).map(str::to_owned)) {
        return format!("{text:?} ({name:?})");
    }
    let heir = ActorId::from_hex(text).and_then(|key| constitution.inherited_ids.get(&key));
    if let Some(name) = heir.and_then(|id| constitution.name_of(id)) {
        return format!("{text:?} (the key of {name:?})");
    }
    if text.chars().count() > CHARS_MAX {
        let start: String = text.chars().take(CHARS_MAX).collect();
        return format!("{start:?}... {} bytes, SHA-256 {}", text.len(), sha256(&[text.as_bytes()]).to_hex());
    }
    format!("{text:?}")
}

/// The maximum length of a text: adapter settings may have a megabyte.
const CHARS_MAX: usize = 600;

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use serde_json::json;
    use synod_crypto::ActorKey;
    use synod_crypto::x509::{Validity, actor_certificate};
    use synod_governance::bounded::Name;
    use synod_types::Time;

    use super::*;

    #[test]
    fn changes_of_a_node_show_what_it_had_before() {
        let mut constitution = Constitution::named(Name::new("net").unwrap());
        let node = json!({"name": "west", "owner": "aa".repeat(32), "public_key": "ab", "address": "west.example:7"});
        constitution.nodes.insert(NodeId(3), serde_json::from_value(node).unwrap());
        let action = json!({"action": "replace_node", "node": 3, "name": "west", "address": "east.example:7"});
        let text = fields(&serde_json::from_value(action).unwrap(), &[], &constitution);
        assert!(text.contains("address = \"east.example:7\", before: \"west.example:7\"\n"), "{text}");
        assert!(text.contains("name = \"west\"\n"), "{text}");
    }

    fn shown(value: &Value) -> String {
        let action: Action = serde_json::from_value(value.clone()).unwrap_or_else(|error| panic!("{value}: {error}"));
        fields(&action, &[], &Constitution::named(Name::new("net").unwrap()))
    }

    #[test]
    fn different_actions_have_different_summaries() {
        let certificate = || actor_certificate(&ActorKey::generate(), "Q", Validity::days(Time(0), 1)).to_pem();
        let (one, other) = (certificate(), certificate());
        let long = |end: &str| "x".repeat(2_000) + end;
        let member = |changed: Value| {
            let mut action = json!({"action": "add_member", "name": "Q", "certificate": one, "pins": {}});
            action.as_object_mut().unwrap().extend(changed.as_object().unwrap().clone());
            action
        };
        let settings = |text: String| json!({"action": "set_adapter", "name": "log", "settings": text});
        let actions = [
            member(json!({})),
            member(json!({"name": "R"})),
            member(json!({"certificate": other})),
            member(json!({"pins": {"organizational_unit": ["Governance"]}})),
            member(json!({"pins": {"organizational_unit": ["Governance, Treasury"]}})),
            member(json!({"pins": {"organizational_unit": ["Governance", "Treasury"]}})),
            settings(long("a")),
            settings(long("b")),
        ];
        assert!(shown(&settings("a   b".into())).ends_with("settings = \"a \\u{20} b\"\n"));
        let texts: HashSet<_> = actions.iter().map(shown).collect();
        assert_eq!(texts.len(), actions.len(), "{texts:#?}");
        assert!(texts.iter().all(|text| !text.contains("BEGIN CERTIFICATE")), "{texts:#?}");
    }
}
