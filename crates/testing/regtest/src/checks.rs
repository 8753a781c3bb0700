//! What must hold of custody. The simulation of this crate checks it on one ledger, and `synod-sim` on whole networks.

use std::collections::{BTreeMap, BTreeSet};

use bitcoin::{OutPoint, ScriptBuf, Txid};
use synod_bitcoin::api::{Deposit, Status, Withdrawal};
use synod_frost::{Message, Step};
use synod_types::Digest;

use crate::chain::Chain;
use crate::world::{recipient, script};

/// A claim that does not hold.
#[derive(Debug)]
pub struct Broken {
    /// The claim, as a sentence.
    pub claim: &'static str,
    /// The observation that contradicts it.
    pub seen: String,
}

/// The nonces of all nodes so far. Two signature shares with one nonce would reveal a share of the key.
#[derive(Debug, Default)]
pub struct Nonces {
    /// Each commitment to a nonce, with its round and the start of its node.
    origins: BTreeMap<Vec<u8>, (Digest, u64)>,
    /// By round and node: its latest commitments.
    committed: BTreeMap<(Digest, u64), Vec<u8>>,
    /// What each of those has signed.
    signed: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// What users have paid in and withdrawn. Each account has one deposit, and each recipient one withdrawal.
#[derive(Debug, Default)]
pub struct Accounts {
    deposits: BTreeMap<u8, Payment>,
    /// The account and the amount, by the number of the recipient.
    withdrawals: Vec<(u8, u64)>,
}

#[derive(Debug)]
struct Payment {
    outpoint: OutPoint,
    value: u64,
}

/// How the deposits and withdrawals of a run have ended.
#[derive(Debug, Default)]
pub struct Outcomes {
    /// Deposits that gave tokens.
    pub minted: u64,
    /// Deposits that miners have undone for good.
    pub undone: u64,
    /// Withdrawals that reached their recipient.
    pub paid: u64,
    /// Withdrawals whose tokens came back.
    pub returned: u64,
}

impl Nonces {
    /// Checks a message that a correct node has made in its `start`th process.
    ///
    /// # Errors
    /// If a nonce is chosen twice, or signs twice.
    pub fn observe(&mut self, node: u64, start: u64, Message { id, step, body, .. }: &Message) -> Result<(), Broken> {
        if *step == Step::Nonces {
            for commitment in body.chunks(COMMITMENT_SIZE) {
                if *self.origins.entry(commitment.to_vec()).or_insert((*id, start)) != (*id, start) {
                    return broken("no nonce is chosen twice", format!("node {node} repeats one"));
                }
            }
            self.committed.insert((*id, node), body.clone());
        } else if *step == Step::SignatureShares {
            let commitments = self.committed[&(*id, node)].clone();
            if self.signed.entry(commitments).or_insert_with(|| body.clone()) != body {
                return broken("nonces sign once", format!("node {node} signs something else with them"));
            }
        }
        Ok(())
    }
}

impl Accounts {
    /// The number for the account of the next deposit, from 1 on.
    pub fn next_account(&self) -> u8 {
        self.deposits.len() as u8 + 1
    }

    /// Notes the deposit of [`Self::next_account`].
    pub fn deposit(&mut self, outpoint: OutPoint, value: u64) {
        self.deposits.insert(self.next_account(), Payment { outpoint, value });
    }

    /// The transaction of the latest deposit.
    pub fn last_deposit(&self) -> Option<Txid> {
        self.deposits.values().next_back().map(|payment| payment.outpoint.txid)
    }

    /// Notes a withdrawal, and returns the script of its recipient.
    pub fn withdraw(&mut self, account: u8, amount: u64) -> ScriptBuf {
        self.withdrawals.push((account, amount));
        recipient(self.withdrawals.len() as u8 - 1)
    }

    /// Checks what holds at any time. `tokens` is the sum of all balances, from a state that is not later than that of `status`.
    ///
    /// # Errors
    /// The first claim that does not hold.
    pub fn check(&self, chain: &Chain, status: &Status, tokens: u64) -> Result<(), Broken> {
        let coins: u64 = vault_outputs(chain, status).iter().sum();
        if tokens > coins {
            return broken("coins back all tokens", format!("{tokens} tokens exist, and the vault has {coins}"));
        }
        let value = status.vault.as_ref().map_or(0, |vault| vault.value);
        if tokens > status.supply || status.supply + status.unpaid > value {
            return broken("the vault covers its debts", format!("{tokens} tokens exist, with {status:?}"));
        }
        if let Some(alert) = status.alerts.iter().find(|alert| alert.starts_with("Nothing moves")) {
            return broken("the vault never halts", alert.clone());
        }
        for (number, (_, amount)) in (0..).zip(&self.withdrawals) {
            let paid = chain.paid_to(&recipient(number));
            if paid.len() > 1 || paid.iter().any(|paid| paid >= amount) {
                return broken("a withdrawal is paid once, less its fee", format!("{paid:?} for {amount}"));
            }
        }
        Ok(())
    }

