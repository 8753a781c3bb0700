//! What a viewer with restrictions looks up in the index over logs, if it asks for the events of certain accounts.
//!
//! A holder asks for `Transfer` with its own address as the recipient. The [account topic](crate::state::account_topics) of that
//! contract, event and place leads to these logs alone, so the transfers of other holders cost nothing.
//!
//! **The filter alone decides what is found.** Each log that matches it has one of the items that this module returns, whatever the
//! rules are or were. [`Visible`] then judges each candidate as in any other search.
//!
//! **The rules only decide whether the viewer may use an account topic.** The cost of a search shows how many entries it has met. So the
//! contract's table must open all logs of that topic to the viewer. Otherwise, the search reads all logs of the contract. This choice
//! depends on tables and code, which are public, and on whether an account has named the viewer, which `mayReadFor` tells the viewer too.
//!
//! Two kinds of hidden logs can still be candidates, because only their receipts tell them from readable ones. Both have the contract,
//! the signature and the account for which the table admits the viewer: logs with another number of topics than the table lists, and
//! unguarded logs from a time when the contract had `canReadEvent`.

use alloy_primitives::{Address, B256};
use synod_types::Digest;

use super::error::RpcError;
use super::public_events;
use super::rule_calls::check_gas;
use super::rules::TABLE_GAS;
use super::visible::Visible;
use crate::access_rules::caller::Caller;
use crate::access_rules::table::{Rule, Subject, Words};
use crate::formats::receipt::TOPICS_MAX;
use crate::state::account_topics::{AccountTopic, account_in};
use crate::state::log_index::{AnyOf, Item};

/// A place at which all alternatives of a filter are accounts.
struct Holders {
    place: u8,
    accounts: Vec<Address>,
}

/// The condition for a filter with these `contracts` and `topics`, in blocks that have account topics. `None` if the viewer may use none.
pub(super) fn condition(
    visible: &Visible<'_>,
    contracts: &[Address],
    topics: &[Vec<B256>],
) -> Result<Option<AnyOf>, RpcError> {
    let Some(events) = topics.first().filter(|events| !events.is_empty()) else { return Ok(None) };
    let checks_per_account = contracts.len() * events.len() * visible.viewers().count();
    let mut choices = holders_in(topics);
    choices.retain(|holders| holders.accounts.len().saturating_mul(checks_per_account) <= CHECKS_MAX);
    if choices.is_empty() {
        return Ok(None);
    }

    let mut any_of = Vec::new();
    let mut has_account_topics = false;
    for &contract in contracts {
        let Some(Holders { place, accounts }) = choose(visible, contract, events, &choices)? else {
            any_of.push(Item::Address(contract));
            continue;
        };
        has_account_topics = true;
        any_of.push(Item::Guarded(contract));
        for event in events {
            let item = |account: &Address| Item::Account(AccountTopic::new(contract, event, *place, *account));
            any_of.extend(accounts.iter().map(item));
        }
    }
    Ok(has_account_topics.then_some(any_of))
}

fn holders_in(topics: &[Vec<B256>]) -> Vec<Holders> {
    let mut choices = Vec::new();
    for (place, alternatives) in (0..).zip(topics).skip(1) {
        let accounts: Vec<Address> = alternatives.iter().filter_map(account_in).collect();
        if !accounts.is_empty() && accounts.len() == alternatives.len() {
            choices.push(Holders { place, accounts });
        }
    }
    choices
}

/// The first of the `choices` whose `events` of `contract` are all open to the viewer.
fn choose<'c>(
    visible: &Visible<'_>,
    contract: Address,
    events: &[B256],
    choices: &'c [Holders],
) -> Result<Option<&'c Holders>, RpcError> {
    let Some(table) = lasting_table(visible, contract)? else { return Ok(None) };
    for holders in choices {
        if opens_all(visible, (contract, table), events, holders)? {
            // `canReadEvent` could hide any of these logs.
            let has_no_own_rule = public_events::is_public(visible.reader, visible.viewer, contract, None)?;
            return Ok(has_no_own_rule.then_some(holders));
        }
    }
    Ok(None)
}

/// The table that decides about all logs of `contract`. That of a delegate (EIP-7702) does not, because earlier delegates had others.
fn lasting_table(visible: &Visible<'_>, contract: Address) -> Result<Option<Digest>, RpcError> {
    pay_for_check(visible)?;
    let store = &visible.reader.store;
    if let Some(table) = store.records().own_table(contract)? {
        return Ok(Some(table));
    }
    let own_code = store.account(contract)?.and_then(|account| account.code_hash);
    if own_code != store.running_code_hash(contract)? {
        return Ok(None);
    }
    Ok(store.table_of_code(own_code)?)
}

/// Whether the table admits the viewer to each of the `events` that names one of the `holders`, whatever else the log contains.
fn opens_all(
    visible: &Visible<'_>,
    (contract, table): (Address, Digest),
    events: &[B256],
    holders: &Holders,
) -> Result<bool, RpcError> {
    for event in events {
        for rule in rules_of(visible, table, event, holders.place)? {
            for account in &holders.accounts {
                let mut topics = [B256::ZERO; TOPICS_MAX];
                topics[usize::from(holders.place)] = account.into_word();
                if !admits_viewer(visible, (contract, table), &rule, Words { topics: &topics, data: &[] })? {
                    return Ok(false);
                }
            }
        }
    }
    Ok(true)
}

/// The rules for `event` with a topic at `place`. A table may list it with several numbers of topics, which share an account topic.
fn rules_of(visible: &Visible<'_>, table: Digest, event: &B256, place: u8) -> Result<Vec<Rule>, RpcError> {
    let records = visible.reader.store.records();
    let mut rules = Vec::new();
    for topic_count in place + 1..=TOPICS_MAX as u8 {
        if let Some(rule) = records.listed_rule(table, Subject::Event(event.0, topic_count))? {
            // A contract's earlier `canReadEvent` may still hide old logs. So `everyone` lets no rival search for another's account.
            rules.push(Rule { admits_everyone: false, ..rule });
        }
    }
    if rules.is_empty() {
        // An unlisted event is for the contract's readers.
        rules.push(Rule::default());
    }
    Ok(rules)
}

fn admits_viewer(
    visible: &Visible<'_>,
    (contract, table): (Address, Digest),
    rule: &Rule,
    words: Words<'_>,
) -> Result<bool, RpcError> {
    let records = visible.reader.store.records();
    let Some(options) = records.options()? else { return Ok(false) };
    for viewer in visible.viewers() {
        pay_for_check(visible)?;
        let mut caller =
            Caller::new(viewer.account, visible.reader.now.seconds()).of(viewer.actor, &options.regulators);
        if caller.is_admitted(records, (contract, table), rule, words)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn pay_for_check(visible: &Visible<'_>) -> Result<(), RpcError> {
    check_gas(visible.reader)?;
    visible.reader.spend_gas(TABLE_GAS);
    Ok(())
}

/// The most combinations of contract, event, account and login for which a filter uses account topics. Each takes a check of a table
/// and a read, even if it has no logs.
const CHECKS_MAX: usize = 1_000;
