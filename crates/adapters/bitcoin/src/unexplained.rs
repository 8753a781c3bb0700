//! Payments of [forgotten transactions](crate::trail) for which the ledger has no withdrawal.
//!
//! The recovery has lost the burn, so its owner has the tokens again, and may repeat the withdrawal.

use bitcoin::{TxOut, Txid};
use synod_bridge::Burn;
use synod_crypto::sha256;
use synod_kv::{Lookup, Map, Tx};
use synod_types::encode_fields;

use crate::settings::FEE_RATE_MAX;
use crate::spend;
use crate::stored::{Consensus, Records as _};

/// An output of a forgotten transaction.
pub struct Payment {
    pub txid: Txid,
    pub output: TxOut,
}

impl Payment {
    /// Whether this is what `burn` gets at some fee rate that its owner accepts.
    pub fn matches(&self, burn: &Burn) -> bool {
        let vbytes = spend::withdrawal_fee(burn.script.len(), 1);
        let fee = burn.amount.saturating_sub(self.output.value.to_sat());
        self.output.script_pubkey.as_bytes() == burn.script
            && fee.is_multiple_of(vbytes)
            && (vbytes..=burn.fee_max.min(vbytes * FEE_RATE_MAX)).contains(&fee)
    }
}

/// Returns the payment's number.
pub fn add(tx: &mut Tx<'_>, payment: &Payment) -> u64 {
    let number = COUNT.find(tx, &()).unwrap_or(0);
    COUNT.put(tx, &(), &(number + 1));
    PAYMENTS.put(tx, &number, payment);
    SCRIPTS.put(tx, &(digest(payment.output.script_pubkey.as_bytes()), number), &true);
    number
}

/// Lists an [unknown vault](crate::unknown_vaults), which may have paid every recipient.
pub fn add_vault(tx: &mut Tx<'_>, vault: &Payment) {
    let number = add(tx, vault);
    VAULTS.put(tx, &number, &true);
}

pub fn has_vault(view: &impl Lookup) -> bool {
    VAULTS.last(view).is_some()
}

pub fn is_vault(view: &impl Lookup, number: u64) -> bool {
    VAULTS.has(view, &number)
}

/// The transaction of a payment to the recipient of `burn`. If the amount matches too, the burn explains that payment.
pub fn claim(tx: &mut Tx<'_>, burn: &Burn) -> Option<Txid> {
    if let Some((number, _)) = VAULTS.last(tx) {
        return find(tx, number).map(|vault| vault.txid);
    }
    let script = digest(&burn.script);
    let numbers = Vec::from_iter(SCRIPTS.range(tx, (script, 0)..=(script, u64::MAX)).flatten().map(|(key, _)| key.1));
    let payment = match numbers.iter().find(|number| find(tx, **number).is_some_and(|payment| payment.matches(burn))) {
        Some(number) => take(tx, *number),
        None => find(tx, *numbers.first()?),
    };
    payment.map(|payment| payment.txid)
}

pub fn exists(view: &impl Lookup) -> bool {
    PAYMENTS.last(view).is_some()
}

pub fn take(tx: &mut Tx<'_>, number: u64) -> Option<Payment> {
    let payment = PAYMENTS.take(tx, &number)?;
    SCRIPTS.remove(tx, &(digest(payment.output.script_pubkey.as_bytes()), number));
    VAULTS.take(tx, &number);
    Some(payment)
}

pub fn find(view: &impl Lookup, number: u64) -> Option<Payment> {
    PAYMENTS.find(view, &number)
}

/// The numbers of the oldest ones.
pub fn oldest(view: &impl Lookup, count: usize) -> Vec<u64> {
    PAYMENTS.from(view, 0, count).into_iter().map(|(number, _)| number).collect()
}

pub fn clear(tx: &mut Tx<'_>) {
    PAYMENTS.clear(tx);
    SCRIPTS.clear(tx);
    VAULTS.clear(tx);
}

fn digest(script: &[u8]) -> [u8; 32] {
    sha256(&[script]).0
}

encode_fields! {
    #[format(1u8)]
    Payment { txid: Consensus, output: Consensus }
}

static PAYMENTS: Map<u64, Payment> = Map::from_static("bitcoin.unexplained");

/// By the digest of the script, and number.
static SCRIPTS: Map<([u8; 32], u64), bool> = Map::from_static("bitcoin.unexplained.scripts");

static VAULTS: Map<u64, bool> = Map::from_static("bitcoin.unexplained.vaults");

static COUNT: Map<(), u64> = Map::from_static("bitcoin.unexplained.count");
