//! The state in the words of the [API](crate::api).

use bitcoin::Script;
use bitcoin::consensus::encode::serialize_hex;
use bitcoin::hex::DisplayHex as _;
use serde::Serialize;
use synod_bridge::{MINTED, MINTS, next_number};
use synod_kv::Lookup;
use synod_types::{ActorId, Time};
use synod_worker::Reply;

use crate::addresses::{self, Address};
use crate::api::{self, btc};
use crate::deposits::{QUEUE_SEARCH_MAX, State};
use crate::keys::{Generation, HOLDERS_MIN};
use crate::refusal::Refusal;
use crate::settings::Settings;
use crate::stored::Records as _;
use crate::vault::{self, FINAL_CONFIRMATIONS, Halt, Version};
use crate::withdrawals::{self, Reason};
use crate::{books, deposits, headers, keys, mined, repairs};

pub fn reply(value: &impl Serialize) -> Reply {
    Reply::json(200, serde_json::to_vec(value).expect("these types have JSON"))
}

pub fn status(view: &impl Lookup, now: Time, settings: &Settings, actor: ActorId) -> api::Status {
    let (tip, debts, vault) = (headers::tip(view), books::debts(view), vault::vault(view));
    let text = |place| address_text(settings, &addresses::at(view, place).script).unwrap_or_default();
    let key = |number| {
        let key = keys::key(view, number);
        let (holders, threshold) = (key.ceremony.holders().len(), key.ceremony.threshold());
        api::Key {
            descriptor: key.descriptor,
            vault_address: text(addresses::of_vault(view, number)),
            holders,
            threshold,
        }
    };
    let in_flight = in_flight(view).map(|(version, confirmations)| api::InFlight {
        txid: version.spend.unsigned().compute_txid().to_string(),
        fee_rate: version.fee_rate(),
        confirmations,
        signed: vault::flight(view).and_then(|(flight, _)| flight.signed).map(|signed| serialize_hex(&signed)),
    });
    api::Status {
        network: settings.network().to_core_arg().into(),
        tip: api::Tip { height: tip.height, hash: tip.header.block_hash().to_string() },
        keys: addresses::of_newest_vault(view).into_iter().flat_map(|(newest, _)| 0..=newest).map(key).collect(),
        key_awaits: key_awaits(view),
        repair_awaits: repair_awaits(view),
        addresses: addresses::count(view),
        instance: settings.token.instance.clone(),
        token: account_text(settings.token.address().unwrap_or_default()),
        vault: vault.map(|vault| api::Vault {
            outpoint: vault.outpoint.to_string(),
            address: text(vault.address),
            value: vault.value,
            reserve: vault.reserve(view),
            age_seconds: vault.age(view, now),
        }),
        supply: debts.supply,
        unpaid: debts.unpaid,
        fee_rate: books::fee_rate(view, now, settings),
        transaction: in_flight,
        paused: settings.paused,
        alerts: alerts(view, now, settings),
        scanned: scanned(view, actor),
    }
}

/// Well before what the relay has reported, for reorganisations. A lying leader may have invented that report, so never after the vault's block.
fn scanned(view: &impl Lookup, actor: ActorId) -> u32 {
    let vault = vault::vault(view).map_or(0, |vault| mined::last_height(view, vault.outpoint.txid));
    let reported = books::relay(view, actor).map_or(0, |relay| relay.scanned);
    reported.min(vault).saturating_sub(2 * FINAL_CONFIRMATIONS).max(headers::checkpoint(view))
}

