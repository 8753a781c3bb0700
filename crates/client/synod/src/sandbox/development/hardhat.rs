//! Makes anvil behave like Hardhat's own network, for which Hardhat's test suites are written.
//!
//! There, a request returns after its transaction is mined, a failed transaction is an error, each block is later than its parent, and
//! transactions get far more gas than they need. anvil does none of this. Batches pass unchanged: Hardhat's tests send none.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use alloy_primitives::U64;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use synod_development::hardhat::{Nonces, raised_estimate};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Mutex, OnceCell};
use tokio::time::{sleep, timeout};

/// Any failure ends the client's connection.
type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// How long a send waits for its block in the development chain. Only a transaction with a later nonce
/// waits that long, and Hardhat's own network refuses those.
const MINING_TIME_MAX: Duration = Duration::from_secs(3);

/// The gas of a block, and so of a call. With anvil's default, OpenZeppelin's tests of RSA fail.
const BLOCK_GAS: u64 = 100_000_000;

/// The connection to anvil.
pub struct Hardhat {
    url: String,
    client: Client<HttpConnector, Full<Bytes>>,
    prepared: OnceCell<()>,
    nonces: Nonces,
    /// Held during a send.
    sending: Mutex<()>,
}

impl Hardhat {
    pub fn new(anvil: SocketAddr) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Self {
            url: format!("http://{anvil}"),
            client: Client::builder(TokioExecutor::new()).build(connector),
            prepared: OnceCell::new(),
            nonces: Nonces::default(),
            sending: Mutex::default(),
        }
    }

    /// Serves one connection until it ends.
    pub async fn serve(&self, client: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
        let service = service_fn(|request| self.respond(request));
        let http = hyper::server::conn::http1::Builder::new();
        http.serve_connection(TokioIo::new(client), service).await.map_err(io::Error::other)
    }

    async fn respond(&self, request: Request<Incoming>) -> Result<Response<Full<Bytes>>> {
        self.prepared.get_or_try_init(|| self.prepare()).await?;
        let request: Value = serde_json::from_slice(&request.into_body().collect().await?.to_bytes())?;
        let mut response = match request["method"].as_str() {
            Some("eth_sendRawTransaction" | "eth_sendTransaction") => self.send(&request).await?,
            Some("eth_getTransactionCount") if request["params"][1] == "pending" => self.next_nonce(&request).await?,
            Some("eth_estimateGas") => raise_estimate(self.post(&request).await?),
            Some("evm_increaseTime") => self.increase_time(&request).await?,
            Some("eth_accounts") => without_impersonated(self.post(&request).await?),
            _ => self.post(&request).await?,
        };
        add_revert_data(&mut response);
        Ok(Response::builder().header(CONTENT_TYPE, "application/json").body(response.to_string().into())?)
    }

    async fn prepare(&self) -> Result<()> {
        self.call("anvil_setBlockTimestampInterval", json!([1])).await?;
        self.call("evm_setBlockGasLimit", json!([U64::from(BLOCK_GAS)])).await.map(drop)
    }

    /// With a fixed interval between blocks, anvil ignores the increase.
    async fn increase_time(&self, request: &Value) -> Result<Value> {
        let next = self.call("eth_getBlockByNumber", json!(["pending", false])).await?;
        if let Some((next, seconds)) = number(&next["timestamp"]).zip(number(&request["params"][0])) {
            self.call("evm_setNextBlockTimestamp", json!([next.saturating_add(seconds)])).await?;
        }
        self.post(request).await
    }

    async fn next_nonce(&self, request: &Value) -> Result<Value> {
        let turn = self.nonces.turn().await;
        let _sending = self.sending.lock().await;
        let response = self.post(request).await?;
        self.nonces.reserve(turn);
        Ok(response)
    }

    async fn send(&self, request: &Value) -> Result<Value> {
        let sending = self.sending.lock().await;
        self.nonces.release();
        let response = self.post(request).await?;
        let hash = &response["result"];
        if hash.is_null() || self.call("anvil_getAutomine", json!([])).await? != true {
            return Ok(response);
        }
        let Ok(receipt) = timeout(MINING_TIME_MAX, self.mined(hash)).await else { return Ok(response) };
        drop(sending);
        if receipt?["status"] != "0x0" {
            return Ok(response);
        }
        let trace = self.call("debug_traceTransaction", json!([hash, {"tracer": "callTracer"}])).await?;
        let message = trace["error"].as_str().unwrap_or("execution reverted");
        let error = json!({"code": 3, "message": message, "data": trace["output"].as_str().unwrap_or("0x")});
        Ok(json!({"jsonrpc": "2.0", "id": request["id"], "error": error}))
    }

    /// Waits for the receipt. For a moment after it exists, anvil still shows the transaction as pending.
    async fn mined(&self, hash: &Value) -> Result<Value> {
        while self.call("eth_getTransactionByHash", json!([hash])).await?["blockNumber"].is_null() {
            sleep(Duration::from_millis(1)).await;
        }
        self.call("eth_getTransactionReceipt", json!([hash])).await
    }

    /// The result of a method; null after an error.
    async fn call(&self, method: &str, params: Value) -> Result<Value> {
        let response = self.post(&json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})).await?;
        Ok(response["result"].clone())
    }

    async fn post(&self, body: &Value) -> Result<Value> {
        let request = Request::post(&self.url).header(CONTENT_TYPE, "application/json");
        let response = self.client.request(request.body(body.to_string().into())?).await?;
        Ok(serde_json::from_slice(&response.into_body().collect().await?.to_bytes())?)
    }
}

fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| Some(value.as_str()?.parse::<U64>().ok()?.to()))
}

/// anvil lists them after its own accounts, even after a revert.
fn without_impersonated(mut response: Value) -> Value {
    if let Some(Value::Array(accounts)) = response.get_mut("result") {
        accounts.truncate(super::ACCOUNTS);
    }
    response
}

fn raise_estimate(mut response: Value) -> Value {
    if let Some(gas) = number(&response["result"]) {
        response["result"] = json!(U64::from(raised_estimate(gas)));
    }
    response
}

/// Hardhat's matchers recognise a failed call by the `data` of its error. anvil omits it if the EVM halts.
fn add_revert_data(response: &mut Value) {
    let message = response["error"]["message"].as_str().unwrap_or_default().to_ascii_lowercase();
    if (message.contains("evm error") || message.contains("out of gas")) && response["error"]["data"].is_null() {
        response["error"]["data"] = "0x".into();
    }
}
