//! The end of a rehearsal: members name another network of Bitcoin, and the adapter forgets the test chain, keys, coins and debts.
//!
//! That may be more than one call can write. So custody counts as not configured until all is removed.

use bitcoin::Network;
use synod_bridge::TOKEN;
use synod_kv::{Lookup, Map, Tx};

use crate::settings::{self, Settings};
use crate::{
    addresses, books, deposits, headers, keys, mined, mints, repairs, rotation, settlements, stranded, trail,
    unexplained, unknown_vaults, vault, withdrawals,
};

/// Leaves the network of the `old` settings. The settings in `json` come into force once [`forget_more`] returns them.
pub fn end(tx: &mut Tx<'_>, old: &Settings, new: &Settings, json: &[u8]) -> Result<(), String> {
    if old.network() == Network::Bitcoin && addresses::count(tx) > 0 {
        return Err("a vault cannot leave the main network once it has an address".into());
    }
    if !mints::are_all_reviewed(tx) || !withdrawals::are_all_recorded(tx) {
        return Err("test coins are being minted or burnt; end any pause, and try again in a minute".into());
    }
    if mints::is_any_accepted(tx) {
        REHEARSED_TOKENS.put(tx, &old.token.id(), &true);
    }
    check_token(tx, new)?;
    let (height, header) = new.checkpoint()?;
    headers::check_checkpoint(new.network(), height, &header)?;
    mints::begin_network(tx);
    TOKEN.remove(tx, &());
    settings::postpone(tx, json);
    Ok(())
}

/// Refuses the token of an earlier rehearsal. Its holders could withdraw the coins of this network.
pub fn check_token(view: &impl Lookup, settings: &Settings) -> Result<(), String> {
    if REHEARSED_TOKENS.has(view, &settings.token.id()) {
        return Err("this token has minted test coins; deploy a new one for another network".into());
    }
    Ok(())
}

/// Removes a part of each map. If none had a record left, returns the postponed settings. `tx` must have no writes yet.
pub fn forget_more(tx: &mut Tx<'_>) -> Option<Vec<u8>> {
    addresses::clear(tx);
    books::clear(tx);
    deposits::clear(tx);
    headers::clear(tx);
    keys::clear(tx);
    mined::clear(tx);
    mints::clear(tx);
    repairs::clear(tx);
    rotation::clear(tx);
    settlements::clear(tx);
    stranded::clear(tx);
    trail::clear(tx);
    unexplained::clear(tx);
    unknown_vaults::clear(tx);
    vault::clear(tx);
    withdrawals::clear(tx);
    if tx.has_written() { None } else { settings::take_postponed(tx) }
}

static REHEARSED_TOKENS: Map<([u8; 20], String), bool> = Map::from_static("bitcoin.rehearsed_tokens");
