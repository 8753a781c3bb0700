//! Vaults to which no [trail](crate::trail) leads.
//!
//! If members recover from one backup twice, the network in between has had a vault of its own, and may have paid any withdrawal.
//! Only its [announcement] shows that. Anyone can forge one, so it ends no withdrawal: it holds them all until members have looked.
//! That network may have had another council, so an announcement to any beacon counts.

use bitcoin::{Transaction, Txid};
use synod_kv::{Map, Tx};
use synod_types::encode_fields;

use crate::stored::Records as _;
use crate::unexplained::{self, Payment};
use crate::vault::Vault;
use crate::{addresses, announcement, mined, withdrawals};

/// An announcement that the ledger has not planned.
struct Sighting {
    height: u32,
    vault: Payment,
}

/// Notes a proven transaction outside the trail, if it announces an unknown key.
pub fn note(tx: &mut Tx<'_>, transaction: &Transaction, txid: Txid, height: u32) {
    if !announcement::has_form(transaction) {
        return;
    }
    let vault = Payment { txid, output: transaction.output[0].clone() };
    let is_latest = LATEST.find(tx, &()).is_none_or(|known| known.height < height);
    if is_latest && addresses::find(tx, &vault.output.script_pubkey).is_none() {
        LATEST.put(tx, &(), &Sighting { height, vault });
    }
}

/// Holds all withdrawals if there has been another vault since the `lost` one.
pub fn review(tx: &mut Tx<'_>, lost: &Vault) {
    if let Some(sighting) = LATEST.take(tx, &())
        && sighting.height > mined::last_height(tx, lost.outpoint.txid)
    {
        unexplained::add_vault(tx, &sighting.vault);
        withdrawals::hold_doubtful(tx);
    }
}

pub fn clear(tx: &mut Tx<'_>) {
    LATEST.clear(tx);
}

encode_fields! {
    #[format(1u8)]
    Sighting { height, vault }
}

static LATEST: Map<(), Sighting> = Map::from_static("bitcoin.unknown_vaults");
