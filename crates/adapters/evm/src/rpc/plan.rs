//! Plans a JSON-RPC body: all work that needs no state, mainly signature recovery.

use alloy_primitives::{Address, keccak256};
use bytes::Bytes;
use serde_json::value::RawValue;
use synod_types::{ActorId, Digest, Encode};
use synod_worker::{Plan, Then};

use super::batch::{Batch, Item, Work};
use super::error::RpcError;
use super::params::{AddressParam, BlockId, Params};
use super::privacy::RawTransaction;
use crate::access::contract_login::{ContractLogin, LOGIN_SIGNATURE_BYTES_MAX};
use crate::access::siwe::MessageRefused;
use crate::access::{Credential, siwe};
use crate::call::{Action, Call};
use crate::formats::hex;
use crate::formats::jsonrpc::{
    Body, Request, RequestError, SEND, SEND_EEA, SEND_QUORUM, SEND_SYNC, SET_MANAGER, SET_RULES,
};
use crate::formats::refusal::TxRefused;
use crate::formats::signed::{self, Malleable, SignedTransaction};
use crate::privacy::quorum;
use crate::privacy::transaction::PrivateTransaction;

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
    let (is_single, planned) = match Body::parse(body) {
        Ok(Body { items, is_batch }) => (!is_batch, items.into_iter().map(plan_request).collect()),
        Err(error) => (true, vec![answer(None, &error.into())]),
    };
    let (items, actions): (Vec<_>, Vec<_>) = planned.into_iter().unzip();
    let call = |action| Bytes::from(Call { instance: instance.to_owned(), action }.to_bytes());
    let audit = matches!(credential, Credential::Audit(_)).then(|| Action::Audit(Bytes::copy_from_slice(body)));
    let calls: Vec<Bytes> = [audit].into_iter().chain(actions).flatten().map(call).collect();
    let token = Bytes::from(Batch { instance: instance.to_owned(), credential, is_single, now, items }.to_bytes());
    if calls.is_empty() { Plan::Read(token) } else { Plan::Execute { calls, then: Then::Finish(token) } }
}

fn plan_request(actor: ActorId, credential: &Credential, json: &RawValue) -> Planned {
    let Request { id, method, params } = match Request::parse(json) {
        Ok(request) => request,
        Err(error @ RequestError::NoMethod { id }) => return answer(id, &error.into()),
        Err(error) => return answer(None, &error.into()),
    };
    let id = id.map(|id| id.get().to_owned());
    let params = params.map(RawValue::get);
    match plan_call(actor, credential, &method, params) {
        Ok(Some(action)) => {
            let work = match &action {
                Action::Transact(signed) if method == SEND_SYNC => Work::CallReceipt(Digest(keccak256(&signed.raw).0)),
                Action::Transact(signed) => Work::CallHash(Digest(keccak256(&signed.raw).0)),
                _ => Work::Call,
            };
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
        SEND | SEND_SYNC => {
            let hex::Data(raw) = Params::parse(params)?.required(0)?;
            Ok(Some(Action::Transact(recover(raw.0)?)))
        }
        "eth_getTransactionCount" => {
            let params = Params::parse(params)?;
            let AddressParam(address) = params.required(0)?;
            let pending = params.optional(1)? == Some(BlockId::Pending);
            Ok(pending.then_some(Action::PendingNonce(address)))
        }
        SEND_QUORUM => super::quorum::plan_call(&Params::parse(params)?).map(Some),
        "synod_login" => {
            let params = Params::parse(params)?;
            let (message, hex::Data(signature)) = (params.required::<String>(0)?, params.required(1)?);
            plan_login(actor, &message, signature.0).map(Some).map_err(RpcError::login_refused)
        }
        SET_RULES | SET_MANAGER => super::access::plan_call(method, &Params::parse(params)?).map(Some),
        "synod_attestEvents" => Ok(Some(Action::AttestEvents)),
        "synod_revoke" => match credential {
            Credential::Token(token) => Ok(Some(Action::Revoke(token.clone()))),
            Credential::None | Credential::Audit(_) => Err(RpcError::unauthorized(
                "synod_revoke takes no parameter; send it to the URL that ends with /t/TOKEN",
            )),
        },
        _ => super::privacy::plan_call(method, params),
    }
}

/// Only the state shows whether the account is a contract. So each signature that is not that of its key is left to the contract.
fn plan_login(actor: ActorId, message: &str, signature: Bytes) -> Result<Action, MessageRefused> {
    let login = siwe::parse(actor, message)?;
    if siwe::is_signed(&login, &signature) {
        return Ok(Action::Login(login));
    }
    if signature.len() > LOGIN_SIGNATURE_BYTES_MAX {
        return Err(MessageRefused::SignatureInvalid);
    }
    Ok(Action::ContractLogin(ContractLogin { login, signature }))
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
        SEND | SEND_SYNC => |raw| Some(recover(raw).ok()?.sender),
        SEND_EEA => |raw| PrivateTransaction::decode(&raw).ok()?.sender().ok(),
        SEND_QUORUM => |raw| quorum::sender(&raw).ok(),
        _ => return Sender::NoTransaction,
    };
    let raw = Params::parse(params).and_then(|params| params.required(0));
    raw.ok().and_then(|RawTransaction(raw)| recover(raw.0)).map_or(Sender::Invalid, Sender::Account)
}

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

fn answer(id: Option<&RawValue>, error: &RpcError) -> Planned {
    let id = id.map_or("null", RawValue::get).to_owned();
    (Item { id: Some(id), work: Work::Answer(error.member()) }, None)
}
