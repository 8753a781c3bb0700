//! Plans a JSON-RPC body: all work that needs no state, mainly signature recovery.

use std::borrow::Cow;

use alloy_primitives::Address;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;
use synod_types::limits::REQUEST_CALLS_MAX;
use synod_types::{ActorId, Encode};
use synod_worker::{Plan, Then};

use super::batch::{Batch, Item, Work};
use super::error::RpcError;
use super::params::{AddressParam, BlockId, Params};
use super::privacy::RawTransaction;
use crate::access::{Credential, siwe};
use crate::call::{Action, Call, SignedTransaction};
use crate::hex;
use crate::privacy::quorum;
use crate::privacy::transaction::PrivateTransaction;
use crate::refusal::TxRefused;
use crate::signed::{self, Malleable};

/// A request as it stands in a body.
#[derive(Debug, Deserialize)]
struct Request<'a> {
    /// Distinguishes null from a missing id, which marks a notification.
    #[serde(default, borrow, deserialize_with = "present")]
    id: Option<&'a RawValue>,
    #[serde(borrow)]
    method: Option<Cow<'a, str>>,
    #[serde(default, borrow, deserialize_with = "present")]
    params: Option<&'a RawValue>,
}

fn present<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

/// One planned request: its place in the answer, and the call it needs.
type Planned = (Item, Option<Action>);

/// Plans the body of a request to `instance`.
pub(crate) fn plan(
    instance: &str,
    actor: ActorId,
    credential: Credential,
    request: &synod_worker::Request<'_>,
) -> Plan {
    let synod_worker::Request { body, now, .. } = *request;
    let plan_request = |json| plan_request(actor, &credential, json);
    let (is_single, planned) = match parse(body) {
        Ok(Body::Single(request)) => (true, vec![plan_request(request)]),
        Ok(Body::Many(requests)) => (false, requests.iter().map(|request| plan_request(request.get())).collect()),
        Err(error) => (true, vec![answer("null".into(), &error)]),
    };
    let (items, actions): (Vec<_>, Vec<_>) = planned.into_iter().unzip();
    let call = |action| Bytes::from(Call { instance: instance.to_owned(), action }.to_bytes());
    let audit = matches!(credential, Credential::Audit(_)).then(|| Action::Audit(Bytes::copy_from_slice(body)));
    let calls: Vec<Bytes> = [audit].into_iter().chain(actions).flatten().map(call).collect();
    let token = Bytes::from(Batch { instance: instance.to_owned(), credential, is_single, now, items }.to_bytes());
    if calls.is_empty() { Plan::Read(token) } else { Plan::Execute { calls, then: Then::Finish(token) } }
}

enum Body<'a> {
    Single(&'a str),
    Many(Vec<&'a RawValue>),
}

fn parse(body: &[u8]) -> Result<Body<'_>, RpcError> {
    // serde_json checks UTF-8 where it reads texts; the rest of the body is checked here.
    let text = std::str::from_utf8(body).map_err(|_| RpcError::invalid_request("the body is not UTF-8"))?;
    if !text.trim_start().starts_with('[') {
        let whole: &RawValue = serde_json::from_str(text).map_err(|reason| RpcError::parse(&reason))?;
        return Ok(Body::Single(whole.get()));
    }
    let requests: Vec<&RawValue> = serde_json::from_str(text).map_err(|reason| RpcError::parse(&reason))?;
    match requests.len() {
        0 => Err(RpcError::invalid_request("empty batch")),
        count if count > REQUEST_CALLS_MAX => {
            Err(RpcError::invalid_request(&format!("batch too large: {count} requests, at most {REQUEST_CALLS_MAX}")))
        }
        _ => Ok(Body::Many(requests)),
    }
}

