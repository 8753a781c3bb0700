//! What a viewer that sees all looks up in the index over logs: every address and topic of its filter.
//!
//! A topic that names an account may also have [account topics](crate::state::account_topics), one for each contract and event.
//! The search lists them first, and takes them as further alternatives.

use alloy_primitives::{Address, B256};

use super::error::RpcError;
use super::reader::Reader;
use crate::state::account_topics::{Listing, account_in};
use crate::state::log_index::{Alternative, AnyOf, Item};

/// The conditions for a filter with these `contracts`, and these alternatives at each place. None of them is empty.
pub(super) fn conditions(
    reader: &Reader<'_>,
    contracts: &[Address],
    topics: &[Vec<B256>],
) -> Result<Vec<AnyOf>, RpcError> {
    let mut conditions: Vec<Vec<Item>> = vec![contracts.iter().copied().map(Item::Address).collect()];
    for (place, alternatives) in (0..).zip(topics) {
        // Without a condition for this place, the search only meets more candidates.
        let Some(mut any_of) = account_topics(reader, contracts, place, alternatives)? else { continue };
        any_of.extend(alternatives.iter().map(|topic| Item::Topic(place, *topic)));
        conditions.push(any_of);
    }
    conditions.retain(|any_of| !any_of.is_empty());
    Ok(conditions.into_iter().map(|items| items.into_iter().map(Alternative::anywhere).collect()).collect())
}

/// The account topics that stand for these `alternatives`; `None` if there are too many to list.
fn account_topics(
    reader: &Reader<'_>,
    contracts: &[Address],
    place: u8,
    alternatives: &[B256],
) -> Result<Option<Vec<Item>>, RpcError> {
    let store = &reader.store;
    let accounts: Vec<Address> = alternatives.iter().filter_map(account_in).collect();
    let mut items = Vec::new();
    // An instance that was never confidential under revision 4 needs only one read.
    if place == 0 || accounts.is_empty() || Listing::of_place(place).next(store.view, store.maps)?.is_none() {
        return Ok(Some(items));
    }
    let mut scopes: Vec<Option<Address>> = contracts.iter().copied().map(Some).collect();
    if scopes.is_empty() {
        scopes.push(None);
    }
    // Each listing ends with a read that finds nothing.
    let Some(items_max) = LISTING_READS_MAX.checked_sub(accounts.len() * scopes.len()) else { return Ok(None) };
    for account in accounts {
        for scope in &scopes {
            let mut listing = Listing::of_account(place, account, *scope);
            reader.count_read(0)?;
            while let Some(topic) = listing.next(store.view, store.maps)? {
                if items.len() == items_max {
                    return Ok(None);
                }
                reader.count_read(0)?;
                items.push(Item::Account(topic));
            }
        }
    }
    Ok(Some(items))
}

/// The most reads that list the account topics at one place of a filter: three events for each of a thousand accounts. Any contract can
/// name an account in countless events, which must not make every search for that account fail.
const LISTING_READS_MAX: usize = 4_000;
