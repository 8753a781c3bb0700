//! What reaches the adapter from governance: new settings, and mandates.

use synod_bridge::MINTED;
use synod_companion::custody::Mandate;
use synod_kv::{Lookup, Tx};

use crate::settings::{self, Settings};
use crate::stored::Records as _;
use crate::{
    addresses, deposits, headers, keys, mints, rehearsal, revision, rotation, settlements, stranded, trail,
    transitions, vault,
};

/// Checks and stores new settings. They may be empty at first, because the token needs a running network.
pub fn configure(tx: &mut Tx<'_>, json: &[u8]) -> Result<(), String> {
    if settings::are_postponed(tx) {
        return Err("the nodes are still removing the records of the rehearsal; try again in a minute".into());
    }
    let old = settings::in_force(tx);
    if old.is_none() && settings::is_empty(json) {
        return Ok(());
    }
    let new = Settings::parse(json)?;
    if let Some(old) = &old {
        if old.network() != new.network() && revision::is_second(tx) {
            return rehearsal::end(tx, old, &new, json);
        }
        change(tx, old, &new)?;
    }
    let (height, header) = new.checkpoint()?;
    headers::begin(tx, new.network(), height, header)?;
    settings::put(tx, json);
    deposits::end_deferrals(tx);
    mints::end_backoffs(tx);
    transitions::publish_token(tx, &new);
    Ok(())
}

/// Takes one step from a rehearsal to the postponed settings.
pub fn continue_to_next_network(tx: &mut Tx<'_>) {
    if let Some(json) = rehearsal::forget_more(tx) {
        configure(tx, &json).expect("they were checked, and nothing is left that could conflict with them");
    }
}

/// Applies a mandate, which the nodes have compared with governance.
pub fn obey(tx: &mut Tx<'_>, mandate: &Mandate) {
    match revision::convictions(tx) {
        None => begin_second_revision(tx),
        Some(known) if known != mandate.convictions => keys::replace_newest(tx),
        Some(_) => {}
    }
    revision::note_mandate(tx, mandate.convictions);
    if keys::voters(tx) != mandate.voters {
        keys::set_voters(tx, &mandate.voters);
        // The holders of an older key may be back.
        deposits::end_deferrals(tx);
    }
    if let Some(vault) = vault::vault(tx) {
        trail::update_doubt(tx, &vault);
    }
    if let Some((number, order)) = &mandate.settlement {
        settlements::receive(tx, *number, order);
    }
}

fn begin_second_revision(tx: &mut Tx<'_>) {
    stranded::begin(tx);
    // The first revision has not recorded whether a renewal was planned.
    if keys::generation(tx).is_some() {
        keys::replace_newest(tx);
    }
    // This key has issued addresses already.
    if let Some((newest, _)) = addresses::of_newest_vault(tx) {
        rotation::issue_addresses_under(tx, newest);
    }
}

fn change(tx: &mut Tx<'_>, old: &Settings, new: &Settings) -> Result<(), String> {
    rehearsal::check_token(tx, new)?;
    if old.token.id() != new.token.id() && has_minted(tx) {
        return Err("the token cannot change after its first mint".into());
    }
    if old.key_epoch != new.key_epoch {
        keys::replace_newest(tx);
    }
    Ok(())
}

fn has_minted(view: &impl Lookup) -> bool {
    if revision::is_second(view) { mints::is_any_accepted(view) } else { MINTED.last(view).is_some() }
}
