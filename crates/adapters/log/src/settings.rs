//! The settings of the adapter: empty, `{"deletions": true}` from protocol 7 on, and with `"revision": 2` from protocol 8 on.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use synod_kv::{Lookup, Map, Tx};
use synod_types::protocol::{FIRST, Feature};

/// Present while actors may delete messages. So empty settings write nothing, as in the first release.
static DELETIONS: Map<(), bool> = Map::from_static("log.deletions");

/// Present once members have decided [`REVISION`]. No later settings take that back.
static REVISION_2: Map<(), bool> = Map::from_static("log.revision_2");

/// The revision in which each new message has an author, and the feed tells [former readers](crate::former_readers). Settings without
/// the key have the first one.
const REVISION: u32 = 2;

/// The settings.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Whether actors may delete messages.
    deletions: bool,
    #[serde(default, deserialize_with = "known_revision")]
    revision: Option<u32>,
}

impl Settings {
    /// Reads settings. `None` if they are invalid.
    pub fn parse(text: &[u8]) -> Option<Self> {
        if text.is_empty() {
            return Some(Self { deletions: false, revision: None });
        }
        serde_json::from_slice(text).ok()
    }

    /// Puts these settings in force.
    pub fn store(&self, tx: &mut Tx<'_>) {
        if self.deletions {
            DELETIONS.put(tx, &(), &true);
        } else if allows_deletions(tx) {
            DELETIONS.remove(tx, &());
        }
        if self.revision.is_some() {
            REVISION_2.put(tx, &(), &true);
        }
    }
}

/// Refuses `null` too, as earlier releases do.
fn known_revision<'de, D: Deserializer<'de>>(input: D) -> Result<Option<u32>, D::Error> {
    match u32::deserialize(input)? {
        REVISION => Ok(Some(REVISION)),
        _ => Err(D::Error::custom("the revision is unknown")),
    }
}

/// Whether members have decided [`REVISION`].
pub fn has_revision_2(view: &impl Lookup) -> bool {
    REVISION_2.has(view, &())
}

/// Whether the settings in force let actors delete messages.
pub fn allows_deletions(view: &impl Lookup) -> bool {
    DELETIONS.has(view, &())
}

/// The lowest protocol whose nodes all know these settings.
pub fn protocol_needed(text: &[u8]) -> u32 {
    match Settings::parse(text) {
        Some(Settings { revision: Some(_), .. }) => Feature::FormerReaders.protocol(),
        Some(_) if !text.is_empty() => Feature::Deletions.protocol(),
        Some(_) | None => FIRST,
    }
}

/// New settings with the defaults of a network with this protocol number. `None` if they lack none, or are invalid.
pub fn with_defaults(text: &[u8], protocol: u32) -> Option<String> {
    let settings = Settings::parse(text)?;
    if settings.revision.is_none() && Feature::FormerReaders.is_in(protocol) {
        let deletions = settings.deletions || text.is_empty();
        return Some(format!(r#"{{"deletions": {deletions}, "revision": {REVISION}}}"#));
    }
    if text.is_empty() && Feature::Deletions.is_in(protocol) {
        return Some(r#"{"deletions": true}"#.to_owned());
    }
    None
}
