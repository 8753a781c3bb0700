//! Chooses what the next version of the transaction contains, and at which fee.
//!
//! The first version takes what waits, and each user pays as if it were alone. A [replacement] raises the fee, or drops what
//! cannot be mined. The reserve pays for rotations and announcements, and for what users do not cover of a replacement.

pub mod legacy;
mod replacement;

use std::collections::BTreeMap;
use std::time::Duration;

use bitcoin::{Amount, ScriptBuf};
use synod_kv::{Lookup, Tx};
use synod_types::Time;

use crate::deposits::{self, QUEUE_SEARCH_MAX, State};
use crate::settings::Settings;
use crate::spend::{self, Coin, DEPOSITS_MAX, Spend, VAULT_DUST, WITHDRAWALS_MAX};
use crate::vault::{Vault, Version};
use crate::{addresses, announcement, books, keys, mined, rotation, withdrawals};

/// The circumstances of a choice.
pub struct Planner<'a> {
    pub now: Time,
    pub settings: &'a Settings,
    pub vault: &'a Vault,
}

/// The numbers of the deposits and the withdrawals of a version.
#[derive(Clone, Default, PartialEq, Eq)]
struct Parts {
    deposits: Vec<u64>,
    withdrawals: Vec<u64>,
}

impl Planner<'_> {
    /// The first version, if anything waits or the vault must move.
    pub fn first(&self, tx: &mut Tx<'_>) -> Option<Version> {
        let rate = books::fee_rate(tx, self.now, self.settings);
        let mut parts = Parts { deposits: self.choose_deposits(tx, rate), withdrawals: Vec::new() };
        if !self.settings.paused {
            withdrawals::return_unpayable(tx, self.now, self.settings, rate);
            self.add_withdrawals(tx, rate, &mut parts.withdrawals);
        }
        // The council has got the first key from the members, so its announcement can wait for the next transaction.
        let has_new_key = self.key_to_announce(tx, rate).is_some_and(|key| key > 0);
        if parts == Parts::default() && !has_new_key && !self.is_rotation_due(tx) {
            return None;
        }
        self.build(tx, &parts, rate, None)
    }

    fn is_rotation_due(&self, view: &impl Lookup) -> bool {
        self.vault.age(view, self.now) >= DAY.as_secs()
            || mined::confirmations(view, self.vault.outpoint.txid) > ROTATION_BLOCKS
    }

    /// The key that the vault moves to, unless it simply stays under its own.
    fn key_to_announce(&self, view: &impl Lookup, rate: u64) -> Option<u32> {
        let (newest, address) = addresses::of_newest_vault(view)?;
        if address == self.vault.address && rotation::is_announced(view, newest) {
            return None;
        }
        let is_affordable = self.vault.reserve(view) >= VAULT_DUST + announcement::cost(rate);
        (is_affordable && keys::key(view, newest).is_held(view)).then_some(newest)
    }

    fn vault_key(&self, view: &impl Lookup) -> u32 {
        addresses::at(view, self.vault.address).key
    }

    /// Defers those that cannot be swept today, so that they do not fill the front of the queue.
    fn choose_deposits(&self, tx: &mut Tx<'_>, rate: u64) -> Vec<u64> {
        let mut allowed = self.deposits_allowed(tx);
        let mut can_sign = BTreeMap::from([(self.vault_key(tx), true)]);
        let mut chosen = Vec::new();
        for (number, deposit) in deposits::waiting(tx, QUEUE_SEARCH_MAX) {
            let is_top_up = deposit.is_for_reserve(tx);
            // Payments to the reserve come first in the queue.
            let count_max = if is_top_up { TOP_UPS_MAX } else { DEPOSITS_MAX };
            if chosen.len() >= count_max || !deposit.is_spendable(tx, self.now) {
                continue;
            }
            let key = addresses::at(tx, deposit.address).key;
            let is_signable = *can_sign.entry(key).or_insert_with(|| keys::key(tx, key).is_held(tx));
            let counted = if is_top_up { 0 } else { deposit.value };
            // An account's deposit must cover its fee in every replacement.
            let fee = spend::deposit_fee(if is_top_up { rate } else { self.settings.fee_rate_max });
            if !is_signable || counted > self.settings.deposits_per_day || deposit.value <= fee {
                self.defer(tx, number);
            } else if counted <= allowed {
                allowed -= counted;
                chosen.push(number);
            }
        }
        chosen
    }

    /// How many satoshis of accounts the vault may take now.
    fn deposits_allowed(&self, view: &impl Lookup) -> u64 {
        if self.settings.paused || self.vault.reserve(view) < self.settings.reserve_min() {
            return 0;
        }
        let today = self.settings.deposits_per_day.saturating_sub(books::moved_today(view, self.now).0);
        today.min(self.settings.vault_max.saturating_sub(self.vault.value))
    }

    fn defer(&self, tx: &mut Tx<'_>, number: u64) {
        deposits::set_state(tx, number, State::Open { deferred_until: self.now.after(DAY) });
    }

    /// Adds withdrawals in their order, so that small ones cannot keep a large one waiting for ever.
    fn add_withdrawals(&self, view: &impl Lookup, rate: u64, chosen: &mut Vec<u64>) {
        let mut allowed = self.withdrawals_allowed(view, chosen);
        for number in withdrawals::waiting(view, QUEUE_SEARCH_MAX) {
            if chosen.contains(&number) || withdrawals::obstacle(view, number, self.settings, rate).is_some() {
                continue;
            }
            let amount = withdrawals::capped_amount(view, number);
            if amount > allowed || chosen.len() == WITHDRAWALS_MAX {
                break;
            }
            allowed -= amount;
            chosen.push(number);
        }
    }

    /// How many satoshis the vault may pay today beyond the `chosen` withdrawals.
    fn withdrawals_allowed(&self, view: &impl Lookup, chosen: &[u64]) -> u64 {
        let planned: u64 = chosen.iter().map(|number| withdrawals::capped_amount(view, *number)).sum();
        self.settings.withdrawals_per_day.saturating_sub(books::moved_today(view, self.now).1 + planned)
    }

    /// The version in which users pay `rate`. Its fee is as much of that rate as the reserve allows: a slow rotation is better
    /// than none. It [outbids](Version::outbids) the `replaced` fee if the reserve and the cap allow that.
    fn build(&self, view: &impl Lookup, parts: &Parts, rate: u64, replaced: Option<u64>) -> Option<Version> {
        let announced = self.key_to_announce(view, rate);
        let address = announced.map_or(self.vault.address, |key| addresses::of_vault(view, key));
        let (mut version, debts) = self.assemble(view, parts, rate, address);
        if let Some(number) = announced {
            let key = keys::key(view, number);
            version.spend.outputs.extend(announcement::outputs(
                key.public_key(),
                &key.outputs(),
                addresses::count(view),
            ));
        }
        let vbytes = version.spend.vbytes();
        let spare = version.spend.surplus()?.checked_sub(debts + VAULT_DUST)?;
        let fee_max = spare.min(self.settings.fee_rate_max * vbytes);
        let outbidding = replaced.map(|fee| fee + vbytes).filter(|fee| *fee <= fee_max);
        with_fee(version, (rate * vbytes).min(fee_max).max(outbidding.unwrap_or(0)))
    }

    /// A version without a fee, whose vault at `address` has no value yet. Also returns the debts after it.
    fn assemble(&self, view: &impl Lookup, parts: &Parts, rate: u64, address: u32) -> (Version, u64) {
        let inputs = vec![Coin::new(self.vault.outpoint, self.vault.value, addresses::at(view, self.vault.address))];
        let spend = Spend { inputs, outputs: vec![spend::output(addresses::at(view, address).script, 0)] };
        let mut version = Version { spend, address, rate, fee: 0, deposits: Vec::new(), withdrawals: Vec::new() };
        let mut debts = books::debts(view).total();
        for &number in &parts.deposits {
            let deposit = deposits::at(view, number);
            let credit = deposit.owner(view).map_or(0, |_| deposit.value.saturating_sub(spend::deposit_fee(rate)));
            version.spend.inputs.push(Coin::new(deposit.outpoint, deposit.value, addresses::at(view, deposit.address)));
            version.deposits.push((number, credit));
            debts += credit;
        }
        for &number in &parts.withdrawals {
            let burn = withdrawals::burn(view, number);
            let paid = burn.amount - withdrawals::fee(&burn, rate);
            version.spend.outputs.push(spend::output(ScriptBuf::from_bytes(burn.script.into()), paid));
            version.withdrawals.push((number, paid));
            debts -= burn.amount;
        }
        (version, debts)
    }
}

/// Gives the new vault all that this fee leaves. `None` if nodes would not relay so low a fee.
fn with_fee(mut version: Version, fee: u64) -> Option<Version> {
    version.fee = fee;
    version.spend.outputs[0].value = Amount::from_sat(version.spend.surplus()? - fee);
    (fee >= version.spend.vbytes()).then_some(version)
}

/// The age at which an idle vault pays itself, and so locks the council out again.
const DAY: Duration = Duration::from_secs(24 * 3_600);
const ROTATION_BLOCKS: u32 = 144;

/// The blocks after which a signed transaction is replaced at half as much again.
const REPLACEMENT_BLOCKS: u32 = 3;

/// The blocks after which more than the fee may be wrong with a transaction.
const STUCK_BLOCKS: u32 = 36;

/// The most payments to the reserve that join a transaction at once. The rest of it is for accounts.
const TOP_UPS_MAX: usize = 10;
