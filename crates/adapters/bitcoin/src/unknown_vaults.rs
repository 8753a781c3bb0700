//! Vaults to which no [trail](crate::trail) leads.
//!
//! If members recover from one backup twice, the network in between has had a vault of its own, and may have paid any withdrawal.
//! Only its [announcement] shows that. Anyone can forge one, so it ends no withdrawal: it holds them all until members have looked.

use bitcoin::{Transaction, Txid};
use synod_kv::{Map, Tx};
use synod_types::encode_fields;

use crate::stored::Records as _;
use crate::unexplained::{self, Payment};
use crate::vault::Vault;
use crate::{addresses, announcement, keys, mined, withdrawals};

/// An announcement that the ledger has not planned.
struct Sighting {
    height: u32,
    vault: Payment,
}

/// Notes a proven transaction outside the trail, if it announces an unknown key.
pub fn note(tx: &mut Tx<'_>, transaction: &Transaction, txid: Txid, height: u32) {
    let Some(beacon) = announcement::beacon(transaction).map(|script| script.to_bytes()) else { return };
    let vault = Payment { txid, output: transaction.output[0].clone() };
    let is_latest = SIGHTINGS.find(tx, &beacon).is_none_or(|known| known.height < height);
    if is_latest && addresses::find(tx, &vault.output.script_pubkey).is_none() {
        SIGHTINGS.put(tx, &beacon, &Sighting { height, vault });
    }
}

/// Holds all withdrawals if the council of the `lost` vault, or that of the `new` one, has had another vault in between.
pub fn review(tx: &mut Tx<'_>, lost: &Vault, new: &Vault) {
    for vault in [lost, new] {
        let beacon = keys::key(tx, addresses::at(tx, vault.address).key).outputs().beacon();
        if let Some(sighting) = SIGHTINGS.take(tx, &beacon.into_bytes())
            && sighting.height > mined::last_height(tx, lost.outpoint.txid)
        {
            unexplained::add_vault(tx, &sighting.vault);
            withdrawals::hold_doubtful(tx);
        }
    }
}

pub fn clear(tx: &mut Tx<'_>) {
    SIGHTINGS.clear(tx);
}

encode_fields! {
    #[format(1u8)]
    Sighting { height, vault }
}

/// The latest one for each beacon's script.
static SIGHTINGS: Map<Vec<u8>, Sighting> = Map::from_static("bitcoin.unknown_vaults");
