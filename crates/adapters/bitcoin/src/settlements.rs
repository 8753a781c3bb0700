//! Carries out the orders of members (`settle_bitcoin`).
//!
//! An order first closes its [debt](crate::debts), which gives the debt's coins to the reserve. A credit or a payment then comes
//! from the reserve. Orders run only between two transactions of the vault, because a version in flight counts on that reserve.

use bitcoin::address::NetworkUnchecked;
use bitcoin::{Address, ScriptBuf};
use synod_governance::{Remedy, SettleBitcoin};
use synod_kv::{Lookup, Map, State, Tx};
use synod_types::codec::field::Text;
use synod_types::{Time, encode_variants};

use crate::addresses::Owner;
use crate::debts::DebtId;
use crate::deposits::QUEUE_SEARCH_MAX;
use crate::settings::{Settings, parse_account};
use crate::spend::{self, DUST, VAULT_DUST};
use crate::stored::Records as _;
use crate::vault::{self, Vault};
use crate::{api, books, keys, mints, unexplained, withdrawals};

/// What has become of an order.
pub enum Outcome {
    Closed,
    Credited {
        mint: u64,
    },
    /// The number is that of a withdrawal.
    PaidOut {
        payout: u64,
    },
    /// The state has changed since the proposal.
    Refused {
        reason: String,
        at: Time,
    },
}

/// Why an order cannot be carried out. The ledger stores these texts.
#[derive(Debug, thiserror::Error)]
pub enum OrderRefused {
    #[error("there is no vault yet")]
    NoVault,
    #[error("there is no open debt with this ID")]
    NoSuchDebt,
    #[error("the amount must be that of the debt, {0} satoshis")]
    WrongAmount(u64),
    #[error("the reserve needs the remedy \"credit\" or \"pay\", and an amount above 0")]
    NothingToDo,
    #[error("the vault does not owe an unexplained payment, so its only remedy is \"close\"")]
    NotOwed,
    #[error("the remedy \"close\" takes no recipient")]
    RecipientNotAllowed,
    #[error(
        "a credit needs an Ethereum account in \"to\": 0x and 40 hexadecimal digits, with a valid checksum if in mixed case"
    )]
    AccountNotValid,
    #[error("a payment needs a standard address of the vault's network in \"to\"")]
    AddressNotValid,
    #[error("a payment must be at least {0} satoshis, because its recipient bears the fee")]
    TooSmall(u64),
    #[error("the reserve would have to cover this, and can spare only {0} satoshis")]
    ReserveTooLow(u64),
    #[error("members have moved to another network of Bitcoin")]
    NetworkChanged,
    #[error("lost nodes may have paid this already; check the list of debts, and vote again")]
    MayBePaid,
    #[error(
        "an unknown vault may have paid this already; first close what it has paid, and then its own entry in the debts"
    )]
    UnknownVault,
}

/// A valid order.
struct Settlement {
    /// `None` for the reserve.
    debt: Option<DebtId>,
    recipient: Option<Recipient>,
}

impl Settlement {
    /// Whether the token may still mint its debt.
    fn awaits_token(&self, view: &impl Lookup) -> bool {
        matches!(self.debt, Some(DebtId::Mint(mint)) if mints::is_under_way(view, mint))
    }
}

enum Recipient {
    Account(Owner),
    Script(ScriptBuf),
}

/// The number of the first order that has not arrived.
pub fn next_number(view: &impl Lookup) -> u64 {
    synod_bridge::next_number(&ORDERS, view)
}

/// Takes each order once, however often a leader sends it.
pub fn receive(tx: &mut Tx<'_>, number: u64, order: &SettleBitcoin) {
    if number == next_number(tx) {
        ORDERS.put(tx, &number, order);
        WAITING.put(tx, &number, &true);
    }
}

