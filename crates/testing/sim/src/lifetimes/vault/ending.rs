//! A recovery with a vault, by the manual, and the final payout.

use serde_json::json;
use synod_bitcoin::NAME;
use synod_bitcoin::api::Debt;
use synod_bitcoin::descriptor::Outputs;
use synod_governance::Remedy;
use synod_regtest::checks::deals_shares;
use synod_regtest::council_sweeps;

use super::accounts::{Withdrawal, recipient, treasury};
use super::mining::is_idle;
use super::{Custody, RESERVE, settlement};
use crate::applications::custody::FINAL_AFTER;
use crate::applications::custody::relay::request;
use crate::check::{Checked, violated};
use crate::users::Http;

impl Custody<'_, '_> {
    /// The council collects the coins of the lost nodes, and members fund a new vault.
    pub async fn restore(&mut self) -> Checked {
        self.vault.ledger = self.vault.backup.take().expect("each lifetime begins with a backup");
        self.operator.allow_time();
        self.operator.expect("nodes do what is due for the vault", is_idle).await?;
        let has_key = async || Ok((!deals_shares(&self.status().await?)).then_some(()));
        self.operator.task.until("a key of the recovered network", has_key).await?;
        // The last transaction of the lost nodes may or may not be mined. The relay may or may not run before the council acts.
        self.mine_unseen(FINAL_AFTER);
        if self.operator.task.prng().chance(500_000) {
            self.mine(1).await?;
        }
        let collected = self.collect()?;
        self.vault.market_rate = 0;
        self.estimate(2).await?;
        self.mine(FINAL_AFTER).await?;
        self.operator.expect("nodes do what is due for the vault", is_idle).await?;
        let status = self.status().await?;
        let outpoint = self.top_up(collected.max(status.supply + status.unpaid) + RESERVE).await?;
        self.configure("new_vault", json!(outpoint.to_string())).await?;
        self.mine(FINAL_AFTER).await?;
        // This also reports how far the relays have searched.
        self.estimate(2).await?;
        self.await_quiet().await?;
        self.check().await?;
        self.set_token_paused(false).await?;
        self.settle_debts(Remedy::Credit).await?;
        self.redo_lost_work().await
    }

    /// Customers repeat the withdrawals whose burns are lost. Members credit those whose addresses are lost, by their receipts.
    async fn redo_lost_work(&mut self) -> Checked {
        let known = self.vault.ledger.wallets.len();
        for number in self.vault.ledger.withdrawals..self.vault.withdrawals.len() {
            if self.vault.withdrawals[number].customer < known && !self.vault.payments(number).is_empty() {
                self.burn(number).await?;
            }
        }
        self.vault.ledger.withdrawals = self.vault.withdrawals.len();
        self.finish().await?;
        while !self.debts().await?.is_empty() {
            self.settle_debts(Remedy::Credit).await?;
            self.check().await?;
        }
        let member = self.operator.user(self.operator.consortium().members()[0])?;
        let unexplained: Vec<Debt> = request(member, &Http::get(NAME, "debts")).await?;
        let mut actions =
            Vec::from_iter(unexplained.iter().map(|debt| settlement(&debt.id, debt.amount, Remedy::Close, None)));
        let mut credits = 0;
        for number in known..self.vault.customers.len() {
            let claim = self.vault.claim(number)?;
            let customer = &mut self.vault.customers[number];
            customer.unused_address = None;
            self.vault.ledger.wallets.push(customer.wallet.clone());
            if claim > 0 {
                actions.push(settlement("reserve", claim, Remedy::Credit, Some(customer.wallet.address.to_string())));
                credits += claim;
            }
        }
        self.ensure_reserve(credits).await?;
        self.decide_on_debts(&actions).await
    }

    /// Pays out every balance and debt, and compares the sums.
    pub async fn pay_out(&mut self) -> Checked {
        self.vault.market_rate = 0;
        self.estimate(2).await?;
        self.resume_token().await?;
        self.finish().await?;
        if self.operator.task.prng().chance(700_000) {
            self.pay_through_nodes().await?;
        } else {
            self.pay_through_council().await?;
        }
        self.vault.check_withdrawals()?;
        (0..self.vault.customers.len()).try_for_each(|customer| self.vault.check_claim(customer, 0))?;
        self.check_sums()
    }

