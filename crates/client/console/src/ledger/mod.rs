//! Transactions of the ledger with their receipts, and the search.

mod contracts;
mod ethereum;
mod events;
mod rpc;

use alloy_primitives::{Address, B256};
use askama::Template;
use http::StatusCode;
use synod_client::Outcome;
use synod_types::TxId;

use self::rpc::Chain;
use crate::response::{self, Form, Problem, Reply, WayBack};
use crate::{Console, Page, format};

/// The pages below `ledger/`. Their paths begin with the name of an Ethereum instance.
pub(crate) async fn route(console: &Console, path: &[&str], query: &Form) -> Reply {
    let search = query.text("search").trim();
    page(console, path, query, search).await.map_err(|problem| {
        // A search that is valid leads to the page with the same text at the end of its path.
        let asked = path.get(2).copied().unwrap_or(search);
        let instance = path.first().map(|name| format!("/{name}")).unwrap_or_default();
        problem.with_way_back(WayBack::Search { path: format!("ledger{instance}"), query: asked.to_owned() })
    })
}

async fn page(console: &Console, path: &[&str], query: &Form, search: &str) -> Reply {
    if let Ok(txid) = search.parse::<TxId>() {
        return console.redirect(&format!("transactions/{txid}"));
    }
    let Some(chain) = Chain::open(console, path.first().copied()).await? else {
        #[derive(Template)]
        #[template(path = "no_ethereum.html")]
        struct NoEthereumPage<'p> {
            page: Page<'p>,
        }
        return Ok(response::html(&NoEthereumPage { page: console.page("ledger", "Ledger") }));
    };
    match path {
        [] | [_] if !search.is_empty() => {
            console.redirect(&format!("ledger/{}/{}", chain.name, find(&chain, search).await?))
        }
        [] | [_] => ethereum::latest(&chain, query.optional("before")?).await,
        [_, "blocks", number] => {
            ethereum::block(&chain, response::parse(number)?, query.optional("from")?.unwrap_or(0)).await
        }
        [_, "transactions", hash] => {
            ethereum::transaction(&chain, &chain, response::parse(hash)?, query.optional("from")?.unwrap_or(0)).await
        }
        [_, "addresses", address] => ethereum::address(&chain, response::parse(address)?, query).await,
        _ => Err(Problem::no_such_page()),
    }
}

/// A transaction as an auditor reads it. The ledger records the read, so only a form leads here, and never a link.
pub(crate) async fn audit(console: &Console, instance: &str, hash: B256, form: &Form) -> Reply {
    let chain = Chain::open(console, Some(instance)).await?.ok_or_else(Problem::no_such_page)?;
    console.roster.refresh(console.governance()).await;
    if !chain.is_auditor() {
        let hint = "members list auditors in the settings of the adapter evm";
        return Err(Problem::new(StatusCode::FORBIDDEN, "this organisation is not an auditor", hint));
    }
    let from = form.optional("from")?.unwrap_or(0);
    ethereum::transaction(&chain, &Chain { is_audit: true, ..chain.clone() }, hash, from).await
}

/// The page for a search, below that of the instance.
async fn find(chain: &Chain<'_>, search: &str) -> Result<String, Problem> {
    if let Ok(address) = search.parse::<Address>() {
        Ok(format!("addresses/{address}"))
    } else if let Ok(hash) = search.parse::<B256>() {
        let block: Option<rpc::Block> = chain.call("eth_getBlockByHash", (hash, false)).await?;
        Ok(block.map_or_else(|| format!("transactions/{hash}"), |block| format!("blocks/{}", block.number)))
    } else if let Some(number) = block_number(search) {
        Ok(format!("blocks/{number}"))
    } else {
        let hint = "search for a hash, an address, the number of a block, or a transaction ID such as 2.14";
        Err(Problem::new(StatusCode::BAD_REQUEST, "the search is not valid", hint))
    }
}

/// Parses a number as the console prints it, or in hexadecimal as Ethereum's tools do.
fn block_number(text: &str) -> Option<u64> {
    match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => text.replace(',', "").parse().ok(),
    }
}

/// The status of a transaction of the ledger.
pub(crate) async fn transaction(console: &Console, txid: TxId) -> Reply {
    #[derive(Template)]
    #[template(path = "ledger_transaction.html")]
    struct TransactionPage<'p> {
        page: Page<'p>,
        txid: TxId,
        outcome: Outcome,
        receipt: Option<Receipt<'p>>,
    }
    let outcome = console.client.current_outcome(txid).await?;
    let receipt =
        if outcome == Outcome::Committed { Some(Receipt::find(console, txid, String::new()).await) } else { None };
    let page = console.page("ledger", format!("Transaction {txid}"));
    Ok(response::html(&TransactionPage { page, txid, outcome, receipt }))
}

pub(crate) async fn receipt(console: &Console, txid: TxId) -> Reply {
    Ok(response::download(&format!("receipt-{txid}.cose"), console.client.receipt(txid).await?))
}

/// The link to a receipt, and the command that verifies it.
#[derive(Template)]
#[template(path = "receipt.html")]
struct Receipt<'c> {
    base: &'c str,
    txid: TxId,
    /// The options of the command that name the content.
    content: String,
    /// Why this identity gets no receipt.
    refused: Option<String>,
}

impl<'c> Receipt<'c> {
    async fn find(console: &'c Console, txid: TxId, content: String) -> Self {
        let refused = console.client.receipt(txid).await.err().map(|error| error.to_string());
        Self { base: &console.base, txid, content, refused }
    }
}
