//! Passes a method to the adapter, after choosing its state, its time and its logins. The adapter then decides what the client may read.

use alloy_primitives::Address;
use serde_json::Value;
use synod_evm::LOGIN_TOKENS_MAX;
use synod_evm::development::{self, Session};
use synod_evm::jsonrpc::SENDING;
use synod_kv::State;
use synod_types::{Seqno, Time};

use super::{Chain, Client};
use crate::endpoint::{Credential, Endpoint};
use crate::hardhat::raised_estimate;
use crate::ledger::at_second;
use crate::rpc::{Answer, RpcError, SERVER, from_quantity, param, quantity};

/// The methods whose first parameter is a call, with its sender in `from`.
const CALLS: [&str; 5] =
    ["eth_call", "eth_estimateGas", "eth_createAccessList", "eth_fillTransaction", "debug_traceCall"];

/// The beginnings of the methods that return transactions, receipts or logs.
const RECORDS: [&str; 9] = [
    "eth_getBlock",
    "eth_getHeader",
    "eth_getLogs",
    "eth_getRaw",
    "eth_getTransactionBy",
    "eth_getTransactionReceipt",
    "eth_simulateV1",
    "debug_",
    "synod_getEventProof",
];

/// Parts of the adapter's messages for a call that has neither returned nor reverted.
const HALTS: [&str; 7] = [
    "out of gas",
    "gas required exceeds",
    "invalid opcode",
    "invalid jump",
    "stack ",
    "write protection",
    "code size exceeded",
];

/// The state and the time that a request sees.
pub(super) struct Moment {
    pub(super) state: State,
    pub(super) now: Time,
}

impl Chain {
    /// Answers a method of the adapter.
    pub(super) fn forward(&mut self, client: &Client, method: &str, params: &[Value]) -> Answer {
        let mut params = params.to_vec();
        if let Some(answer) = self.about_pending(client, method, &params) {
            return answer;
        }
        let moment = self.moment(client, method, &mut params);
        let (answer, logged) = development::with_console(|| self.ask(&client.endpoint, (method, &params), moment));
        // An estimate runs its call many times. If that fails, it has run once, and no transaction will follow.
        if method == "eth_call" || method == "eth_estimateGas" && answer.is_err() {
            self.console.append(&logged);
        }
        match answer {
            Ok(gas) if client.is_hardhat && method == "eth_estimateGas" => {
                Ok(from_quantity(&gas).map_or(gas, |gas| quantity(raised_estimate(gas))))
            }
            Err(error) if client.is_hardhat => Err(with_revert_data(error)),
            other => other,
        }
    }

    /// Lets the adapter answer a request at a `moment`. A request that writes is executed on the latest state.
    pub(super) fn ask(
        &mut self,
        endpoint: &Endpoint,
        request: (&str, &[Value]),
        Moment { mut state, now }: Moment,
    ) -> Answer {
        let credential = self.log_in(endpoint, request, &mut state);
        let planned = self.ledger.plan(endpoint.actor, &credential, request, now);
        let calls = planned.calls();
        if calls.is_empty() {
            return self.ledger.respond(planned, &state, &[]);
        }
        let head = self.ledger.head().number;
        let outcomes = self.ledger.execute(calls, now);
        self.ledger.commit();
        if self.ledger.head().number > head {
            self.clock.on_block(self.wall.seconds());
        }
        let mut state = self.ledger.state().clone();
        self.log_in(endpoint, request, &mut state);
        self.ledger.respond(planned, &state, &outcomes)
    }

    /// The latest state, at the time of the latest block. So a test's results do not depend on its speed.
    pub(super) fn latest(&self) -> Moment {
        Moment { state: self.ledger.state().clone(), now: at_second(self.ledger.head().timestamp) }
    }

