//! What moves the [vault](crate::vault): proofs, the holders' messages, and time.

use bitcoin::{OutPoint, Txid};
use synod_bridge::{TOKEN, Token};
use synod_crypto::sha256;
use synod_frost::{Message, Refused, Round};
use synod_kv::{Lookup, Tx};
use synod_types::{Digest, Time};

use crate::deposits::{self, Deposit, QUEUE_SEARCH_MAX, State};
use crate::plan::Planner;
use crate::proof::Proof;
use crate::refusal::Refusal;
use crate::settings::Settings;
use crate::spend::VAULT_DUST;
use crate::stored::Records as _;
use crate::vault::{FLIGHT, Flight, Halt, VAULT, VERSIONS, Vault, flight, is_final, is_version, vault, version};
use crate::{addresses, books, headers, keys, mined, repairs, withdrawals};

/// Records what a transaction of the best chain pays to the network, and what it spends of it.
pub fn prove(tx: &mut Tx<'_>, settings: &Settings, proof: &Proof) -> Result<(), Refusal> {
    let block = headers::block(tx, proof.block).filter(|_| headers::confirmations(tx, proof.block) > 0);
    if !proof.leads_to(block.ok_or(Refusal::BlockUnknown)?.header.merkle_root) {
        return Err(Refusal::ProofNotValid);
    }
    let txid = proof.transaction.compute_txid();
    // The first output of a version is not a deposit. A relay that catches up may prove its spend before it has become the vault.
    let mut matters = deposits::add_outputs(tx, settings, &proof.transaction, txid, is_version(tx, txid).into());
    for outpoint in proof.transaction.input.iter().map(|input| input.previous_output) {
        if deposits::find(tx, outpoint).is_some() || outpoint.vout == 0 && is_version(tx, outpoint.txid) {
            mined::record_spend(tx, outpoint, txid);
            matters = true;
        }
    }
    if matters {
        mined::record(tx, txid, proof.block);
    }
    Ok(())
}

/// Does whatever is due, and writes nothing otherwise. No earlier call has had this `id`.
pub fn advance(tx: &mut Tx<'_>, now: Time, id: Digest, settings: &Settings) {
    keys::advance(tx, now, id, settings);
    repairs::advance(tx, now, id);
    withdrawals::take_burns(tx, now, settings);
    deposits::forget_lost(tx);
    match vault(tx) {
        None => adopt_first(tx, now),
        Some(vault) => match (vault.halt(tx), vault.spent(tx)) {
            (Some(Halt::Spent(txid)), _) if !is_final(tx, txid) => {}
            (Some(_), _) => adopt_named(tx, now, settings),
            (None, Some(txid)) if !is_final(tx, txid) || headers::is_stale(tx, now) => {}
            (None, Some(txid)) => settle(tx, now, settings, txid),
            (None, None) => fly(tx, id, &Planner { now, settings, vault: &vault }),
        },
    }
    publish_token(tx, settings);
}

/// Passes a holder's message to the signing of the latest version.
pub fn receive(tx: &mut Tx<'_>, now: Time, message: &Message) -> Result<(), Refused> {
    let (mut flight, latest) = flight(tx).ok_or(Refused::NotAwaited)?;
    let mut results = flight
        .rounds
        .iter_mut()
        .map(|(key, round)| round.receive(now, &keys::key(tx, *key).ceremony, &latest.spend.items(*key), message));
    results.find(|result| *result != Err(Refused::NotAwaited)).unwrap_or(Err(Refused::NotAwaited))?;
    let mut signatures: Vec<_> =
        flight.rounds.iter().map(|(key, it)| (*key, it.signatures().unwrap_or_default().iter())).collect();
    if let Some(signed) = latest.spend.signed(|key| signatures.iter_mut().find(|it| it.0 == key)?.1.next().copied()) {
        (flight.signed, flight.signed_at) = (Some(signed), Some(headers::tip(tx).height));
        flight.highest_fee = flight.highest_fee.max(Some(latest.fee));
    }
    FLIGHT.put(tx, &(), &flight);
    Ok(())
}

/// Tells the adapter `evm` which token to mint, and whether it may.
pub fn publish_token(tx: &mut Tx<'_>, settings: &Settings) {
    let token = Token {
        instance: settings.token.instance.clone(),
        address: settings.token.address().expect("the settings were checked"),
        is_paused: settings.paused || vault(tx).is_some_and(|vault| vault.halt(tx).is_some()),
        payers: keys::payers(tx),
    };
    if TOKEN.find(tx, &()).as_ref() != Some(&token) {
        TOKEN.put(tx, &(), &token);
    }
}