    async fn pay_through_nodes(&mut self) -> Checked {
        self.settle_debts(Remedy::Pay).await?;
        for (customer, amount) in self.owed().await? {
            self.withdraw(Withdrawal { customer, amount, fee_max: amount }).await?;
        }
        self.finish().await?;
        self.spend_reserve(10_000).await?;
        self.confirm().await?;
        self.check().await?;
        let status = self.status().await?;
        if status.supply + status.unpaid > 0 || !self.debts().await?.is_empty() {
            return violated("the nodes pay out every balance and debt", format!("{status:?}"));
        }
        self.operator.task.world().probes.payouts_by_nodes += 1;
        // The rest of the reserve, and settled deposits to lost keys.
        self.collect().map(drop)
    }

    /// The council pays what the last state of the ledger owes.
    async fn pay_through_council(&mut self) -> Checked {
        let owed = self.owed().await?;
        let total: u64 = owed.iter().map(|(_, amount)| amount).sum();
        let collected = self.collect()?;
        if collected < total {
            return violated("the council finds coins for every balance and debt", format!("{collected} for {total}"));
        }
        let mut outputs = Vec::new();
        for (customer, amount) in owed {
            let number = self.vault.expect_payment(Withdrawal { customer, amount, fee_max: COUNCIL_FEE });
            outputs.push((recipient(number), amount - COUNCIL_FEE));
            self.vault.paid_by_members += amount - COUNCIL_FEE;
        }
        self.vault.chain.pay_from_nowhere(&outputs);
        self.mine_unseen(1);
        self.operator.task.world().probes.payouts_by_council += 1;
        Ok(())
    }

    /// The balance and the debts of each customer that has any. The vault must be at rest.
    async fn owed(&self) -> Checked<Vec<(usize, u64)>> {
        let mut owed = Vec::new();
        for customer in 0..self.vault.customers.len() {
            owed.push(self.balance(customer).await?);
        }
        let status = self.status().await?;
        if status.supply != owed.iter().sum::<u64>() || status.unpaid > 0 {
            return violated("the supply is the sum of all balances", format!("{owed:?}, with {status:?}"));
        }
        for Debt { amount, account, .. } in self.debts().await? {
            owed[self.vault.customer(&account.expect("the bank reads its own debts"))] += amount;
        }
        owed.iter().enumerate().try_for_each(|(customer, amount)| self.vault.check_claim(customer, *amount))?;
        Ok(owed.into_iter().enumerate().filter(|(_, amount)| *amount > 0).collect())
    }

    /// Lets the council move all coins to the members' treasury, and returns their value.
    fn collect(&mut self) -> Checked<u64> {
        let range = self.vault.customers.len() as u32 + KEYS_MAX;
        let mut collected = 0;
        for sweep in council_sweeps(&self.vault.chain, &self.vault.first_descriptor, range, &treasury()) {
            collected += sweep.output[0].value.to_sat();
            self.vault.chain.add(sweep);
        }
        self.mine_unseen(1);
        // Only the network has Taproot outputs here.
        let beacon = self.beacon();
        match self.vault.chain.unspent().find(|(_, coin)| coin.script_pubkey.is_p2tr() && coin.script_pubkey != beacon)
        {
            Some(coin) => {
                violated("the council finds all coins from its descriptor and the chain", format!("{coin:?}"))
            }
            None => Ok(collected),
        }
    }

    /// All that customers and members have paid in is now with them, with miners, or at the beacon.
    fn check_sums(&self) -> Checked {
        let vault = &*self.vault;
        let deposits = vault.customers.iter().filter_map(|customer| customer.deposit);
        let deposited: u64 =
            deposits.filter(|(outpoint, _)| vault.chain.is_mined(outpoint.txid)).map(|(_, value)| value).sum();
        let scripts = (0..vault.withdrawals.len()).map(recipient).chain([treasury(), self.beacon()]);
        let paid_out: u64 = scripts.flat_map(|script| vault.chain.paid_to(&script)).sum();
        let fees = vault.chain.fees_of_taproot_spends();
        if deposited + vault.paid_by_members != paid_out + fees {
            let seen = format!("{deposited} and {} came in, and {paid_out} and {fees} went out", vault.paid_by_members);
            return violated("the sums agree", seen);
        }
        Ok(())
    }

    async fn resume_token(&mut self) -> Checked {
        if self.vault.ledger.is_token_paused { self.toggle_token().await } else { Ok(()) }
    }

    fn beacon(&self) -> bitcoin::ScriptBuf {
        Outputs::parse(&self.vault.first_descriptor).expect("it is a descriptor").beacon()
    }
}

/// More keys than a lifetime generates. Each takes the number of one address.
const KEYS_MAX: u32 = 24;

/// What the council keeps of each payment, in satoshis.
const COUNCIL_FEE: u64 = 200;
