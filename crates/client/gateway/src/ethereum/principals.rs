//! Keeps private keys out of access rules, which every actor can read. [`synod_describe::pasted_keys`] has the rules.

use bytes::Bytes;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use synod_crypto::Certificate;
use synod_describe::pasted_keys::{LooksLikeKey, NO_SUCH_ACTOR, NamedIds};
use synod_evm::jsonrpc::{Body, CHECK_RULES, Request, SET_MANAGER, SET_RULES, mentions};
use synod_governance::limits::ACTIONS_MAX;

use crate::GatewayState;
use crate::ethereum::filters::RpcError;
use crate::ethereum::forward::{SERVER_ERROR, error_answer};
use crate::ethereum::registry_calls;

/// The result of `synod_publishedIds`. It includes the IDs of the certificates among the parameters, for a proposal that admits them.
pub(super) async fn published_ids(state: &GatewayState, params: Option<&RawValue>) -> Result<String, RpcError> {
    let certificates: Vec<String> = serde_json::from_str(params.map_or("[]", RawValue::get))
        .map_err(|_| RpcError::new(INVALID_PARAMS, "the parameters must be certificates in PEM"))?;
    if certificates.len() > ACTIONS_MAX {
        return Err(RpcError::new(INVALID_PARAMS, &format!("a proposal admits at most {ACTIONS_MAX} actors")));
    }
    let listed = state.published_ids.list(state.current_governance()).await;
    let mut ids = listed.map_err(|error| RpcError::new(SERVER_ERROR, &error.to_string()))?;
    // The nodes refuse a proposal with an invalid certificate, and say why.
    let valid = certificates.iter().filter_map(|pem| Certificate::from_pem(pem).ok());
    ids.extend(valid.map(|certificate| certificate.actor_id()));
    Ok(json!(ids).to_string())
}

/// The error response to a body that may contain a private key in place of a contract, a manager or a reader.
pub(super) async fn refusal(state: &GatewayState, body: &[u8]) -> Option<Bytes> {
    let Ok(named) = named_ids(body) else { return Some(error_answer(body, INVALID_PARAMS, LooksLikeKey::MESSAGE)) };
    if named.0.is_empty() {
        return None;
    }
    match state.published_ids.contain(state.current_governance(), &named.0).await {
        Ok(true) => None,
        Ok(false) => Some(error_answer(body, INVALID_PARAMS, NO_SUCH_ACTOR)),
        Err(error) => Some(error_answer(body, SERVER_ERROR, &error.to_string())),
    }
}

/// The nodes explain what else is wrong with a body.
fn named_ids(body: &[u8]) -> Result<NamedIds, LooksLikeKey> {
    let mut named = NamedIds::default();
    registry_calls::add_named_ids(body, &mut named)?;
    if !mentions(body, &METHODS) {
        return Ok(named);
    }
    let Ok(body) = Body::parse(body) else { return Ok(named) };
    for item in body.items {
        if let Ok(Request { method, params: Some(params), .. }) = Request::parse(item)
            && METHODS.contains(&&*method)
            && let Ok(params) = serde_json::from_str::<Value>(params.get())
        {
            named.add(&params)?;
        }
    }
    Ok(named)
}

/// The methods whose parameters consist of contracts, accounts, actors and short words.
const METHODS: [&str; 5] = [SET_MANAGER, SET_RULES, CHECK_RULES, "access_getRules", "access_prepareRules"];

/// The JSON-RPC code for invalid parameters.
const INVALID_PARAMS: i32 = -32_602;
