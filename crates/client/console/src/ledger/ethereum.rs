//! The blocks, transactions and addresses of an Ethereum instance.

use std::ops::Range;

use alloy_primitives::{Address, B256, Bytes, U64, U256, hex};
use askama::Template;
use http::StatusCode;
use serde::Deserialize;
use serde_json::json;
use synod_types::Seqno;

use super::Receipt;
use super::contracts::{Audience, Contracts};
use super::events::{Events, Selection};
use super::rpc::{self, Block, Chain, Log, Transaction};
use crate::abi::Decoded;
use crate::response::{self, Form, Problem, Reply};
use crate::{Page, format};

pub async fn latest(chain: &Chain<'_>, before: Option<u64>) -> Reply {
    #[derive(Template)]
    #[template(path = "latest.html")]
    struct LatestPage<'p> {
        page: Page<'p>,
        chain: &'p Chain<'p>,
        head: u64,
        first_available: u64,
        /// Those with transactions, newest first like the other lists.
        blocks: Vec<Block>,
        transactions: Vec<Transaction>,
        transfers: Events,
        contracts: Contracts,
        older: Option<u64>,
    }
    let available = chain.available_blocks().await?;
    let first_available = available.start;
    let head = available.end.saturating_sub(1);
    let end = available.end.min(before.unwrap_or(u64::MAX));
    let (blocks, older) = latest_blocks(chain, first_available..end).await?;
    let newest_first = blocks.iter().flat_map(|block| block.transactions.iter().rev());
    let hashes: Vec<_> = newest_first.take(LATEST_ROWS).copied().collect();
    let transactions = chain.transactions(&hashes).await?;
    let recent = end.saturating_sub(TRANSFER_BLOCKS_MAX).max(first_available)..end;
    let transfers = Events::find(chain, Selection::Transfers, recent, None, LATEST_ROWS).await;
    let contracts = Contracts::of(chain, &transfers.logs).await;
    let page = chain.page("Ledger");
    Ok(response::html(&LatestPage {
        page,
        chain,
        head,
        first_available,
        blocks,
        transactions,
        transfers,
        contracts,
        older,
    }))
}

/// The newest blocks with transactions in `range`, and the block before which the next page continues.
async fn latest_blocks(chain: &Chain<'_>, range: Range<u64>) -> Result<(Vec<Block>, Option<u64>), Problem> {
    let mut found = Vec::new();
    let mut numbers = range.clone().rev();
    // On a busy network, the first few blocks fill the page, and each of them is large.
    for count in [LATEST_ROWS, SEARCHED_BLOCKS_MAX] {
        let blocks = chain.blocks(numbers.by_ref().take(count)).await?;
        if blocks.is_empty() {
            return Ok((found, None));
        }
        found.extend(blocks.into_iter().filter(|block| !block.transactions.is_empty()));
        if found.len() >= LATEST_ROWS {
            found.truncate(LATEST_ROWS);
            let oldest: u64 = found[LATEST_ROWS - 1].number.to();
            return Ok((found, (oldest > range.start).then_some(oldest)));
        }
    }
    Ok((found, numbers.next().map(|unsearched| unsearched + 1)))
}

/// A block, with its transactions from the index `from` on.
pub async fn block(chain: &Chain<'_>, number: u64, from: usize) -> Reply {
    #[derive(Template)]
    #[template(path = "block.html")]
    struct BlockPage<'p> {
        page: Page<'p>,
        chain: &'p Chain<'p>,
        number: u64,
        has_parent: bool,
        block: &'p Block,
        transactions: Vec<Transaction>,
        more: Option<usize>,
    }
    let block: Option<Block> = chain.call("eth_getBlockByNumber", (U64::from(number), false)).await?;
    let block =
        block.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "there is no such block", "check the number"))?;
    let (hashes, more) = page_of(&block.transactions, from);
    let transactions = chain.transactions(hashes).await?;
    let has_parent = number > chain.available_blocks().await?.start;
    let page = chain.page(format!("Block {}", format::grouped(number)));
    Ok(response::html(&BlockPage { page, chain, number, has_parent, block: &block, transactions, more }))
}

