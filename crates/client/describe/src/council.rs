//! Warns members of a council for bitcoin whose keys hardware wallets cannot use.

use synod_bitcoin::council_of;
use synod_bitcoin::hardware_wallets::{Obstacle, obstacles_in_settings};
use synod_governance::{Action, Constitution};

/// The warnings about the council of this constitution, for an organisation that founds or joins the network.
pub fn warnings(constitution: &Constitution) -> Vec<String> {
    obstacles_in_settings(settings_of(constitution)).iter().map(ToString::to_string).collect()
}

/// The warnings about the councils that these actions set.
pub fn proposal_warnings(actions: &[Action], constitution: &Constitution) -> Vec<String> {
    let mut warnings = Vec::new();
    for action in actions {
        if let Action::SetAdapter(adapter) = action
            && adapter.name.as_str() == synod_bitcoin::NAME
        {
            let mut obstacles = obstacles_in_settings(&adapter.settings);
            // Signing with software is a valid choice, so a vote on other settings does not question it again.
            if council(&adapter.settings) == council(settings_of(constitution)) {
                obstacles.retain(|obstacle| *obstacle != Obstacle::NoWalletPolicy);
            }
            warnings.extend(obstacles.iter().map(ToString::to_string));
        }
    }
    warnings
}

/// The [`proposal_warnings`] as lines in the text of a proposal.
pub fn lines(actions: &[Action], constitution: &Constitution) -> String {
    proposal_warnings(actions, constitution).iter().map(|warning| format!("warning    {warning}\n")).collect()
}

/// The adapter's settings, which are empty if the network lacks it.
fn settings_of(constitution: &Constitution) -> &[u8] {
    let adapter = constitution.adapters.iter().find(|adapter| adapter.name.as_str() == synod_bitcoin::NAME);
    adapter.map_or(&[], |adapter| &adapter.settings)
}

/// A council in a form that can be compared. The descriptor alone does not distinguish `/0/*` from `/<0;1>/*`.
fn council(settings: &[u8]) -> Option<(String, Vec<Obstacle>)> {
    let descriptor = council_of(settings).ok()?;
    Some((descriptor.to_string(), obstacles_in_settings(settings)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use synod_governance::bounded::{Name, TextBlob};
    use synod_governance::entries::AdapterEntry;

    use super::*;

    /// From the examples of BIP 388.
    const KEY: &str = "xpub6ERApfZwUNrhLCkDtcHTcxd75RbzS1ed54G1LkBUHQVHQKqhMkhgbmJbZRkrgZw4koxb5JaHWkY4ALHY2grBGRjaDMzQLcgJvLJuZZvRcEL";

    /// The settings begin with a byte order mark, which nodes skip and a plain JSON parser refuses.
    fn adapter(name: &str, path: &str) -> AdapterEntry {
        let settings = json!({
            "network": "main", "accept_unaudited_code": true, "council": {"threshold": 1, "keys": [format!("{KEY}{path}")]},
            "token": {"instance": "main", "address": format!("0x{}", "11".repeat(20))},
        });
        let settings = TextBlob::new(format!("\u{feff}{settings}").into_bytes()).unwrap();
        AdapterEntry { name: Name::new(name).unwrap(), settings }
    }

    fn shown(path_in_force: Option<&str>, proposed: AdapterEntry) -> String {
        let mut constitution = Constitution::named(Name::new("net").unwrap());
        constitution.adapters.extend(path_in_force.map(|path| adapter("bitcoin", path)));
        lines(&[Action::SetAdapter(proposed)], &constitution)
    }

    #[test]
    fn a_flawed_key_is_named_at_every_vote() {
        for in_force in [None, Some("/<0;1>/*")] {
            let text = shown(in_force, adapter("bitcoin", "/<0;1>/*"));
            assert!(text.starts_with("warning    key 1 of the council: the origin is missing"), "{text}");
        }
        assert_eq!(shown(None, adapter("log", "/<0;1>/*")), "");
    }

    #[test]
    fn only_a_new_council_is_told_that_it_needs_software() {
        for in_force in [None, Some("/1/*"), Some("/<0;1>/*")] {
            assert!(shown(in_force, adapter("bitcoin", "/0/*")).contains("must sign with software"), "{in_force:?}");
        }
        assert_eq!(shown(Some("/0/*"), adapter("bitcoin", "/0/*")), "");
    }
}