    /// Whether no deposit is left unspent on the chain.
    pub fn are_swept(&self, chain: &Chain) -> bool {
        let is_deposit = |outpoint| self.deposits.values().any(|payment| payment.outpoint == outpoint);
        !chain.unspent().any(|(outpoint, _)| is_deposit(outpoint))
    }

    /// Whether the network has `listed` each withdrawal as paid or returned.
    pub fn have_withdrawals_ended(&self, listed: &[Withdrawal]) -> bool {
        let ended = listed.iter().filter(|withdrawal| matches!(&*withdrawal.status, "paid" | "returned"));
        ended.count() == self.withdrawals.len()
    }

    /// Checks the accounts of a network that has nothing left to do.
    ///
    /// # Errors
    /// The first claim that does not hold.
    pub fn check_final(
        &self,
        chain: &Chain,
        status: &Status,
        (deposits, withdrawals): (&[Deposit], &[Withdrawal]),
        balances: &BTreeMap<u8, u64>,
    ) -> Result<Outcomes, Broken> {
        let mut outcomes = Outcomes::default();
        let spent = self.check_withdrawals(chain, withdrawals, &mut outcomes)?;
        for (account, Payment { outpoint, value }) in &self.deposits {
            let mut transactions = chain.blocks.iter().flat_map(|block| &block.txdata);
            let is_mined = transactions.any(|transaction| transaction.compute_txid() == outpoint.txid);
            let minted = balances.get(account).unwrap_or(&0) + spent.get(account).unwrap_or(&0);
            let listed = deposits.iter().find(|deposit| deposit.outpoint == outpoint.to_string());
            let credit = listed.and_then(|deposit| deposit.credit);
            if minted >= *value || minted != credit.unwrap_or(0) || is_mined != credit.is_some() {
                return broken("a real deposit mints once", format!("{minted} for {value}, with {listed:?}"));
            }
            *(if is_mined { &mut outcomes.minted } else { &mut outcomes.undone }) += 1;
        }
        if status.supply != balances.values().sum::<u64>() || status.unpaid != 0 {
            return broken("the supply is the sum of all balances", format!("{balances:?}, with {status:?}"));
        }
        if vault_outputs(chain, status).len() != 1 {
            return broken("all funds lie in one output", format!("{:?}", vault_outputs(chain, status)));
        }
        if !is_under_newest_key(status) {
            return broken("the vault moves to the newest key", format!("{status:?}"));
        }
        Ok(outcomes)
    }

    /// Returns the tokens that each account has given for its payments.
    fn check_withdrawals(
        &self,
        chain: &Chain,
        listed: &[Withdrawal],
        outcomes: &mut Outcomes,
    ) -> Result<BTreeMap<u8, u64>, Broken> {
        if listed.len() != self.withdrawals.len() {
            return broken("each burn is a withdrawal", format!("{listed:?} for {:?}", self.withdrawals));
        }
        let mut spent = BTreeMap::new();
        for withdrawal in listed {
            let (account, amount) = self.withdrawals[withdrawal.number as usize];
            let paid = chain.paid_to(&recipient(withdrawal.number as u8));
            match (&*withdrawal.status, withdrawal.paid) {
                ("paid", Some(value)) if paid == [value] => {
                    *spent.entry(account).or_default() += amount;
                    outcomes.paid += 1;
                }
                ("returned", None) if paid.is_empty() => outcomes.returned += 1,
                _ => return broken("a withdrawal is paid or returned", format!("{paid:?}, with {withdrawal:?}")),
            }
        }
        Ok(spent)
    }
}

/// Whether nodes are generating a key, or repairing a share.
pub const fn deals_shares(status: &Status) -> bool {
    status.key_awaits.is_some() || status.repair_awaits.is_some()
}

/// Whether the vault has the address of the newest key.
pub fn is_under_newest_key(status: &Status) -> bool {
    status.vault.as_ref().map(|vault| &vault.address) == status.keys.last().map(|key| &key.vault_address)
}

/// The values of the unspent outputs at the vault's addresses under all keys.
fn vault_outputs(chain: &Chain, status: &Status) -> Vec<u64> {
    let addresses = BTreeSet::from_iter(status.keys.iter().map(|key| &key.vault_address));
    addresses.into_iter().flat_map(|address| chain.paid_to(&script(address))).collect()
}

const fn broken<T>(claim: &'static str, seen: String) -> Result<T, Broken> {
    Err(Broken { claim, seen })
}

/// A compressed point.
const COMMITMENT_SIZE: usize = 33;
