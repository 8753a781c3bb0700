//! Chooses what the next version of the transaction contains, and at which fee.
//!
//! The first version takes what waits. A later one drops parts or raises the fee, and adds only payments to the reserve. So their number is small.
//!
//! Users always pay their own way. The reserve pays only for rotations, and for outbidding a larger version.

use std::time::Duration;

use bitcoin::ScriptBuf;
use synod_kv::{Lookup, Tx};
use synod_types::Time;

use crate::deposits::{self, Deposit, QUEUE_SEARCH_MAX, State};
use crate::settings::Settings;
use crate::spend::{self, Coin, DEPOSITS_MAX, Spend, VAULT_DUST, WITHDRAWALS_MAX};
use crate::vault::{Flight, Vault, Version};
use crate::{addresses, books, headers, mined, withdrawals};

/// The circumstances of a choice.
pub struct Planner<'a> {
    pub now: Time,
    pub settings: &'a Settings,
    pub vault: &'a Vault,
}

/// The numbers of the deposits and the withdrawals of a version.
#[derive(Default, PartialEq, Eq)]
struct Parts {
    deposits: Vec<u64>,
    withdrawals: Vec<u64>,
}

impl Planner<'_> {
    /// The first version, if anything waits or the vault must move.
    pub fn first(&self, tx: &mut Tx<'_>) -> Option<Version> {
        let rate = books::fee_rate(tx, self.now, self.settings);
        let withdrawals = if self.settings.paused { Vec::new() } else { self.choose_withdrawals(tx, rate) };
        let parts = Parts { deposits: self.choose_deposits(tx), withdrawals };
        let txid = self.vault.outpoint.txid;
        let is_due =
            mined::age(tx, self.now, txid) >= DAY.as_secs() || mined::confirmations(tx, txid) > ROTATION_BLOCKS;
        let is_outdated = addresses::of_newest_vault(tx).is_some_and(|(_, place)| place != self.vault.address);
        (parts != Parts::default() || is_due || is_outdated).then(|| self.build(tx, &parts, rate, None))?
    }

    /// A version that replaces `latest`, if that has lost a deposit, must pause, or is too slow.
    pub fn next(&self, tx: &mut Tx<'_>, flight: &Flight, latest: &Version) -> Option<Version> {
        let (height, settings) = (headers::tip(tx).height, self.settings);
        let is_stuck = match flight.signed_at {
            Some(_) => height >= flight.began_at + STUCK_BLOCKS,
            None => self.now.since(flight.latest_since) >= SIGNING_TIMEOUT,
        };
        if is_stuck {
            self.defer_doubtful(tx, latest);
        }
        let is_slow = flight.signed_at.is_some_and(|signed_at| height >= signed_at + REPLACEMENT_BLOCKS)
            && latest.fee_rate() < settings.fee_rate_max;
        let raised = (latest.rate + latest.rate.div_ceil(2)).max(books::fee_rate(tx, self.now, settings));
        let rate = if is_slow { raised } else { latest.rate }.min(settings.fee_rate_max);

        let stays =
            |deposit: Deposit| deposit.is_spendable(tx, self.now) && (!settings.paused || deposit.is_for_reserve(tx));
        let is_payable = |number| {
            !settings.paused && withdrawals::obstacle(&withdrawals::burn(tx, number), settings, rate).is_none()
        };
        let mut parts = Parts {
            deposits: latest.deposits.iter().map(|it| it.0).filter(|number| stays(deposits::at(tx, *number))).collect(),
            withdrawals: latest.withdrawals.iter().map(|it| it.0).filter(|number| is_payable(*number)).collect(),
        };
        let has_lost =
            (parts.deposits.len(), parts.withdrawals.len()) != (latest.deposits.len(), latest.withdrawals.len());
        if !has_lost && !is_slow {
            return None;
        }
        for (number, deposit) in deposits::waiting(tx, DEPOSITS_MAX) {
            let is_new = !parts.deposits.contains(&number) && parts.deposits.len() < DEPOSITS_MAX;
            if is_slow && is_new && deposit.is_for_reserve(tx) && deposit.is_spendable(tx, self.now) {
                parts.deposits.push(number);
            }
        }
        // A version without a lost deposit needs to outbid nothing, and a pause may not be able to.
        let version = self.build(tx, &parts, rate, flight.highest_fee)?;
        (has_lost || flight.highest_fee.is_none_or(|fee| version.fee >= fee + version.spend.vbytes()))
            .then_some(version)
    }

    /// Defers the deposits that may be what blocks the transaction: the holders of an older key may be gone, and the council may have taken an
    /// old deposit without a relay's notice.
    fn defer_doubtful(&self, tx: &mut Tx<'_>, latest: &Version) {
        let vault_key = addresses::at(tx, self.vault.address).key;
        for (number, _) in &latest.deposits {
            let deposit = deposits::at(tx, *number);
            let is_doubtful = addresses::at(tx, deposit.address).key != vault_key
                || mined::age(tx, self.now, deposit.outpoint.txid) >= 6 * DAY.as_secs();
            if is_doubtful && deposit.is_spendable(tx, self.now) {
                self.defer(tx, *number);
            }
        }
    }

    fn defer(&self, tx: &mut Tx<'_>, number: u64) {
        deposits::set_state(tx, number, State::Open { deferred_until: self.now.after(DAY) });
    }

    /// Defers those that no day has room for, so that they do not fill the front of the queue.
    fn choose_deposits(&self, tx: &mut Tx<'_>) -> Vec<u64> {
        let settings = self.settings;
        let is_open = !settings.paused && self.vault.reserve(tx) >= settings.reserve_min();
        let today = settings.deposits_per_day.saturating_sub(books::moved_today(tx, self.now).0);
        let mut allowed = if is_open { today.min(settings.vault_max.saturating_sub(self.vault.value)) } else { 0 };
        let mut chosen = Vec::new();
        for (number, deposit) in deposits::waiting(tx, QUEUE_SEARCH_MAX) {
            let counted = if deposit.is_for_reserve(tx) { 0 } else { deposit.value };
            if chosen.len() == DEPOSITS_MAX || !deposit.is_spendable(tx, self.now) {
                continue;
            }
            // Members may have raised the cap of fees since its proof.
            if counted > settings.deposits_per_day || deposit.value <= spend::deposit_fee(settings.fee_rate_max) {
                self.defer(tx, number);
            } else if counted <= allowed {
                allowed -= counted;
                chosen.push(number);
            }
        }
        chosen
    }

    /// In their order, so that small ones cannot keep a large one waiting for ever.
    fn choose_withdrawals(&self, tx: &mut Tx<'_>, rate: u64) -> Vec<u64> {
        let today = self.settings.withdrawals_per_day.saturating_sub(books::moved_today(tx, self.now).1);
        let payable = withdrawals::return_unpayable(tx, self.now, self.settings, rate).into_iter();
        let allowed = payable.scan(today, |left, (number, amount)| {
            left.checked_sub(amount).inspect(|rest| *left = *rest).map(|_| number)
        });
        allowed.take(WITHDRAWALS_MAX).collect()
    }

    /// The version in which users pay `rate`. Its fee is as much of that rate as the reserve allows: a slow rotation is better than none.
    ///
    /// Nodes take a replacement only if it pays the `replaced` fee, and its own size on top (BIP 125, rules 3 and 4).
    fn build(&self, view: &impl Lookup, parts: &Parts, rate: u64, replaced: Option<u64>) -> Option<Version> {
        let (_, address) = addresses::of_newest_vault(view)?;
        let inputs = vec![Coin::new(self.vault.outpoint, self.vault.value, addresses::at(view, self.vault.address))];
        let spend = Spend { inputs, outputs: vec![spend::output(addresses::at(view, address).script, 0)] };
        let mut version = Version { spend, address, rate, fee: 0, deposits: Vec::new(), withdrawals: Vec::new() };
        let mut debts = books::debts(view).total();
        for &number in &parts.deposits {
            let deposit = deposits::at(view, number);
            let address = addresses::at(view, deposit.address);
            let credit = address.owner.map_or(0, |_| deposit.value.saturating_sub(spend::deposit_fee(rate)));
            version.spend.inputs.push(Coin::new(deposit.outpoint, deposit.value, address));
            version.deposits.push((number, credit));
            debts += credit;
        }
        for &number in &parts.withdrawals {
            let burn = withdrawals::burn(view, number);
            let paid = burn.amount - spend::withdrawal_fee(burn.script.len(), rate);
            version.spend.outputs.push(spend::output(ScriptBuf::from_bytes(burn.script.into()), paid));
            version.withdrawals.push((number, paid));
            debts -= burn.amount;
        }
        let paid: u64 = version.withdrawals.iter().map(|(_, paid)| paid).sum();
        let (left, vbytes) = (version.spend.inputs.iter().map(Coin::value).sum::<u64>() - paid, version.spend.vbytes());
        let spare = left.checked_sub(debts + VAULT_DUST)?;
        let outbidding = replaced.map(|fee| fee + vbytes).filter(|fee| *fee <= spare);
        version.fee = (rate * vbytes).min(spare).max(outbidding.unwrap_or(0));
        version.spend.outputs[0].value = bitcoin::Amount::from_sat(left - version.fee);
        (version.fee >= vbytes).then_some(version)
    }
}

/// The age at which an idle vault pays itself, and so locks the council out again.
const DAY: Duration = Duration::from_secs(24 * 3_600);
const ROTATION_BLOCKS: u32 = 144;

/// The blocks after which a signed transaction is replaced at half as much again.
const REPLACEMENT_BLOCKS: u32 = 3;

/// The blocks after which more than the fee may be wrong with a transaction.
const STUCK_BLOCKS: u32 = 36;

/// How long a transaction waits for the holders of another key than the vault's.
const SIGNING_TIMEOUT: Duration = Duration::from_secs(600);
