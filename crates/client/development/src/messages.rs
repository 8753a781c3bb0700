//! The requests and responses of JSON-RPC, over HTTP or WebSocket.

use serde_json::value::RawValue;
use serde_json::{Value, json};
use synod_evm::jsonrpc::{self, Body, BodyError};

use crate::chain::Client;
use crate::rpc::{Answer, INVALID_REQUEST, PARSE, RpcError};
use crate::shared::SharedChain;
use crate::subscriptions::Subscriptions;

/// The response to a request or a batch; empty if all are notifications. Only a WebSocket has `subscriptions`.
pub(crate) async fn answer_body(
    chain: &SharedChain,
    client: &Client,
    body: &[u8],
    mut subscriptions: Option<&mut Subscriptions>,
) -> String {
    let Body { items, is_batch } = match Body::parse(body) {
        Ok(body) => body,
        Err(error) => {
            let code =
                if matches!(error, BodyError::NotUtf8 | BodyError::NotJson(_)) { PARSE } else { INVALID_REQUEST };
            return response(RawValue::NULL, Err(RpcError::new(code, error.to_string())));
        }
    };
    let mut responses = Vec::new();
    for item in items {
        match jsonrpc::Request::parse(item) {
            Ok(request) => {
                let answer = answer_request(chain, client, &request, subscriptions.as_deref_mut()).await;
                responses.extend(request.id.map(|id| response(id, answer)));
            }
            Err(error) => {
                responses.push(response(RawValue::NULL, Err(RpcError::new(INVALID_REQUEST, error.to_string()))))
            }
        }
    }
    chain.requests.send_replace(());
    if is_batch && !responses.is_empty() { format!("[{}]", responses.join(",")) } else { responses.concat() }
}

async fn answer_request(
    chain: &SharedChain,
    client: &Client,
    request: &jsonrpc::Request<'_>,
    subscriptions: Option<&mut Subscriptions>,
) -> Answer {
    let params: Option<Vec<Value>> = serde_json::from_str(request.params.map_or("null", RawValue::get))
        .map_err(|_| RpcError::invalid_params("non-array args"))?;
    let params = params.unwrap_or_default();
    match (&*request.method, subscriptions) {
        ("eth_subscribe", Some(subscriptions)) => return subscriptions.subscribe(chain, client, &params),
        ("eth_unsubscribe", Some(subscriptions)) => return subscriptions.unsubscribe(chain, client, &params),
        ("eth_getTransactionCount", _)
            if client.is_hardhat && params.get(1).is_some_and(|block| block == "pending") =>
        {
            chain.nonces.reserve(chain.nonces.turn().await);
        }
        (jsonrpc::SEND | "eth_sendTransaction", _) => chain.nonces.release(),
        _ => {}
    }
    chain.ask(client, &request.method, &params)
}

fn response(id: &RawValue, answer: Answer) -> String {
    match answer {
        Ok(result) => format!(r#"{{"jsonrpc":"2.0","id":{id},"result":{result}}}"#),
        Err(error) => {
            let id = synod_evm::jsonrpc::id_of_error(id.get());
            format!(r#"{{"jsonrpc":"2.0","id":{id},"error":{}}}"#, json!(error))
        }
    }
}
