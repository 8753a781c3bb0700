//! The settings of the adapter: empty, or `{"deletions": true}` from protocol 7 on.

use serde::Deserialize;
use synod_kv::{Lookup, Map, Tx};
use synod_types::protocol::{FIRST, Feature};

/// Present while actors may delete messages. So empty settings write nothing, as in the first release.
static DELETIONS: Map<(), bool> = Map::from_static("log.deletions");

/// The settings.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Whether actors may delete messages.
    deletions: bool,
}

impl Settings {
    /// Reads settings. `None` if they are invalid.
    pub fn parse(text: &[u8]) -> Option<Self> {
        if text.is_empty() {
            return Some(Self { deletions: false });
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
    }
}

/// Whether the settings in force let actors delete messages.
pub fn allows_deletions(view: &impl Lookup) -> bool {
    DELETIONS.has(view, &())
}

/// The lowest protocol whose nodes all know these settings.
pub fn protocol_needed(text: &[u8]) -> u32 {
    if text.is_empty() || Settings::parse(text).is_none() {
        return FIRST;
    }
    Feature::Deletions.protocol()
}

/// New settings with the defaults of a network with this protocol number. `None` if they lack none, or are invalid.
pub fn with_defaults(text: &[u8], protocol: u32) -> Option<String> {
    if text.is_empty() && Feature::Deletions.is_in(protocol) {
        return Some(r#"{"deletions": true}"#.to_owned());
    }
    None
}
