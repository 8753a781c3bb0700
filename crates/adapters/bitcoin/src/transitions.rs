//! What moves the [vault](crate::vault): proofs, the holders' messages, and time.

use bitcoin::{OutPoint, Transaction, TxOut, Txid};
use synod_bridge::{TOKEN, Token};
use synod_crypto::sha256;
use synod_frost::{Message, Refused, Round};
use synod_kv::{Lookup, Tx};
use synod_types::{Digest, Time};

use crate::deposits::{self, Deposit, QUEUE_SEARCH_MAX, State};
use crate::plan::{Planner, legacy};
use crate::proof::Proof;
use crate::refusal::Refusal;
use crate::settings::Settings;
use crate::spend::{self, VAULT_DUST};
use crate::stored::Records as _;
use crate::vault::{
    FLIGHT, Flight, Halt, VAULT, VERSIONS, Vault, end_flight, flight, is_final, is_version, vault, version,
};
use crate::{
    addresses, announcement, books, headers, keys, mined, mints, repairs, revision, rotation, settlements, stranded,
    trail, unexplained, unknown_vaults, withdrawals,
};

/// Records what a transaction of the best chain pays to the network, and what it spends of it.
pub fn prove(tx: &mut Tx<'_>, settings: &Settings, proof: &Proof) -> Result<(), Refusal> {
    let block = headers::block(tx, proof.block).filter(|_| headers::confirmations(tx, proof.block) > 0);
    let block = block.ok_or(Refusal::BlockUnknown)?;
    if !proof.leads_to(block.header.merkle_root) {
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
    if revision::is_second(tx) && !is_version(tx, txid) {
        if record_unplanned(tx, &proof.transaction, txid) {
            matters = true;
        } else {
            unknown_vaults::note(tx, &proof.transaction, txid, block.height);
        }
    }
    if matters {
        mined::record(tx, txid, proof.block);
    }
    Ok(())
}

/// Records what a transaction that is not a planned version takes from the network. Returns whether it continues the [trail] of the vault.
fn record_unplanned(tx: &mut Tx<'_>, transaction: &Transaction, txid: Txid) -> bool {
    let mut takes_vault = trail::begins_with(tx, transaction);
    let mut takes_deposit = false;
    for outpoint in transaction.input.iter().map(|input| input.previous_output) {
        if trail::contains(tx, outpoint) {
            mined::record_spend(tx, outpoint, txid);
            takes_vault = true;
        } else if let Some((number, deposit)) = deposits::find(tx, outpoint)
            && deposit.is_outside_vault()
        {
            stranded::note_taken(tx, number, &deposit);
            takes_deposit = true;
        }
    }
    if takes_vault {
        trail::record(tx, transaction, txid);
    }
    let is_for_reserve = |output: &TxOut| {
        addresses::find(tx, &output.script_pubkey).is_some_and(|place| addresses::at(tx, place).owner.is_none())
    };
    // Any other output of the council may be a refund to a depositor.
    let keeps_deposits = match &transaction.output[..] {
        [only] => takes_vault || is_for_reserve(only),
        _ => takes_vault && spend::is_by_holders(transaction),
    };
    if takes_deposit && keeps_deposits {
        stranded::note_rescue(tx, txid);
    }
    takes_vault
}

/// Does whatever is due, and writes nothing otherwise. No earlier call has had this `id`.
pub fn advance(tx: &mut Tx<'_>, now: Time, id: Digest, settings: &Settings) {
    keys::advance(tx, now, id, settings);
    repairs::advance(tx, now, id);
    if revision::is_second(tx) {
        advance_debts(tx, now, settings);
    }
    withdrawals::take_burns(tx, now, settings);
    deposits::forget_lost(tx);
    match vault(tx) {
        None => adopt_first(tx, now, settings),
        Some(vault) => match (vault.halt(tx), vault.spent(tx)) {
            (Some(Halt::Spent(txid)), _) if !is_final(tx, txid) => {}
            (Some(Halt::Spent(_)), _) if revision::is_second(tx) => follow_lost_vault(tx, now, settings, &vault),
            (Some(_), _) => adopt_named(tx, now, settings),
            (None, Some(txid)) if !is_final(tx, txid) || headers::is_stale(tx, now) => {}
            (None, Some(txid)) => settle(tx, now, settings, txid),
            (None, None) => fly(tx, id, &Planner { now, settings, vault: &vault }),
        },
    }
    publish_token(tx, settings);
}

fn advance_debts(tx: &mut Tx<'_>, now: Time, settings: &Settings) {
    mints::review(tx);
    stranded::review(tx, now, settings);
    // An order from a rehearsal must not wait for the next vault.
    let Some(vault) = vault(tx) else { return settlements::advance(tx, now, settings) };
    trail::update_doubt(tx, &vault);
    // An unexplained payment may have settled one of these debts.
    let is_in_doubt = withdrawals::is_in_doubt(tx) || unexplained::exists(tx);
    let may_mint = !settings.paused && !is_in_doubt && !headers::is_stale(tx, now);
    if !FLIGHT.has(tx, &()) {
        settlements::advance(tx, now, settings);
        if may_mint {
            stranded::credit_rescued(tx, now, settings, &vault);
        }
    }
    if may_mint {
        mints::retry(tx, now);
    }
}

/// Continues with the members' new vault once no forgotten transaction can pay a withdrawal any more.
fn follow_lost_vault(tx: &mut Tx<'_>, now: Time, settings: &Settings, lost: &Vault) {
    end_flight(tx);
    // A payment can match only a burn that is recorded.
    if withdrawals::are_all_recorded(tx)
        && trail::advance(tx, lost)
        && trail::open_ends(tx, lost).into_iter().all(|end| settings.new_vault() == Some(end))
    {
        adopt_named(tx, now, settings);
    }
}

/// Passes a holder's message to the signing of the latest version.
pub fn receive(tx: &mut Tx<'_>, now: Time, message: &Message) -> Result<(), Refused> {
    let (mut flight, latest) = flight(tx).ok_or(Refused::NotAwaited)?;
    let children = keys::children(tx, &latest.spend);
    let mut results = flight.rounds.iter_mut().map(|(key, round)| {
        let ceremony = keys::key(tx, *key).ceremony;
        round.receive(now, &ceremony, &latest.spend.items(*key, &ceremony, &children), message)?;
        Ok(round.signatures().is_some())
    });
    let has_signed = results.find(|result| *result != Err(Refused::NotAwaited)).unwrap_or(Err(Refused::NotAwaited))?;
    if has_signed && revision::is_second(tx) {
        flight.latest_since = now;
    }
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
        Some((flight, latest)) if revision::is_second(tx) => planner.next(tx, flight, latest),
        None if revision::is_second(tx) => planner.first(tx),
        Some((flight, latest)) => legacy::next(planner, tx, flight, latest),
        None => legacy::first(planner, tx),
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
    if version.announces_key() {
        rotation::note_announcement(tx, addresses::at(tx, version.address).key);
    }
    let (mut deposited, mut withdrawn) = (0, 0);
    for (number, credit) in version.deposits {
        let deposit = deposits::at(tx, number);
        let owner = deposit.owner(tx);
        stranded::forget(tx, number, &deposit);
        deposited += owner.map_or(0, |_| deposit.value);
        let mint = owner.map(|owner| books::mint(tx, now, owner, credit));
        deposits::set_state(tx, number, State::Swept { txid, mint });
    }
    for (number, value) in version.withdrawals {
        withdrawn += withdrawals::capped_amount(tx, number);
        withdrawals::end(tx, number, withdrawals::State::Paid { txid, value });
    }
    books::add_moved(tx, now, (deposited, withdrawn));
    let (outpoint, value) = (OutPoint { txid, vout: 0 }, version.spend.outputs[0].value.to_sat());
    let output = Deposit { outpoint, address: version.address, value, confirmations_min: 0, state: State::Vault };
    // A later proof of this transaction must not make a deposit of its output.
    deposits::add(tx, &output);
    replace(tx, &output);
    if revision::is_second(tx) {
        // A relay that catches up may have proven a forgotten spend of the new vault already.
        trail::update_doubt(tx, &Vault { outpoint, value, address: version.address });
    }
    // Those that this version has dropped would only make the next one slow too.
    withdrawals::return_unpayable(tx, now, settings, version.rate);
}

/// The first payment to the reserve is the first vault. So every transaction has a vault to spend.
fn adopt_first(tx: &mut Tx<'_>, now: Time, settings: &Settings) {
    let mut waiting = deposits::waiting(tx, QUEUE_SEARCH_MAX).into_iter();
    if let Some(first) = waiting.find(|(_, deposit)| candidate(tx, now, settings, deposit.outpoint).is_ok()) {
        adopt(tx, first);
    }
}

fn adopt_named(tx: &mut Tx<'_>, now: Time, settings: &Settings) {
    if let Some(outpoint) = settings.new_vault()
        && let Ok(named) = candidate(tx, now, settings, outpoint)
    {
        let lost = vault(tx);
        adopt(tx, named);
        if let Some(lost) = lost.filter(|_| revision::is_second(tx)) {
            unknown_vaults::review(tx, &lost);
            settlements::refuse_doubtful(tx, now);
        }
    }
}

/// Why an output cannot become the vault.
#[derive(Debug, thiserror::Error)]
pub enum Unfit {
    #[error("is no known payment to the vault's address")]
    Unknown,
    #[error("is not final yet")]
    NotFinal,
    #[error("is in a block that no relay of a node's owner has searched yet")]
    NotSearched,
    #[error("is spent, or too small to be swept")]
    Spent,
    #[error("is under a key that cannot sign")]
    KeyLost,
    #[error("has less than the {0} satoshis that the debts and fees need")]
    TooSmall(u64),
}

/// The payment with this output and its number, if it can become the vault.
pub fn candidate(
    view: &impl Lookup,
    now: Time,
    settings: &Settings,
    outpoint: OutPoint,
) -> Result<(u64, Deposit), Unfit> {
    let (number, deposit) = deposits::find(view, outpoint).ok_or(Unfit::Unknown)?;
    let address = addresses::at(view, deposit.address);
    let mut needed = books::debts(view).total() + VAULT_DUST;
    let is_successor = revision::is_second(view) && VAULT.has(view, &());
    if is_successor {
        // Its first transaction must announce its key, or a later recovery could miss it.
        needed += announcement::cost(settings.fee_rate_max);
    }
    if address.owner.is_some() {
        Err(Unfit::Unknown)
    } else if !is_final(view, outpoint.txid) {
        Err(Unfit::NotFinal)
    } else if is_successor && books::searched_by_owners(view) < Some(mined::last_height(view, outpoint.txid)) {
        // Any actor can prove this payment, and leave out what another vault has paid before.
        Err(Unfit::NotSearched)
    } else if revision::is_second(view) && !keys::key(view, address.key).is_held(view) {
        Err(Unfit::KeyLost)
    } else if !deposit.is_spendable(view, now) {
        Err(Unfit::Spent)
    } else if deposit.value < needed {
        Err(Unfit::TooSmall(needed))
    } else {
        Ok((number, deposit))
    }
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
    end_flight(tx);
}
