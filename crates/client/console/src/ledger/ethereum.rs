//! The blocks, transactions and addresses of an Ethereum instance.

use std::cmp::Reverse;

use alloy_primitives::{Address, B256, Bytes, U64, U256, hex};
use askama::Template;
use http::StatusCode;
use serde::Deserialize;
use serde_json::json;
use synod_types::Seqno;

use super::Receipt;
use super::rpc::{self, Block, Chain, Log, Transaction};
use crate::abi::Decoded;
use crate::response::{self, Problem, Reply};
use crate::{Page, format};

pub async fn latest(chain: &Chain<'_>, before: Option<u64>) -> Reply {
    #[derive(Template)]
    #[template(path = "latest.html")]
    struct LatestPage<'p> {
        page: Page<'p>,
        chain: &'p Chain<'p>,
        /// Newest first, like the transactions.
        blocks: Vec<Block>,
        transactions: Vec<Transaction>,
        older: Option<u64>,
    }
    let head = chain.head().await?;
    let last = before.map_or(head, |before| head.min(before.saturating_sub(1)));
    let mut numbers = (0..=last).rev();
    let blocks = chain.blocks(numbers.by_ref().take(LATEST_ROWS)).await?;
    let newest_first =
        |blocks: &[Block]| blocks.iter().flat_map(|block| block.transactions.iter().rev()).copied().collect::<Vec<_>>();
    let mut hashes = newest_first(&blocks);
    if hashes.len() < LATEST_ROWS {
        hashes.extend(newest_first(&chain.blocks(numbers.take(SEARCHED_BLOCKS_MAX)).await?));
    }
    hashes.truncate(LATEST_ROWS);
    let transactions = chain.transactions(&hashes).await?;
    let older = blocks.get(LATEST_ROWS - 1).map(|block| block.number.to()).filter(|number| *number > 0);
    Ok(response::html(&LatestPage { page: chain.page("Ledger"), chain, blocks, transactions, older }))
}

/// A block, with its transactions from the index `from` on.
pub async fn block(chain: &Chain<'_>, number: u64, from: usize) -> Reply {
    #[derive(Template)]
    #[template(path = "block.html")]
    struct BlockPage<'p> {
        page: Page<'p>,
        chain: &'p Chain<'p>,
        number: u64,
        block: &'p Block,
        transactions: Vec<Transaction>,
        more: Option<usize>,
    }
    let block: Option<Block> = chain.call("eth_getBlockByNumber", (U64::from(number), false)).await?;
    let block =
        block.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "there is no such block", "check the number"))?;
    let rest = block.transactions.get(from..).unwrap_or_default();
    let transactions = chain.transactions(&rest[..rest.len().min(ROWS)]).await?;
    let more = (rest.len() > ROWS).then(|| from + ROWS);
    let page = chain.page(format!("Block {}", format::grouped(number)));
    Ok(response::html(&BlockPage { page, chain, number, block: &block, transactions, more }))
}

pub async fn transaction(chain: &Chain<'_>, hash: B256) -> Reply {
    #[derive(Template)]
    #[template(path = "transaction.html")]
    struct TransactionPage<'p> {
        page: Page<'p>,
        chain: &'p Chain<'p>,
        hash: B256,
        /// `None` if the identity may read only some events.
        transaction: Option<Transaction>,
        result: rpc::Receipt,
        failure: Option<String>,
        receipt: Option<Receipt<'p>>,
    }
    let result: Option<rpc::Receipt> = chain.call("eth_getTransactionReceipt", [hash]).await?;
    let result = result.ok_or_else(|| {
        let hint = "check the hash and the instance; on a confidential network, use the console of the organisation that sent it";
        Problem::new(StatusCode::NOT_FOUND, "there is no such transaction, or this identity may not read it", hint)
    })?;
    let transaction = chain.call("eth_getTransactionByHash", [hash]).await?;
    let failure = if result.status == Some(U64::ZERO) { chain.failure(hash).await } else { None };
    let mut receipt = None;
    if let Some(seqno) = chain.call::<Option<U64>>("synod_getSeqno", [hash]).await? {
        let txid = chain.console.client.transaction_at(Seqno(seqno.to())).await?;
        receipt =
            Some(Receipt::find(chain.console, txid, format!(" --instance={} --transaction {hash}", chain.name)).await);
    }
    let page = chain.page(format!("Transaction {}", format::short(hash)));
    Ok(response::html(&TransactionPage { page, chain, hash, transaction, result, failure, receipt }))
}

