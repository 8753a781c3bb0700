//! Everything that members can [settle](crate::settlements), under one kind of name.

use std::collections::BTreeSet;
use std::fmt;

use synod_kv::{Lookup, Tx};

use crate::addresses::Owner;
use crate::deposits::{self, Deposit, State};
use crate::settings::Settings;
use crate::stranded::{self, Cause};
use crate::withdrawals::{self, FIRST_PAYOUT};
use crate::{addresses, books, keys, mints, unexplained, vault};

/// The name of a debt, such as `deposit:7`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DebtId {
    /// A mint that the token has refused.
    Mint(u64),
    /// A deposit that is not in the vault.
    Deposit(u64),
    /// An unpaid withdrawal, or a payout.
    Withdrawal(u64),
    /// An [unexplained payment](unexplained). Its recipient owes it to the vault.
    Payment(u64),
}

pub struct Debt {
    /// In satoshis.
    pub amount: u64,
    pub owner: Option<Owner>,
    /// Why it is open, as sentences.
    pub detail: String,
}

impl DebtId {
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, number) = text.split_once(':')?;
        let number = number.parse().ok().filter(|number| *number < FIRST_PAYOUT)?;
        match kind {
            "mint" => Some(Self::Mint(number)),
            "deposit" => Some(Self::Deposit(number)),
            "withdrawal" => Some(Self::Withdrawal(number)),
            "payout" => Some(Self::Withdrawal(FIRST_PAYOUT + number)),
            "payment" => Some(Self::Payment(number)),
            _ => None,
        }
    }

    /// How much of its `amount` the vault has set aside.
    pub fn covered(self, view: &impl Lookup, amount: u64) -> u64 {
        match self {
            Self::Mint(_) => amount.min(books::debts(view).supply),
            Self::Withdrawal(_) => amount,
            Self::Deposit(_) | Self::Payment(_) => 0,
        }
    }

    /// The debt, if it is open.
    pub fn find(self, view: &impl Lookup, settings: &Settings) -> Option<Debt> {
        match self {
            Self::Mint(number) if mints::is_refused(view, number) => {
                let mint = mints::at(view, number);
                let detail = "The token has refused this mint. The network tries again at least twice a day.".into();
                Some(Debt { amount: mint.amount, owner: Some((mint.actor, mint.account)), detail })
            }
            Self::Deposit(number) if stranded::is_reviewed(view, number) => {
                let deposit = deposits::at(view, number);
                if !deposit.is_outside_vault() || !vault::is_final(view, deposit.outpoint.txid) {
                    return None;
                }
                let detail = format!("Its output is {}. {}", deposit.outpoint, why_unswept(view, settings, &deposit));
                Some(Debt { amount: deposit.value, owner: Some(deposit.owner(view)?), detail })
            }
            Self::Withdrawal(number) if withdrawals::is_unpaid(view, number) => {
                let burn = withdrawals::burn(view, number);
                let recipient = settings.address_text(&burn.script).unwrap_or_else(|| "no address".into());
                let detail = match withdrawals::state(view, number) {
                    withdrawals::State::Held { txid } => format!("Transaction {txid} may have paid it to {recipient}."),
                    _ => format!("It waits to be paid to {recipient}."),
                };
                let owner = (number < FIRST_PAYOUT).then_some((burn.actor, burn.account));
                Some(Debt { amount: burn.amount, owner, detail })
            }
            Self::Payment(number) => {
                let unexplained::Payment { txid, output } = unexplained::find(view, number)?;
                let recipient = settings.address_text(output.script_pubkey.as_bytes()).unwrap_or_default();
                let meaning = if unexplained::is_vault(view, number) {
                    "That is the latest announcement of an unknown vault. While this is open, each new withdrawal is held."
                } else {
                    "The recovery has lost the burn, so its tokens exist again."
                };
                let detail = format!("Transaction {txid} has paid this to {recipient}. {meaning}");
                Some(Debt { amount: output.value.to_sat(), owner: None, detail })
            }
            _ => None,
        }
    }

    /// Ends an open debt of this `amount`. Its coins then belong to the reserve.
    pub fn close(self, tx: &mut Tx<'_>, amount: u64) {
        match self {
            Self::Mint(number) => {
                mints::settle(tx, number);
                books::cancel_mint(tx, amount);
            }
            Self::Deposit(number) => stranded::settle(tx, number),
            Self::Withdrawal(number) => withdrawals::end(tx, number, withdrawals::State::Settled),
            Self::Payment(number) => drop(unexplained::take(tx, number)),
        }
    }
}

impl fmt::Display for DebtId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Mint(number) => write!(f, "mint:{number}"),
            Self::Deposit(number) => write!(f, "deposit:{number}"),
            Self::Withdrawal(number @ FIRST_PAYOUT..) => write!(f, "payout:{}", number - FIRST_PAYOUT),
            Self::Withdrawal(number) => write!(f, "withdrawal:{number}"),
            Self::Payment(number) => write!(f, "payment:{number}"),
        }
    }
}

/// The debts that may not end by themselves, up to `count` for each cause.
pub fn open(view: &impl Lookup, settings: &Settings, count: usize) -> Vec<(DebtId, Debt)> {
    let mut ids = BTreeSet::from_iter(mints::refused(view, count).into_iter().map(DebtId::Mint));
    for cause in [Cause::Small, Cause::Taken] {
        ids.extend(stranded::largest(view, cause, 0, count).into_iter().map(|(number, _)| DebtId::Deposit(number)));
    }
    ids.extend(deposits::deferred(view, count).into_iter().map(DebtId::Deposit));
    ids.extend(withdrawals::held(view, count).into_iter().map(DebtId::Withdrawal));
    let are_all_stopped = settings.paused || withdrawals::is_in_doubt(view);
    let waiting = withdrawals::waiting(view, count).into_iter();
    ids.extend(waiting.filter(|number| are_all_stopped || *number >= FIRST_PAYOUT).map(DebtId::Withdrawal));
    ids.extend(unexplained::oldest(view, count).into_iter().map(DebtId::Payment));
    ids.into_iter().filter_map(|id| Some((id, id.find(view, settings)?))).collect()
}

/// What keeps a stranded or deferred deposit out of the vault.
pub fn why_unswept(view: &impl Lookup, settings: &Settings, deposit: &Deposit) -> String {
    if let Some(txid) = stranded::taker(view, deposit) {
        format!("Transaction {txid} has spent it, and the ledger has not planned that.")
    } else if deposit.state == State::TooSmall {
        "It was below the smallest deposit.".into()
    } else if !keys::key(view, addresses::at(view, deposit.address).key).is_held(view) {
        "Too few voters have a share of its key. After a week, the council can move it to the vault.".into()
    } else if deposit.value > settings.deposits_per_day && !deposit.is_for_reserve(view) {
        "It exceeds the cap of a whole day, which members can raise.".into()
    } else {
        "It could not be swept, and is tried again daily.".into()
    }
}
