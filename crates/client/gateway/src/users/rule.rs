//! Rules map the claims of a token to methods and accounts. A request needs one rule that allows all of it.

use std::borrow::Cow;
use std::collections::BTreeMap;

use alloy_primitives::Address;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use synod_describe::pasted_keys::PUBLISHED_IDS;
use synod_evm::Sender;
use synod_evm::jsonrpc::{Body, Request};
use synod_types::limits::REQUEST_CALLS_MAX;

use super::Refused;
use crate::rights::{MANAGING, VOTING, replacement};

/// What the users with certain claims may do.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rule {
    /// Names of claims, each with a value that it must have or list. A name that begins with a slash is a JSON pointer (RFC 6901).
    claims: BTreeMap<String, String>,
    /// Names of methods. One that ends with `*` is a prefix.
    methods: Vec<String>,
    /// The accounts whose transactions they may send.
    #[serde(default)]
    accounts: Vec<Accounts>,
    /// A claim that lists further accounts.
    accounts_claim: Option<String>,
    /// Whether they may use the organisation's rights as an auditor.
    #[serde(default)]
    audit: bool,
    /// Whether they may change and check the access rules of the contracts that the organisation manages.
    #[serde(default)]
    manage: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
enum Accounts {
    /// `*`.
    All,
    One(Address),
    /// One whose letter case is not its checksum (EIP-55).
    Doubtful(Address),
}

impl TryFrom<String> for Accounts {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text == "*" {
            return Ok(Self::All);
        }
        let address: Address = text.parse().map_err(|_| "expected an address, or \"*\"")?;
        let digits = &text[text.len() - 40..];
        let has_checksum = digits != digits.to_ascii_lowercase() && digits != digits.to_ascii_uppercase();
        let is_doubtful = has_checksum && !address.to_string().ends_with(digits);
        Ok(if is_doubtful { Self::Doubtful(address) } else { Self::One(address) })
    }
}

impl Rule {
    /// Checks that no part of the rule is such that it can never match.
    pub(super) fn check(&self) -> Result<(), String> {
        let is_name = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let is_method = |method: &str| !method.is_empty() && is_name(method.strip_suffix('*').unwrap_or(method));
        if let Some(method) = self.methods.iter().find(|method| !is_method(method)) {
            return Err(format!(
                "{method:?} is no method: write each name in quotes of its own, with * only at its end"
            ));
        }
        for method in &self.methods {
            if let Some(current) = replacement(method) {
                return Err(format!("{method} allows nothing: write {current}, which includes private messages"));
            }
        }
        if let Some((name, value)) = self.claims.iter().find(|(name, value)| lists_scopes(name) && value.contains(' '))
        {
            return Err(format!(
                "{name} = {value:?} is not one scope, so tokens need exactly this list: write a rule for each"
            ));
        }
        if let Some(Accounts::Doubtful(address)) = self.accounts.iter().find(|it| matches!(it, Accounts::Doubtful(_))) {
            return Err(format!("{address} is written with a wrong checksum (EIP-55): look for a typing error"));
        }
        let mut texts = self.claims.keys().chain(self.claims.values()).chain(&self.accounts_claim);
        texts.try_for_each(|text| check_text(text))
    }
}

/// Checks a text that tokens must contain exactly.
pub(super) fn check_text(text: &str) -> Result<(), String> {
    if text.is_empty() || text.trim() != text {
        return Err(format!("{text:?} is empty, or begins or ends with a space"));
    }
    Ok(())
}

/// A user with a valid token.
#[derive(Clone)]
pub(crate) struct User {
    /// The claim `sub`. Tokens without it count as one user.
    pub(crate) subject: String,
    /// The rules that apply, with the accounts from its claims.
    rules: Vec<Rule>,
    /// The end of each refusal: empty, or why further rules cannot apply.
    hint: String,
}