/// Begins or replaces the transaction, or repeats a round that is late.
fn fly(tx: &mut Tx<'_>, id: Digest, planner: &Planner<'_>) {
    let (now, before) = (planner.now, flight(tx));
    let next = match &before {
        Some((flight, latest)) => planner.next(tx, flight, latest),
        None => planner.first(tx),
    };
    match (next, before.map(|(flight, _)| flight)) {
        (Some(next), before) => {
            let round =
                |key: u32| (key, Round::new(now, sha256(&[&id.0, &key.to_be_bytes()]), &keys::key(tx, key).ceremony));
            let (latest, rounds) =
                (next.spend.unsigned().compute_txid(), next.spend.keys().into_iter().map(round).collect());
            let (began_at, signed, highest_fee) =
                before.map_or((headers::tip(tx).height, None, None), |it| (it.began_at, it.signed, it.highest_fee));
            VERSIONS.put(tx, latest.as_ref(), &next);
            FLIGHT.put(
                tx,
                &(),
                &Flight { latest, latest_since: now, began_at, rounds, signed_at: None, signed, highest_fee },
            );
        }
        (None, Some(mut flight)) => {
            if flight.rounds.iter_mut().fold(false, |any, (_, round)| round.expire(now) | any) {
                FLIGHT.put(tx, &(), &flight);
            }
        }
        (None, None) => {}
    }
}

/// Accounts for the version that is final.
fn settle(tx: &mut Tx<'_>, now: Time, settings: &Settings, txid: Txid) {
    let version = version(tx, txid).expect("another transaction would have halted the vault");
    let (mut deposited, mut withdrawn) = (0, 0);
    for (number, credit) in version.deposits {
        let deposit = deposits::at(tx, number);
        let owner = addresses::at(tx, deposit.address).owner;
        deposited += owner.map_or(0, |_| deposit.value);
        let mint = owner.map(|owner| books::mint(tx, now, owner, credit));
        deposits::set_state(tx, number, State::Swept { txid, mint });
    }
    for (number, value) in version.withdrawals {
        let amount = withdrawals::burn(tx, number).amount;
        withdrawn += amount;
        books::end_withdrawal(tx, amount);
        withdrawals::put(tx, number, withdrawals::State::Paid { txid, value });
    }
    books::add_moved(tx, now, (deposited, withdrawn));
    let (outpoint, value) = (OutPoint { txid, vout: 0 }, version.spend.outputs[0].value.to_sat());
    let output = Deposit { outpoint, address: version.address, value, confirmations_min: 0, state: State::Vault };
    // A later proof of this transaction must not make a deposit of its output.
    deposits::add(tx, &output);
    replace(tx, &output);
    // Those that this version has dropped would only make the next one slow too.
    withdrawals::return_unpayable(tx, now, settings, version.rate);
}

/// The first payment to the reserve is the first vault. So every transaction has a vault to spend.
fn adopt_first(tx: &mut Tx<'_>, now: Time) {
    let first = deposits::waiting(tx, QUEUE_SEARCH_MAX).into_iter().find(|(_, deposit)| can_be_vault(tx, now, deposit));
    first.into_iter().for_each(|first| adopt(tx, first));
}

/// Only members can know whether the lost vault's last transaction has paid withdrawals that the ledger has as open.
fn adopt_named(tx: &mut Tx<'_>, now: Time, settings: &Settings) {
    let named = settings.new_vault().and_then(|outpoint| deposits::find(tx, outpoint));
    named.filter(|(_, deposit)| can_be_vault(tx, now, deposit)).into_iter().for_each(|named| adopt(tx, named));
}

fn can_be_vault(view: &impl Lookup, now: Time, deposit: &Deposit) -> bool {
    deposit.is_for_reserve(view)
        && deposit.is_spendable(view, now)
        && is_final(view, deposit.outpoint.txid)
        && deposit.value >= books::debts(view).total() + VAULT_DUST
}

fn adopt(tx: &mut Tx<'_>, (number, deposit): (u64, Deposit)) {
    replace(tx, &deposit);
    deposits::set_state(tx, number, State::Vault);
}

/// Makes `output` the vault, and forgets the transaction in flight.
fn replace(tx: &mut Tx<'_>, output: &Deposit) {
    let Deposit { outpoint, value, address, .. } = *output;
    assert!(value >= books::debts(tx).total(), "the vault covers its debts");
    VAULT.put(tx, &(), &Vault { outpoint, value, address });
    FLIGHT.remove(tx, &());
    VERSIONS.from(tx, [0; 32], usize::MAX).iter().for_each(|(txid, _)| VERSIONS.remove(tx, txid));
}
