//! Transactions, and the blocks that they get: at once, or when a test asks for one.

use alloy_primitives::{Address, B256, Bytes, keccak256};
use serde_json::{Value, json};
use synod_evm::development::{self, ConsoleCalls};
use synod_evm::jsonrpc::{SEND, SEND_SYNC};
use synod_types::Time;
use synod_worker::{Call, Outcome};

use super::reading::Moment;
use super::{Chain, Client};
use crate::endpoint::{Credential, Endpoint};
use crate::rpc::{Answer, LIMIT, REVERTED, RpcError, SERVER, from_quantity, param};
use crate::transaction::TransactionRequest;

/// The most transactions that wait for a block. Each new one is checked by executing all of them.
const PENDING_MAX: usize = 1_000;

/// A transaction that waits for the next block.
#[derive(Clone)]
pub(super) struct Pending {
    pub(super) hash: B256,
    call: Call,
}

impl Chain {
    /// `eth_signTransaction`.
    pub(super) fn sign_transaction(&mut self, client: &Client, request: TransactionRequest) -> Answer {
        let sender = self.sender(&request);
        self.accounts.key(sender)?;
        Ok(json!(self.signed(client, request, sender)?))
    }

    /// `eth_sendTransaction`.
    pub(super) fn send_unlocked(&mut self, client: &Client, request: TransactionRequest) -> Answer {
        let sender = self.sender(&request);
        if !self.accounts.is_unlocked(sender) {
            let message = format!("unknown account {sender}: sign its transaction, or call hardhat_impersonateAccount");
            return Err(RpcError::new(SERVER, message));
        }
        self.send_unsigned(client, request)
    }

    /// Sends a transaction from any account.
    pub(super) fn send_unsigned(&mut self, client: &Client, request: TransactionRequest) -> Answer {
        let sender = self.sender(&request);
        let raw = self.signed(client, request, sender)?;
        self.send(client, (SEND, &[json!(raw)]), Some(sender))
    }

    /// Sends a raw transaction. `sender` replaces the account that has signed it.
    pub(super) fn send(
        &mut self,
        client: &Client,
        (method, params): (&str, &[Value]),
        sender: Option<Address>,
    ) -> Answer {
        if method == SEND_SYNC && !self.is_automining {
            return Err(RpcError::new(SERVER, format!("{SEND_SYNC} needs automatic mining; call evm_setAutomine")));
        }
        let time = self.next_time();
        let planned = self.ledger.plan(client.endpoint.actor, "", (method, params), time);
        let Some(mut call) = planned.calls().pop() else {
            return self.ledger.respond(planned, self.ledger.state(), &[]);
        };
        if let Some(sender) = sender {
            call.input = development::with_sender(&call.input, sender).expect("the method sends a transaction").into();
        }
        let hash = keccak256(param::<Bytes>(params, 0)?);

        let calls = self.pending_calls().chain([call.clone()]).collect();
        let (outcomes, logged) = development::with_console(|| self.ledger.execute(calls, time));
        let own = outcomes.get(self.pending.len()..).unwrap_or_default();
        if own.is_empty() || self.pending.len() == PENDING_MAX {
            self.ledger.discard();
            return Err(RpcError::new(LIMIT, "the next block is full; call evm_mine"));
        }
        let answer = self.ledger.respond(planned, self.ledger.state(), own);
        if !has_written(own) {
            self.ledger.discard();
            return answer;
        }
        if !self.is_automining {
            self.ledger.discard();
            self.pending.push(Pending { hash, call });
            return Ok(json!(hash));
        }
        self.pending.clear();
        self.commit_block(&logged);
        // The adapter's own error for a failed transaction lacks the reason, because the state has no logins.
        if client.is_hardhat || answer.is_err() {
            self.check_success(client, hash)?;
        }
        answer
    }

    /// Adds a block with as many pending transactions as fit. Those that have become invalid are dropped.
    pub(super) fn mine(&mut self, time: Time) {
        let calls = self.pending_calls().collect();
        let (outcomes, logged) = development::with_console(|| self.ledger.execute(calls, time));
        self.pending.drain(..outcomes.len());
        if !has_written(&outcomes) {
            self.ledger.add_empty_block(time);
        }
        self.commit_block(&logged);
    }

