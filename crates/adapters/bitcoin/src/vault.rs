//! The vault, and the one transaction that is in flight.
//!
//! Any version of that transaction may be mined, even one whose signing seemed to fail. So all stay on record until one is final, and only that one
//! mints tokens and ends withdrawals.

use bitcoin::{OutPoint, Transaction, Txid};
use synod_frost::{ITEMS_MAX, Round};
use synod_kv::{Lookup, Map, Tx};
use synod_types::codec::field::{List, Optional};
use synod_types::{Time, encode_fields};

use crate::spend::{DEPOSITS_MAX, Spend, WITHDRAWALS_MAX};
use crate::stored::{Consensus, Records as _};
use crate::{books, mined};

pub struct Vault {
    pub outpoint: OutPoint,
    pub value: u64,
    /// The place of its address.
    pub address: u32,
}

/// The transaction in flight.
pub struct Flight {
    pub latest: Txid,
    /// When its signing began. In the second revision, this moves on when a key has signed.
    pub latest_since: Time,
    /// The height of the tip when the first version began.
    pub began_at: u32,
    /// The signing of the latest version, for each of its keys.
    pub rounds: Vec<(u32, Round)>,
    /// The height of the tip when that was complete.
    pub signed_at: Option<u32>,
    /// The last complete version, for relays.
    pub signed: Option<Transaction>,
    /// Of all complete versions.
    pub highest_fee: Option<u64>,
}

pub struct Version {
    pub spend: Spend,
    /// The place of the new vault's address.
    pub address: u32,
    /// The fee rate that users pay.
    pub rate: u64,
    pub fee: u64,
    /// The number of each deposit, and the tokens that it gives.
    pub deposits: Vec<(u64, u64)>,
    /// The number of each withdrawal, and what its recipient gets.
    pub withdrawals: Vec<(u64, u64)>,
}

/// Why nothing moves, not even the vault.
#[derive(Clone, Copy)]
pub enum Halt {
    /// The vault's transaction is no longer final.
    Reorganised,
    /// The council has spent the vault, or a transaction that the ledger has forgotten.
    Spent(Txid),
}

impl Flight {
    /// Whether the holders of this key have signed the latest version.
    pub fn has_signed(&self, key: u32) -> bool {
        self.rounds.iter().any(|(number, round)| *number == key && round.signatures().is_some())
    }
}

impl Version {
    /// Whether a mempool takes it in place of a version with this fee: it pays that, and its own size on top (BIP 125, rules 3 and 4).
    pub fn outbids(&self, fee: u64) -> bool {
        self.fee >= fee + self.spend.vbytes()
    }

    /// Whether it [announces](crate::announcement) the key of the new vault.
    pub fn announces_key(&self) -> bool {
        self.spend.outputs.iter().any(|output| output.script_pubkey.is_op_return())
    }

    /// What miners get.
    pub fn fee_rate(&self) -> u64 {
        self.fee / self.spend.vbytes()
    }
}

impl Vault {
    pub fn reserve(&self, view: &impl Lookup) -> u64 {
        self.value - books::debts(view).total()
    }

    /// The transaction on the best chain that spends it.
    pub fn spent(&self, view: &impl Lookup) -> Option<Txid> {
        mined::spender(view, self.outpoint)
    }

    pub fn age(&self, view: &impl Lookup, now: Time) -> u64 {
        mined::age(view, now, self.outpoint.txid)
    }

    pub fn halt(&self, view: &impl Lookup) -> Option<Halt> {
        if !is_final(view, self.outpoint.txid) {
            return Some(Halt::Reorganised);
        }
        self.spent(view).filter(|txid| !is_version(view, *txid)).map(Halt::Spent)
    }
}

pub fn vault(view: &impl Lookup) -> Option<Vault> {
    VAULT.find(view, &())
}

/// The transaction in flight, and its latest version.
pub fn flight(view: &impl Lookup) -> Option<(Flight, Version)> {
    let flight = FLIGHT.find(view, &())?;
    version(view, flight.latest).map(|latest| (flight, latest))
}

pub fn version(view: &impl Lookup, txid: Txid) -> Option<Version> {
    VERSIONS.find(view, txid.as_ref())
}

/// All versions, by transaction ID.
pub fn versions(view: &impl Lookup) -> Vec<([u8; 32], Version)> {
    VERSIONS.from(view, [0; 32], usize::MAX)
}

/// Forgets the transaction in flight. None of its versions may be able to become final.
pub fn end_flight(tx: &mut Tx<'_>) {
    FLIGHT.clear(tx);
    versions(tx).iter().for_each(|(txid, _)| VERSIONS.remove(tx, txid));
}

pub fn is_version(view: &impl Lookup, txid: Txid) -> bool {
    VERSIONS.has(view, txid.as_ref())
}

pub fn is_final(view: &impl Lookup, txid: Txid) -> bool {
    mined::confirmations(view, txid) >= FINAL_CONFIRMATIONS
}

pub fn clear(tx: &mut Tx<'_>) {
    VAULT.clear(tx);
    end_flight(tx);
}

encode_fields! {
    #[format(1u8)]
    Vault { outpoint: Consensus, value, address }
    #[format(1u8)]
    Flight { latest: Consensus, latest_since, began_at, rounds: List(ITEMS_MAX), signed_at, signed: Optional(Consensus), highest_fee }
    #[format(1u8)]
    Version { spend, address, rate, fee, deposits: List(DEPOSITS_MAX), withdrawals: List(WITHDRAWALS_MAX) }
}

pub static VAULT: Map<(), Vault> = Map::from_static("bitcoin.vault");
pub static FLIGHT: Map<(), Flight> = Map::from_static("bitcoin.flight");

/// By transaction ID.
pub static VERSIONS: Map<[u8; 32], Version> = Map::from_static("bitcoin.versions");

/// The confirmations after which a transaction is final.
pub const FINAL_CONFIRMATIONS: u32 = 6;
