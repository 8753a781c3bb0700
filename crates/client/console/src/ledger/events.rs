//! The search for the newest events that a page shows.
//!
//! Nodes return the logs of a range all at once, and limit the work of a request. So the search goes back in ranges that grow until a
//! node refuses one. It ends when the page is full or its time is up, and the next page continues there.

use std::cmp::Reverse;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use alloy_primitives::{Address, U64};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::contracts::{TRANSFER, is_transfer};
use super::rpc::{Chain, Log};
use crate::format;

/// Which events a page lists.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Selection {
    /// The transfers of all tokens.
    Transfers,
    EmittedBy(Address),
    /// Those with this address in a topic. On a confidential instance, no index serves this search.
    Naming(Address),
    /// The transfers of one token from or to one holder, which a confidential instance has in an index.
    Statement {
        token: Address,
        holder: Address,
    },
}

/// The place of an event in the chain, written as `BLOCK-TRANSACTION-LOG`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    block: u64,
    transaction: u64,
    log: u64,
}

/// One page of events.
pub struct Events {
    /// Newest first.
    pub logs: Vec<Log>,
    /// The place before which the next page continues; `None` if the search is complete.
    pub older: Option<Place>,
    /// Why the search has ended before the page was full.
    pub stopped: Option<String>,
}

impl Events {
    /// The newest `rows` events in `blocks` that come `before` a place.
    pub async fn find(
        chain: &Chain<'_>,
        selection: Selection,
        blocks: Range<u64>,
        before: Option<Place>,
        rows: usize,
    ) -> Self {
        let deadline = Instant::now() + SEARCH_TIME_MAX;
        let before = before.unwrap_or(Place::start_of(blocks.end));
        let mut unsearched = blocks.start..blocks.end.min(before.end_of_earlier_blocks());
        let mut logs = Vec::new();
        let mut stopped = None;
        let mut count = 1_u64;
        let mut count_max = u64::MAX;
        // One further event shows that there is another page.
        while logs.len() <= rows && !unsearched.is_empty() && stopped.is_none() {
            let from = unsearched.end.saturating_sub(count).max(unsearched.start);
            let queries = chain.batch::<Vec<Log>>("eth_getLogs", selection.queries(from, unsearched.end - 1));
            match timeout_at(deadline, queries).await {
                Ok(Ok(found)) => {
                    logs.extend(found.into_iter().flatten().filter(|log| selection.shows(log)));
                    logs.retain(|log| Place::of(log) < before);
                    logs.sort_by_key(|log| Reverse(Place::of(log)));
                    logs.dedup_by_key(|log| Place::of(log));
                    unsearched.end = from;
                    count = count.saturating_mul(8).min(count_max);
                }
                Ok(Err(problem)) if problem.is_limit() && unsearched.end - from > 1 => {
                    count_max = (unsearched.end - from) / 2;
                    count = count_max;
                }
                Ok(Err(problem)) if problem.is_limit() => {
                    let skipped = format::grouped(from);
                    stopped = Some(format!("Block {skipped} has too many events for this search: {}", problem.message));
                    unsearched.end = from;
                }
                Ok(Err(problem)) => stopped = Some(format!("The search has stopped: {}", problem.message)),
                Err(_) => {
                    let end = format::grouped(unsearched.end);
                    stopped = Some(format!("This page had no time to search the blocks before {end}."));
                }
            }
        }
        let mut older = (!unsearched.is_empty()).then(|| Place::start_of(unsearched.end).min(before));
        if logs.len() > rows {
            logs.truncate(rows);
            older = logs.last().map(Place::of);
        }
        Self { logs, older, stopped }
    }
}

impl Selection {
    /// The parameters of the calls of `eth_getLogs` for the blocks `from` to `to`.
    fn queries(self, from: u64, to: u64) -> Vec<[Value; 1]> {
        let query = |address: Option<Address>, topics: Value| {
            [json!({"fromBlock": U64::from(from), "toBlock": U64::from(to), "address": address, "topics": topics})]
        };
        match self {
            Self::Transfers => vec![query(None, json!([TRANSFER]))],
            Self::EmittedBy(contract) => vec![query(Some(contract), json!([]))],
            Self::Naming(address) => {
                let word = address.into_word();
                let places = [json!([null, word]), json!([null, null, word]), json!([null, null, null, word])];
                places.map(|topics| query(None, topics)).into()
            }
            Self::Statement { token, holder } => {
                let word = holder.into_word();
                let places = [json!([TRANSFER, word, null]), json!([TRANSFER, null, word])];
                places.map(|topics| query(Some(token), topics)).into()
            }
        }
    }

    fn shows(self, log: &Log) -> bool {
        self != Self::Transfers || is_transfer(log)
    }
}

impl Place {
    const fn start_of(block: u64) -> Self {
        Self { block, transaction: 0, log: 0 }
    }

    fn of(log: &Log) -> Self {
        Self { block: log.block_number.to(), transaction: log.transaction_index.to(), log: log.log_index.to() }
    }

    /// The block after the last one that can have an event before this place.
    fn end_of_earlier_blocks(self) -> u64 {
        if self == Self::start_of(self.block) { self.block } else { self.block.saturating_add(1) }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.block, self.transaction, self.log)
    }
}

impl FromStr for Place {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        match text.split('-').map(str::parse).collect::<Result<Vec<u64>, _>>().as_deref() {
            Ok(&[block, transaction, log]) => Ok(Self { block, transaction, log }),
            _ => Err(()),
        }
    }
}

/// How long one page of the console searches for events: half of the time that it may take.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(5);
