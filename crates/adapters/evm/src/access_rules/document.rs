//! Access rules as people write them, and their compilation to a table.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::presets;
use super::revision::Revision;
use super::signature::{Parameter, Signature};
use super::table::{
    Limit, PLACES_MAX, PRINCIPALS_MAX, Place, Principal, Readers, Rule, Subject, Table, TableForCreated,
};
use crate::formats::json_keys::{distinct, not_null};

/// Who may call the functions of a contract, and who may read its events. What is not listed is only for the readers.
///
/// ```
/// use synod_evm::access_rules::Rules;
///
/// let rules: Rules = serde_json::from_str(r#"{"functions": {"balanceOf(address owner)": ["holder"]}}"#)?;
/// let error = rules.expanded().unwrap_err();
/// assert_eq!(error.entry.as_deref(), Some("balanceOf(address owner)"));
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rules {
    /// One of [`PRESETS`](super::PRESETS). An entry below replaces the preset's entry for the same function or event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    /// The addresses of accounts, and the IDs of actors, that may call and read everything.
    #[serde(default)]
    pub readers: Vec<String>,
    /// Entries by signature. `receive` stands for calls without input.
    #[serde(default, deserialize_with = "distinct")]
    pub functions: BTreeMap<String, Entry>,
    /// Entries by signature, in which `indexed` marks the topics.
    #[serde(default, deserialize_with = "distinct")]
    pub events: BTreeMap<String, Entry>,
    /// The functions and events whose findings `synod contract check` only lists, each with the manager's reason. It needs revision 4,
    /// and changes no decision of the nodes.
    #[serde(default, deserialize_with = "distinct", skip_serializing_if = "BTreeMap::is_empty")]
    pub accept: BTreeMap<String, String>,
    /// What the contracts are that this one creates. Without it, they start like any other. It needs revision 5.
    #[serde(default, deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    pub created: Option<Created>,
}

/// What a factory decides for the contracts that it creates from then on, except for wallets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", expecting = "expected \"public\", or rules")]
pub enum Created {
    /// They have no rules.
    Public,
    /// Those that no organisation manages also admit these callers and readers. They take every transaction, whatever the rules say.
    #[serde(untagged)]
    Rules(Box<Rules>),
}

/// The keys of [`Rules`] under revision 3. The error for an unknown key lists them, and [its text must not change](RulesError).
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RulesOfRevision3 {
    #[serde(default)]
    preset: Option<String>,
    #[serde(default)]
    readers: Vec<String>,
    #[serde(default, deserialize_with = "distinct")]
    functions: BTreeMap<String, Entry>,
    #[serde(default, deserialize_with = "distinct")]
    events: BTreeMap<String, Entry>,
}

/// Who may call one function or read one event: [`EVERYONE`], [`TRANSACTION_SENDER`], names of parameters, addresses, and IDs of actors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "expected a list, or `allow` with a list and `only` with lists by parameter"
)]
pub enum Entry {
    /// The callers or readers.
    Allow(Vec<String>),
    /// A function with limits for its arguments.
    Limited {
        /// The callers.
        allow: Vec<String>,
        /// The permitted addresses, by the name of their parameter.
        #[serde(deserialize_with = "distinct")]
        only: BTreeMap<String, Vec<String>>,
    },
}

/// Why rules are refused. Under revision 3, ledgers record this text and co-signers compare it, so it must not change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}{reason}", .entry.as_ref().map(|entry| format!("{entry:.200}: ")).unwrap_or_default())]
pub struct RulesError {
    /// The signature of the faulty entry, or `preset` or `readers`.
    pub entry: Option<String>,
    /// What is wrong.
    pub reason: String,
}

/// In an entry, admits every caller or reader.
pub const EVERYONE: &str = "everyone";

/// In the entry of an event, admits the sender and the submitter of its transaction. With the space, no parameter can have this name.
pub const TRANSACTION_SENDER: &str = "transaction sender";

/// In place of rules, this JSON string makes a contract public, and also the contracts that it creates from then on.
pub const PUBLIC_FACTORY: &str = "public factory";

/// The longest access rules of a contract as JSON, in bytes: ten times the largest preset.
pub const RULES_BYTES_MAX: usize = 32 << 10;

/// The most functions and events in the access rules of a contract. Each is a record of the state.
const ENTRIES_MAX: usize = 256;

