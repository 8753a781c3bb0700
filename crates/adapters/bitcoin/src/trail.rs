//! Follows the vault through transactions that the ledger does not know.
//!
//! After a recovery from a backup, the lost nodes may have moved the vault several times, and have paid withdrawals that the
//! ledger has as open. Each such *forgotten* transaction has the next vault as its first output. The trail ends where the council
//! spends that output: from then on, no transaction that the lost nodes have signed can be mined.
//!
//! The lost nodes may also have adopted a payment to the reserve as a new vault. A second trail then begins there.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bitcoin::hashes::Hash as _;
use bitcoin::{OutPoint, Transaction, TxOut, Txid};
use synod_bridge::{BURNS, next_number};
use synod_kv::{Lookup, Map, Tx};
use synod_types::encode_variants;

use crate::deposits::{self, Deposit, QUEUE_SEARCH_MAX};
use crate::spend::{self, DUST};
use crate::stored::{Consensus, Records as _};
use crate::unexplained::Payment;
use crate::vault::{self, Vault};
use crate::{addresses, books, keys, mined, withdrawals};

/// A transaction that spends an output of the trail.
enum Step {
    /// With the payments that are not accounted for yet.
    Forgotten {
        payments: Vec<TxOut>,
    },
    Council,
}

/// Whether this output is the vault, or may follow from it.
pub fn contains(view: &impl Lookup, outpoint: OutPoint) -> bool {
    let is_forgotten = || matches!(STEPS.find(view, outpoint.txid.as_ref()), Some(Step::Forgotten { .. }));
    if outpoint.vout == 0 && (vault::is_version(view, outpoint.txid) || is_forgotten()) {
        return true;
    }
    vault::vault(view).is_some_and(|vault| vault.outpoint == outpoint)
}

/// Whether the holders have used a payment to the reserve as the vault of this transaction.
pub fn begins_with(view: &impl Lookup, transaction: &Transaction) -> bool {
    let first = transaction.input.first().and_then(|input| deposits::find(view, input.previous_output));
    spend::is_by_holders(transaction)
        && first.is_some_and(|(_, coin)| coin.is_outside_vault() && coin.is_for_reserve(view))
}

/// Records a proven transaction that spends such an output, and is not a planned version.
pub fn record(tx: &mut Tx<'_>, transaction: &Transaction, txid: Txid) {
    if STEPS.has(tx, txid.as_ref()) {
        return;
    }
    let step = if spend::is_by_holders(transaction) {
        let payments = transaction.output.iter().skip(1).filter(|output| output.value.to_sat() >= DUST);
        Step::Forgotten { payments: payments.take(spend::WITHDRAWALS_MAX).cloned().collect() }
    } else {
        Step::Council
    };
    STEPS.put(tx, txid.as_ref(), &step);
}

/// Notes whether lost nodes may have paid what the ledger has as open. That is so if the vault is halted, or its holders are gone.
pub fn update_doubt(tx: &mut Tx<'_>, vault: &Vault) {
    let key = keys::key(tx, addresses::at(tx, vault.address).key);
    if vault.halt(tx).is_none() && key.is_held(tx) {
        withdrawals::end_doubt(tx);
    } else {
        withdrawals::begin_doubt(tx, next_number(&BURNS, tx));
    }
}

/// Accounts for the payments of the next forgotten transaction, if it is final. Returns whether none was left.
pub fn advance(tx: &mut Tx<'_>, vault: &Vault) -> bool {
    let Some((txid, payments)) = forgotten(tx, vault).into_iter().find(|(_, payments)| !payments.is_empty()) else {
        return true;
    };
    if vault::is_final(tx, txid) {
        STEPS.put(tx, txid.as_ref(), &Step::Forgotten { payments: Vec::new() });
        withdrawals::match_payments(tx, payments.into_iter().map(|output| Payment { txid, output }));
    }
    false
}

/// The outputs of the trail without a final spend. The lost nodes may have signed one.
pub fn open_ends(view: &impl Lookup, vault: &Vault) -> BTreeSet<OutPoint> {
    let is_known = |txid: Txid| vault::is_final(view, txid) && STEPS.has(view, txid.as_ref());
    let outputs = forgotten(view, vault).into_iter().map(|(txid, _)| OutPoint { txid, vout: 0 });
    let unspent = outputs.chain([vault.outpoint]).filter(|output| !mined::spender(view, *output).is_some_and(is_known));
    unspent.chain(possible_vaults(view)).collect()
}

/// The unspent payments to the reserve that lost nodes may have adopted, and from which they may have paid a withdrawal.
fn possible_vaults(view: &impl Lookup) -> impl Iterator<Item = OutPoint> {
    let debts = books::debts(view);
    let is_possible = move |coin: &Deposit| {
        debts.unpaid > 0
            && coin.value > debts.total()
            && coin.is_for_reserve(view)
            && coin.confirmations(view) > 0
            && !mined::spender(view, coin.outpoint).is_some_and(|txid| vault::is_final(view, txid))
            && !keys::key(view, addresses::at(view, coin.address).key).is_held(view)
    };
    let coins = deposits::waiting(view, QUEUE_SEARCH_MAX).into_iter().map(|(_, coin)| coin);
    coins.filter(is_possible).map(|coin| coin.outpoint)
}

/// The outputs whose spends relays should report.
pub fn watched(view: &impl Lookup) -> Vec<OutPoint> {
    let versions = vault::versions(view).into_iter().map(|(txid, _)| OutPoint::new(Txid::from_byte_array(txid), 0));
    vault::vault(view).into_iter().flat_map(|vault| open_ends(view, &vault)).chain(versions).collect()
}

pub fn clear(tx: &mut Tx<'_>) {
    STEPS.clear(tx);
}

/// The forgotten transactions of the best chain that are younger than `vault`, oldest first.
fn forgotten(view: &impl Lookup, vault: &Vault) -> Vec<(Txid, Vec<TxOut>)> {
    let younger = 1..mined::confirmations(view, vault.outpoint.txid);
    let mut found = Vec::new();
    for (txid, step) in STEPS.from(view, [0; 32], usize::MAX) {
        let txid = Txid::from_byte_array(txid);
        if let Step::Forgotten { payments } = step
            && younger.contains(&mined::confirmations(view, txid))
        {
            found.push((txid, payments));
        }
    }
    found.sort_by_cached_key(|(txid, _)| Reverse(mined::confirmations(view, *txid)));
    found
}

encode_variants! {
    #[format(1u8, "format")]
    Step { 0 => Forgotten { payments: Consensus }, 1 => Council }
}

/// By transaction ID. They stay, so that no payment counts twice.
static STEPS: Map<[u8; 32], Step> = Map::from_static("bitcoin.trail");