/// Carries out the orders that wait. No transaction may be in flight. While the vault is lost, debts can only be closed.
pub fn advance(tx: &mut Tx<'_>, now: Time, settings: &Settings) {
    for (number, _) in WAITING.from(tx, 0, QUEUE_SEARCH_MAX) {
        let order = ORDERS.find(tx, &number).expect("only orders wait");
        // A payment must stay listed until the earlier orders have run: the lost nodes may have carried one out.
        let is_payment = matches!(DebtId::parse(order.debt.as_str()), Some(DebtId::Payment(_)));
        if (order.remedy != Remedy::Close || is_payment) && withdrawals::is_in_doubt(tx) {
            continue;
        }
        let outcome = match check(tx, settings, &order) {
            Ok(settlement) if settlement.awaits_token(tx) => continue,
            Ok(settlement) => carry_out(tx, now, number, order.amount, settlement),
            Err(refused) => Outcome::Refused { reason: refused.to_string(), at: now },
        };
        end(tx, number, &outcome);
    }
}

/// Checks the last of the `orders` of a proposal. The others may take its debt, or the reserve that it needs.
pub fn review(state: &State, settings: &Settings, orders: &[SettleBitcoin]) -> Result<(), OrderRefused> {
    let Some((last, earlier)) = orders.split_last() else { return Ok(()) };
    let mut trial = Tx::new(state);
    for (number, order) in (next_number(state)..).zip(earlier) {
        if let Ok(settlement) = check(&trial, settings, order)
            && !settlement.awaits_token(&trial)
        {
            carry_out(&mut trial, Time(0), number, order.amount, settlement);
        }
    }
    check(&trial, settings, last).map(drop)
}

/// Checks an order against the current state.
fn check(view: &impl Lookup, settings: &Settings, order: &SettleBitcoin) -> Result<Settlement, OrderRefused> {
    let vault = vault::vault(view).ok_or(OrderRefused::NoVault)?;
    let (debt, owner) = find_debt(view, settings, order)?;
    let to = order.to.as_ref().map(|to| to.as_str());
    let recipient = match order.remedy {
        Remedy::Close if to.is_some() => return Err(OrderRefused::RecipientNotAllowed),
        Remedy::Close => return Ok(Settlement { debt, recipient: None }),
        _ if matches!(debt, Some(DebtId::Payment(_))) => return Err(OrderRefused::NotOwed),
        _ if unexplained::has_vault(view) => return Err(OrderRefused::UnknownVault),
        Remedy::Credit => Recipient::Account(account(view, owner, to).ok_or(OrderRefused::AccountNotValid)?),
        Remedy::Pay => Recipient::Script(script(settings, order.amount, to)?),
    };
    let spare = spare_reserve(view, settings, &vault, order.remedy);
    let covered = debt.map_or(0, |debt| debt.covered(view, order.amount));
    if order.amount - covered > spare {
        return Err(OrderRefused::ReserveTooLow(spare));
    }
    Ok(Settlement { debt, recipient: Some(recipient) })
}

/// The latest orders below `before`, newest first, with their outcomes.
pub fn latest(view: &impl Lookup, before: u64, count: usize) -> Vec<(u64, SettleBitcoin, Option<Outcome>)> {
    let orders = ORDERS.range_back(view, ..before).flatten().take(count);
    orders.map(|(number, order)| (number, order, OUTCOMES.find(view, &number))).collect()
}

/// Refuses the waiting orders that would override a hold. Members may have decided on them before the network knew of its cause.
pub fn refuse_doubtful(tx: &mut Tx<'_>, now: Time) {
    for (number, _) in WAITING.from(tx, 0, usize::MAX) {
        let order = ORDERS.find(tx, &number).expect("only orders wait");
        let debt = DebtId::parse(order.debt.as_str());
        let is_held = matches!(debt, Some(DebtId::Withdrawal(withdrawal)) if withdrawals::is_held(tx, withdrawal));
        if is_held || unexplained::has_vault(tx) {
            end(tx, number, &Outcome::Refused { reason: OrderRefused::MayBePaid.to_string(), at: now });
        }
    }
}

