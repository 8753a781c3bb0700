//! What customers, miners and members do with the vault.

use serde_json::json;
use synod_bitcoin::api::Debt;
use synod_explorer::{Kind, Operation, Outcome};
use synod_governance::Remedy;

use super::accounts::{WITHDRAWAL_VBYTES, Withdrawal, address_of, recipient, treasury};
use super::{Custody, RATE_CAP, RESERVE, RESERVE_MIN, settlement};
use crate::applications::custody::FINAL_AFTER;
use crate::applications::ethereum::{input, word};
use crate::check::{Checked, violated};

impl Custody<'_, '_> {
    /// Carries out an operation on the vault. Returns `None` for any other.
    pub async fn perform(&mut self, operation: Operation) -> Checked<Option<Outcome>> {
        self.user()?;
        match operation.kind {
            Kind::Deposit => self.deposit(operation).await?,
            Kind::Withdraw => return self.withdraw_some(operation).await.map(Some),
            Kind::Mine => self.advance_chain(operation).await?,
            Kind::Reorganise => self.reorganise(operation).await?,
            Kind::FeeSpike => self.spike(operation).await?,
            Kind::ToggleToken => self.toggle_token().await?,
            Kind::ReplaceVaultKey => {
                let epoch = self.vault.ledger.settings["key_epoch"].as_u64().unwrap_or(0);
                self.configure("key_epoch", json!(epoch + 1)).await?;
            }
            Kind::SettleDebts => {
                self.settle_debts(if operation.pick.is_multiple_of(2) { Remedy::Pay } else { Remedy::Credit }).await?;
                self.spend_reserve(RESERVE).await?;
            }
            _ => return Ok(None),
        }
        Ok(Some(Outcome::Done))
    }

    /// Some deposits are too small, and some go to an address from long ago.
    async fn deposit(&mut self, operation: Operation) -> Checked {
        let new = self.new_customer().await?;
        let oldest = self.vault.customers.iter().position(|customer| customer.unused_address.is_some());
        let value = self.operator.task.prng().between(300_000, 2_000_000);
        match operation.pick {
            1 | 2 => self.pay_in(new, SMALL_DEPOSIT),
            3.. => self.pay_in(oldest.unwrap_or(new), value),
            0 => self.pay_in(new, value),
        }
        Ok(())
    }

    /// Some withdrawals allow too low a fee, and come back.
    async fn withdraw_some(&mut self, operation: Operation) -> Checked<Outcome> {
        let customer = operation.pick % self.vault.customers.len();
        let balance = self.balance(customer).await?;
        if balance < 2 * SMALL_DEPOSIT {
            return Ok(Outcome::Skipped);
        }
        let fee_max = *self.operator.task.prng().pick(&[1, 1_000, 50_000, 50_000]);
        self.withdraw(Withdrawal { customer, amount: (balance / 3).min(500_000), fee_max }).await?;
        Ok(Outcome::Done)
    }

    async fn advance_chain(&mut self, operation: Operation) -> Checked {
        match operation.pick {
            0 => self.finish().await.map(drop),
            blocks => self.mine(blocks as u64).await,
        }
    }

    /// Miners undo blocks that the network has acted on, and perhaps a deposit for good.
    async fn reorganise(&mut self, operation: Operation) -> Checked {
        let depth = self.operator.task.prng().between(1, FINAL_AFTER - 1);
        self.await_quiet().await?;
        self.mine(depth).await?;
        self.await_quiet().await?;
        self.vault.chain.undo(depth as usize);
        let last_deposit = self.vault.customers.last().and_then(|customer| customer.deposit);
        if let Some((outpoint, _)) = last_deposit.filter(|_| operation.pick > 0) {
            self.vault.chain.double_spend(outpoint.txid);
        }
        self.operator.task.world().probes.reorganisations += 1;
        self.vault.blocks_wanted = FINAL_AFTER;
        self.mine(depth + 1).await
    }

    /// Mempools evict a batch whose users allow no higher fee. Fees stay high afterwards, and relays may not notice.
    async fn spike(&mut self, operation: Operation) -> Checked {
        let (rate, size) = operation.select(&SPIKES).expect("there are some");
        self.vault.market_rate = 0;
        self.estimate(rate).await?;
        self.await_quiet().await?;
        // The others gather behind the transaction of the first one.
        for _ in 0..=size {
            self.withdraw(Withdrawal { customer: 0, amount: 25_000, fee_max: WITHDRAWAL_VBYTES * rate }).await?;
        }
        self.confirm().await?;
        self.vault.market_rate = (5 * rate).min(RATE_CAP);
        if self.operator.task.prng().chance(500_000) {
            self.confirm().await?;
        }
        self.operator.task.world().probes.fee_spikes += 1;
        self.estimate(self.vault.market_rate).await
    }

