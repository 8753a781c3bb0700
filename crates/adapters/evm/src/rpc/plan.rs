//! Plans a JSON-RPC body: all work that needs no state, mainly signature recovery.

use alloy_consensus::Transaction as _;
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
use crate::access::managers::ManagerCall;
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
use crate::state::predeploys::deploys_createx;

/// Plans the body of a request to `instance`.
pub(crate) fn plan(
    instance: &str,
    actor: ActorId,
    credential: Credential,
    request: &synod_worker::Request<'_>,
) -> Plan {
    let synod_worker::Request { body, now, .. } = *request;
    let mut planner = Planner { instance, actor, credential: &credential, calls: Vec::new(), has_revoked: false };
    if matches!(credential, Credential::Audit(_)) {
        planner.add_call(Action::Audit(Bytes::copy_from_slice(body)));
    }
    let (is_single, items) = match Body::parse(body) {
        Ok(Body { items, is_batch }) => (!is_batch, items.into_iter().map(|json| planner.item(json)).collect()),
        Err(error) => (true, vec![answer(None, &error.into())]),
    };
    let calls = planner.calls;
    let token = Bytes::from(Batch { instance: instance.to_owned(), credential, is_single, now, items }.to_bytes());
    if calls.is_empty() { Plan::Read(token) } else { Plan::Execute { calls, then: Then::Finish(token) } }
}

/// Collects the calls that the requests of one body need.
struct Planner<'a> {
    instance: &'a str,
    actor: ActorId,
    credential: &'a Credential,
    calls: Vec<Bytes>,
    /// Whether an earlier request of the body ends its logins.
    has_revoked: bool,
}

impl Planner<'_> {
    fn item(&mut self, json: &RawValue) -> Item {
        let Request { id, method, params } = match Request::parse(json) {
            Ok(request) => request,
            Err(error @ RequestError::NoMethod { id }) => return answer(id, &error.into()),
            Err(error) => return answer(None, &error.into()),
        };
        let work = self.work(&method, params.map(RawValue::get));
        Item { id: id.map(|id| id.get().to_owned()), work: work.unwrap_or_else(|error| Work::Answer(error.member())) }
    }

    /// Methods that send transactions must also be in [`sender`].
    fn work(&mut self, method: &str, params: Option<&str>) -> Result<Work, RpcError> {
        match method {
            SEND | SEND_SYNC => self.send(method, params),
            "synod_revoke" => self.revoke(),
            _ => match plan_call(self.actor, method, params)? {
                Some(action) => {
                    let work = match &action {
                        Action::Manage(ManagerCall::SetRules(_, rules)) => Work::CallRules(rules.clone()),
                        _ => Work::Call,
                    };
                    self.add_call(action);
                    Ok(work)
                }
                None => Ok(Work::Read { method: method.to_owned(), params: params.map(str::to_owned) }),
            },
        }
    }

    fn send(&mut self, method: &str, params: Option<&str>) -> Result<Work, RpcError> {
        let hex::Data(raw) = Params::parse(params)?.required(0)?;
        let signed = recover(raw.0)?;
        let hash = Digest(keccak256(&signed.raw).0);
        self.add_call(Action::Transact(signed));
        Ok(if method == SEND_SYNC { Work::CallReceipt(hash) } else { Work::CallHash(hash) })
    }

    fn revoke(&mut self) -> Result<Work, RpcError> {
        let Credential::Tokens(tokens) = self.credential else {
            return Err(RpcError::unauthorized(
                "synod_revoke takes no parameter; send it to the URL that ends with /t/TOKEN",
            ));
        };
        // A repetition would find no login, and multiply the calls of the body.
        if std::mem::replace(&mut self.has_revoked, true) {
            return Err(RpcError::token_invalid());
        }
        for token in tokens {
            self.add_call(Action::Revoke(token.clone()));
        }
        Ok(Work::Revocations)
    }

    fn add_call(&mut self, action: Action) {
        self.calls.push(Call { instance: self.instance.to_owned(), action }.to_bytes().into());
    }
}

/// The call that one of the other methods needs, if it needs one.
fn plan_call(actor: ActorId, method: &str, params: Option<&str>) -> Result<Option<Action>, RpcError> {
    match method {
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
    let sender = signed::recover(&envelope, Malleable::Refused);
    if envelope.chain_id().is_none() && !sender.as_ref().is_ok_and(|sender| deploys_createx(&envelope, *sender)) {
        return Err(TxRefused::Unprotected);
    }
    Ok(SignedTransaction { sender: sender?, raw })
}

/// The type byte of a transaction with blobs (EIP-4844).
const BLOB: u8 = 3;

fn answer(id: Option<&RawValue>, error: &RpcError) -> Item {
    let id = id.map_or("null", RawValue::get).to_owned();
    Item { id: Some(id), work: Work::Answer(error.member()) }
}
