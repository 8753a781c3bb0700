//! Filters: `eth_newFilter`, `priv_newFilter` and related methods, for tools that poll.
//!
//! Nodes do not support filters. The gateway stores the criteria of each filter and the last reported block. To find
//! changes, it queries the nodes with `eth_getLogs` and `debug_getRawHeader`. Filters live in this process only:
//! after a restart, the gateway responds `filter not found`, and tools install their filters again.
//!
//! Messages, codes and the lifetime of five minutes match go-ethereum. As there, changes start with the block after the
//! installation, regardless of `fromBlock`; `eth_getFilterLogs` returns older logs.
//!
//! Each change is reported exactly once: if a response would be too large, the next one continues, and a failed request
//! changes nothing. A filter ends when the network [loses transactions](crate::losses).

mod id;
mod table;
mod upstream;

use std::time::Instant;

use alloy_eips::BlockNumberOrTag::{self, Earliest, Latest, Number};
use serde_json::json;
use serde_json::value::RawValue;
use tokio::sync::Mutex as AsyncMutex;

pub(crate) use id::Id;
pub(crate) use table::{Criteria, Filters};
use table::{Filter, Kind, Members};
pub(crate) use upstream::{RpcError, Upstream, quantity};

use crate::ethereum::forward::{LIMIT_EXCEEDED, SERVER_ERROR};

/// The methods that the gateway implements.
pub(crate) const METHODS: [&str; 10] = [
    "eth_newFilter",
    "eth_newBlockFilter",
    "eth_newPendingTransactionFilter",
    "eth_getFilterChanges",
    "eth_getFilterLogs",
    "eth_uninstallFilter",
    "priv_newFilter",
    "priv_getFilterChanges",
    "priv_getFilterLogs",
    "priv_uninstallFilter",
];

/// Executes one of [`METHODS`] and returns the result as JSON.
///
/// # Errors
/// If the parameters are invalid, the filter does not exist, or a node refuses a query.
pub(crate) async fn answer(
    filters: &Filters,
    upstream: Upstream<'_>,
    method: &str,
    params: Option<&RawValue>,
) -> Result<String, RpcError> {
    let params = params.map_or("[]", RawValue::get);
    let (group, first) = group(method, params)?;
    let find = || -> Result<_, RpcError> {
        let id: Id = parameter(params, first)?;
        let filter = filters.find(Instant::now(), upstream.endpoint, id);
        Ok((id, filter.filter(|filter| filter.kind.group() == group.as_deref())))
    };
    match method.split_once('_').map_or(method, |(_, name)| name) {
        "newFilter" => {
            let criteria = checked_criteria(upstream, group, parameter(params, first)?).await?;
            install(filters, upstream, Kind::Logs(criteria), params.len()).await
        }
        "newBlockFilter" => install(filters, upstream, Kind::Blocks, 0).await,
        "newPendingTransactionFilter" => install(filters, upstream, Kind::Pending, 0).await,
        "uninstallFilter" => {
            let (id, filter) = find()?;
            Ok((filter.is_some() && filters.uninstall(Instant::now(), upstream.endpoint, id)).to_string())
        }
        "getFilterLogs" => match find()?.1.as_ref().map(|filter| &filter.kind) {
            Some(Kind::Logs(criteria)) => all_logs(upstream, criteria).await,
            _ => Err(not_found()),
        },
        _ => {
            let filter = find()?.1.ok_or_else(not_found)?;
            let changes = changes(upstream, &filter).await;
            // Only now, because these queries may be the first that show the loss.
            if filter.losses.has_seen_loss() {
                return Err(RpcError::new(SERVER_ERROR, FILTER_LOST));
            }
            changes
        }
    }
}

/// What has happened since the last poll of `filter`.
async fn changes(upstream: Upstream<'_>, filter: &Filter) -> Result<String, RpcError> {
    let mut told = filter.told.lock().await;
    match &filter.kind {
        Kind::Logs(criteria) => new_logs(upstream, criteria, &mut told, upstream.head().await?).await,
        Kind::Blocks => new_blocks(upstream, &mut told).await,
        Kind::Pending => Ok("[]".into()),
    }
}

