//! The chain, and the dispatch of its methods. It does no I/O: the caller passes the machine's time, and prints the console's lines.

mod controls;
mod filters;
mod reading;
mod sending;
#[cfg(test)]
mod tests;

use alloy_primitives::{Address, B256, Bytes, eip191_hash_message, hex};
use secp256k1::SecretKey;
use serde_json::{Value, json};
use synod_describe::pasted_keys::{LooksLikeKey, NO_SUCH_ACTOR, NamedIds, PUBLISHED_IDS};
use synod_evm::development::{ConsoleCalls, INSTANCE};
use synod_evm::jsonrpc::{SEND, SEND_SYNC};
use synod_types::Time;
use synod_worker::{SetupError, WorkerSnapshot};

use self::controls::Snapshot;
use self::filters::Filters;
use self::sending::Pending;
use crate::accounts::{Accounts, sign};
use crate::clock::Clock;
use crate::console;
use crate::endpoint::{Credential, Endpoint, Organisation};
use crate::ledger::{Ledger, at_second};
use crate::logins::Logins;
use crate::rpc::{Answer, RpcError, param};
use crate::typed_data::TypedData;

/// What a development chain starts with.
pub struct Options {
    /// The chain's ID.
    pub chain_id: u64,
    /// The keys of the unlocked accounts: at least one.
    pub keys: Vec<SecretKey>,
    /// The actors: at least one. The plain URL belongs to the first, which is also an auditor.
    pub organisations: Vec<Organisation>,
}

/// The funds of each unlocked account: 10,000 ETH.
const FUNDS_WEI: &str = "10000000000000000000000";

/// Hardhat's network helpers refuse a client whose name does not begin like this.
const CLIENT_VERSION: &str = concat!("HardhatNetwork/compatible/synod/v", env!("CARGO_PKG_VERSION"));

/// The sender of a request.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) endpoint: Endpoint,
    /// Whether it expects the behaviour of Hardhat's own network.
    pub(crate) is_hardhat: bool,
}

/// A development chain.
pub(crate) struct Chain {
    chain_id: u64,
    organisations: Vec<Organisation>,
    ledger: Ledger,
    genesis: WorkerSnapshot,
    /// Changes with each reset, so that tools forget their deployments.
    instance_id: B256,
    /// The machine's time at the current request.
    wall: Time,
    clock: Clock,
    accounts: Accounts,
    logins: Logins,
    /// Whether each transaction gets its own block at once.
    is_automining: bool,
    /// The transactions for the next block, in order.
    pending: Vec<Pending>,
    /// Ascending by their IDs.
    snapshots: Vec<Snapshot>,
    last_snapshot_id: u64,
    filters: Filters,
    /// The calls of `console.log` that the caller has not taken yet.
    console: ConsoleCalls,
}

impl Chain {
    /// A chain with the settings of a new confidential network, whose first block has the time `wall`.
    pub(crate) fn new(Options { chain_id, keys, organisations }: Options, wall: Time) -> Result<Self, SetupError> {
        assert!(!keys.is_empty() && !organisations.is_empty(), "a chain needs an account and an organisation");
        let accounts = Accounts::new(&keys);
        let funded = accounts.signers().map(|address| (address.to_string(), json!({"balance": FUNDS_WEI})));
        let alloc = Value::Object(funded.collect());
        let instance = json!({"name": INSTANCE, "chain_id": chain_id, "timestamp": wall.seconds(), "empty_blocks": 0, "alloc": alloc});
        let ledger = Ledger::new(&json!({
            "instances": [instance],
            "revision": synod_evm::REVISION,
            "cap_gas": true,
            "auditors": [organisations[0].actor.id.to_hex()],
        }))?;
        Ok(Self {
            chain_id,
            organisations,
            genesis: ledger.snapshot(),
            ledger,
            instance_id: B256::new(synod_crypto::random_bytes()),
            wall,
            clock: Clock::new(wall.seconds()),
            accounts,
            logins: Logins::default(),
            is_automining: true,
            pending: Vec::new(),
            snapshots: Vec::new(),
            last_snapshot_id: 0,
            filters: Filters::default(),
            console: ConsoleCalls::default(),
        })
    }

