//! Finds the actors and accounts that a document names: actions, standing rules, settings of adapters, and access rules.

use serde::Serialize;
use serde_json::Value;
use synod_client::governance::{Governance, GovernanceError, Refusal};
use synod_crypto::Certificate;
use synod_governance::view::ReasonView;
use synod_governance::{Action, ActionKind, StandingRule};
use synod_types::ActorId;

use super::forms::looks_like_key_in_prose;
use super::{NO_SUCH_ACTOR, NO_SUCH_ACTOR_HINT, PublishedIds, looks_like_key};

/// The IDs that documents name as actors.
#[derive(Debug, Default)]
pub struct NamedIds(pub Vec<ActorId>);

/// A value in place of an actor or an account is no ID, and looks like a private key.
#[derive(Debug, PartialEq, Eq)]
pub struct LooksLikeKey;

impl LooksLikeKey {
    /// The message for users.
    pub const MESSAGE: &str = "a value in place of an actor or an account looks like a private key, so it was not sent";
}

impl NamedIds {
    /// Adds all texts in `value`, which should be actors or accounts.
    ///
    /// # Errors
    /// If one is no ID, and looks like a private key.
    pub fn add(&mut self, value: &Value) -> Result<(), LooksLikeKey> {
        match value {
            Value::String(text) => self.add_text(text),
            Value::Array(items) => items.iter().try_for_each(|item| self.add(item)),
            Value::Object(fields) => fields.iter().try_for_each(|(name, field)| {
                if name == "accept" && field.is_object() { check_reasons(field) } else { self.add(field) }
            }),
            Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
        }
    }

    /// Adds the actors in the settings of a built-in adapter. The same fields of other adapters may hold digests.
    ///
    /// # Errors
    /// If an actor or an account is no ID, and looks like a private key.
    pub fn add_settings(&mut self, adapter: &str, settings: &[u8]) -> Result<(), LooksLikeKey> {
        if !ADAPTERS.contains(&adapter) {
            return Ok(());
        }
        match serde_json::from_slice(settings) {
            Ok(settings) => self.add_fields(&settings, SETTINGS_FIELDS),
            // A key without quotes makes the settings invalid.
            Err(_) if looks_like_key(&String::from_utf8_lossy(settings)) => Err(LooksLikeKey),
            Err(_) => Ok(()),
        }
    }

    fn add_action(&mut self, action: &Action) -> Result<(), LooksLikeKey> {
        if let Action::SetAdapter(adapter) = action {
            return self.add_settings(adapter.name.as_str(), &adapter.settings);
        }
        // Their `id` is not that of an actor.
        if matches!(action.kind(), ActionKind::ApproveFirmware | ActionKind::RemoveFirmware | ActionKind::SetChips) {
            return Ok(());
        }
        self.add_fields(&to_json(action), GOVERNANCE_FIELDS)
    }

    /// Adds the values of the fields with these `names`, at any depth.
    fn add_fields(&mut self, value: &Value, names: &[&str]) -> Result<(), LooksLikeKey> {
        for item in value.as_array().into_iter().flatten() {
            self.add_fields(item, names)?;
        }
        for (name, field) in value.as_object().into_iter().flatten() {
            if KEYED_FIELDS.contains(&name.as_str()) {
                field.as_object().into_iter().flatten().try_for_each(|(key, _)| self.add_text(key))?;
            }
            if names.contains(&name.as_str()) {
                self.add(field)?;
            } else {
                self.add_fields(field, names)?;
            }
        }
        Ok(())
    }

    fn add_text(&mut self, text: &str) -> Result<(), LooksLikeKey> {
        match ActorId::from_hex(text) {
            Some(id) => self.0.push(id),
            None if looks_like_key(text) => return Err(LooksLikeKey),
            None => {}
        }
        Ok(())
    }
}

/// Checks a reason under `accept`, which is published with the access rules.
///
/// # Errors
/// If it contains a private key. A mnemonic passes, because it cannot be told from a sentence.
pub fn check_reason(reason: &str) -> Result<(), LooksLikeKey> {
    if looks_like_key_in_prose(reason) { Err(LooksLikeKey) } else { Ok(()) }
}