pub fn alerts(view: &impl Lookup, now: Time, settings: &Settings) -> Vec<String> {
    let (mut alerts, vault) = (Vec::new(), vault::vault(view));
    let mut alert = |applies: bool, text: &str| alerts.extend(applies.then(|| text.to_owned()));
    let holders = format!("A key needs co-signatures, and voters of at least {HOLDERS_MIN} organisations.");
    alert(keys::voters(view).0.len() < HOLDERS_MIN, &holders);
    let is_late = keys::generation(view).is_some_and(|generation| generation.attempts > 0);
    alert(is_late, "The generation of a key does not end. It needs a running node of every organisation.");
    let is_late = repairs::repairs(view).is_some_and(|repairs| repairs.running.is_some() && repairs.failures > 0);
    alert(is_late, "The repair of a share does not end. Keep all voters running, and give no other one a new key.");
    alert(
        headers::is_stale(view, now),
        "The last header is more than three hours old, so nothing is minted. Check the relays.",
    );
    let overdue = MINTS.find(view, &next_number(&MINTED, view)).filter(|mint| now.since(mint.since).as_secs() > 120);
    alert(overdue.is_some() && !settings.paused, "Mints are overdue. Check that the token has code on its instance.");
    let unswept = deposits::waiting(view, QUEUE_SEARCH_MAX).into_iter().map(|(_, deposit)| deposit.outpoint);
    let is_old = unswept
        .filter(|it| mined::spender(view, *it).is_none())
        .any(|it| mined::age(view, now, it.txid) >= AGE_ALERT_SECONDS);
    alert(is_old, "A deposit has waited for two days. After seven, the council can spend it. Check the caps.");
    let reserve_min = btc(settings.reserve_min());
    let Some(vault) = vault else {
        let text = format!("There is no vault. Pay to the vault's address: deposits need a reserve of {reserve_min}.");
        alert(addresses::count(view) > 0, &text);
        return alerts;
    };
    let text = format!("The reserve is below {reserve_min}, so deposits wait. Pay to the vault's address.");
    alert(vault.reserve(view) < settings.reserve_min(), &text);
    let is_held = keys::key(view, addresses::at(view, vault.address).key).is_held(view);
    alert(
        !is_held,
        "Too few voters have a share of the vault's key. Unless its former nodes run, only the council can move the vault.",
    );
    let age = vault.age(view, now);
    alert(
        age >= AGE_ALERT_SECONDS,
        &format!("The vault has not moved for {} hours. After 168, the council can spend it.", age / 3_600),
    );
    match vault.halt(view) {
        Some(Halt::Reorganised) => alert(true, "Nothing moves: a reorganisation has undone the vault's transaction."),
        Some(Halt::Spent(by)) => {
            alert(true, &format!("Nothing moves: the unknown transaction {by} has spent the vault."))
        }
        None => {}
    }
    alerts
}

pub fn address(view: &impl Lookup, settings: &Settings, address: &Address) -> api::DepositAddress {
    api::DepositAddress {
        address: address_text(settings, &address.script).unwrap_or_default(),
        account: account_text(address.owner.unwrap_or_default().1),
        number: address.number,
        descriptor: keys::key(view, address.key).descriptor,
        deposit_min: settings.deposit_min,
        deposit_max: settings.deposits_per_day,
    }
}

pub fn reserves(view: &impl Lookup, now: Time, settings: &Settings) -> Result<api::Reserves, Refusal> {
    let (tip, debts, vault) =
        (headers::tip(view), books::debts(view), vault::vault(view).ok_or(Refusal::VaultNotFunded)?);
    if vault.halt(view).is_some() {
        return Err(Refusal::VaultHalted);
    }
    Ok(api::Reserves {
        network: settings.network().to_core_arg().into(),
        block: tip.header.block_hash().to_string(),
        height: tip.height,
        time: now.seconds(),
        vault: vault.outpoint.to_string(),
        value: vault.value,
        spent_by: vault.spent(view).map(|spent| spent.to_string()),
        supply: debts.supply,
        unpaid: debts.unpaid,
    })
}

pub fn deposits(view: &impl Lookup, now: Time, settings: &Settings, numbers: Vec<u64>) -> Vec<api::Deposit> {
    let in_flight = in_flight(view);
    let one = |number| {
        let deposit = deposits::at(view, number);
        let confirmations = deposit.confirmations(view);
        let taken = mined::spender(view, deposit.outpoint).filter(|txid| !vault::is_version(view, *txid));
        let sweep = in_flight.as_ref().filter(|(version, _)| version.deposits.iter().any(|it| it.0 == number));
        let mint = if let State::Swept { mint, .. } = deposit.state { mint } else { None };
        let (status, detail) = match (&deposit.state, taken, sweep) {
            (State::TooSmall, ..) => {
                ("too_small", "It is below the smallest deposit. Only the council can return it.".into())
            }
            (State::Vault | State::Swept { mint: None, .. }, ..) => ("reserve", "It is part of the reserve.".into()),
            (State::Swept { txid, mint: Some(mint) }, ..) => match MINTED.find(view, mint) {
                Some(true) => ("minted", format!("Transaction {txid} has moved it to the vault.")),
                Some(false) => ("refused", "It is in the vault, but the token has refused the mint.".into()),
                None => (
                    "minting",
                    "It is in the vault, and waits for its mint. The status shows a pause or an alert.".into(),
                ),
            },
            (_, Some(taken), _) => ("taken", format!("Transaction {taken} has spent it, and is not the network's.")),
            (_, _, Some(sweep)) => ("sweeping", progress(view, sweep)),
            _ if confirmations < deposit.confirmations_min => {
                ("confirming", format!("It has {confirmations} of {} confirmations.", deposit.confirmations_min))
            }
            _ if deposit.value > settings.deposits_per_day && !deposit.is_for_reserve(view) => {
                ("too_large", "It exceeds the cap of a whole day, which members can raise.".into())
            }
            _ if !deposit.is_spendable(view, now) => {
                ("waiting", "It could not be swept, and is tried again daily.".into())
            }
            _ => ("waiting", why_waiting(settings, "the caps of the vault and the day, if the reserve suffices")),
        };
        api::Deposit {
            number,
            outpoint: deposit.outpoint.to_string(),
            account: addresses::at(view, deposit.address).owner.map(|(_, account)| account_text(account)),
            value: deposit.value,
            status: status.into(),
            detail,
            credit: mint.and_then(|mint| MINTS.find(view, &mint)).map(|mint| mint.amount),
        }
    };
    numbers.into_iter().map(one).collect()
}

