//! The settings: who executes which family, where it may write, and who else reads.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, Error as _, MapAccess, Visitor};
use synod_kv::{Lookup, Map, Tx};
use synod_types::{ActorId, encode_fields};
use synod_worker::ActorNames;

use crate::Prefix;
use crate::codec::LIST;
use crate::refusal::Refusal;

/// The families of each executor.
pub static EXECUTORS: ActorNames = ActorNames::from_static("sawtooth.executors");

/// Readers have the empty name.
static READERS: ActorNames = ActorNames::from_static("sawtooth.readers");

/// By the name of the family.
static NAMESPACES: Map<String, Namespaces> = Map::from_static("sawtooth.namespaces");

/// The most namespaces of a Sawtooth family. Each written address is compared with all of them.
const NAMESPACES_MAX: usize = 64;

/// The longest name of a Sawtooth family, in bytes.
const FAMILY_BYTES_MAX: usize = 256;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    families: BTreeMap<String, Family>,
    #[serde(default)]
    readers: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Family {
    namespaces: Vec<String>,
    executors: Vec<String>,
}

struct Namespaces {
    prefixes: Vec<Prefix>,
}

encode_fields! { Namespaces { prefixes: LIST } }

/// Replaces the settings. The error is the reason for their refusal.
pub fn store(tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), String> {
    let form = r#"{"families": {"intkey": {"namespaces": ["1cf126"], "executors": [ID]}}, "readers": [ID]}"#;
    let Settings { families, readers } =
        serde_json::from_slice(settings).map_err(|error| format!("{error}; the settings have the form {form}"))?;
    let old: Vec<_> = NAMESPACES.range(tx, ..).flatten().collect();
    old.iter().for_each(|(name, _)| NAMESPACES.remove(tx, name));
    for (name, Family { namespaces, .. }) in &families {
        if name.len() > FAMILY_BYTES_MAX || namespaces.len() > NAMESPACES_MAX {
            return Err(format!(
                "a family has a name of at most {FAMILY_BYTES_MAX} bytes, and at most {NAMESPACES_MAX} namespaces"
            ));
        }
        let prefixes: Option<_> = namespaces.iter().map(|text| Prefix::parse(text)).collect();
        let malformed =
            || format!("namespaces of {name} have an even number of lower-case hexadecimal digits, at most 70");
        NAMESPACES.put(tx, name, &Namespaces { prefixes: prefixes.ok_or_else(malformed)? });
    }
    EXECUTORS.replace(tx, families.iter().map(|(name, family)| (name.clone(), &family.executors[..])))?;
    READERS.replace(tx, [(String::new(), &readers[..])])
}

/// Refuses a family or an actor that is listed twice. [`store`] keeps only the later entry of a family.
pub fn review(settings: &[u8]) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Reviewed {
        #[serde(rename = "families")]
        _families: DistinctFamilies,
        #[serde(default)]
        readers: Vec<String>,
    }

    let reviewed: Reviewed = serde_json::from_slice(settings).map_err(|error| error.to_string())?;
    ActorNames::check_distinct(&reviewed.readers).map_err(|reason| format!("readers: {reason}"))
}

/// Checks the families while they are read.
struct DistinctFamilies;

impl<'de> Deserialize<'de> for DistinctFamilies {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self)
    }
}

impl<'de> Visitor<'de> for DistinctFamilies {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("families by name")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Self, M::Error> {
        let mut names = BTreeSet::new();
        while let Some((name, family)) = map.next_entry::<String, Family>()? {
            ActorNames::check_distinct(&family.executors).map_err(M::Error::custom)?;
            if let Some(name) = names.replace(name) {
                return Err(M::Error::custom(format_args!("the family {name:?} is listed twice")));
            }
        }
        Ok(self)
    }
}

/// Where `actor` may write for `family`; `None` unless it is an executor of it.
pub fn namespaces(view: &impl Lookup, actor: ActorId, family: &str) -> Option<Vec<Prefix>> {
    let namespaces = NAMESPACES.get(view, &family.to_owned()).ok()??;
    EXECUTORS.has(view, actor, family).then_some(namespaces.prefixes)
}

pub fn check_reader(view: &impl Lookup, actor: ActorId) -> Result<(), Refusal> {
    let is_listed = EXECUTORS.of(view, actor).next().is_some() || READERS.has(view, actor, "");
    if is_listed { Ok(()) } else { Err(Refusal::ActorNotListed) }
}