    pub(super) async fn set_token_paused(&mut self, is_paused: bool) -> Checked {
        self.vault.ledger.is_token_paused = is_paused;
        let call = input("pause(bool)", &[word(is_paused.into())]);
        self.vault.ledger.issuer.send(self.vault.token, call).await?.must_succeed()
    }

    /// After a pause of the token, its refused mints must arrive within a day, and without a vote.
    pub(super) async fn toggle_token(&mut self) -> Checked {
        self.set_token_paused(!self.vault.ledger.is_token_paused).await?;
        if self.vault.ledger.is_token_paused {
            return Ok(());
        }
        self.await_quiet().await?;
        let is_mint = |debt: &&Debt| debt.id.starts_with("mint:");
        let refused = self.debts().await?.iter().filter(is_mint).count();
        if refused > 0 {
            self.operator.task.world().probes.mints_repeated += refused as u64;
            self.mine(72).await?;
            self.await_quiet().await?;
        }
        match self.debts().await?.iter().find(is_mint) {
            Some(debt) => violated("a refused mint is repeated", format!("{debt:?}")),
            None => Ok(()),
        }
    }

    /// Members end all debts of customers. They close a held withdrawal, because only repetitions are held here.
    pub(super) async fn settle_debts(&mut self, remedy: Remedy) -> Checked {
        self.finish().await?;
        let outside_vault = self.debts().await?.into_iter().filter(|debt| debt.id.starts_with("deposit:"));
        self.ensure_reserve(outside_vault.map(|debt| debt.amount).sum()).await?;
        let mut actions = Vec::new();
        for Debt { id, amount, account, .. } in self.debts().await? {
            let customer = self.vault.customer(&account.expect("the bank reads its own debts"));
            actions.push(if id.starts_with("withdrawal:") {
                self.operator.task.world().probes.withdrawals_held += 1;
                settlement(&id, amount, Remedy::Close, None)
            } else if remedy == Remedy::Pay && amount >= SMALL_DEPOSIT {
                let number = self.vault.expect_payment(Withdrawal { customer, amount, fee_max: amount });
                settlement(&id, amount, remedy, Some(address_of(&recipient(number))))
            } else {
                settlement(&id, amount, Remedy::Credit, None)
            });
        }
        self.decide_on_debts(&actions).await
    }

    pub(super) async fn decide_on_debts(&mut self, actions: &[synod_governance::Action]) -> Checked {
        for proposal in actions.chunks(synod_governance::limits::ACTIONS_MAX) {
            self.operator.decide(proposal.to_vec()).await?;
        }
        self.operator.task.world().probes.debts_settled += actions.len() as u64;
        self.finish().await.map(drop)
    }

    /// Makes sure that the reserve can spare this amount, and the fees of some transactions.
    pub(super) async fn ensure_reserve(&mut self, amount: u64) -> Checked {
        let needed = amount + 2 * RESERVE_MIN;
        if amount > 0 && self.reserve().await? < needed {
            self.top_up(needed).await?;
            self.finish().await?;
        }
        Ok(())
    }

    /// Members withdraw all of the reserve but `kept`. The payment stays in flight.
    pub(super) async fn spend_reserve(&mut self, kept: u64) -> Checked {
        let spare = self.reserve().await?.saturating_sub(kept);
        if spare > SMALL_DEPOSIT {
            let action = settlement("reserve", spare, Remedy::Pay, Some(address_of(&treasury())));
            self.operator.decide(vec![action]).await?;
            self.await_quiet().await?;
        }
        Ok(())
    }

    async fn reserve(&self) -> Checked<u64> {
        Ok(self.status().await?.vault.map_or(0, |vault| vault.reserve))
    }

    pub(super) async fn debts(&self) -> Checked<Vec<Debt>> {
        self.get("debts").await
    }
}

/// Below `deposit_min`, and above every fee.
const SMALL_DEPOSIT: u64 = 90_000;

/// The fee rate before a spike, and the number of withdrawals in the batch. The last batch costs more than the reserve has,
/// and one replacement does not take its rate to the cap.
const SPIKES: [(u64, usize); 4] = [(2, 2), (20, 6), (90, 3), (130, 40)];
