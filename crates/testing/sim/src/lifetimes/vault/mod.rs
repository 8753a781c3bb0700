//! A funded vault during a lifetime, with its customers, its council and Bitcoin.
//!
//! Payments stay in flight while members change nodes and keys. In the end, every balance and debt is paid out, and each customer
//! must have got what it has paid in, less fees. Bitcoin's time follows the ledger's, so the council does not wait its week here.

mod accounts;
mod ending;
mod mining;
mod operations;

use alloy_primitives::Address;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use synod_bitcoin::NAME;
use synod_bitcoin::api::Status;
use synod_governance::bounded::{Name, TextBlob};
use synod_governance::entries::AdapterEntry;
use synod_governance::{Action, Remedy, SettleBitcoin};
use synod_regtest::{Chain, script};

use self::accounts::{Customer, Withdrawal};
use super::operator::Operator;
use crate::applications::custody::relay::{Relay, request};
use crate::applications::custody::{FINAL_AFTER, FIRST_CHAIN, TOKEN};
use crate::applications::ethereum::{self, Wallet};
use crate::check::Checked;
use crate::users::{Http, User};

/// What the explorer knows of custody. It follows from the chain and from the explorer's own actions, and not from the adapter.
pub struct Vault<'t> {
    chain: Chain,
    token: Address,
    /// All that the council has got from the members.
    first_descriptor: String,
    /// The first one is an exchange with a large balance.
    customers: Vec<Customer<'t>>,
    withdrawals: Vec<Withdrawal>,
    /// The lowest fee rate that mempools keep.
    market_rate: u64,
    /// How many blocks would make the last payment from outside final.
    blocks_wanted: u64,
    /// Counts the payments to the reserve.
    paid_by_members: u64,
    ledger: InLedger<'t>,
    backup: Option<InLedger<'t>>,
}

/// What a recovery takes back.
#[derive(Clone)]
struct InLedger<'t> {
    settings: Value,
    relay: Relay<'t>,
    issuer: Wallet<'t>,
    is_token_paused: bool,
    /// The wallet of each customer whose address the ledger knows.
    wallets: Vec<Wallet<'t>>,
    /// How many of the withdrawals the ledger has seen.
    withdrawals: usize,
}

/// The vault in the hands of the operator.
pub struct Custody<'o, 't> {
    operator: &'o Operator<'t>,
    vault: &'o mut Vault<'t>,
}

impl<'t> Vault<'t> {
    /// Sets custody up by the manual, and takes the exchange's deposit.
    pub async fn found(operator: &Operator<'t>) -> Checked<Self> {
        let user = bank(operator)?;
        let mut issuer = Wallet::new(user);
        let token = issuer.deploy(TOKEN, &[]).await?;
        let functions = json!({"withdraw(bytes,uint64,uint64)": ["everyone"], "pause(bool)": ["everyone"]});
        ethereum::protect(user, token, json!({"functions": functions})).await?;
        let mut settings = synod_regtest::settings(&token.to_string());
        if operator.task.prng().chance(500_000) {
            settings["council"] = synod_regtest::hardware_council();
        }
        let chain = FIRST_CHAIN.clone();
        let relay = Relay::new(user, &chain);
        let mut vault = Self {
            chain,
            token,
            first_descriptor: String::new(),
            customers: Vec::new(),
            withdrawals: Vec::new(),
            market_rate: 0,
            blocks_wanted: 0,
            paid_by_members: 0,
            ledger: InLedger { settings, relay, issuer, is_token_paused: false, wallets: Vec::new(), withdrawals: 0 },
            backup: None,
        };
        vault.with(operator).fund().await?;
        Ok(vault)
    }

    pub const fn with<'o>(&'o mut self, operator: &'o Operator<'t>) -> Custody<'o, 't> {
        Custody { operator, vault: self }
    }

    pub fn note_backup(&mut self) {
        self.backup = Some(self.ledger.clone());
    }
}

impl<'t> Custody<'_, 't> {
    async fn fund(&mut self) -> Checked {
        self.configure("paused", json!(false)).await?;
        let status = self.await_quiet().await?;
        self.vault.first_descriptor.clone_from(&status.keys[0].descriptor);
        self.top_up(RESERVE).await?;
        let exchange = self.new_customer().await?;
        self.pay_in(exchange, EXCHANGE_DEPOSIT);
        // This one pays later, perhaps when its key is gone.
        self.new_customer().await?;
        self.finish().await.map(drop)
    }

    /// Has members change one setting.
    async fn configure(&mut self, name: &str, value: Value) -> Checked {
        self.vault.ledger.settings[name] = value;
        let settings = TextBlob::new(self.vault.ledger.settings.to_string().into_bytes()).expect("they are short");
        let entry = AdapterEntry { name: Name::new(NAME).expect("a name"), settings };
        self.operator.decide(vec![Action::SetAdapter(entry)]).await
    }

    /// Pays to the reserve.
    async fn top_up(&mut self, value: u64) -> Checked<bitcoin::OutPoint> {
        let key = self.status().await?.keys.pop().expect("there is a key");
        self.vault.paid_by_members += value;
        self.vault.blocks_wanted = FINAL_AFTER;
        Ok(self.vault.chain.pay_from_nowhere(&[(script(&key.vault_address), value)]))
    }

    async fn status(&self) -> Checked<Status> {
        self.get("status").await
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Checked<T> {
        self.operator.task.catch_up();
        request(self.user()?, &Http::get(NAME, path)).await
    }

    fn user(&self) -> Checked<User<'t>> {
        bank(self.operator)
    }
}

/// The participant that serves the customers, and runs the relay.
fn bank<'t>(operator: &Operator<'t>) -> Checked<User<'t>> {
    let bank = operator.consortium().actors.into_iter().find(|actor| actor.organisation == BANK);
    operator.user(bank.expect("no operation removes a participant"))
}

fn settlement(debt: &str, amount: u64, remedy: Remedy, to: Option<String>) -> Action {
    let name = |text: &str| Name::new(text).expect("it is short");
    Action::SettleBitcoin(SettleBitcoin { debt: name(debt), amount, remedy, to: to.as_deref().map(name) })
}

const BANK: usize = 2;

/// The default of `fee_rate_max`.
const RATE_CAP: u64 = 200;

/// What the status names as the smallest reserve, in satoshis.
const RESERVE_MIN: u64 = 155_730;

/// The first reserve. A large batch costs more.
const RESERVE: u64 = 160_000;

const EXCHANGE_DEPOSIT: u64 = 30_000_000;
