//! Ethereum's front: JSON-RPC over HTTP and WebSocket, with the state that tools expect and nodes do not keep.
//!
//! A body passes the user's rules, then [`principals`] for pasted keys, [`tessera`] for private payloads, [`batch`] for filters, and the
//! [`pool`] for early transactions. [`forward`] sends the rest to the nodes.

mod batch;
pub(crate) mod endpoint;
pub(crate) mod filters;
pub(crate) mod forward;
pub(crate) mod pool;
mod principals;
pub(crate) mod refusals;
mod registry_calls;
mod retry;
mod settled;
pub(crate) mod subscriptions;
mod syncing;
pub(crate) mod tessera;
#[cfg(test)]
pub(crate) mod test_transactions;
pub(crate) mod websocket;

use std::sync::atomic::Ordering;

use bytes::Bytes;
use hyper::StatusCode;

use self::filters::Upstream;
use self::forward::ForwardedResponse;
use self::refusals::too_large;
use crate::GatewayState;
use crate::answer::{Answer, json, with_txid};
use crate::users::{Refused, User};

/// Answers a JSON-RPC body, if the user's rules allow it.
pub(crate) async fn json_rpc(
    user: Option<&User>,
    endpoint: &str,
    body: Bytes,
    state: &GatewayState,
) -> Result<Answer, Refused> {
    let upstream = Upstream { turns: &state.turns, user: user.map(|user| &*user.subject), endpoint };
    match user {
        Some(user) if body.len() > INLINE_CHECK_BYTES_MAX => {
            let (user, endpoint, body) = (user.clone(), endpoint.to_owned(), body.clone());
            state.turns.compute(upstream.user, move || user.check(&endpoint, &body)).await?;
        }
        Some(user) => user.check(endpoint, &body)?,
        None => {}
    }
    if let Some(refusal) = principals::refusal(state, upstream.user, &body).await {
        return Ok(json(StatusCode::OK, refusal));
    }
    let Some(body) = state.payloads.attach(body) else { return Ok(too_large()) };
    state.requests.fetch_add(1, Ordering::Relaxed);
    let ForwardedResponse { body, txid } = batch::answer(state, upstream, body).await;
    Ok(with_txid(json(StatusCode::OK, body), txid))
}

pub(crate) const ETHEREUM_PATHS: &str =
    "the path must be /, /INSTANCE, /t/TOKEN, /INSTANCE/t/TOKEN or /INSTANCE/audit\n";

/// The largest body whose rules are checked on the thread that serves all users, in bytes: some ten signatures.
const INLINE_CHECK_BYTES_MAX: usize = 2 << 10;
