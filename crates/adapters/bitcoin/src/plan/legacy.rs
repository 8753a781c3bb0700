//! The choices of the [first revision](crate::revision). Ledgers contain their results, so they must not change.

use std::time::Duration;

use synod_kv::{Lookup, Tx};

use super::{Parts, Planner, REPLACEMENT_BLOCKS, STUCK_BLOCKS, with_fee};
use crate::deposits::{self, Deposit, QUEUE_SEARCH_MAX};
use crate::spend::{self, DEPOSITS_MAX, VAULT_DUST, WITHDRAWALS_MAX};
use crate::vault::{Flight, Version};
use crate::{addresses, books, headers, withdrawals};

/// The first version, if anything waits or the vault must move.
pub fn first(planner: &Planner<'_>, tx: &mut Tx<'_>) -> Option<Version> {
    let rate = books::fee_rate(tx, planner.now, planner.settings);
    let withdrawals = if planner.settings.paused { Vec::new() } else { choose_withdrawals(planner, tx, rate) };
    let parts = Parts { deposits: choose_deposits(planner, tx), withdrawals };
    let is_outdated = addresses::of_newest_vault(tx).is_some_and(|(_, place)| place != planner.vault.address);
    if parts == Parts::default() && !planner.is_rotation_due(tx) && !is_outdated {
        return None;
    }
    build(planner, tx, &parts, rate, None)
}

/// A version that replaces `latest`, if that has lost a deposit, must pause, or is too slow.
pub fn next(planner: &Planner<'_>, tx: &mut Tx<'_>, flight: &Flight, latest: &Version) -> Option<Version> {
    let Planner { now, settings, .. } = *planner;
    let height = headers::tip(tx).height;
    let is_stuck = match flight.signed_at {
        Some(_) => height >= flight.began_at + STUCK_BLOCKS,
        None => now.since(flight.latest_since) >= SIGNING_TIMEOUT,
    };
    if is_stuck {
        defer_doubtful(planner, tx, latest);
    }
    let is_slow = flight.signed_at.is_some_and(|signed_at| height >= signed_at + REPLACEMENT_BLOCKS)
        && latest.fee_rate() < settings.fee_rate_max;
    let raised = (latest.rate + latest.rate.div_ceil(2)).max(books::fee_rate(tx, now, settings));
    let rate = if is_slow { raised } else { latest.rate }.min(settings.fee_rate_max);

    let stays = |deposit: Deposit| deposit.is_spendable(tx, now) && (!settings.paused || deposit.is_for_reserve(tx));
    let is_payable = |number| !settings.paused && withdrawals::obstacle(tx, number, settings, rate).is_none();
    let mut parts = Parts {
        deposits: latest.deposits.iter().map(|it| it.0).filter(|number| stays(deposits::at(tx, *number))).collect(),
        withdrawals: latest.withdrawals.iter().map(|it| it.0).filter(|number| is_payable(*number)).collect(),
    };
    let has_lost = (parts.deposits.len(), parts.withdrawals.len()) != (latest.deposits.len(), latest.withdrawals.len());
    if !has_lost && !is_slow {
        return None;
    }
    for (number, deposit) in deposits::waiting(tx, DEPOSITS_MAX) {
        let is_new = !parts.deposits.contains(&number) && parts.deposits.len() < DEPOSITS_MAX;
        if is_slow && is_new && deposit.is_for_reserve(tx) && deposit.is_spendable(tx, now) {
            parts.deposits.push(number);
        }
    }
    let version = build(planner, tx, &parts, rate, flight.highest_fee)?;
    (has_lost || flight.highest_fee.is_none_or(|fee| version.outbids(fee))).then_some(version)
}

fn defer_doubtful(planner: &Planner<'_>, tx: &mut Tx<'_>, latest: &Version) {
    for (number, _) in &latest.deposits {
        let deposit = deposits::at(tx, *number);
        let has_other_key = addresses::at(tx, deposit.address).key != planner.vault_key(tx);
        if (has_other_key || deposit.is_aged(tx, planner.now)) && deposit.is_spendable(tx, planner.now) {
            planner.defer(tx, *number);
        }
    }
}

fn choose_deposits(planner: &Planner<'_>, tx: &mut Tx<'_>) -> Vec<u64> {
    let settings = planner.settings;
    let mut allowed = planner.deposits_allowed(tx);
    let mut chosen = Vec::new();
    for (number, deposit) in deposits::waiting(tx, QUEUE_SEARCH_MAX) {
        let counted = if deposit.is_for_reserve(tx) { 0 } else { deposit.value };
        if chosen.len() == DEPOSITS_MAX || !deposit.is_spendable(tx, planner.now) {
            continue;
        }
        if counted > settings.deposits_per_day || deposit.value <= spend::deposit_fee(settings.fee_rate_max) {
            planner.defer(tx, number);
        } else if counted <= allowed {
            allowed -= counted;
            chosen.push(number);
        }
    }
    chosen
}

fn choose_withdrawals(planner: &Planner<'_>, tx: &mut Tx<'_>, rate: u64) -> Vec<u64> {
    let today = planner.settings.withdrawals_per_day.saturating_sub(books::moved_today(tx, planner.now).1);
    let payable = withdrawals::return_unpayable(tx, planner.now, planner.settings, rate).into_iter();
    let allowed = payable.scan(today, |left, number| {
        *left = left.checked_sub(withdrawals::burn(tx, number).amount)?;
        Some(number)
    });
    allowed.take(WITHDRAWALS_MAX).collect()
}

fn build(
    planner: &Planner<'_>,
    view: &impl Lookup,
    parts: &Parts,
    rate: u64,
    replaced: Option<u64>,
) -> Option<Version> {
    let (_, address) = addresses::of_newest_vault(view)?;
    let (version, debts) = planner.assemble(view, parts, rate, address);
    let vbytes = version.spend.vbytes();
    let spare = version.spend.surplus()?.checked_sub(debts + VAULT_DUST)?;
    let outbidding = replaced.map(|fee| fee + vbytes).filter(|fee| *fee <= spare);
    with_fee(version, (rate * vbytes).min(spare).max(outbidding.unwrap_or(0)))
}

/// How long a transaction of the first revision waits for the holders of another key than the vault's.
const SIGNING_TIMEOUT: Duration = Duration::from_secs(600);
