//! What customers have paid in and got back, by the chain.

use alloy_primitives::Address;
use bitcoin::{Network, OutPoint, ScriptBuf};
use serde_json::json;
use synod_bitcoin::NAME;
use synod_bitcoin::api::DepositAddress;
use synod_regtest::script;

use super::{Custody, RATE_CAP, Vault};
use crate::applications::custody::FINAL_AFTER;
use crate::applications::custody::relay::request;
use crate::applications::ethereum::{self, Wallet, input_with_bytes, word};
use crate::check::{Checked, violated};
use crate::users::Http;

/// An account with one address, and at most one deposit.
pub struct Customer<'t> {
    /// As it was before its first transaction.
    pub wallet: Wallet<'t>,
    /// `None` once it is paid, or a recovery has forgotten it.
    pub unused_address: Option<ScriptBuf>,
    pub deposit: Option<(OutPoint, u64)>,
}

/// A withdrawal or a payout. Each has its own [recipient].
#[derive(Clone, Copy)]
pub struct Withdrawal {
    pub customer: usize,
    pub amount: u64,
    pub fee_max: u64,
}

impl Vault<'_> {
    /// What the recipient of this withdrawal has got.
    pub(super) fn payments(&self, withdrawal: usize) -> Vec<u64> {
        self.chain.paid_to(&recipient(withdrawal))
    }

    /// What the customer has deposited, less its withdrawals that were paid. It includes the fee of the deposit.
    pub(super) fn claim(&self, customer: usize) -> Checked<u64> {
        let deposit = self.customers[customer].deposit.filter(|(outpoint, _)| self.chain.is_mined(outpoint.txid));
        let deposited = deposit.map_or(0, |(_, value)| value);
        let own = self.withdrawals.iter().enumerate().filter(|(_, withdrawal)| withdrawal.customer == customer);
        let paid: u64 = own.map(|(number, withdrawal)| self.payments(number).len() as u64 * withdrawal.amount).sum();
        match deposited.checked_sub(paid) {
            Some(claim) => Ok(claim),
            None => violated("nothing is paid twice", format!("customer {customer} has got {paid} for {deposited}")),
        }
    }

    /// Checks that the ledger owes the customer its claim, less the fee of its deposit.
    pub(super) fn check_claim(&self, customer: usize, owed: u64) -> Checked {
        let claim = self.claim(customer)?;
        if !(0..=RATE_CAP).any(|rate| owed + DEPOSIT_VBYTES * rate == claim) {
            return violated("every satoshi keeps its owner", format!("customer {customer} is owed {owed} of {claim}"));
        }
        Ok(())
    }

    pub(super) fn check_withdrawals(&self) -> Checked {
        for (number, Withdrawal { amount, fee_max, .. }) in self.withdrawals.iter().enumerate() {
            let least = amount.saturating_sub(*fee_max.min(&(WITHDRAWAL_VBYTES * RATE_CAP)));
            let payments = self.payments(number);
            if payments.len() > 1 || payments.iter().any(|paid| !(least..*amount).contains(paid)) {
                let seen = format!("withdrawal {number} of {amount} has paid {payments:?}");
                return violated("a withdrawal is paid once, less a fee that its owner accepts", seen);
            }
        }
        Ok(())
    }

    /// The customer with this account.
    pub(super) fn customer(&self, account: &str) -> usize {
        let account: Address = account.parse().expect("it is an account");
        self.customers
            .iter()
            .position(|customer| customer.wallet.address == account)
            .expect("only customers have tokens")
    }

    /// Notes a withdrawal, and returns its number.
    pub(super) fn expect_payment(&mut self, withdrawal: Withdrawal) -> usize {
        self.withdrawals.push(withdrawal);
        self.ledger.withdrawals = self.withdrawals.len();
        self.withdrawals.len() - 1
    }
}

impl Custody<'_, '_> {
    /// Gets an address for a new customer, and returns the customer's number.
    pub(super) async fn new_customer(&mut self) -> Checked<usize> {
        let wallet = Wallet::new(self.user()?);
        let body = json!({"account": wallet.address.to_string()}).to_string();
        let DepositAddress { address, .. } = request(wallet.user, &Http::post(NAME, "addresses", body)).await?;
        self.vault.ledger.wallets.push(wallet.clone());
        self.vault.customers.push(Customer { wallet, unused_address: Some(script(&address)), deposit: None });
        Ok(self.vault.customers.len() - 1)
    }

    pub(super) fn pay_in(&mut self, customer: usize, value: u64) {
        let customer = &mut self.vault.customers[customer];
        let address = customer.unused_address.take().expect("each customer pays once");
        customer.deposit = Some((self.vault.chain.pay_from_nowhere(&[(address, value)]), value));
        self.vault.blocks_wanted = FINAL_AFTER;
    }

    pub(super) async fn withdraw(&mut self, withdrawal: Withdrawal) -> Checked {
        let number = self.vault.expect_payment(withdrawal);
        self.burn(number).await
    }

    /// Sends the transaction of the withdrawal with this number.
    pub(super) async fn burn(&mut self, number: usize) -> Checked {
        let Withdrawal { customer, amount, fee_max } = self.vault.withdrawals[number];
        let arguments = [word(amount), word(fee_max)];
        let input = input_with_bytes("withdraw(bytes,uint64,uint64)", recipient(number).as_bytes(), &arguments);
        self.vault.ledger.wallets[customer].send(self.vault.token, input).await?.must_succeed()
    }

    pub(super) async fn balance(&self, customer: usize) -> Checked<u64> {
        self.operator.task.catch_up();
        ethereum::balance(self.user()?, self.vault.token, self.vault.customers[customer].wallet.address).await
    }
}

/// The script that the withdrawal with this number pays.
pub fn recipient(withdrawal: usize) -> ScriptBuf {
    [&[0, 20][..], &[0; 12], &(withdrawal as u64).to_be_bytes()].concat().into()
}

/// The script at which members get the reserve, and the council collects the coins.
pub fn treasury() -> ScriptBuf {
    recipient(usize::MAX)
}

pub fn address_of(script: &ScriptBuf) -> String {
    bitcoin::Address::from_script(script, Network::Regtest).expect("it is standard").to_string()
}

/// The sizes for which customers pay, by the manual.
const DEPOSIT_VBYTES: u64 = 169;
pub const WITHDRAWAL_VBYTES: u64 = 142;