    /// The moment of a request. May replace the block that it names with the same one at that moment.
    fn moment(&mut self, client: &Client, method: &str, params: &mut Vec<Value>) -> Moment {
        if method == "synod_nonce" {
            return Moment { now: self.wall, ..self.latest() };
        }
        let block = params.get(1).filter(|block| !block.is_null());
        let is_at_latest = block.is_none_or(|block| self.is_latest(block));
        let is_estimate = matches!(method, "eth_estimateGas" | "eth_fillTransaction");
        // The last parameter is the block, except in calls with overrides.
        let names_pending = [params.get(1), params.last()].into_iter().flatten().any(|block| block == "pending");
        if names_pending && !method.starts_with("eth_getBlock") {
            params.iter_mut().filter(|block| *block == "pending").for_each(|block| *block = "latest".into());
            return self.after_pending();
        }
        if is_estimate && is_at_latest {
            return self.after_pending();
        }
        if SENDING.contains(&method) || params.first().is_some_and(|block| block == "pending") {
            return Moment { now: self.next_time(), ..self.latest() };
        }
        // An auditor's request writes, and a signed query names the blocks in which it is valid.
        let is_ordinary = client.endpoint.credential != Credential::Audit && !is_signed(params);
        if method == "eth_call" && is_at_latest && is_ordinary && !params.is_empty() {
            // Test suites expect `block.number` and `block.timestamp` of the latest block.
            params.resize(params.len().max(2), Value::Null);
            params[1] = quantity(self.ledger.head().number);
        }
        self.latest()
    }

    fn is_latest(&self, block: &Value) -> bool {
        let block = block.get("blockNumber").unwrap_or(block);
        let is_tag = matches!(block.as_str(), Some("latest" | "safe" | "finalized"));
        is_tag || from_quantity(block).is_some_and(|number| number == self.ledger.head().number)
    }

    /// Adds the logins of a request to `state`. Returns the end of the adapter's path, which presents them.
    fn log_in(&self, endpoint: &Endpoint, (method, params): (&str, &[Value]), state: &mut State) -> String {
        let sessions = match &endpoint.credential {
            Credential::Audit => return "/audit".into(),
            Credential::Token(tokens) => match self.logins.sessions(tokens, endpoint.actor, self.wall) {
                Some(sessions) => sessions,
                // The state has no logins, so the adapter refuses the methods that need one.
                None => return format!("/t/{tokens}"),
            },
            Credential::Unlocked | Credential::None => {
                let accounts = self.proven_accounts(&endpoint.credential, method, params).into_iter();
                // These logins begin after every transaction, so `endLogins` locks no account.
                accounts.map(|account| (Session::unsigned(account), Seqno(u64::MAX))).collect()
            }
        };
        let mut path = String::from(if sessions.is_empty() { "" } else { "/t/" });
        for (number, (session, begun_at)) in sessions.iter().enumerate() {
            path += &session.add_to(state, &endpoint.actor, *begun_at, number);
        }
        path
    }

    /// The accounts that a request without a token reads as.
    fn proven_accounts(&self, credential: &Credential, method: &str, params: &[Value]) -> Vec<Address> {
        if is_signed(params) {
            return Vec::new();
        }
        if CALLS.contains(&method) {
            let from = params.first().and_then(|call| call["from"].as_str()?.parse::<Address>().ok());
            // The zero address stands for no sender.
            return Vec::from_iter(from.filter(|from| !from.is_zero() && self.accounts.is_unlocked(*from)));
        }
        if *credential != Credential::Unlocked {
            return Vec::new();
        }
        if method == "eth_getBalance" {
            // A test can set any balance, so it may read any.
            return Vec::from_iter(param::<Address>(params, 0));
        }
        if RECORDS.iter().any(|beginning| method.starts_with(beginning)) {
            return self.accounts.unlocked().take(LOGIN_TOKENS_MAX).collect();
        }
        Vec::new()
    }
}

/// Whether a call or a filter carries its own proof.
fn is_signed(params: &[Value]) -> bool {
    params.first().is_some_and(|query| !query["auth"].is_null())
}

/// Hardhat's matchers recognise a failed call by the `data` of its error, which a halt lacks.
fn with_revert_data(error: RpcError) -> RpcError {
    let is_halt = error.code == SERVER && error.data.is_none() && HALTS.iter().any(|halt| error.message.contains(halt));
    if is_halt { RpcError { data: Some("0x".into()), ..error } } else { error }
}
