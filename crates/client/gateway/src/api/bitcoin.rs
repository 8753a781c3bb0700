//! The custody of bitcoin. A withdrawal is a transaction of the token, so it goes through Ethereum's JSON-RPC.

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use synod_bitcoin::api::{Debt, Deposit, DepositAddress, Reserves, Settlement, Status, VaultAddress, Withdrawal};
use synod_client::Request;
use synod_describe::pasted_keys::{LooksLikeKey, looks_like_key};

use super::route::{Json, NoParameters, Route, routes};
use super::values::{TransactionId, Write, with_id};
use super::{ApiError, ApiPart, Context, latest, parse};

pub(super) fn routes() -> Vec<Route> {
    routes! { Some(ApiPart::Bitcoin);
        GET "/v1/bitcoin/status" => get_bitcoin_status, "Reads the vault, its keys, and what needs attention.";
        POST "/v1/bitcoin/addresses" => create_bitcoin_address, "Gets the deposit address of an Ethereum account.";
        POST "/v1/bitcoin/vault" => state_bitcoin_vault, "States the vault's address and descriptor in a transaction.";
        POST "/v1/bitcoin/reserves" => state_bitcoin_reserves, "States the vault's value and its debts in a transaction.";
        GET "/v1/bitcoin/deposits" => list_bitcoin_deposits, "Lists the latest hundred deposits to this actor's addresses and to the reserve.";
        GET "/v1/bitcoin/withdrawals" => list_bitcoin_withdrawals, "Lists the latest hundred withdrawals that this actor has submitted.";
        GET "/v1/bitcoin/debts" => list_bitcoin_debts, "Lists the debts that may need a vote. A participant sees only its own.";
        GET "/v1/bitcoin/settlements" => list_bitcoin_settlements, "Lists the latest hundred decisions on debts, for members.";
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Page {
    /// Lists only lower numbers.
    #[schemars(range(max = u64::MAX))]
    before: Option<u64>,
}

/// The account that gets the tokens.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewBitcoinAddress {
    #[schemars(regex(pattern = "^0x[0-9a-fA-F]{40}$"))]
    account: String,
}

/// A statement, and the transaction whose receipt proves it. `synod receipt verify --bitcoin` reads this form.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Stated{T}")]
struct Stated<T> {
    #[serde(flatten)]
    statement: T,
    txid: TransactionId,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{T}List")]
struct List<T> {
    items: Vec<T>,
}

async fn get_bitcoin_status(cx: Context<'_>, _: NoParameters, (): ()) -> Result<Status, ApiError> {
    read(cx, "status").await
}

async fn create_bitcoin_address(
    cx: Context<'_>,
    write: Write,
    Json(new): Json<NewBitcoinAddress>,
) -> Result<Stated<DepositAddress>, ApiError> {
    if looks_like_key(&new.account) {
        return Err(ApiError::invalid(LooksLikeKey::MESSAGE));
    }
    if !synod_bitcoin::api::has_valid_checksum(&new.account) {
        return Err(ApiError::invalid("the checksum of the account is wrong"));
    }
    let body = json!({"account": new.account}).to_string();
    let stated: Stated<DepositAddress> = state(cx, "addresses", body, write).await?;
    if !stated.statement.follows_from_descriptor() {
        return Err(ApiError::invalid_response("the address does not follow from its descriptor"));
    }
    Ok(stated)
}

async fn state_bitcoin_vault(cx: Context<'_>, write: Write, (): ()) -> Result<Stated<VaultAddress>, ApiError> {
    state(cx, "vault", String::new(), write).await
}

async fn state_bitcoin_reserves(cx: Context<'_>, write: Write, (): ()) -> Result<Stated<Reserves>, ApiError> {
    state(cx, "reserves", String::new(), write).await
}

async fn list_bitcoin_deposits(cx: Context<'_>, page: Page, (): ()) -> Result<List<Deposit>, ApiError> {
    list(cx, "deposits", page).await
}

async fn list_bitcoin_withdrawals(cx: Context<'_>, page: Page, (): ()) -> Result<List<Withdrawal>, ApiError> {
    list(cx, "withdrawals", page).await
}

async fn list_bitcoin_debts(cx: Context<'_>, _: NoParameters, (): ()) -> Result<List<Debt>, ApiError> {
    Ok(List { items: read(cx, "debts").await? })
}

async fn list_bitcoin_settlements(cx: Context<'_>, page: Page, (): ()) -> Result<List<Settlement>, ApiError> {
    list(cx, "settlements", page).await
}

async fn list<T: DeserializeOwned>(cx: Context<'_>, path: &str, page: Page) -> Result<List<T>, ApiError> {
    Ok(List { items: read(cx, &format!("{path}?before={}", page.before.unwrap_or(u64::MAX))).await? })
}

async fn read<T: DeserializeOwned>(cx: Context<'_>, path: &str) -> Result<T, ApiError> {
    parse(&cx.send(latest(format!("/app/bitcoin/{path}"))).await?.body)
}

async fn state<T: DeserializeOwned>(
    cx: Context<'_>,
    path: &str,
    body: String,
    write: Write,
) -> Result<Stated<T>, ApiError> {
    let response = cx.send(with_id(Request::post(format!("/app/bitcoin/{path}"), body), write.request_id)).await?;
    Ok(Stated { statement: parse(&response.body)?, txid: TransactionId::of(response.txid)? })
}
