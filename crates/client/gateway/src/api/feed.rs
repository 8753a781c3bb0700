//! The change feed, with long polling.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use synod_client::FeedQuery;
use synod_describe::pasted_keys::{LooksLikeKey, looks_like_key};
use tokio::time::{Instant, sleep};

use super::governance::WAIT_SECONDS_MAX;
use super::route::{Route, routes};
use super::{ApiError, ApiPart, Context, parse};

pub(super) fn routes() -> Vec<Route> {
    routes! { Some(ApiPart::Feed);
        GET "/v1/changes" => read_changes, "The next messages, payloads, Ethereum events and events of governance that the organisation may read.";
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Wanted {
    /// The `next` of the page before, or `now`. By default, the feed begins with the network.
    #[schemars(regex(pattern = r"^(now|[0-9]+-[0-9]+\.[0-9]+-[0-9a-f]{8})$"))]
    after: Option<String>,
    /// Some of `log`, `payloads`, `governance`, `evm`, `evm/INSTANCE` and `evm/INSTANCE/ADDRESS`, with commas.
    only: Option<String>,
    /// The most changes, unless one transaction has more. By default 1000.
    #[schemars(range(min = 1, max = 1000))]
    limit: Option<u32>,
    /// How many seconds to wait for a change. By default 0.
    #[schemars(range(max = WAIT_SECONDS_MAX))]
    wait: Option<u64>,
}

/// The changes in a range of the ledger. Store them together with `next`, to process each exactly once.
#[derive(Serialize, Deserialize, JsonSchema)]
struct FeedPage {
    changes: Vec<FeedChange>,
    /// The cursor for the next page.
    next: String,
    /// Whether the ledger goes on after this page. Such a page may be empty.
    more: bool,
    /// Whether the node has only the events `proposed` and `closed` of governance for a part of this page.
    governance_abridged: bool,
}

/// A message, the record of a payload, or an event.
#[derive(Serialize, Deserialize, JsonSchema)]
struct FeedChange {
    /// Grows with the ledger. Several changes can have the same.
    position: u64,
    /// `log`, `payloads`, `evm`, `governance`, or the name of another adapter.
    kind: String,
    data: serde_json::Map<String, serde_json::Value>,
}

async fn read_changes(
    cx: Context<'_>,
    Wanted { after, only, limit, wait }: Wanted,
    (): (),
) -> Result<FeedPage, ApiError> {
    if wait > Some(WAIT_SECONDS_MAX) {
        return Err(ApiError::invalid(format!("wait must be at most {WAIT_SECONDS_MAX}")));
    }
    if only.as_deref().is_some_and(looks_like_key) {
        return Err(ApiError::invalid(LooksLikeKey::MESSAGE));
    }
    let deadline = Instant::now() + Duration::from_secs(wait.unwrap_or(0));
    let mut query = FeedQuery { after, only, limit };
    loop {
        let page: FeedPage = parse(&cx.send(query.request()).await?.body)?;
        if !page.changes.is_empty() || page.governance_abridged || Instant::now() >= deadline {
            return Ok(page);
        }
        if !page.more {
            sleep(FeedQuery::POLL_INTERVAL).await;
        }
        query.after = Some(page.next);
    }
}