    /// The state after the pending transactions, at the time of the next block.
    pub(super) fn after_pending(&mut self) -> Moment {
        let now = self.next_time();
        let calls = self.pending_calls().collect();
        let state = self.ledger.preview(|ledger| {
            ledger.execute(calls, now);
            ledger.state().clone()
        });
        Moment { state, now }
    }

    /// Answers a request for a pending transaction or for the pending block, which the adapter does not know. `None` for other requests.
    pub(super) fn about_pending(&mut self, client: &Client, method: &str, params: &[Value]) -> Option<Answer> {
        let first = params.first().filter(|_| !self.pending.is_empty())?;
        let is_pending = |hash: B256| self.pending.iter().any(|pending| pending.hash == hash);
        let mut params = params.to_vec();
        let unknown: &[&str] = match method {
            "eth_getTransactionByHash" if param(&params, 0).is_ok_and(is_pending) => {
                &["blockHash", "blockNumber", "transactionIndex"]
            }
            "eth_getBlockByNumber" | "eth_getBlockTransactionCountByNumber" if first == "pending" => {
                params[0] = "latest".into();
                &["hash"]
            }
            _ => return None,
        };
        let moment = self.after_pending();
        let mut answer = self.ask(&client.endpoint, (method, &params), moment);
        if let Ok(Value::Object(fields)) = &mut answer {
            fields.extend(unknown.iter().map(|name| ((*name).to_owned(), Value::Null)));
        }
        Some(answer)
    }

    fn pending_calls(&self) -> impl Iterator<Item = Call> {
        self.pending.iter().map(|pending| pending.call.clone())
    }

    fn commit_block(&mut self, logged: &ConsoleCalls) {
        self.ledger.commit();
        self.clock.on_block(self.wall.seconds());
        self.console.append(logged);
    }

    fn sender(&self, request: &TransactionRequest) -> Address {
        request.from.or(self.accounts.signers().next()).expect("a chain has an account")
    }

    fn signed(&mut self, client: &Client, request: TransactionRequest, sender: Address) -> Result<Bytes, RpcError> {
        let nonce =
            self.forward(&as_submitter(client), "eth_getTransactionCount", &[json!(sender), "pending".into()])?;
        let nonce = from_quantity(&nonce).expect("a nonce is a quantity");
        request.signed(&self.accounts.key_or_substitute(sender), self.chain_id, nonce)
    }

    /// On Hardhat's own network, a failed transaction is an error with its output. The client gets what its sender may read.
    fn check_success(&mut self, client: &Client, hash: B256) -> Result<(), RpcError> {
        let Client { endpoint, .. } = as_submitter(client);
        let receipt = self.ask(&endpoint, ("eth_getTransactionReceipt", &[json!(hash)]), self.latest())?;
        if receipt["status"] != "0x0" {
            return Ok(());
        }
        let sender = receipt["from"].as_str().and_then(|from| from.parse().ok()).expect("a submitter reads the sender");
        let mut state = self.ledger.state().clone();
        let token = development::Session::unsigned(sender).add_to(&mut state, &endpoint.actor, self.ledger.seqno(), 0);
        let params = [json!(hash), json!({"tracer": "callTracer"})];
        let planned = self.ledger.plan(
            endpoint.actor,
            &format!("/t/{token}"),
            ("debug_traceTransaction", &params),
            self.latest().now,
        );
        let trace = self.ledger.respond(planned, &state, &[])?;
        let error = trace["error"].as_str().unwrap_or("execution reverted");
        let message =
            trace["revertReason"].as_str().map_or_else(|| error.to_owned(), |reason| format!("{error}: {reason}"));
        let data = trace["output"].as_str().unwrap_or("0x");
        Err(RpcError { code: REVERTED, message, data: Some(data.into()) })
    }
}

/// The client's organisation without any login.
fn as_submitter(client: &Client) -> Client {
    Client { endpoint: Endpoint { actor: client.endpoint.actor, credential: Credential::None }, is_hardhat: false }
}

fn has_written(outcomes: &[Outcome]) -> bool {
    outcomes.iter().any(|outcome| outcome.write_set.is_some())
}