/// The key of calls without input.
const RECEIVE: &str = "receive";

/// An entry with its canonical signature, and its rule.
struct Compiled {
    signature: String,
    entry: Entry,
    rule: Rule,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Section {
    Functions,
    Events,
}

impl Rules {
    /// The same rules in canonical form, with the entries of their preset.
    ///
    /// # Errors
    /// The first entry that is invalid.
    pub fn expanded(&self) -> Result<Self, RulesError> {
        self.expand(Revision::Fifth).map(|(rules, ..)| rules)
    }

    /// Reads rules from JSON, in the latest revision.
    pub(crate) fn from_json(json: &str) -> Result<Self, RulesError> {
        Self::from_json_in(json, Revision::Fifth)
    }

    /// Reads rules from JSON, as the nodes do under `revision`.
    pub(crate) fn from_json_in(json: &str, revision: Revision) -> Result<Self, RulesError> {
        if json.len() > RULES_BYTES_MAX {
            return Err(RulesError { entry: None, reason: format!("rules have at most {RULES_BYTES_MAX} bytes") });
        }
        // serde also reads a struct from a list, and `[]` would then close the whole contract.
        if !json.trim_ascii_start().starts_with('{') {
            return Err(RulesError { entry: None, reason: "rules are a JSON object".into() });
        }
        let parsed = match revision {
            Revision::Third => serde_json::from_str::<RulesOfRevision3>(json).map(Self::from),
            Revision::Fourth | Revision::Fifth => serde_json::from_str(json),
        };
        parsed.map_err(|error| RulesError { entry: None, reason: format!("{:.300}", error.to_string()) })
    }

    /// The rules that consist of the preset `name`.
    pub(crate) fn of_preset(name: &str) -> Self {
        Self { preset: Some(name.into()), ..Self::default() }
    }

    /// The rules of a contract that only `reader` may use.
    ///
    /// A proxy asks its new implementation or its beacon before a tool could give them rules. So revision 4 leaves these two getters open.
    pub(crate) fn closed(reader: Principal, revision: Revision) -> Self {
        let open: &[&str] = match revision {
            Revision::Third => &[],
            Revision::Fourth | Revision::Fifth => &["proxiableUUID()", "implementation()"],
        };
        let functions = open.iter().map(|function| ((*function).to_owned(), Entry::Allow(vec![EVERYONE.into()])));
        Self { readers: vec![reader.to_string()], functions: functions.collect(), ..Self::default() }
    }

    /// The table of these rules, with the preset of the latest revision. What the ledger records needs [`Self::compile_in`].
    pub(crate) fn compile(&self) -> Result<Table, RulesError> {
        self.compile_in(Revision::Fifth)
    }

    /// The table of these rules under `revision`.
    pub(crate) fn compile_in(&self, revision: Revision) -> Result<Table, RulesError> {
        let (expanded, readers, rules) = self.expand(revision)?;
        let created = match &expanded.created {
            None => None,
            Some(Created::Public) => Some(TableForCreated::Public),
            Some(Created::Rules(rules)) => Some(TableForCreated::Table(Box::new(rules.compile_in(revision)?))),
        };
        let document = serde_json::to_string(&expanded).expect("maps with text as keys are JSON");
        Ok(Table { document, readers, rules, created })
    }

    /// The signature and the subject of each entry that is not taken from the preset.
    pub(crate) fn own_subjects(&self) -> Result<Vec<(&str, Subject)>, RulesError> {
        let subject = |(section, key, entry)| Ok((key, compile_entry(section, key, entry).map_err(at(key))?.0));
        self.entries().map(subject).collect()
    }

    /// The subjects that [`Self::accept`] names, each with its reason. A signature does not say whether it is that of a function or of
    /// an event, unless it has `indexed`. So a key can name both.
    pub(crate) fn accepted_subjects(&self) -> Result<Vec<(Subject, &str)>, RulesError> {
        if self.accept.len() > ENTRIES_MAX {
            return Err(too_many_entries());
        }
        let mut accepted = Vec::new();
        for (key, reason) in &self.accept {
            if reason.trim_ascii().is_empty() {
                return Err(at(key)("`accept` needs the reason why its finding does no harm".into()));
            }
            if key == RECEIVE {
                accepted.push((Subject::Receive, reason.as_str()));
                continue;
            }
            let signature = Signature::parse(key).map_err(|error| at(key)(error.to_string()))?;
            let sections = [Section::Functions, Section::Events];
            let subjects = sections.map(|section| subject_of(section, &signature));
            if let [Err(_), Err(cause)] = subjects {
                return Err(at(key)(cause));
            }
            accepted.extend(subjects.into_iter().flatten().map(|subject| (subject, reason.as_str())));
        }
        Ok(accepted)
    }