pub fn withdrawals(view: &impl Lookup, settings: &Settings, numbers: Vec<u64>) -> Vec<api::Withdrawal> {
    use withdrawals::State;
    let in_flight = in_flight(view);
    let one = |number| {
        let (burn, state) = (withdrawals::burn(view, number), withdrawals::state(view, number));
        let payment = in_flight.as_ref().filter(|(version, _)| version.withdrawals.iter().any(|it| it.0 == number));
        let (status, detail) = match (state, payment) {
            (State::Open, Some(payment)) => ("paying", progress(view, payment)),
            (State::Open, None) => ("waiting", why_waiting(settings, "the cap of the day")),
            (State::Paid { txid, .. }, _) => ("paid", format!("Transaction {txid} has paid it.")),
            (State::Unbacked, _) => ("unbacked", "The token has burnt more than the network has minted.".into()),
            (State::Returned { reason, mint }, _) => {
                let cause = match reason {
                    Reason::ScriptNotStandard => "Its script is not standard",
                    Reason::FeeTooHigh => "The fee exceeded its limit, or left too little of its amount",
                    Reason::AboveDailyCap => "It exceeds the cap of a whole day",
                };
                let tokens = match MINTED.find(view, &mint) {
                    Some(true) => "are back",
                    Some(false) => "should be back, but their contract has refused the mint",
                    None => "are about to be minted again",
                };
                ("returned", format!("{cause}. The tokens {tokens}."))
            }
        };
        api::Withdrawal {
            number,
            transaction: format!("0x{}", burn.transaction.as_hex()),
            account: account_text(burn.account),
            address: address_text(settings, Script::from_bytes(&burn.script)),
            amount: burn.amount,
            status: status.into(),
            detail,
            paid: if let State::Paid { value, .. } = state { Some(value) } else { None },
        }
    };
    numbers.into_iter().map(one).collect()
}

/// The version that is mined, or else the latest, and its confirmations.
fn in_flight(view: &impl Lookup) -> Option<(Version, u32)> {
    let spent = vault::vault(view)?.spent(view);
    let mined = spent.and_then(|txid| Some((vault::version(view, txid)?, mined::confirmations(view, txid))));
    mined.or_else(|| vault::flight(view).map(|(_, latest)| (latest, 0)))
}

fn progress(view: &impl Lookup, (version, confirmations): &(Version, u32)) -> String {
    let txid = version.spend.unsigned().compute_txid();
    if *confirmations == 0 && vault::flight(view).is_some_and(|(flight, _)| flight.signed_at.is_none()) {
        return format!("Transaction {txid} waits for the signatures of the nodes.");
    }
    format!("Transaction {txid} has {confirmations} of {FINAL_CONFIRMATIONS} confirmations.")
}

fn why_waiting(settings: &Settings, limits: &str) -> String {
    if settings.paused {
        "Members have paused.".into()
    } else {
        format!("The next transaction takes it, within {limits}.")
    }
}

fn key_awaits(view: &impl Lookup) -> Option<Vec<String>> {
    let Generation { ceremony, voters, .. } = keys::generation(view)?;
    Some(ceremony.awaited().into_iter().map(|place| voters.0[place].0.to_hex()).collect())
}

fn repair_awaits(view: &impl Lookup) -> Option<Vec<String>> {
    Some(repairs::repairs(view)?.awaited(view)?.into_iter().map(|owner| owner.to_hex()).collect())
}

fn address_text(settings: &Settings, script: &Script) -> Option<String> {
    bitcoin::Address::from_script(script, settings.network()).ok().map(|address| address.to_string())
}

fn account_text(account: [u8; 20]) -> String {
    format!("0x{}", account.as_hex())
}

/// The age of an output that raises an alert: one rotation has failed, and five days are left.
const AGE_ALERT_SECONDS: u64 = 48 * 3_600;
