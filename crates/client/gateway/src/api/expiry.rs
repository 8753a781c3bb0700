//! Expiries for the caller's writes. With one, a copy that reaches a gateway late does not run again.

use hyper::header::HeaderMap;
use schemars::JsonSchema;
use serde::Serialize;
use synod_types::Expiry;

use super::route::{NoParameters, Route, routes};
use super::{ApiError, Context};

/// The header with the expiry of a write.
const HEADER: &str = "synod-expiry";

/// The name of the operation. It needs no rule, because the rules of users who may write can be older than it.
pub(super) const OPERATION: &str = "get_expiry";

pub(super) fn routes() -> Vec<Route> {
    routes! { None;
        GET "/v1/expiry" => get_expiry, "Values for the header synod-expiry of a write that begins within some seconds.";
    }
}

/// A write that keeps its request ID and its expiry runs at most once, however late a copy arrives.
#[derive(Serialize, JsonSchema)]
struct Expiries {
    /// For a request ID that was never sent.
    new_request: String,
    /// For a request ID that may have been sent in the last 30 s, with another expiry or with none.
    possible_retry: String,
}

async fn get_expiry(cx: Context<'_>, _: NoParameters, (): ()) -> Result<Expiries, ApiError> {
    let latest = cx.state.client.recent_seqno().await?;
    Ok(Expiries {
        new_request: Expiry::of_new_request(latest).to_string(),
        possible_retry: Expiry::of_possible_retry(latest).to_string(),
    })
}

/// The expiry that the caller has sent, if any.
pub(super) fn in_headers(headers: &HeaderMap) -> Result<Option<Expiry>, ApiError> {
    let Some(value) = headers.get(HEADER) else { return Ok(None) };
    let parsed = value.to_str().unwrap_or_default().parse();
    parsed.map(Some).map_err(|error| ApiError::invalid(format!("the header {HEADER} is invalid: {error}")))
}