impl User {
    pub(super) fn new(rules: &[Rule], claims: &Value) -> Result<Self, Refused> {
        let applies =
            |rule: &&Rule| rule.claims.iter().all(|(name, value)| values(claims, name).iter().any(|own| own == value));
        let with_accounts = |rule: &Rule| {
            let listed = rule.accounts_claim.iter().flat_map(|name| values(claims, name));
            let own = listed.filter_map(|text| text.parse().ok().map(Accounts::One));
            Rule { accounts: rule.accounts.iter().copied().chain(own).collect(), ..rule.clone() }
        };
        let hint = overage_hint(rules, claims).unwrap_or_default();
        let rules: Vec<_> = rules.iter().filter(applies).map(with_accounts).collect();
        let subject = claims["sub"].as_str().unwrap_or_default().into();
        if rules.is_empty() {
            return Err(Refused::NoRule { subject, hint });
        }
        Ok(Self { subject, rules, hint })
    }

    /// Checks that the user may call `method`, for some account.
    pub(crate) fn check_method(&self, method: &str) -> Result<(), Refused> {
        let rules = self.rules_for(method, false)?;
        let is_named = rules.iter().flat_map(|rule| &rule.methods).any(|name| name == method);
        if VOTING.contains(&method) && !is_named {
            return Err(Refused::Forbidden(format!("{method} needs a rule that names it without *{}", self.hint)));
        }
        Ok(())
    }

    /// Checks all requests in a JSON-RPC body for `endpoint`.
    pub(crate) fn check(&self, endpoint: &str, body: &[u8]) -> Result<(), Refused> {
        let malformed =
            || Refused::Forbidden(format!("the body is not JSON-RPC with at most {REQUEST_CALLS_MAX} requests"));
        let body = Body::parse(body).map_err(|_| malformed())?;
        body.items.into_iter().try_for_each(|item| match Request::parse(item) {
            Ok(Request { method, params, .. }) => self.check_call(&method, params, endpoint.ends_with("/audit")),
            Err(_) => Err(malformed()),
        })
    }

    fn check_call(&self, method: &str, params: Option<&RawValue>, is_audit: bool) -> Result<(), Refused> {
        // Client packages call it before they send an ID, so rules from before this method would refuse those requests.
        if method == PUBLISHED_IDS {
            return Ok(());
        }
        let rules = self.rules_for(method, is_audit)?;
        if MANAGING.contains(&method) && !rules.iter().any(|rule| rule.manage) {
            return Err(Refused::Forbidden(format!("{method} needs a rule with manage = true{}", self.hint)));
        }
        let allows = |accounts| rules.iter().any(|rule| rule.accounts.contains(&accounts));
        if allows(Accounts::All) {
            return Ok(());
        }
        match synod_evm::sender(method, params.map(RawValue::get)) {
            Sender::Account(sender) if !allows(Accounts::One(sender)) && !allows(Accounts::Doubtful(sender)) => {
                Err(Refused::Forbidden(format!("this user may not send transactions of {sender}{}", self.hint)))
            }
            Sender::Invalid => Err(Refused::Forbidden("the transaction or its signature is not valid".into())),
            Sender::Account(_) | Sender::NoTransaction => Ok(()),
        }
    }

    /// The rules that allow `method`: at least one.
    fn rules_for(&self, method: &str, is_audit: bool) -> Result<Vec<&Rule>, Refused> {
        let matches =
            |name: &String| name.strip_suffix('*').map_or(name == method, |prefix| method.starts_with(prefix));
        let allows = |rule: &&Rule| (rule.audit || !is_audit) && rule.methods.iter().any(matches);
        let rules: Vec<_> = self.rules.iter().filter(allows).collect();
        let role = if is_audit { " as an auditor" } else { "" };
        if rules.is_empty() {
            Err(Refused::Forbidden(format!("this user may not call {method:.64}{role}{}", self.hint)))
        } else {
            Ok(rules)
        }
    }
}

