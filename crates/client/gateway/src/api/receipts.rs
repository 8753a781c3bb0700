//! The outcome of transactions, their receipts, and the certificate that verifies these.

use alloy_primitives::U64;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use synod_client::Request;
use synod_types::{Seqno, TxId};

use super::route::{NoParameters, Route, routes};
use super::values::{Base64, EthereumHash, Login, Name, TransactionId};
use super::{ApiError, ApiPart, Context, parse};
use crate::ethereum::endpoint::endpoint;

pub(super) fn routes() -> Vec<Route> {
    // These show no more than JSON-RPC does on the same port.
    let mut routes = routes! { None;
        GET "/v1/service" => get_service, "The certificate of the service, with its earlier keys.";
        GET "/v1/ethereum/{instance}/receipts/{hash}" => get_ethereum_receipt, "The ledger's receipt of an Ethereum transaction.";
    };
    routes.extend(routes! { Some(ApiPart::Receipts);
        GET "/v1/transactions/{txid}" => get_transaction, "Whether a transaction is committed.";
        GET "/v1/receipts/{txid}" => get_receipt, "The receipt of a committed transaction.";
    });
    routes
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ById {
    txid: TransactionId,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ByHash {
    /// Usually `main`.
    instance: Name,
    hash: EthereumHash,
    /// The token of `synod_login`, on a confidential instance. Without logins at the gateway, it may be the bearer token instead.
    login: Option<Login>,
}

/// The service's keys. A verifier must get them from a source that it trusts, which need not be this gateway.
#[derive(Serialize, JsonSchema)]
struct Service {
    /// The current certificate, its endorsements by earlier keys, and the signed history of all keys.
    pem: String,
}

/// The outcome of a transaction.
#[derive(Serialize, Deserialize, JsonSchema)]
struct Transaction {
    txid: TransactionId,
    status: TransactionStatus,
}

/// `Committed` and `Invalid` are final.
#[derive(Serialize, Deserialize, JsonSchema)]
enum TransactionStatus {
    Unknown,
    Pending,
    Committed,
    Invalid,
}

/// Proves offline that a transaction is in the ledger.
#[derive(Serialize, JsonSchema)]
struct Receipt {
    txid: TransactionId,
    /// A COSE_Sign1 message (RFC 9942, with CCF's profile).
    receipt: Base64,
}

async fn get_service(cx: Context<'_>, _: NoParameters, (): ()) -> Result<Service, ApiError> {
    Ok(Service { pem: cx.state.client.service().await?.certificates.to_pem().to_owned() })
}

async fn get_transaction(cx: Context<'_>, by: ById, (): ()) -> Result<Transaction, ApiError> {
    parse(&cx.send(Request::get(format!("/node/tx/{}", by.txid))).await?.body)
}

async fn get_receipt(cx: Context<'_>, by: ById, (): ()) -> Result<Receipt, ApiError> {
    receipt(cx, by.txid.parse()?).await
}

async fn get_ethereum_receipt(cx: Context<'_>, by: ByHash, (): ()) -> Result<Receipt, ApiError> {
    #[derive(Deserialize)]
    struct Found {
        result: Option<U64>,
        error: Option<RpcError>,
    }
    #[derive(Deserialize)]
    struct RpcError {
        message: String,
    }

    let login = by.login.map(|token| format!("/t/{token}")).unwrap_or_default();
    let endpoint = endpoint(&format!("/{}{login}", by.instance), cx.headers);
    let endpoint = endpoint.ok_or_else(|| ApiError::invalid("the login is not a token of synod_login"))?;
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "synod_getSeqno", "params": [by.hash]}).to_string();
    let request = Request { linearizable: true, ..Request::post(format!("/app/evm/{endpoint}"), call) };
    let Found { result, error } = parse(&cx.send(request).await?.body)?;
    let Some(seqno) = result else {
        let unknown = "the instance has no such transaction, or this reader may not see it";
        let message = error.map_or(unknown.into(), |error| error.message);
        return Err(ApiError::new(
            404,
            "TransactionNotFound",
            message,
            "check hash and instance; on a confidential one, log in as the sender",
        ));
    };
    receipt(cx, cx.state.client.transaction_at(Seqno(seqno.to())).await?).await
}

async fn receipt(cx: Context<'_>, txid: TxId) -> Result<Receipt, ApiError> {
    let receipt = match cx.state.turns.send(cx.user, Request::get(format!("/node/receipt/{txid}"))).await? {
        // Only that node lacks the block.
        response if matches!(response.status, 410 | 500) => cx.state.client.receipt(txid).await?,
        response => ApiError::check(response)?.body,
    };
    Ok(Receipt { txid: TransactionId::of(Some(txid))?, receipt: Base64(receipt.into()) })
}
