//! The built-in ledger protocols, and the checks of their new settings.

use synod_governance::Constitution;
use synod_governance::bounded::TextBlob;
use synod_governance::entries::AdapterEntry;
use synod_governance::protocol::FIRST;
use synod_worker::{AdapterKit, SetupError};

/// All adapters. A network's genesis block lists the ones that it uses.
pub fn kits() -> Vec<AdapterKit> {
    vec![synod_log::kit(), synod_evm::kit(), synod_payloads::kit(), synod_sawtooth::kit(), synod_corda::kit()]
}

/// Rewrites new settings where nodes would read them differently from their author, and prints warnings about them.
/// `in_force` is empty for a new network.
///
/// # Errors
/// If their meaning is not clear.
pub fn normalize(adapter: &mut AdapterEntry, in_force: &[AdapterEntry]) -> Result<(), SetupError> {
    if adapter.name.as_str() != synod_evm::NAME {
        return Ok(());
    }
    let refused = |reason| SetupError { adapter: synod_evm::NAME, reason };
    let old = in_force.iter().find(|old| old.name == adapter.name).map_or(&[][..], |old| &old.settings[..]);
    let normalized = synod_evm::normalize_settings(old, &adapter.settings).map_err(refused)?;
    adapter.settings =
        TextBlob::new(normalized.settings).map_err(|_| refused("they are too large in canonical form".to_owned()))?;
    for warning in &normalized.warnings {
        eprintln!("warning: {}", warning.escape_debug());
    }
    Ok(())
}

/// Refuses settings that nodes of the first protocol would refuse, while their upgraded peers apply them.
///
/// # Errors
/// If `adapter` has such a setting, and the network this `protocol`.
pub fn check_protocol(adapter: &AdapterEntry, protocol: u32) -> Result<(), String> {
    let settings: serde_json::Value = serde_json::from_slice(&adapter.settings).unwrap_or_default();
    match adapter.name.as_str() == synod_evm::NAME && protocol == FIRST && settings.get("cap_gas").is_some() {
        true => {
            Err("cap_gas needs protocol 2: upgrade all nodes, and raise it first with the action set_protocol".into())
        }
        false => Ok(()),
    }
}

/// Lets the adapters review the settings of a new network, as nodes do for those of a proposal.
///
/// # Errors
/// If an adapter finds a mistake.
pub fn review(constitution: &Constitution) -> Result<(), SetupError> {
    for kit in kits() {
        if let Some(entry) = constitution.adapters.iter().find(|entry| entry.name.as_str() == kit.name) {
            (kit.adapter)().review(b"", &entry.settings)?;
        }
    }
    Ok(())
}
