//! Gives each Ethereum instance of a founding document a chain ID, unless it names one.
//!
//! A signed transaction is valid on every chain with its ID. So two networks from the same document, such as a rehearsal and
//! production, must get different ones.

use std::ops::Range;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::value::RawValue;
use synod_governance::bounded::TextBlob;
use synod_governance::entries::AdapterEntry;

/// Draws the missing chain IDs.
pub fn draw_missing(adapters: &mut [AdapterEntry]) {
    add_missing(adapters, |_| {
        let random = u64::from_le_bytes(synod_crypto::random_bytes());
        Some(DRAWN.start + random % (DRAWN.end - DRAWN.start))
    });
}

/// Copies the missing chain IDs from the adapters of a network, if its founding can have drawn them.
pub fn copy_drawn(adapters: &mut [AdapterEntry], in_force: &[AdapterEntry]) {
    let Some(ethereum) = in_force.iter().find(|adapter| is_ethereum(adapter)) else { return };
    let instances = instances(&ethereum.settings);
    add_missing(adapters, |name| {
        let (_, instance) = instances.iter().find(|(_, instance)| instance.name == name)?;
        instance.chain_id.as_ref()?.as_u64().filter(|id| DRAWN.contains(id))
    });
}

/// Inserts the IDs that `choose` returns for the names of instances. All other text stays, because members compare its digest.
fn add_missing(adapters: &mut [AdapterEntry], choose: impl Fn(&str) -> Option<u64>) {
    let Some(ethereum) = adapters.iter_mut().find(|adapter| is_ethereum(adapter)) else { return };
    let original: &[u8] = &ethereum.settings;
    let mut completed = original.to_vec();
    // From the end, so that the positions of earlier instances stay valid.
    for (text, instance) in instances(original).into_iter().rev() {
        // An imported chain has an ID already, which the adapter asks for.
        if instance.chain_id.is_some() || instance.continues.is_some() {
            continue;
        }
        let Some(id) = choose(&instance.name) else { continue };
        let Some(fields) = text.strip_suffix('}') else { continue };
        // `text` is a part of `original`.
        let end = text.as_ptr().addr() - original.as_ptr().addr() + fields.trim_end().len();
        completed.splice(end..end, format!(r#", "chain_id": {id}"#).into_bytes());
    }
    // Settings that would grow too large stay without the IDs, and the adapter refuses them.
    if let Ok(completed) = TextBlob::new(completed) {
        ethereum.settings = completed;
    }
}

#[derive(Deserialize)]
struct Instance {
    name: String,
    chain_id: Option<Value>,
    continues: Option<IgnoredAny>,
}

/// Each instance with its text. What is invalid is left out, because the adapter reports it.
fn instances(settings: &[u8]) -> Vec<(&str, Instance)> {
    #[derive(Deserialize)]
    struct Settings<'a> {
        #[serde(borrow)]
        instances: Vec<&'a RawValue>,
    }

    let Ok(settings) = serde_json::from_slice::<Settings<'_>>(settings) else { return Vec::new() };
    let texts = settings.instances.into_iter().map(RawValue::get);
    texts.filter_map(|text| Some((text, serde_json::from_str(text).ok()?))).collect()
}

fn is_ethereum(adapter: &AdapterEntry) -> bool {
    adapter.name.as_str() == synod_evm::NAME
}

/// Above the IDs of most public chains, and within what wallets take.
const DRAWN: Range<u64> = (1 << 30)..(1 << 31);

#[cfg(test)]
mod tests {
    use synod_governance::bounded::Name;

    use super::*;

    fn ethereum(settings: &str) -> [AdapterEntry; 1] {
        let settings = TextBlob::new(settings.as_bytes().to_vec()).unwrap();
        [AdapterEntry { name: Name::new(synod_evm::NAME).unwrap(), settings }]
    }

    fn drawn(settings: &str) -> [AdapterEntry; 1] {
        let mut adapters = ethereum(settings);
        draw_missing(&mut adapters);
        adapters
    }

    const AGREED: &str = r#"{"instances": [{"name": "a"}, {"name": "b", "chain_id": 7}, { "name": "c" }]}"#;

    #[test]
    fn each_founding_draws_other_ids() {
        let ids = || {
            let settings: Value = serde_json::from_slice(&drawn(AGREED)[0].settings).unwrap();
            [0, 1, 2].map(|index| settings["instances"][index]["chain_id"].as_u64().unwrap())
        };
        let [first, named, last] = ids();
        assert!(DRAWN.contains(&first) && named == 7 && DRAWN.contains(&last) && first != last);
        assert_ne!(ids(), [first, named, last]);
    }

    #[test]
    fn imports_and_invalid_settings_get_no_id() {
        for settings in ["", "[", r#"{"instances": [{}, 7]}"#, r#"{"instances": [{"name": "a", "continues": "0x1"}]}"#]
        {
            assert_eq!(drawn(settings), ethereum(settings));
        }
    }

    #[test]
    fn an_agreed_document_matches_only_drawn_ids() {
        let chosen = ethereum(&AGREED.replace(r#""a""#, r#""a", "chain_id": 1"#));
        for (in_force, matches) in [(drawn(AGREED), true), (chosen, false)] {
            let mut expected = ethereum(AGREED);
            copy_drawn(&mut expected, &in_force);
            assert_eq!(expected == in_force, matches);
        }
    }
}