/// The privacy group of a request, and the place of its other parameters: Besu's methods `priv_*` begin with the group's ID.
pub(crate) fn group(method: &str, params: &str) -> Result<(Option<String>, usize), RpcError> {
    Ok(if method.starts_with("priv_") { (Some(parameter(params, 0)?), 1) } else { (None, 0) })
}

async fn install(filters: &Filters, upstream: Upstream<'_>, kind: Kind, size: usize) -> Result<String, RpcError> {
    let told = AsyncMutex::new(upstream.head().await?);
    let filter = Filter { endpoint: upstream.endpoint.to_owned(), kind, told, losses: upstream.turns.watch_losses() };
    match filters.install(Instant::now(), upstream.user, filter, size) {
        Ok(id) => Ok(format!("\"{id}\"")),
        Err(table::TableFull) => Err(RpcError::new(LIMIT_EXCEEDED, "too many filters: uninstall unused ones")),
    }
}

/// The logs of the blocks after `told` and at most up to `head`. `told` advances to the last included block.
pub(crate) async fn new_logs(
    upstream: Upstream<'_>,
    criteria: &Criteria,
    told: &mut u64,
    head: u64,
) -> Result<String, RpcError> {
    let from = criteria.from.as_number().unwrap_or_default().max(*told + 1);
    let mut to = head.min(criteria.to.as_number().unwrap_or(u64::MAX));
    if to < from || criteria.to == Earliest {
        return Ok("[]".into());
    }
    loop {
        match upstream.logs(criteria, [Number(from), Number(to)]).await {
            Ok(logs) => {
                *told = to;
                return Ok(logs);
            }
            Err(error) if !error.is_limit() => return Err(error),
            Err(_) if to > from => to = from + (to - from) / 2,
            Err(_) => {
                // Report the error only once. Otherwise, the filter would be stuck at this block.
                *told = to;
                let message = format!(
                    "block {to} has more logs than fit into one response: use eth_getLogs with narrower criteria"
                );
                return Err(RpcError::new(LIMIT_EXCEEDED, &message));
            }
        }
    }
}

/// The hashes of the blocks after `told`, which advances to the last included block.
async fn new_blocks(upstream: Upstream<'_>, told: &mut u64) -> Result<String, RpcError> {
    let head = upstream.head().await?.min(told.saturating_add(BLOCKS_MAX));
    let mut hashes = Vec::new();
    while *told < head {
        match upstream.block_hashes(*told + 1, head.min(*told + BLOCKS_AT_ONCE)).await {
            Ok(more) => {
                *told += more.len() as u64;
                hashes.extend(more);
            }
            Err(error) if hashes.is_empty() => return Err(error),
            // Return the hashes so far. The next request returns the rest, or the error.
            Err(_) => break,
        }
    }
    Ok(json!(hashes).to_string())
}

/// All logs in the filter's range so far.
async fn all_logs(upstream: Upstream<'_>, criteria: &Criteria) -> Result<String, RpcError> {
    let head = upstream.head().await?;
    // Only the nodes know which block is the earliest.
    let from = if criteria.from == Latest { Number(head) } else { criteria.from };
    let to = match criteria.to {
        Earliest => Earliest,
        other => Number(other.as_number().unwrap_or(head).min(head)),
    };
    if is_reversed(from, to) {
        return Ok("[]".into());
    }
    upstream.logs(criteria, [from, to]).await
}

fn is_reversed(from: BlockNumberOrTag, to: BlockNumberOrTag) -> bool {
    matches!((from, to), (Number(from), Number(to)) if from > to)
}

/// The parameter at `place`.
pub(crate) fn parameter<T: serde::de::DeserializeOwned>(params: &str, place: usize) -> Result<T, RpcError> {
    if params.len() > FILTER_BYTES_MAX {
        return Err(RpcError::new(INVALID_PARAMS, &format!("the parameters take more than {FILTER_BYTES_MAX} bytes")));
    }
    let params: Vec<Option<&RawValue>> =
        serde_json::from_str(params).map_err(|_| RpcError::new(INVALID_PARAMS, "non-array args"))?;
    serde_json::from_str(params.get(place).copied().flatten().map_or("null", RawValue::get)).map_err(|error| {
        let is_given = params.get(place).is_some_and(Option::is_some);
        let missing = || format!("missing value for required argument {place}");
        RpcError::new(INVALID_PARAMS, &if is_given { format!("invalid argument {place}: {error}") } else { missing() })
    })
}