    fn expand(&self, revision: Revision) -> Result<(Self, Readers, BTreeMap<Subject, Rule>), RulesError> {
        let mut compiled = match &self.preset {
            Some(name) => {
                let json = presets::named(name, revision).map_err(at("preset"))?;
                let preset: Self = serde_json::from_str(json).expect("a test reads each preset");
                preset.compile_entries()?
            }
            None => BTreeMap::new(),
        };
        compiled.extend(self.compile_entries()?);
        if compiled.len() > ENTRIES_MAX {
            return Err(too_many_entries());
        }
        let principals = parse_principals(&self.readers).map_err(at("readers"))?;
        let readers = principals.iter().map(Principal::to_string).collect();
        self.accepted_subjects()?;
        let created = self.created.as_ref().map(|created| created.expand(revision)).transpose()?;
        let mut expanded =
            Self { preset: self.preset.clone(), readers, accept: self.accept.clone(), created, ..Self::default() };
        let mut rules = BTreeMap::new();
        for (subject, Compiled { signature, entry, rule }) in compiled {
            match subject {
                Subject::Receive | Subject::Function(_) => expanded.functions.insert(signature, entry),
                Subject::Event(..) => expanded.events.insert(signature, entry),
            };
            rules.insert(subject, rule);
        }
        Ok((expanded, Readers { principals }, rules))
    }

    fn compile_entries(&self) -> Result<BTreeMap<Subject, Compiled>, RulesError> {
        if self.functions.len() + self.events.len() > ENTRIES_MAX {
            return Err(too_many_entries());
        }
        let mut all = BTreeMap::new();
        for (section, key, entry) in self.entries() {
            let (subject, compiled) = compile_entry(section, key, entry).map_err(at(key))?;
            if let Some(other) = all.insert(subject, compiled) {
                return Err(at(key)(format!("another entry has the same selector or topics: {}", other.signature)));
            }
        }
        Ok(all)
    }