/// A transaction as `source` returns it, with its events from the index `from` on. The source is `chain`, or the same instance with the
/// rights of an auditor.
pub async fn transaction(chain: &Chain<'_>, source: &Chain<'_>, hash: B256, from: usize) -> Reply {
    #[derive(Template)]
    #[template(path = "transaction.html")]
    struct TransactionPage<'p> {
        page: Page<'p>,
        chain: &'p Chain<'p>,
        hash: B256,
        /// `None` if the identity may read only some events.
        transaction: Option<Transaction>,
        timestamp: Option<U64>,
        result: &'p rpc::Receipt,
        logs: &'p [Log],
        more: Option<usize>,
        contracts: Contracts,
        is_audit: bool,
        failure: Option<String>,
        receipt: Option<Receipt<'p>>,
    }
    let result: Option<rpc::Receipt> = source.call("eth_getTransactionReceipt", [hash]).await?;
    let is_audit = source.is_audit;
    if result.is_none() && !is_audit && chain.is_auditor() {
        return Ok(offer_audit(chain, hash));
    }
    let result = result.ok_or_else(|| {
        let hint = "check the hash and the instance; on a confidential network, use the console of the organisation that sent it";
        Problem::new(StatusCode::NOT_FOUND, "there is no such transaction, or this identity may not read it", hint)
    })?;
    let transaction: Option<Transaction> = source.call("eth_getTransactionByHash", [hash]).await?;
    let timestamp = transaction.as_ref().and_then(|transaction| transaction.block_timestamp);
    let transaction = transaction.filter(|transaction| !transaction.is_blank());
    let (logs, more) = page_of(&result.logs, from);
    let contracts = Contracts::of(chain, logs).await;
    let failure = if result.status == Some(U64::ZERO) { source.failure(hash).await } else { None };
    let mut receipt = None;
    if let Some(seqno) = chain.call::<Option<U64>>("synod_getSeqno", [hash]).await? {
        let txid = chain.console.client.transaction_at(Seqno(seqno.to())).await?;
        receipt =
            Some(Receipt::find(chain.console, txid, format!(" --instance={} --transaction {hash}", chain.name)).await);
    }
    let page = chain.page(format!("Transaction {}", format::short(hash)));
    Ok(response::html(&TransactionPage {
        page,
        chain,
        hash,
        transaction,
        timestamp,
        result: &result,
        logs,
        more,
        contracts,
        is_audit,
        failure,
        receipt,
    }))
}

/// The page of a transaction that an auditor does not find with its ordinary rights.
fn offer_audit(chain: &Chain<'_>, hash: B256) -> response::Response {
    #[derive(Template)]
    #[template(path = "hidden_transaction.html")]
    struct HiddenPage<'p> {
        page: Page<'p>,
        chain: &'p Chain<'p>,
        hash: B256,
    }
    let page = chain.page(format!("Transaction {}", format::short(hash)));
    let mut response = response::html(&HiddenPage { page, chain, hash });
    *response.status_mut() = StatusCode::NOT_FOUND;
    response
}

/// An account or a contract, with one page of its events.
pub async fn address(chain: &Chain<'_>, address: Address, query: &Form) -> Reply {
    #[derive(Template)]
    #[template(path = "address.html")]
    struct AddressPage<'p> {
        page: Page<'p>,
        chain: &'p Chain<'p>,
        address: Address,
        /// `None` if it is hidden.
        balance: Option<U256>,
        nonce: U64,
        code: Bytes,
        events: Events,
        /// Whether the events are those that the address has emitted, and not those that name it.
        is_emitter: bool,
        /// The token to whose transfers the list is limited, or an empty text.
        token: String,
        first_available: u64,
        contracts: Contracts,
    }
    let nonce = chain.call("eth_getTransactionCount", (address, "latest")).await?;
    let code: Bytes = chain.call("eth_getCode", (address, "latest")).await?;
    let balance = chain.try_each::<U256>("eth_getBalance", vec![(address, "latest")]).await.pop().flatten();
    // A hidden balance is an error. Before revision 5, it is zero.
    let balance = balance.filter(|balance| !(chain.is_confidential && code.is_empty() && balance.is_zero()));
    let is_emitter = !code.is_empty() && query.text("events") != "naming";
    let token = query.text("token").trim();
    let selection = match token.parse() {
        Ok(token) => Selection::Statement { token, holder: address },
        Err(_) if !token.is_empty() => {
            let hint = "give the address of the token's contract";
            return Err(Problem::new(StatusCode::BAD_REQUEST, "the token is not an address", hint));
        }
        Err(_) if is_emitter => Selection::EmittedBy(address),
        Err(_) => Selection::Naming(address),
    };
    let available = chain.available_blocks().await?;
    let first_available = available.start;
    let events = Events::find(chain, selection, available, query.optional("before")?, ROWS).await;
    let contracts = Contracts::of(chain, &events.logs).await;
    let page = chain.page(format!("Address {}", format::short(address)));
    Ok(response::html(&AddressPage {
        page,
        chain,
        address,
        balance,
        nonce,
        code,
        events,
        is_emitter,
        token: token.to_owned(),
        first_available,
        contracts,
    }))
}

