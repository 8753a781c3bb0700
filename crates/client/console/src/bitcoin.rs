//! The custody of bitcoin.

use askama::Template;
use serde::de::DeserializeOwned;
use synod_bitcoin::api::{Deposit, Status, Withdrawal};
use synod_client::Request;

use crate::response::{self, Problem, Reply};
use crate::{Console, Page, format};

#[derive(Template)]
#[template(path = "bitcoin.html")]
struct BitcoinPage<'p> {
    page: Page<'p>,
    status: Status,
    deposits: Vec<Deposit>,
    withdrawals: Vec<Withdrawal>,
}

pub(crate) async fn page(console: &Console) -> Reply {
    let (status, deposits) = (get(console, "status").await?, get(console, "deposits").await?);
    let withdrawals = get(console, "withdrawals").await?;
    Ok(response::html(&BitcoinPage { page: console.page("bitcoin", "Bitcoin"), status, deposits, withdrawals }))
}

async fn get<T: DeserializeOwned>(console: &Console, path: &str) -> Result<T, Problem> {
    Ok(console.client.send_json(Request::get(format!("/app/bitcoin/{path}"))).await?.0)
}

fn btc(satoshis: &u64) -> String {
    synod_bitcoin::api::btc(*satoshis)
}