/// Refuses the orders that wait, because their debts are gone.
pub fn clear(tx: &mut Tx<'_>) {
    for (number, _) in WAITING.from(tx, 0, usize::MAX) {
        end(tx, number, &Outcome::Refused { reason: OrderRefused::NetworkChanged.to_string(), at: Time(0) });
    }
}

fn find_debt(
    view: &impl Lookup,
    settings: &Settings,
    order: &SettleBitcoin,
) -> Result<(Option<DebtId>, Option<Owner>), OrderRefused> {
    if order.debt.as_str() == "reserve" {
        if order.remedy == Remedy::Close || order.amount == 0 {
            return Err(OrderRefused::NothingToDo);
        }
        return Ok((None, None));
    }
    let id = DebtId::parse(order.debt.as_str()).ok_or(OrderRefused::NoSuchDebt)?;
    let debt = id.find(view, settings).ok_or(OrderRefused::NoSuchDebt)?;
    if debt.amount != order.amount {
        return Err(OrderRefused::WrongAmount(debt.amount));
    }
    Ok((Some(id), debt.owner))
}

/// The account of a credit, with the actor that pays for its mint.
fn account(view: &impl Lookup, owner: Option<Owner>, to: Option<&str>) -> Option<Owner> {
    let Some(to) = to else { return owner };
    let actor = owner.map(|(actor, _)| actor).or_else(|| keys::payers(view).pop())?;
    Some((actor, parse_account(to).filter(|_| api::has_valid_checksum(to))?))
}

fn script(settings: &Settings, amount: u64, to: Option<&str>) -> Result<ScriptBuf, OrderRefused> {
    let Some(Ok(address)) = to.map(str::parse::<Address<NetworkUnchecked>>) else {
        return Err(OrderRefused::AddressNotValid);
    };
    let script = address.assume_checked_ref().script_pubkey();
    if !address.is_valid_for_network(settings.network()) || !withdrawals::is_standard(&script) {
        return Err(OrderRefused::AddressNotValid);
    }
    let least = DUST + spend::withdrawal_fee(script.len(), settings.fee_rate_min);
    if amount < least {
        return Err(OrderRefused::TooSmall(least));
    }
    Ok(script)
}

/// A vault that backs tokens must stay able to pay for its rotations.
fn spare_reserve(view: &impl Lookup, settings: &Settings, vault: &Vault, remedy: Remedy) -> u64 {
    let backs_tokens = books::debts(view).supply > 0 || remedy == Remedy::Credit;
    let kept = if backs_tokens { settings.reserve_min() } else { VAULT_DUST };
    vault.reserve(view).saturating_sub(kept)
}

fn carry_out(tx: &mut Tx<'_>, now: Time, number: u64, amount: u64, settlement: Settlement) -> Outcome {
    let releases_hold = matches!(settlement.debt, Some(DebtId::Withdrawal(number)) if withdrawals::is_held(tx, number));
    if let Some(debt) = settlement.debt {
        debt.close(tx, amount);
    }
    match settlement.recipient {
        None => Outcome::Closed,
        Some(Recipient::Account(owner)) => Outcome::Credited { mint: books::mint(tx, now, owner, amount) },
        Some(Recipient::Script(script)) => {
            let payout = withdrawals::pay_out(tx, number, script, amount);
            if !releases_hold {
                withdrawals::hold_if_doubtful(tx, payout);
            }
            Outcome::PaidOut { payout }
        }
    }
}

fn end(tx: &mut Tx<'_>, number: u64, outcome: &Outcome) {
    WAITING.remove(tx, &number);
    OUTCOMES.put(tx, &number, outcome);
}

encode_variants! {
    #[format(1u8, "format")]
    Outcome { 0 => Closed, 1 => Credited { mint }, 2 => PaidOut { payout }, 3 => Refused { reason: Text(1 << 10), at } }
}

static ORDERS: Map<u64, SettleBitcoin> = Map::from_static("bitcoin.settlements");
static WAITING: Map<u64, bool> = Map::from_static("bitcoin.settlements.waiting");
static OUTCOMES: Map<u64, Outcome> = Map::from_static("bitcoin.settlements.outcomes");