pub async fn address(chain: &Chain<'_>, address: Address) -> Reply {
    #[derive(Template)]
    #[template(path = "address.html")]
    struct AddressPage<'p> {
        page: Page<'p>,
        chain: &'p Chain<'p>,
        address: Address,
        balance: U256,
        nonce: U64,
        code: Bytes,
        latest: LatestLogs,
    }
    let balance = chain.call("eth_getBalance", (address, "latest")).await?;
    let nonce = chain.call("eth_getTransactionCount", (address, "latest")).await?;
    let code = chain.call("eth_getCode", (address, "latest")).await?;
    let latest = latest_logs(chain, address).await?;
    let page = chain.page(format!("Address {}", format::short(address)));
    Ok(response::html(&AddressPage { page, chain, address, balance, nonce, code, latest }))
}

struct LatestLogs {
    /// Newest first.
    logs: Vec<Log>,
    /// The first block that was searched.
    since: u64,
    /// Why older blocks could not be searched, such as too many logs.
    stopped: Option<String>,
}

/// The newest logs that `address` has emitted or that index it. The range grows until the page is full, because nodes return the logs
/// of a range all at once.
async fn latest_logs(chain: &Chain<'_>, address: Address) -> Result<LatestLogs, Problem> {
    let (head, word) = (chain.head().await?, address.into_word());
    let (mut logs, mut since, mut blocks, mut stopped) = (Vec::new(), head.saturating_add(1), 1_u64, None);
    while logs.len() < ROWS && since > 0 && stopped.is_none() {
        let (from, to) = (U64::from(since.saturating_sub(blocks)), U64::from(since - 1));
        let filters = [
            json!({"fromBlock": from, "toBlock": to, "address": address}),
            json!({"fromBlock": from, "toBlock": to, "topics": [null, word]}),
            json!({"fromBlock": from, "toBlock": to, "topics": [null, null, word]}),
        ];
        match chain.batch::<Vec<Log>>("eth_getLogs", filters.map(|filter| [filter])).await {
            Ok(found) => {
                logs.extend(found.into_iter().flatten());
                (since, blocks) = (from.to(), blocks.saturating_mul(8));
            }
            Err(problem) => stopped = Some(problem.message),
        }
    }
    logs.sort_by_key(|log| Reverse((log.block_number, log.log_index)));
    logs.dedup_by_key(|log| (log.block_number, log.log_index));
    logs.truncate(ROWS);
    Ok(LatestLogs { logs, since, stopped })
}

impl Chain<'_> {
    fn page(&self, title: impl Into<String>) -> Page<'_> {
        self.console.page("ledger", title)
    }

    /// The path of the instance's pages, without a slash at the end.
    fn base(&self) -> String {
        format!("{}ledger/{}", self.console.base, self.name)
    }

    async fn head(&self) -> Result<u64, Problem> {
        Ok(self.call::<U64>("eth_blockNumber", [(); 0]).await?.to())
    }

    /// An imported chain may begin at any block, so some may be missing.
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
            let shorten = |it: Transaction| Transaction { input: it.input.iter().take(4).copied().collect(), ..it };
            all.extend(found.into_iter().flatten().map(shorten));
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

fn block_time(block: &Block) -> String {
    format::time(&block.timestamp.to::<u64>().saturating_mul(1_000_000))
}

/// The start of an input or of the data of a log.
fn excerpt(bytes: &[u8]) -> String {
    match bytes.split_at_checked(EXCERPT_BYTES).filter(|(_, rest)| !rest.is_empty()) {
        Some((start, _)) => format!("{}… ({} bytes)", hex::encode_prefixed(start), format::grouped(bytes.len())),
        None => hex::encode_prefixed(bytes),
    }
}

/// The blocks and the transactions on the first page.
const LATEST_ROWS: usize = 10;

/// The transactions or logs on other pages.
const ROWS: usize = 25;

/// The older blocks in which the console looks for the latest transactions. Empty blocks follow each one on a quiet network.
const SEARCHED_BLOCKS_MAX: usize = 100;

/// So many of the largest transactions fit into one response.
const TRANSACTIONS_PER_BATCH: usize = 5;

const EXCERPT_BYTES: usize = 516;
