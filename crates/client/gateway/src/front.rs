//! Fronts: each speaks one protocol to an organisation's programs, and turns their requests into those of an adapter.
//!
//! The server has checked the host, the origin, the token and the login, and has read the body. A front checks the user's rules, because
//! only it knows what a request does.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use hyper::StatusCode;
use hyper::http::request::Parts;
use synod_client::Response;

use crate::ethereum::endpoint::endpoint;
use crate::ethereum::{ETHEREUM_PATHS, json_rpc, tessera};
use crate::server::{Answer, text};
use crate::users::{Refused, User};
use crate::{GatewayState, Protocol, corda, sawtooth};

/// An HTTP request that the gateway has admitted.
pub(crate) struct Request<'a> {
    pub head: &'a Parts,
    /// Without the tokens.
    pub path: &'a str,
    /// `None` if the gateway has no logins.
    pub user: Option<User>,
    pub body: Bytes,
}

pub(crate) async fn answer(protocol: Protocol, request: Request<'_>, state: &GatewayState) -> Result<Answer, Refused> {
    state.requests.fetch_add(1, Ordering::Relaxed);
    match protocol {
        Protocol::Ethereum => match endpoint(request.path, &request.head.headers) {
            Some(endpoint) => json_rpc(request.user.as_ref(), &endpoint, request.body, state).await,
            None => Ok(text(StatusCode::NOT_FOUND, ETHEREUM_PATHS)),
        },
        Protocol::Tessera => tessera::answer(&request, &state.payloads),
        Protocol::Sawtooth => sawtooth::rest::answer(&request, &request.base_url(state), &state.sawtooth).await,
        Protocol::Corda => corda::answer(request, &state.turns).await,
        Protocol::SawtoothComponent => unreachable!("its port does not speak HTTP"),
    }
}

/// Whether a node has refused a request because of its own condition, so that the same request may succeed later.
pub(crate) fn is_transient(response: &Response) -> bool {
    let is_final =
        || response.error().is_some_and(|error| ["AdapterFailed", "StateQuotaExceeded"].contains(&&*error.code));
    matches!(response.status, 423 | 429 | 500..) && !is_final()
}

impl Request<'_> {
    /// Checks that the user's rules list `method`.
    pub(crate) fn check(&self, method: &str) -> Result<(), Refused> {
        self.user.as_ref().map_or(Ok(()), |user| user.check_method(method))
    }

    /// The user, for quotas.
    pub(crate) fn subject(&self) -> Option<&str> {
        self.user.as_ref().map(|user| &*user.subject)
    }

    /// The URL by which the client has reached this port, with its tokens.
    fn base_url(&self, state: &GatewayState) -> String {
        let header = |name| self.head.headers.get(name).and_then(|value| value.to_str().ok());
        let is_secure = state.tls.is_some() || header("x-forwarded-proto") == Some("https");
        let (scheme, host) = (if is_secure { "https" } else { "http" }, header("host").unwrap_or("localhost"));
        format!("{scheme}://{host}{}", self.head.uri.path().strip_suffix(self.path).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_condition_of_a_node_is_no_verdict() {
        for (status, code, expected) in [
            (423, "NetworkPaused", true),
            (503, "NoLeader", true),
            (507, "DiskSpaceLow", true),
            (507, "StateQuotaExceeded", false),
            (500, "AdapterFailed", false),
            (403, "NotAuthorized", false),
        ] {
            let body = format!(r#"{{"error": {{"code": "{code}", "message": ""}}}}"#).into();
            assert_eq!(is_transient(&Response { status, txid: None, body }), expected, "{code}");
        }
    }
}