    /// Answers one request, which has arrived at the machine's time `wall`.
    pub(crate) fn answer(&mut self, wall: Time, client: &Client, method: &str, params: &[Value]) -> Answer {
        self.wall = wall;
        let Endpoint { actor, credential } = &client.endpoint;
        match method {
            "web3_clientVersion" => Ok(CLIENT_VERSION.into()),
            "eth_accounts" | "eth_requestAccounts" => {
                Ok(self.listed_accounts(&client.endpoint).iter().map(|address| format!("{address:#x}")).collect())
            }
            "eth_sign" => self.sign(param(params, 0)?, eip191_hash_message(param::<Bytes>(params, 1)?)),
            "personal_sign" => self.sign(param(params, 1)?, eip191_hash_message(message(&param::<String>(params, 0)?))),
            "eth_signTypedData_v4" => self.sign(param(params, 0)?, typed_data_hash(params)?),
            "eth_signTransaction" => self.sign_transaction(client, param(params, 0)?),
            "eth_sendTransaction" => self.send_unlocked(client, param(params, 0)?),
            "eth_sendUnsignedTransaction" => self.send_unsigned(client, param(params, 0)?),
            SEND | SEND_SYNC => self.send(client, (method, params), None),
            "synod_login" | "synod_revoke" => {
                let path =
                    if let Credential::Token(token) = credential { format!("/t/{token}") } else { String::new() };
                self.logins.change(&mut self.ledger, *actor, &path, (method, params), wall)
            }
            PUBLISHED_IDS => Ok(self.organisations.iter().map(|known| known.actor.id.to_hex()).collect()),
            _ if filters::METHODS.contains(&method) => self.answer_filter(client, method, params),
            _ if matches!(method.split_once('_'), Some(("evm" | "hardhat" | "anvil", _))) => {
                self.control(method, params)
            }
            _ => {
                if method.starts_with("access_") {
                    self.check_actors(params)?;
                }
                self.forward(client, method, params)
            }
        }
    }

    /// Removes and returns the lines that contracts have logged.
    pub(crate) fn take_console(&mut self) -> Vec<String> {
        console::lines(&std::mem::take(&mut self.console))
    }

    /// The accounts with a key that are logged in at `endpoint`. Tools conclude from this list that an account needs no login.
    fn listed_accounts(&self, endpoint: &Endpoint) -> Vec<Address> {
        match &endpoint.credential {
            Credential::Unlocked => self.accounts.signers().collect(),
            Credential::Token(tokens) => {
                let sessions = self.logins.sessions(tokens, endpoint.actor, self.wall).unwrap_or_default();
                let accounts = sessions.iter().map(|(session, _)| session.account());
                accounts.filter(|account| self.accounts.key(*account).is_ok()).collect()
            }
            Credential::None | Credential::Audit => Vec::new(),
        }
    }

    fn next_time(&self) -> Time {
        at_second(self.clock.next_time(self.wall.seconds(), self.ledger.head().timestamp))
    }

    fn sign(&self, account: Address, hash: B256) -> Answer {
        Ok(hex::encode_prefixed(sign(&self.accounts.key(account)?, hash).as_bytes()).into())
    }

    /// Refuses what a gateway refuses in access rules: an unknown actor, which may be a private key.
    fn check_actors(&self, params: &[Value]) -> Result<(), RpcError> {
        let mut named = NamedIds::default();
        for param in params {
            named.add(param).map_err(|LooksLikeKey| RpcError::invalid_params(LooksLikeKey::MESSAGE))?;
        }
        if !named.0.iter().all(|id| self.organisations.iter().any(|known| known.actor.id == *id)) {
            return Err(RpcError::invalid_params(NO_SUCH_ACTOR));
        }
        Ok(())
    }
}

/// The bytes that `personal_sign` signs. Wallets take anything but hexadecimal data as text.
fn message(text: &str) -> Vec<u8> {
    let data = text.strip_prefix("0x").and_then(|digits| hex::decode(digits).ok());
    data.unwrap_or_else(|| text.into())
}

/// The second parameter is an object, or its JSON.
fn typed_data_hash(params: &[Value]) -> Result<B256, RpcError> {
    let invalid = |reason: String| RpcError::invalid_params(format!("invalid argument 1: {reason}"));
    let data: TypedData = match params.get(1) {
        Some(Value::String(json)) => serde_json::from_str(json).map_err(|error| invalid(error.to_string()))?,
        _ => param(params, 1)?,
    };
    data.hash().map_err(invalid)
}
