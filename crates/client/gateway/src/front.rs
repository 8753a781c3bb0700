//! Fronts: each speaks one protocol to an organisation's programs, and turns their requests into those of an adapter.
//!
//! The server has checked the host, the origin, the token and the login, and has read the body. A front checks the user's rules and
//! writes the line of the access log, because only it knows what a request does.

use std::sync::atomic::Ordering;

use hyper::StatusCode;

use crate::answer::{Answer, text};
use crate::ethereum::endpoint::endpoint;
use crate::ethereum::{ETHEREUM_PATHS, json_rpc, tessera};
use crate::request::{Request, base_url};
use crate::users::Refused;
use crate::{GatewayState, Protocol, corda, sawtooth};

pub(crate) async fn answer(protocol: Protocol, request: Request<'_>, state: &GatewayState) -> Result<Answer, Refused> {
    state.requests.fetch_add(1, Ordering::Relaxed);
    match protocol {
        Protocol::Ethereum => match endpoint(request.path, &request.head.headers) {
            Some(endpoint) => {
                json_rpc(request.user, &endpoint, request.body, state, request.visit, request.lease).await
            }
            None => Ok(text(StatusCode::NOT_FOUND, ETHEREUM_PATHS)),
        },
        Protocol::Tessera => tessera::answer(&request, &state.payloads).await,
        Protocol::Sawtooth => {
            let base_url = base_url(request.head, request.path, state);
            sawtooth::rest::answer(request, &base_url, &state.sawtooth).await
        }
        Protocol::Corda => corda::answer(request, &state.turns).await,
        Protocol::SawtoothComponent => unreachable!("its port does not speak HTTP"),
    }
}