/// The criteria in a filter object, if the nodes accept them.
pub(crate) async fn checked_criteria(
    upstream: Upstream<'_>,
    group: Option<String>,
    filter: Members,
) -> Result<Criteria, RpcError> {
    let criteria = Criteria { group, ..criteria(filter)? };
    match upstream.logs(&criteria, [Latest, Latest]).await {
        // The latest block may be too large, or deleted. Nodes check the criteria first.
        Err(refused) if !refused.is_limit() && !refused.is_pruned() => Err(refused),
        _ => Ok(criteria),
    }
}

fn criteria(members: Members) -> Result<Criteria, RpcError> {
    // As in geth and on nodes, names have any letter case. A filter that lost its `Address` would match all logs.
    let mut filter = Members::new();
    for (name, value) in members {
        let known = ["address", "topics", "from", "auth", "blockHash", "fromBlock", "toBlock"];
        let Some(known) = known.into_iter().find(|known| known.eq_ignore_ascii_case(&name)) else { continue };
        if filter.insert(known.into(), value).is_some() {
            return Err(RpcError::new(INVALID_PARAMS, &format!("invalid argument 0: {known} is listed twice")));
        }
    }
    if filter.get("blockHash").is_some_and(|hash| hash.get() != "null") {
        let message = "filters report new blocks, but blockHash refers to an old one: use eth_getLogs";
        return Err(RpcError::new(INVALID_PARAMS, message));
    }
    let (from, to) = (block(filter.get("fromBlock").map(Box::as_ref))?, block(filter.get("toBlock").map(Box::as_ref))?);
    if is_reversed(from, to) {
        return Err(RpcError::new(INVALID_PARAMS, "invalid block range params"));
    }
    filter.retain(|name, _| ["address", "topics", "from", "auth"].contains(&name.as_str()));
    Ok(Criteria { group: None, conditions: filter, from, to })
}

/// One end of a range.
fn block(name: Option<&RawValue>) -> Result<BlockNumberOrTag, RpcError> {
    let json = name.map_or("null", RawValue::get);
    if let Ok(number) = serde_json::from_str(json) {
        return Ok(Number(number));
    }
    let not_a_block = |_| RpcError::new(INVALID_PARAMS, "invalid argument 0: a block is a tag or a number");
    let text: Option<String> = serde_json::from_str(json).map_err(not_a_block)?;
    match text.as_deref() {
        None | Some("latest" | "safe" | "finalized" | "pending") => Ok(Latest),
        Some("earliest") => Ok(Earliest),
        Some(text) => match quantity(text) {
            Some(number) => Ok(Number(number)),
            None => Err(RpcError::new(INVALID_PARAMS, &format!("invalid argument 0: {text:?} is not a block"))),
        },
    }
}

/// This error makes viem and web3.js install the filter again.
fn not_found() -> RpcError {
    RpcError::new(SERVER_ERROR, "filter not found")
}

/// It begins like [`not_found`], for the same tools.
const FILTER_LOST: &str = "filter not found: the network has lost transactions, and uses their block numbers again; \
                           install a new filter, and compare your records with eth_getLogs";

/// The maximum number of blocks in one response: minutes of a busy network. The next response continues there.
const BLOCKS_MAX: u64 = 10_000;

/// The number of blocks per query.
pub(crate) const BLOCKS_AT_ONCE: u64 = 500;

/// The largest filter object, in bytes: it holds the most addresses and topics that nodes accept.
const FILTER_BYTES_MAX: usize = 400_000;

/// The JSON-RPC code for invalid parameters.
pub(crate) const INVALID_PARAMS: i32 = -32_602;

#[cfg(test)]
mod tests;