impl Chain<'_> {
    fn page(&self, title: impl Into<String>) -> Page<'_> {
        self.console.page("ledger", title)
    }

    /// The path of the instance's pages, without a slash at the end.
    fn base(&self) -> String {
        format!("{}ledger/{}", self.console.base, self.name)
    }

    /// Whether an audited read can show more than an ordinary one.
    pub(super) fn is_auditor(&self) -> bool {
        self.is_confidential && self.console.roster.get().is_auditor(&self.console.client)
    }

    /// An import may skip blocks, so some may be missing.
    async fn blocks(&self, numbers: impl Iterator<Item = u64>) -> Result<Vec<Block>, Problem> {
        let params: Vec<_> = numbers.map(|number| (U64::from(number), false)).collect();
        Ok(self.batch::<Option<_>>("eth_getBlockByNumber", params).await?.into_iter().flatten().collect())
    }

    /// The transactions for a list. Their inputs end after the selector.
    async fn transactions(&self, hashes: &[B256]) -> Result<Vec<Transaction>, Problem> {
        let mut all = Vec::new();
        for hashes in hashes.chunks(TRANSACTIONS_PER_BATCH) {
            let found =
                self.batch::<Option<Transaction>>("eth_getTransactionByHash", hashes.iter().map(|hash| [hash])).await?;
            for mut transaction in found.into_iter().flatten() {
                transaction.input = transaction.input.iter().take(4).copied().collect();
                all.push(transaction);
            }
        }
        Ok(all)
    }

    /// Why a transaction has failed. `None` on a confidential network, where only auditors may trace.
    async fn failure(&self, hash: B256) -> Option<String> {
        #[derive(Deserialize)]
        struct Frame {
            error: String,
            #[serde(default)]
            output: Bytes,
        }
        let options = json!({"tracer": "callTracer", "tracerConfig": {"onlyTopCall": true}});
        let Frame { error, output } = self.call("debug_traceTransaction", (hash, options)).await.ok()?;
        Some(match self.console.options.abis.error(&output) {
            Some(decoded) => decoded.to_string(),
            None if output.is_empty() => error,
            None => format!("{error}: {}", excerpt(&output)),
        })
    }

    /// What a transaction does, in a word.
    fn action(&self, transaction: &Transaction) -> String {
        match (transaction.to, &transaction.input[..]) {
            (None, _) => "deploys a contract".into(),
            (_, []) => format!("sends {}", format::ether(&transaction.value)),
            (_, input) => match self.console.options.abis.name(input) {
                Some(name) => format!("calls {name}"),
                None => format!("calls {}", hex::encode_prefixed(input)),
            },
        }
    }

    fn decode_call(&self, transaction: &Transaction) -> Option<Decoded> {
        transaction.to.and_then(|_| self.console.options.abis.call(&transaction.input))
    }

    fn decode_event(&self, log: &Log) -> Option<Decoded> {
        self.console.options.abis.event(&log.topics, &log.data)
    }
}

/// The rows of a page that begins at the index `from`, and the index at which the next page begins.
fn page_of<T>(all: &[T], from: usize) -> (&[T], Option<usize>) {
    let rest = all.get(from..).unwrap_or_default();
    (&rest[..rest.len().min(ROWS)], (rest.len() > ROWS).then(|| from + ROWS))
}

fn block_time(block: &Block) -> String {
    time(&Some(block.timestamp))
}

/// The time of a block, from seconds since 1970.
fn time(timestamp: &Option<U64>) -> String {
    timestamp.map_or_else(|| "–".into(), |seconds| format::time(&seconds.to::<u64>().saturating_mul(1_000_000)))
}

/// The start of an input or of the data of a log.
fn excerpt(bytes: &[u8]) -> String {
    match bytes.split_at_checked(EXCERPT_BYTES).filter(|(_, rest)| !rest.is_empty()) {
        Some((start, _)) => format!("{}… ({} bytes)", hex::encode_prefixed(start), format::grouped(bytes.len())),
        None => hex::encode_prefixed(bytes),
    }
}

/// The blocks, the transactions and the transfers on the first page.
const LATEST_ROWS: usize = 10;

/// The transactions or logs on other pages.
const ROWS: usize = 25;

/// The older blocks in which the console looks for the latest transactions. Empty blocks follow each one on a quiet network.
const SEARCHED_BLOCKS_MAX: usize = 100;

/// The blocks in which the console looks for the latest transfers of tokens. A chain without tokens must not be searched whole.
const TRANSFER_BLOCKS_MAX: u64 = 4_096;

/// So many of the largest transactions fit into one response.
const TRANSACTIONS_PER_BATCH: usize = 5;

const EXCERPT_BYTES: usize = 516;