    fn entries(&self) -> impl Iterator<Item = (Section, &str, &Entry)> {
        let functions = self.functions.iter().map(|(key, entry)| (Section::Functions, key.as_str(), entry));
        functions.chain(self.events.iter().map(|(key, entry)| (Section::Events, key.as_str(), entry)))
    }
}

impl From<RulesOfRevision3> for Rules {
    fn from(RulesOfRevision3 { preset, readers, functions, events }: RulesOfRevision3) -> Self {
        Self { preset, readers, functions, events, accept: BTreeMap::new(), created: None }
    }
}

impl Created {
    fn expand(&self, revision: Revision) -> Result<Self, RulesError> {
        if revision < Revision::Fifth {
            return Err(at("created")(r#"this key needs "revision": 5"#.into()));
        }
        match self {
            Self::Public => Ok(Self::Public),
            Self::Rules(rules) if rules.created.is_some() => {
                Err(at("created")("these rules cannot have the key `created` themselves".into()))
            }
            Self::Rules(rules) => Ok(Self::Rules(Box::new(rules.expand(revision)?.0))),
        }
    }
}

impl Entry {
    /// The callers or readers.
    pub fn allowed(&self) -> &[String] {
        match self {
            Self::Allow(allow) | Self::Limited { allow, .. } => allow,
        }
    }

    /// The limited parameters, each with its permitted addresses.
    pub fn limits(&self) -> impl Iterator<Item = (&String, &Vec<String>)> {
        let only = match self {
            Self::Allow(_) => None,
            Self::Limited { only, .. } => Some(only),
        };
        only.into_iter().flatten()
    }
}

fn compile_entry(section: Section, key: &str, entry: &Entry) -> Result<(Subject, Compiled), String> {
    let (subject, signature, parameters) = if section == Section::Functions && key == RECEIVE {
        (Subject::Receive, key.to_owned(), Vec::new())
    } else {
        let signature = Signature::parse(key).map_err(|error| error.to_string())?;
        (subject_of(section, &signature)?, signature.to_string(), signature.parameters)
    };
    if parameters.iter().any(|parameter| parameter.name.as_deref() == Some(EVERYONE)) {
        return Err(format!("give the parameter {EVERYONE} another name"));
    }
    let mut rule = Rule::default();
    for word in entry.allowed() {
        match word.as_str() {
            EVERYONE => rule.admits_everyone = true,
            TRANSACTION_SENDER if section == Section::Events => rule.admits_sender = true,
            TRANSACTION_SENDER => return Err(format!("\"{TRANSACTION_SENDER}\" is only for events")),
            text if text.starts_with("0x") || text.len() == 64 => rule.principals.push(Principal::parse(text)?),
            name => rule.parties.push(place_of(&parameters, name)?),
        }
    }
    for (name, addresses) in entry.limits() {
        if section == Section::Events {
            return Err("`only` limits the arguments of functions, and has no meaning for an event".into());
        }
        let accounts = parse_principals(addresses)?;
        if let Some(actor) = accounts.iter().find(|listed| listed.account().is_none()) {
            return Err(format!("`only` lists addresses, but {:.8}… is an actor", actor.to_string()));
        }
        rule.limits.push(Limit { place: place_of(&parameters, name)?, accounts });
    }
    if rule.parties.len() > PLACES_MAX || rule.limits.len() > PLACES_MAX {
        return Err(format!("an entry admits at most {PLACES_MAX} parameters, and limits at most {PLACES_MAX}"));
    }
    check_list_size(rule.principals.len())?;
    Ok((subject, Compiled { signature, entry: entry.clone(), rule }))
}

fn subject_of(section: Section, signature: &Signature) -> Result<Subject, String> {
    let hash = signature.hash().0;
    let indexed = signature.parameters.iter().filter(|parameter| parameter.is_indexed).count();
    match (section, indexed) {
        (Section::Functions, 0) => Ok(Subject::Function([hash[0], hash[1], hash[2], hash[3]])),
        (Section::Functions, _) => Err("only events have indexed parameters; move the entry to `events`".into()),
        (Section::Events, 0..=3) => Ok(Subject::Event(hash, 1 + indexed as u8)),
        (Section::Events, _) => Err("an event has at most three indexed parameters".into()),
    }
}

/// Where the encoding has the parameter `name`, which must be an address.
fn place_of(parameters: &[Parameter], name: &str) -> Result<Place, String> {
    let Some(position) = parameters.iter().position(|parameter| parameter.name.as_deref() == Some(name)) else {
        return Err(format!(
            "no parameter is named \"{name:.80}\"; name one in the signature, or write \"{EVERYONE}\", an address or the ID of an actor"
        ));
    };
    let parameter = &parameters[position];
    if parameter.kind != "address" {
        return Err(format!("the parameter {name} has the type {}, but a rule needs an address", parameter.kind));
    }
    let earlier = parameters[..position].iter().filter(|earlier| earlier.is_indexed == parameter.is_indexed);
    if parameter.is_indexed {
        Ok(Place::Topic(1 + earlier.count() as u8))
    } else {
        Ok(Place::Word(earlier.map(|earlier| earlier.head_words).sum()))
    }
}

fn parse_principals(texts: &[String]) -> Result<Vec<Principal>, String> {
    check_list_size(texts.len())?;
    let mut principals = Vec::new();
    for text in texts {
        let principal = Principal::parse(text)?;
        if !principals.contains(&principal) {
            principals.push(principal);
        }
    }
    Ok(principals)
}

fn check_list_size(size: usize) -> Result<(), String> {
    if size > PRINCIPALS_MAX {
        return Err(format!("a list has at most {PRINCIPALS_MAX} accounts and actors"));
    }
    Ok(())
}

fn too_many_entries() -> RulesError {
    RulesError { entry: None, reason: format!("rules have at most {ENTRIES_MAX} functions and events") }
}

fn at(entry: &str) -> impl Fn(String) -> RulesError {
    move |reason| RulesError { entry: Some(entry.to_owned()), reason }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn compile(rules: &Value) -> Result<Table, RulesError> {
        Rules::from_json(&rules.to_string())?.compile()
    }

    #[test]
    fn parameters_are_found_in_topics_and_in_the_head() {
        let event = "Offer(bytes32 indexed id, uint8[3] terms, address indexed token, string note, address taker)";
        let table = compile(&json!({"events": {event: ["token", "taker"]}})).unwrap();
        let (subject, rule) = table.rules.first_key_value().unwrap();
        assert!(matches!(subject, Subject::Event(_, 3)));
        assert_eq!(rule.parties, [Place::Topic(2), Place::Word(4)]);
    }

    #[test]
    fn an_entry_replaces_that_of_the_preset() {
        let rules = json!({"preset": "erc20", "functions": {"transfer(address to,uint)": []}});
        let table = compile(&rules).unwrap();
        assert_eq!(table.rules[&Subject::Function([0xa9, 0x05, 0x9c, 0xbb])], Rule::default());
        assert_eq!(table.rules.len(), compile(&json!({"preset": "erc20"})).unwrap().rules.len());
        assert_eq!(Rules::from_json(&table.document).unwrap().compile().unwrap().document, table.document);
    }

    #[test]
    fn revision_3_keeps_its_errors() {
        for (json, message) in [
            (
                r#"{"accept":{}}"#,
                "unknown field `accept`, expected one of `preset`, `readers`, `functions`, `events` at line 1 column 9",
            ),
            (
                r#"{"preset":"entry_point"}"#,
                "preset: there is no preset \"entry_point\"; choose erc20, erc721, erc1155, erc3643, safe",
            ),
        ] {
            let table = Rules::from_json_in(json, Revision::Third).and_then(|rules| rules.compile_in(Revision::Third));
            assert_eq!(table.unwrap_err().to_string(), message);
            assert!(Rules::from_json(json).unwrap().compile().is_ok());
        }
    }

    #[test]
    fn faulty_rules_are_refused_with_entry_and_cause() {
        let function = |key: &str, entry: Value| json!({"functions": {key: entry}});
        let actor = "07".repeat(32);
        for (rules, message) in [
            (json!({"preset": "erc-20"}), "preset: there is no preset \"erc-20\""),
            (json!({"accept": {"f": "harmless"}}), "f: expected an opening parenthesis"),
            (json!({"accept": {"f()": " "}}), "f(): `accept` needs the reason"),
            (json!([]), "a JSON object"),
            (json!({"created": "open"}), "expected \"public\", or rules"),
            (json!({"created": {"created": "public"}}), "created: these rules cannot have"),
            (json!({"reader": []}), "unknown field `reader`"),
            (json!({"readers": ["north"]}), "readers: \"north\" is neither an address nor"),
            (json!({"readers": ["0x12"]}), "has 40 digits"),
            (json!({"readers": [format!("0x{}", "0".repeat(40))]}), "the zero address"),
            (json!({"readers": ["0xF39Fd6e51aad88F6F4ce6aB8827279cffFb92266"]}), "wrong checksum"),
            (json!({"readers": vec![&actor; 129]}), "at most 128"),
            (function("f(address a)", json!(["b"])), "f(address a): no parameter is named \"b\""),
            (function("f(uint a)", json!(["a"])), "has the type uint256"),
            (function("f(address[] a)", json!(["a"])), "has the type address[]"),
            (function("f(address a)", json!(["a", "a", "a", "a", "a"])), "at most 4 parameters"),
            (function("f(address indexed a)", json!([])), "only events have"),
            (function("f(address everyone)", json!([])), "another name"),
            (function("f()", json!(["transaction sender"])), "only for events"),
            (function("f()", json!("everyone")), "expected a list"),
            (function("f(address a)", json!({"allow": [], "only": {}, "limit": {}})), "expected a list"),
            (function("f(address a)", json!({"allow": [], "only": {"a": [actor]}})), "is an actor"),
            (json!({"functions": {"f(uint)": [], "f(uint256 a)": []}}), "the same selector"),
            (json!({"events": {"E(address a)": {"allow": [], "only": {"a": []}}}}), "no meaning for an event"),
            (json!({"events": {"E(int indexed,int indexed,int indexed,int indexed)": []}}), "at most three"),
        ] {
            let error = compile(&rules).unwrap_err().to_string();
            assert!(error.contains(message), "{rules}: {error}");
        }
    }
}