/// Checks the names and texts in `value`. Their JSON would not do, because the escape of a line break joins the next word.
fn check_reasons(value: &Value) -> Result<(), LooksLikeKey> {
    match value {
        Value::String(text) => check_reason(text),
        Value::Array(items) => items.iter().try_for_each(check_reasons),
        Value::Object(fields) => {
            fields.keys().try_for_each(|name| check_reason(name))?;
            fields.values().try_for_each(check_reasons)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
    }
}

/// Checks that each actor in `actions` is published, or has its certificate in one of them.
///
/// # Errors
/// The refusal that a node would send, without the value. Also if no node responds.
pub async fn check_actions(
    published: &PublishedIds,
    governance: &Governance,
    actions: &[Action],
) -> Result<(), GovernanceError> {
    let new_actors: Vec<ActorId> = actions.iter().filter_map(certified_id).collect();
    for (place, action) in actions.iter().enumerate() {
        let mut named = NamedIds::default();
        named.add_action(action).map_err(|LooksLikeKey| refusal(Some(place), LooksLikeKey::MESSAGE))?;
        named.0.retain(|id| !new_actors.contains(id));
        if !published.contain(governance, &named.0).await? {
            return Err(refusal(Some(place), NO_SUCH_ACTOR));
        }
    }
    Ok(())
}

/// Checks that each actor in `rule` is published.
///
/// # Errors
/// Like [`check_actions`].
pub async fn check_rule(
    published: &PublishedIds,
    governance: &Governance,
    rule: &StandingRule,
) -> Result<(), GovernanceError> {
    let mut named = NamedIds::default();
    named.add_fields(&to_json(rule), GOVERNANCE_FIELDS).map_err(|LooksLikeKey| refusal(None, LooksLikeKey::MESSAGE))?;
    if !published.contain(governance, &named.0).await? {
        return Err(refusal(None, NO_SUCH_ACTOR));
    }
    Ok(())
}

/// The ID of the key in the action's certificate.
fn certified_id(action: &Action) -> Option<ActorId> {
    let fields = to_json(action);
    let certificate = Certificate::from_pem(fields["certificate"].as_str()?).ok()?;
    Some(certificate.actor_id())
}

fn to_json(value: &impl Serialize) -> Value {
    serde_json::to_value(value).expect("actions and rules have a JSON form")
}

/// It has the status and the codes with which nodes refuse an unknown actor.
fn refusal(action: Option<usize>, message: &str) -> GovernanceError {
    let reason =
        ReasonView { action, code: "NoSuchActor".into(), message: message.into(), hint: NO_SUCH_ACTOR_HINT.into() };
    GovernanceError::Refused(Refusal {
        status: 422,
        code: "Actions".into(),
        message: "the request names an unknown actor".into(),
        hint: Some(NO_SUCH_ACTOR_HINT.into()),
        reasons: vec![reason],
    })
}

/// The fields of actions and standing rules that hold actors or accounts. The client packages have the same lists.
const GOVERNANCE_FIELDS: &[&str] = &["actors", "id", "owner", "predecessor", "proposer_is", "required", "to"];

/// The adapters whose settings name actors or accounts.
const ADAPTERS: &[&str] = &["bitcoin", "corda", "evm", "sawtooth"];

/// The fields of their settings that do so.
const SETTINGS_FIELDS: &[&str] = &[
    "actors",
    "address",
    "auditors",
    "contracts",
    "deployers",
    "events",
    "executors",
    "functions",
    "manager",
    "parties",
    "readers",
];

/// The fields of settings whose keys are actors or accounts.
const KEYED_FIELDS: &[&str] = &["alloc", "contracts", "regulators"];

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn named(adapter: &str, settings: &Value) -> Result<Vec<ActorId>, LooksLikeKey> {
        let mut named = NamedIds::default();
        named.add_settings(adapter, settings.to_string().as_bytes())?;
        Ok(named.0)
    }

    /// Settings with `text` in each place of an actor or an account.
    fn places(text: &str) -> Vec<Value> {
        let access = |access: Value| json!({"instances": [{"access": access}]});
        vec![
            json!({"auditors": [text]}),
            json!({"parties": {"key": text}}),
            json!({"instances": [{"alloc": {text: {}}}]}),
            access(json!({"deployers": [text]})),
            access(json!({"regulators": {text: {}}})),
            access(json!({"contracts": {text: {}}})),
            access(json!({"contracts": {"0x01": {"manager": text}}})),
            access(json!({"code": {"0x01": {"functions": {"f(address a)": {"only": {"a": [text]}}}}}})),
        ]
    }

    #[test]
    fn each_place_in_the_settings_is_found() {
        let id = ActorId([7; 32]);
        for settings in places(&id.to_hex()) {
            assert_eq!(named("evm", &settings), Ok(vec![id]), "{settings}");
            assert_eq!(named("auction", &settings), Ok(vec![]), "{settings}");
        }
        for settings in places(&format!("0x{id}")) {
            assert_eq!(named("evm", &settings), Err(LooksLikeKey), "{settings}");
        }
    }

    #[test]
    fn a_reason_may_be_long_but_contains_no_key() {
        let add = |reason: &str| NamedIds::default().add(&json!({"accept": {"f()": reason}}));
        assert_eq!(add("every holder can see this price when they buy shares from the vault"), Ok(()));
        assert_eq!(add(&"ab".repeat(32)), Err(LooksLikeKey));
        assert_eq!(add("-----BEGIN PRIVATE KEY-----"), Err(LooksLikeKey));
        // In JSON, the escape of the line break would join the key.
        assert_eq!(add(&format!("approved\nK{}", "w".repeat(51))), Err(LooksLikeKey));
        assert_eq!(NamedIds::default().add(&json!({"accept": [format!("0x{}", "ab".repeat(32))]})), Err(LooksLikeKey));
        assert_eq!(add(&format!("approved by 0x{}", "ab".repeat(32))), Err(LooksLikeKey));
    }

    #[test]
    fn storage_and_code_hashes_are_no_actors() {
        let word = format!("0x{}", "07".repeat(32));
        let alloc = json!({"0x01": {"code": word, "storage": {&word: word}}});
        let settings = json!({"instances": [{"alloc": alloc, "access": {"code": {&word: {"preset": "safe"}}}}]});
        assert_eq!(named("evm", &settings), Ok(vec![]));
    }
}
