//! Ethereum's front: JSON-RPC over HTTP and WebSocket, with the state that tools expect and nodes do not keep.
//!
//! A body passes the user's rules, then [`principals`] for pasted keys, [`tessera`] for private payloads, [`batch`] for filters, and the
//! [`pool`] for early transactions. [`forward`] sends the rest to the nodes.

mod batch;
pub(crate) mod endpoint;
pub(crate) mod filters;
pub(crate) mod forward;
mod frames;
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
use synod_types::limits::REQUEST_BODY_BYTES_MAX;

use self::filters::Upstream;
use self::forward::ForwardedResponse;
use self::refusals::unread_body;
use crate::access_log::{Asked, Reason, Visit};
use crate::answer::{Answer, json, with_txid};
use crate::budget::Lease;
use crate::upload::Unread;
use crate::users::{Refused, User};
use crate::{GatewayState, rights};

/// Answers a JSON-RPC body, if the user's rules or the token's rights allow it. `lease` gets the room for the nodes' responses.
pub(crate) async fn json_rpc(
    user: Option<&User>,
    endpoint: &str,
    body: Bytes,
    state: &GatewayState,
    visit: &Visit<'_>,
    lease: &Lease,
) -> Result<Answer, Refused> {
    let upstream =
        Upstream { turns: &state.turns, user: user.map(|user| &*user.subject), endpoint, lease: Some(lease) };
    let is_logged = visit.is_logged();
    let (asked, decision) = if body.len() > INLINE_CHECK_BYTES_MAX && (user.is_some() || is_logged) {
        let (user, endpoint, body) = (user.cloned(), endpoint.to_owned(), body.clone());
        state.turns.compute(upstream.user, move || examine(user.as_ref(), &endpoint, &body, is_logged)).await
    } else {
        examine(user, endpoint, &body, is_logged)
    };
    let decision =
        if user.is_some() { decision } else { rights::check_token(&state.access, &body).map_err(Refused::Forbidden) };
    if decision.is_ok()
        && let Some(refusal) = principals::refusal(state, upstream.user, &body).await
    {
        visit.write(asked, Some(Reason::PastedKey)).await?;
        return Ok(json(StatusCode::OK, refusal));
    }
    visit.decide(asked, decision).await?;
    let sent_bytes = body.len();
    let Some(attached) = state.payloads.attach(body) else {
        return Ok(unread_body(Unread::TooLarge(REQUEST_BODY_BYTES_MAX)));
    };
    let room = state.request_budget.lease(lease.holder.clone());
    if attached.len() > sent_bytes && !room.try_grow(attached.len()) {
        return Err(Refused::Overloaded);
    }
    state.requests.fetch_add(1, Ordering::Relaxed);
    let ForwardedResponse { body, txid } = batch::answer(state, upstream, attached).await;
    Ok(with_txid(json(StatusCode::OK, body), txid))
}

/// The methods in a body if they are logged, and whether the user's rules allow them.
fn examine(user: Option<&User>, endpoint: &str, body: &[u8], is_logged: bool) -> (Asked, Result<(), Refused>) {
    let asked = if is_logged { Asked::json_rpc(endpoint, body) } else { Asked::default() };
    (asked, user.map_or(Ok(()), |user| user.check(endpoint, body)))
}

pub(crate) const ETHEREUM_PATHS: &str = "\
    the path must be /, /INSTANCE, /t/TOKEN, /INSTANCE/t/TOKEN or /INSTANCE/audit; TOKEN joins at most 32 logins\n\
    hint: only synod sandbox --dev serves /as/ORGANISATION; elsewhere, each organisation has its own gateway\n";

/// The largest body whose rules are checked on the thread that serves all users, in bytes: some ten signatures.
const INLINE_CHECK_BYTES_MAX: usize = 2 << 10;
