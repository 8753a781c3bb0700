//! Later versions of the transaction.
//!
//! A mempool that has an earlier version takes a replacement only for a higher absolute fee (BIP 125). But mempools evict cheap
//! transactions when fees rise, and then take any version at their rate. The ledger cannot know which is the case. So a
//! replacement outbids where the reserve and the cap allow it, and raises the rate in any case.

use std::time::Duration;

use synod_kv::{Lookup, Tx};

use super::{Parts, Planner, REPLACEMENT_BLOCKS, STUCK_BLOCKS};
use crate::deposits::QUEUE_SEARCH_MAX;
use crate::spend::{self, DEPOSITS_MAX, INPUT_VBYTES, WITHDRAWALS_MAX};
use crate::vault::{self, Flight, Version};
use crate::{addresses, books, deposits, headers, keys, withdrawals};

impl Planner<'_> {
    /// A version that replaces `latest`, if that has lost a part or is too slow.
    pub fn next(&self, tx: &mut Tx<'_>, flight: &Flight, latest: &Version) -> Option<Version> {
        self.defer_blocking_deposits(tx, flight, latest);
        let mut parts = self.remaining_parts(tx, latest);
        if parts.deposits.len() < latest.deposits.len() || parts.withdrawals.len() < latest.withdrawals.len() {
            let rate = latest.rate.min(self.settings.fee_rate_max);
            self.add_top_ups(tx, rate, &mut parts.deposits);
            return self.build(tx, &parts, rate, flight.highest_fee);
        }
        let rate = self.raised_rate(tx, flight, latest)?;
        let highest_fee = flight.highest_fee?;
        let version = self.at_higher_rate(tx, parts, rate, highest_fee)?;
        // Each version raises the rate or the highest fee, and the cap bounds both. So their number is bounded.
        let unblocks = latest.fee < highest_fee && version.outbids(highest_fee);
        (version.fee_rate() > latest.fee_rate() || unblocks).then_some(version)
    }

    /// Defers the deposits whose holders do not sign, and those that the council may have taken without a relay's notice.
    fn defer_blocking_deposits(&self, tx: &mut Tx<'_>, flight: &Flight, latest: &Version) {
        let is_late =
            flight.has_signed(self.vault_key(tx)) && self.now.since(flight.latest_since) >= OTHER_KEYS_TIMEOUT;
        let is_stuck = flight.signed_at.is_some() && headers::tip(tx).height >= flight.began_at + STUCK_BLOCKS;
        for (number, _) in &latest.deposits {
            let deposit = deposits::at(tx, *number);
            let is_unsigned = is_late && !flight.has_signed(addresses::at(tx, deposit.address).key);
            let may_be_taken = is_stuck && deposit.is_aged(tx, self.now);
            if (is_unsigned || may_be_taken) && deposit.is_spendable(tx, self.now) {
                self.defer(tx, *number);
            }
        }
    }

    /// The parts of `latest` that can still be mined, and that the settings still allow.
    fn remaining_parts(&self, view: &impl Lookup, latest: &Version) -> Parts {
        let mut parts = Parts::default();
        for &(number, _) in &latest.deposits {
            let deposit = deposits::at(view, number);
            let covers_fees = deposit.value > spend::deposit_fee(self.settings.fee_rate_max);
            let is_allowed = deposit.is_for_reserve(view) || !self.settings.paused && covers_fees;
            if is_allowed && deposit.is_spendable(view, self.now) {
                parts.deposits.push(number);
            }
        }
        for &(number, _) in &latest.withdrawals {
            if !self.settings.paused && withdrawals::capped_amount(view, number) <= self.settings.withdrawals_per_day {
                parts.withdrawals.push(number);
            }
        }
        parts
    }

    /// The next rate, if miners have passed the signed version over, or if the relays' estimate has left it far behind.
    fn raised_rate(&self, view: &impl Lookup, flight: &Flight, latest: &Version) -> Option<u64> {
        let is_slow = headers::tip(view).height >= flight.signed_at? + REPLACEMENT_BLOCKS;
        let current = latest.rate.max(latest.fee_rate());
        let raised = (current + current.div_ceil(2)).min(self.settings.fee_rate_max);
        let estimate = books::fee_rate(view, self.now, self.settings);
        (is_slow || estimate >= raised).then_some(raised.max(estimate))
    }

    /// Keeps the parts that pay for their own bytes at `rate`, and lets waiting withdrawals and payments to the reserve join.
    fn at_higher_rate(&self, view: &impl Lookup, mut parts: Parts, rate: u64, highest_fee: u64) -> Option<Version> {
        parts.deposits.retain(|number| deposits::at(view, *number).value > INPUT_VBYTES * rate);
        self.add_top_ups(view, rate, &mut parts.deposits);
        if self.settings.paused {
            return self.build(view, &parts, rate, Some(highest_fee));
        }
        parts.withdrawals.retain(|number| {
            let burn = withdrawals::burn(view, *number);
            withdrawals::fee(&burn, rate) >= spend::output_vbytes(burn.script.len()) * rate
        });
        self.add_withdrawals(view, rate, &mut parts.withdrawals);
        let padded = self.build(view, &self.padded(view, parts.clone(), rate, highest_fee), rate, Some(highest_fee));
        match padded {
            Some(padded) if padded.outbids(highest_fee) && padded.fee_rate() >= rate => Some(padded),
            _ => self.build(view, &parts, rate, Some(highest_fee)),
        }
    }

    /// Adds withdrawals of the version with the `highest_fee`, until `rate` alone outbids that version.
    ///
    /// A smaller version would have to pay as much, without their fees, and perhaps at a rate above the cap.
    fn padded(&self, view: &impl Lookup, mut parts: Parts, rate: u64, highest_fee: u64) -> Parts {
        let mut vbytes = self.assemble(view, &parts, rate, self.vault.address).0.spend.vbytes();
        let mut allowed = self.withdrawals_allowed(view, &parts.withdrawals);
        let dearest = vault::versions(view).into_iter().filter(|(_, version)| version.fee == highest_fee);
        for (number, _) in dearest.flat_map(|(_, version)| version.withdrawals) {
            if vbytes * rate >= highest_fee + vbytes || parts.withdrawals.len() == WITHDRAWALS_MAX {
                break;
            }
            let amount = withdrawals::capped_amount(view, number);
            if amount <= allowed && !parts.withdrawals.contains(&number) {
                allowed -= amount;
                vbytes += spend::output_vbytes(withdrawals::burn(view, number).script.len());
                parts.withdrawals.push(number);
            }
        }
        parts
    }

    /// Adds payments to the reserve. An empty reserve may be what keeps the fee low.
    fn add_top_ups(&self, view: &impl Lookup, rate: u64, chosen: &mut Vec<u64>) {
        for (number, deposit) in deposits::waiting(view, QUEUE_SEARCH_MAX) {
            if chosen.len() < DEPOSITS_MAX
                && deposit.is_for_reserve(view)
                && deposit.value > spend::deposit_fee(rate)
                && deposit.is_spendable(view, self.now)
                && !chosen.contains(&number)
                && keys::key(view, addresses::at(view, deposit.address).key).is_held(view)
            {
                chosen.push(number);
            }
        }
    }
}

/// How long a transaction waits for the holders of other keys once the vault's input is signed: several rounds.
const OTHER_KEYS_TIMEOUT: Duration = Duration::from_secs(35);