fn plan_request(actor: ActorId, credential: &Credential, json: &str) -> Planned {
    let Ok(request) = serde_json::from_str::<Request<'_>>(json) else {
        return answer("null".into(), &RpcError::invalid_request("not a JSON-RPC request"));
    };
    let id = request.id.map(|id| id.get().to_owned());
    if id.as_deref().is_some_and(|id| id.starts_with(['{', '['])) {
        return answer("null".into(), &RpcError::invalid_request("the id must be a string, a number or null"));
    }
    let Some(method) = request.method else {
        return answer(id.unwrap_or_else(|| "null".into()), &RpcError::invalid_request("the request has no method"));
    };
    let params = request.params.map(RawValue::get);
    match plan_call(actor, credential, &method, params) {
        Ok(Some(action)) => {
            let work = if method == SEND_SYNC { Work::CallReceipt } else { Work::Call };
            (Item { id, work }, Some(action))
        }
        Ok(None) => {
            let work = Work::Read { method: method.into_owned(), params: params.map(str::to_owned) };
            (Item { id, work }, None)
        }
        Err(error) => (Item { id, work: Work::Answer(error.member()) }, None),
    }
}

/// The call that a method needs, if it needs one. Methods that send transactions must also be in [`sender`].
fn plan_call(
    actor: ActorId,
    credential: &Credential,
    method: &str,
    params: Option<&str>,
) -> Result<Option<Action>, RpcError> {
    match method {
        "eth_sendRawTransaction" | SEND_SYNC => {
            let hex::Data(raw) = Params::parse(params)?.required(0)?;
            Ok(Some(Action::Transact(recover(raw.0)?)))
        }
        "eth_getTransactionCount" => {
            let params = Params::parse(params)?;
            let AddressParam(address) = params.required(0)?;
            let pending = params.optional(1)? == Some(BlockId::Pending);
            Ok(pending.then_some(Action::PendingNonce(address)))
        }
        super::quorum::SEND => super::quorum::plan_call(&Params::parse(params)?).map(Some),
        "synod_login" => {
            let params = Params::parse(params)?;
            let (message, hex::Data(signature)) = (params.required::<String>(0)?, params.required(1)?);
            Ok(Some(Action::Login(siwe::verify(actor, &message, &signature).map_err(RpcError::login_refused)?)))
        }
        "synod_revoke" => match credential {
            Credential::Token(token) => Ok(Some(Action::Revoke(token.clone()))),
            Credential::None | Credential::Audit(_) => Err(RpcError::unauthorized(
                "synod_revoke takes no parameter; send it to the URL that ends with /t/TOKEN",
            )),
        },
        _ => super::privacy::plan_call(method, params),
    }
}

/// Who sends the transaction in a JSON-RPC request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// The method sends no transaction.
    NoTransaction,
    /// The transaction or its signature is invalid.
    Invalid,
    /// This account has signed it.
    Account(Address),
}

/// Recovers the sender as a node does. `params` is JSON. Gateways rely on this to list all methods that send transactions.
pub fn sender(method: &str, params: Option<&str>) -> Sender {
    let recover: fn(Bytes) -> Option<Address> = match method {
        "eth_sendRawTransaction" | SEND_SYNC => |raw| Some(recover(raw).ok()?.sender),
        super::privacy::SEND => |raw| PrivateTransaction::decode(&raw).ok()?.sender().ok(),
        super::quorum::SEND => |raw| quorum::sender(&raw).ok(),
        _ => return Sender::NoTransaction,
    };
    let raw = Params::parse(params).and_then(|params| params.required(0));
    raw.ok().and_then(|RawTransaction(raw)| recover(raw.0)).map_or(Sender::Invalid, Sender::Account)
}

/// EIP-7966: returns the receipt. Since every response arrives after the commit, the timeout parameter is ignored.
const SEND_SYNC: &str = "eth_sendRawTransactionSync";

/// Decodes a transaction for a live instance and recovers its sender.
fn recover(raw: Bytes) -> Result<SignedTransaction, TxRefused> {
    // Transactions with attached blobs do not decode, and get the same error.
    if raw.first() == Some(&BLOB) {
        return Err(TxRefused::Blob);
    }
    let envelope = signed::decode(&raw)?;
    if alloy_consensus::Transaction::chain_id(&envelope).is_none() {
        return Err(TxRefused::Unprotected);
    }
    let sender = signed::recover(&envelope, Malleable::Refused)?;
    Ok(SignedTransaction { sender, raw })
}

/// The type byte of a transaction with blobs (EIP-4844).
const BLOB: u8 = 3;

fn answer(id: String, error: &RpcError) -> Planned {
    (Item { id: Some(id), work: Work::Answer(error.member()) }, None)
}
