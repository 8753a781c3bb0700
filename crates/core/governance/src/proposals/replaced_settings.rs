//! The settings of adapters that recent decisions have replaced, so that members can still see what each decision has changed.
//!
//! The tables keep only the replaced document, and the digest of its successor. That successor is in force, or a later decision has
//! replaced it in turn.

use std::ops::Bound;

use synod_crypto::sha256;
use synod_kv::{Key, Lookup, Order, Tx};
use synod_types::Digest;

use crate::actions::Action;
use crate::entries::AdapterEntry;
use crate::format::bounded::{Name, TextBlob};
use crate::format::macros::record;
use crate::limits::ADAPTER_SETTINGS_BYTES_MAX;
use crate::protocol::Feature;
use crate::tables::{ProposalId, REPLACED_SETTINGS, Read, Tables};

record! {
    /// The settings that a decision has replaced.
    pub struct ReplacedSettings {
        /// The adapter before the decision. An added adapter has had empty settings.
        pub before: AdapterEntry,
        /// SHA-256 of the decided settings.
        pub after: Digest,
    }
}

/// What a decision has done to the settings of an adapter.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SettingsChange {
    /// The adapter.
    pub adapter: Name,
    /// The replaced settings. They are empty if the decision has added the adapter.
    pub before: TextBlob<ADAPTER_SETTINGS_BYTES_MAX>,
    /// The decided settings.
    pub after: TextBlob<ADAPTER_SETTINGS_BYTES_MAX>,
}

/// Records what the `actions` of proposal `id` have replaced. `tx` has their writes, and `before` lacks them.
pub(crate) fn record_replaced(tx: &mut Tx<'_>, before: Tables<'_>, id: ProposalId, actions: &[Action]) -> Read<()> {
    let sets_adapter = actions.iter().any(|action| matches!(action, Action::SetAdapter(_)));
    if !sets_adapter || !Tables(tx).has(Feature::PinnedSettings)? {
        return Ok(());
    }
    let mut earlier = before.adapters()?.into_iter();
    for (adapter, decided) in (0..=u8::MAX).zip(Tables(tx).adapters()?) {
        let before = earlier.next();
        if before.as_ref() == Some(&decided) {
            continue;
        }
        let after = sha256(&[&decided.settings]);
        let before = before.unwrap_or(AdapterEntry { name: decided.name, settings: TextBlob::default() });
        REPLACED_SETTINGS.put(tx, &(id, adapter), &ReplacedSettings { before, after });
    }
    drop_oldest(tx);
    Ok(())
}

/// Keeps the records of the latest proposals that fit into [`REPLACED_SETTINGS_BYTES_MAX`].
fn drop_oldest(tx: &mut Tx<'_>) {
    let map = REPLACED_SETTINGS.name().clone();
    let mut total = 0;
    let mut surplus = Vec::new();
    for (key, record) in tx.scan(&map, (Bound::Unbounded, Bound::Unbounded), Order::Descending) {
        total += record.as_slice().len();
        if total > REPLACED_SETTINGS_BYTES_MAX {
            surplus.push(Key::new(key));
        }
    }
    for key in surplus {
        tx.remove(&map, key);
    }
}

/// What the accepted proposal `id` has changed, as far as the tables still have both documents.
pub(crate) fn settings_changes(tables: Tables<'_>, id: ProposalId) -> Read<Vec<SettingsChange>> {
    let mut changes = Vec::new();
    for entry in REPLACED_SETTINGS.range(tables.0, (id, 0)..=(id, u8::MAX)) {
        let (_, replaced) = entry?;
        if let Some(after) = successor(tables, &replaced)? {
            let AdapterEntry { name, settings } = replaced.before;
            changes.push(SettingsChange { adapter: name, before: settings, after: after.settings });
        }
    }
    Ok(changes)
}

fn successor(tables: Tables<'_>, replaced: &ReplacedSettings) -> Read<Option<AdapterEntry>> {
    let in_force = tables.adapters()?.into_iter().map(Ok);
    let former = REPLACED_SETTINGS.range_back(tables.0, ..).map(|entry| entry.map(|(_, later)| later.before));
    for candidate in in_force.chain(former) {
        let candidate = candidate?;
        if candidate.name == replaced.before.name && sha256(&[&candidate.settings]) == replaced.after {
            return Ok(Some(candidate));
        }
    }
    Ok(None)
}

/// The most bytes of replaced settings, which every node keeps in memory: some of the largest, or a thousand of the usual size.
const REPLACED_SETTINGS_BYTES_MAX: usize = 4 * ADAPTER_SETTINGS_BYTES_MAX;