/// The values of a claim, as texts.
fn values<'c>(claims: &'c Value, name: &str) -> Vec<Cow<'c, str>> {
    let text = |value: &'c Value| match value {
        Value::String(text) => Some(Cow::Borrowed(text.as_str())),
        Value::Bool(_) | Value::Number(_) => Some(Cow::Owned(value.to_string())),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    match if name.starts_with('/') { claims.pointer(name) } else { claims.get(name) } {
        Some(Value::String(words)) if lists_scopes(name) && words.contains(' ') => {
            words.split(' ').chain([words.as_str()]).map(Cow::Borrowed).collect()
        }
        Some(Value::Array(all)) => all.iter().filter_map(text).collect(),
        other => other.and_then(text).into_iter().collect(),
    }
}

/// Whether a claim separates its values with spaces: `scope` (RFC 8693, section 4.2), or `scp` of Entra ID.
fn lists_scopes(name: &str) -> bool {
    matches!(name.trim_start_matches('/'), "scope" | "scp")
}

/// Names a claim that a rule needs, if the token only refers to it (OpenID Connect Core 1.0, section 5.6.2).
fn overage_hint(rules: &[Rule], claims: &Value) -> Option<String> {
    let needed = rules.iter().flat_map(|rule| rule.claims.keys().chain(&rule.accounts_claim));
    let is_omitted = |name: &&str| {
        claims["_claim_names"].get(*name).is_some() || (*name == "groups" && claims.get("hasgroups").is_some())
    };
    let name = needed.map(|name| name.trim_start_matches('/')).find(is_omitted)?;
    Some(format!(
        "; the token omits the claim {name:?}, as Entra ID does for users with more than 200 groups: let the rules use \"roles\", \
         or let the provider list only the groups that are assigned to this application"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::Settings;
    use super::*;
    use crate::ethereum::test_transactions::{SENDER, signed};

    const RULES: &str = r#"
        issuer = ""
        audience = ""
        rule = [
            { claims = { groups = "readers" }, methods = ["eth_get*"], accounts = ["*"] },
            { claims = { groups = "traders", scope = "send" }, methods = ["eth_*"], accounts_claim = "accounts" },
            { claims = { "/realm/roles" = "auditors" }, methods = ["eth_getLogs"], audit = true },
        ]"#;

    fn allows(claims: &Value, endpoint: &str, body: &str) -> bool {
        let settings: Settings = toml::from_str(RULES).unwrap();
        User::new(&settings.rules, claims).and_then(|user| user.check(endpoint, body.as_bytes())).is_ok()
    }

    fn call(method: &str) -> String {
        format!(r#"{{"id":1,"method":"{method}","params":["{}"]}}"#, signed(0, 0, 0))
    }

    #[test]
    fn a_rule_needs_all_its_claims() {
        for (claims, expected) in [
            (json!({"groups": ["x", "traders"], "scope": "openid send"}), true),
            (json!({"groups": "traders", "scope": "send"}), true),
            (json!({"groups": "traders"}), false),
            (json!({"groups": "former traders", "scope": "send"}), false),
            (json!({"groups": {"traders": "traders"}, "scope": "send"}), false),
        ] {
            assert_eq!(allows(&claims, "main", &call("eth_call")), expected, "{claims}");
        }
    }

    #[test]
    fn claims_are_read_in_the_forms_of_providers() {
        for (name, claims, expected) in [
            (
                "scp",
                json!({"scp": "Ledger.Read Ledger.Write"}),
                vec!["Ledger.Read", "Ledger.Write", "Ledger.Read Ledger.Write"],
            ),
            ("/scp", json!({"scp": "a b"}), vec!["a", "b", "a b"]),
            ("scp", json!({"scp": ["a", "b"]}), vec!["a", "b"]),
            ("roles", json!({"roles": "a b"}), vec!["a b"]),
            ("email_verified", json!({"email_verified": true}), vec!["true"]),
            ("groups", json!({"groups": [7, null]}), vec!["7"]),
        ] {
            assert_eq!(values(&claims, name), expected, "{claims}");
        }
    }

    #[test]
    fn omitted_groups_are_named_as_the_cause() {
        let settings: Settings = toml::from_str(RULES).unwrap();
        for (claims, is_named) in [
            (json!({"_claim_names": {"groups": "src1"}}), true),
            (json!({"hasgroups": true}), true),
            (json!({"hasgroups": true, "realm": {"roles": "auditors"}}), true),
            (json!({"_claim_names": {"address": "src1"}}), false),
        ] {
            let refused =
                User::new(&settings.rules, &claims).and_then(|user| user.check_method("eth_call")).unwrap_err();
            assert_eq!(refused.to_string().contains(r#"omits the claim "groups""#), is_named, "{refused}");
        }
    }

    #[test]
    fn one_rule_must_allow_the_method_and_the_account() {
        let trader = |accounts: Value| json!({"groups": ["readers", "traders"], "scope": "send", "accounts": accounts});
        for method in ["eth_sendRawTransaction", "eth_sendRawTransactionSync", r"eth_\u0073endRawTransaction"] {
            assert!(allows(&trader(json!([SENDER])), "main", &call(method)));
            assert!(!allows(&trader(json!([Address::ZERO, "*"])), "main", &call(method)));
        }
    }

    #[test]
    fn managing_contracts_needs_a_rule_of_its_own() {
        let rules = r#"
            issuer = ""
            audience = ""
            rule = [
                { claims = { groups = "managers" }, methods = ["access_*"], manage = true },
                { claims = { groups = "traders" }, methods = ["*"], accounts = ["*"] },
                { claims = { groups = "senders" }, methods = ["eth_*"], manage = true },
            ]"#;
        let settings: Settings = toml::from_str(rules).unwrap();
        let check = |claims: &Value, method: &str| {
            let body = format!(r#"{{"id":1,"method":"{method}","params":["{SENDER}","none"]}}"#);
            User::new(&settings.rules, claims).unwrap().check("main", body.as_bytes())
        };
        let manager = json!({"groups": "managers"});
        // One rule must have both the method and the right.
        let trader = json!({"groups": ["traders", "senders"]});
        for method in ["access_setRules", "access_setManager", "access_checkRules", r"access_\u0073etRules"] {
            assert!(check(&manager, method).is_ok(), "{method}");
            let refused = check(&trader, method).unwrap_err().to_string();
            assert!(refused.contains("needs a rule with manage = true"), "{refused}");
        }
        for method in ["access_getRules", "access_prepareRules"] {
            assert!(check(&trader, method).is_ok(), "{method}");
        }
    }

    #[test]
    fn no_wildcard_allows_a_vote() {
        let rules = r#"
            issuer = ""
            audience = ""
            rule = [{ claims = {}, methods = ["*"] }, { claims = { groups = "board" }, methods = ["api_vote"] }]"#;
        let settings: Settings = toml::from_str(rules).unwrap();
        for (group, method, expected) in [
            ("staff", "api_put_log_message", true),
            ("staff", "api_vote", false),
            ("board", "api_vote", true),
            ("board", "api_propose", false),
        ] {
            let user = User::new(&settings.rules, &json!({"groups": group})).unwrap();
            assert_eq!(user.check_method(method).is_ok(), expected, "{group}: {method}");
        }
    }

    #[test]
    fn auditing_needs_a_rule_of_its_own() {
        assert!(!allows(&json!({"groups": "readers"}), "main/audit", &call("eth_getLogs")));
        assert!(allows(&json!({"realm": {"roles": ["auditors"]}}), "main/audit", &call("eth_getLogs")));
    }

    #[test]
    fn every_request_of_a_body_is_checked() {
        let (reader, read) = (json!({"groups": "readers"}), call("eth_getLogs"));
        assert!(allows(&reader, "main", &format!("[{read},{read}]")));
        for body in [
            format!("[{read},{}]", call("eth_call")),
            format!(r#"[{read},{{"method":"eth_call"}}]"#),
            format!(r#"[{read},[1,"eth_call",[]]]"#),
            r#"{"id":1,"method":"eth_getLogs","method":"eth_call"}"#.into(),
            format!("{read}{read}"),
            "[]".into(),
        ] {
            assert!(!allows(&reader, "main", &body), "{body}");
        }
    }
}
