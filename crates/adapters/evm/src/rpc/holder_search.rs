//! What a viewer with restrictions looks up in the index over logs, if it asks for the events of certain accounts.
//!
//! A holder asks for `Transfer` with its own address as the recipient. The [account topic](crate::state::account_topics) of that
//! contract, event and place leads to these logs alone, so the transfers of other holders cost nothing.
//!
//! The cost of a search shows how many entries it has met. So the viewer may use an account topic only if it may read all logs there.
//! Each other log that it may read is found by an item that does not depend on what the log's topics say:
//!
//! | logs | item |
//! |---|---|
//! | of an event for which the table admits the viewer | [`Item::Account`] |
//! | with the same first topic, and a number of topics that the table does not list | [`Item::Submitted`] |
//! | guarded ones | [`Item::Guarded`] |
//! | older than the account topics, or than [the contract's last change of code](public_events::public_from) | [`Item::Address`] |
//! | of a contract whose table lists the event, but not for the viewer | [`Item::Address`] |
//!
//! An unlisted event is for the contract's readers. A viewer that is no reader sees it in one case only: its organisation has submitted
//! the transaction of a reader. So the search checks the transactions of that organisation, whose gas shows it the size of their logs anyway.
//!
//! [`Visible`] then judges each candidate as in any other search. The choice of items depends on tables and code, which are public, and
//! on whether an account has named the viewer, which `mayReadFor` tells the viewer too.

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
use crate::state::account_topics::{self, AccountTopic, account_in};
use crate::state::log_index::{Alternative, AnyOf, Item};

/// What a filter asks for, at a place where all its alternatives are accounts.
struct Statement<'f> {
    events: &'f [B256],
    place: u8,
    accounts: Vec<Address>,
    /// A log with fewer topics does not match the filter.
    topic_count_min: u8,
}

/// The condition for a filter with these `contracts` and `topics`, in the blocks `from` to `to`.
pub(super) fn condition(
    visible: &Visible<'_>,
    (from, to): (u64, u64),
    contracts: &[Address],
    topics: &[Vec<B256>],
) -> Result<AnyOf, RpcError> {
    let store = &visible.reader.store;
    let whole_contract = |contract: &Address| Alternative::anywhere(Item::Address(*contract));
    let first_indexed = account_topics::first_block(store.view, store.maps)?;
    let Some(first_indexed) = first_indexed.filter(|first_indexed| *first_indexed <= to) else {
        return Ok(contracts.iter().map(whole_contract).collect());
    };
    let checks_per_pair = contracts.len() * visible.viewers().count();
    let mut statements = statements_in(topics);
    statements.retain(|statement| {
        let pair_count = statement.events.len() * statement.accounts.len();
        pair_count.saturating_mul(checks_per_pair) <= CHECKS_MAX
    });

    let mut any_of = Vec::new();
    for &contract in contracts {
        let Some(items) = choose_items(visible, contract, &statements)? else {
            any_of.push(whole_contract(&contract));
            continue;
        };
        // `canReadEvent` may hide any log before this block, whatever the table says.
        let indexed = (from.max(first_indexed), to);
        let first_public = public_events::public_from(visible.reader, visible.viewer, contract, indexed)?;
        if from < first_public {
            any_of.push(Alternative { item: Item::Address(contract), blocks: (from, first_public - 1) });
        }
        if first_public <= to {
            any_of.extend(items.into_iter().map(|item| Alternative { item, blocks: (first_public, to) }));
        }
    }
    Ok(any_of)
}

fn statements_in(topics: &[Vec<B256>]) -> Vec<Statement<'_>> {
    let Some(events) = topics.first().filter(|events| !events.is_empty()) else { return Vec::new() };
    let mut statements = Vec::new();
    for (place, alternatives) in (0..).zip(topics).skip(1) {
        let accounts: Vec<Address> = alternatives.iter().filter_map(account_in).collect();
        if !accounts.is_empty() && accounts.len() == alternatives.len() {
            statements.push(Statement { events, place, accounts, topic_count_min: topics.len() as u8 });
        }
    }
    statements
}

/// The items for the first of the `statements` that the table of `contract` opens to the viewer.
fn choose_items(
    visible: &Visible<'_>,
    contract: Address,
    statements: &[Statement<'_>],
) -> Result<Option<Vec<Item>>, RpcError> {
    if statements.is_empty() {
        return Ok(None);
    }
    pay_for_check(visible)?;
    let Some(table) = visible.reader.store.table_of(contract)? else { return Ok(None) };
    for statement in statements {
        if let Some(items) = items_of(visible, (contract, table), statement)? {
            return Ok(Some(items));
        }
    }
    Ok(None)
}

/// The items that lead to all readable logs of `statement`. `None` if the table lists one of its events, but does not admit the viewer.
fn items_of(
    visible: &Visible<'_>,
    (contract, table): (Address, Digest),
    statement: &Statement<'_>,
) -> Result<Option<Vec<Item>>, RpcError> {
    let records = visible.reader.store.records();
    let no_words = Words { topics: &[], data: &[] };
    let is_reader = admits_viewer(visible, (contract, table), &Rule::default(), no_words)?;
    let mut items = vec![Item::Guarded(contract)];
    for topic_count in statement.topic_count_min..=TOPICS_MAX as u8 {
        for event in statement.events {
            if !is_reader {
                let Some(rule) = records.event_rule((contract, table), Some(Subject::Event(event.0, topic_count)))?
                else {
                    items.push(Item::Submitted { contract, topic_count, submitter: visible.viewer.actor });
                    continue;
                };
                if !opens_all(visible, (contract, table), &rule, statement)? {
                    return Ok(None);
                }
            }
            for account in &statement.accounts {
                items.push(Item::Account(AccountTopic::new(contract, (event, topic_count), statement.place, *account)));
            }
        }
    }
    items.sort_unstable();
    items.dedup();
    Ok(Some(items))
}

/// Whether `rule` admits the viewer to each log that names an account of `statement`, whatever else the log contains.
fn opens_all(
    visible: &Visible<'_>,
    (contract, table): (Address, Digest),
    rule: &Rule,
    statement: &Statement<'_>,
) -> Result<bool, RpcError> {
    for account in &statement.accounts {
        let mut topics = [B256::ZERO; TOPICS_MAX];
        topics[usize::from(statement.place)] = account.into_word();
        if !admits_viewer(visible, (contract, table), rule, Words { topics: &topics, data: &[] })? {
            return Ok(false);
        }
    }
    Ok(true)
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

/// The most combinations of contract, event, account and login for which a filter uses account topics. Each takes up to three checks of
/// a table and as many reads, even if it has no logs.
const CHECKS_MAX: usize = 1_000;
