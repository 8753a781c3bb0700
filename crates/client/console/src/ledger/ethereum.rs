//! The blocks, transactions and addresses of an Ethereum instance.

use std::cmp::Reverse;

use alloy_primitives::{Address, B256, Bytes, U64, U256, hex};
use askama::Template;
use http::StatusCode;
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
    let numbers = (0..=last).rev().take(LATEST_ROWS).map(|number| (U64::from(number), false));
    // An imported chain may begin at any block.
    let blocks: Vec<Block> =
        chain.batch::<Option<_>>("eth_getBlockByNumber", numbers).await?.into_iter().flatten().collect();
    let hashes: Vec<_> =
        blocks.iter().flat_map(|block| block.transactions.iter().rev()).take(LATEST_ROWS).copied().collect();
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
        receipt: Option<Receipt<'p>>,
    }
    let result: Option<rpc::Receipt> = chain.call("eth_getTransactionReceipt", [hash]).await?;
    let result = result.ok_or_else(|| {
        let hint = "check the hash and the instance; on a confidential network, use the console of the organisation that sent it";
        Problem::new(StatusCode::NOT_FOUND, "there is no such transaction, or this identity may not read it", hint)
    })?;
    let transaction = chain.call("eth_getTransactionByHash", [hash]).await?;
    let mut receipt = None;
    if let Some(seqno) = chain.call::<Option<U64>>("synod_getSeqno", [hash]).await? {
        let txid = chain.console.client.transaction_at(Seqno(seqno.to())).await?;
        receipt =
            Some(Receipt::find(chain.console, txid, format!(" --instance={} --transaction {hash}", chain.name)).await);
    }
    let page = chain.page(format!("Transaction {}", format::short(hash)));
    Ok(response::html(&TransactionPage { page, chain, hash, transaction, result, receipt }))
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
        logs: Vec<Log>,
        /// The first block that was searched for them.
        since: u64,
    }
    let balance = chain.call("eth_getBalance", (address, "latest")).await?;
    let nonce = chain.call("eth_getTransactionCount", (address, "latest")).await?;
    let code = chain.call("eth_getCode", (address, "latest")).await?;
    let (logs, since) = latest_logs(chain, address).await?;
    let page = chain.page(format!("Address {}", format::short(address)));
    Ok(response::html(&AddressPage { page, chain, address, balance, nonce, code, logs, since }))
}

/// The newest logs that `address` has emitted or that index it, and the first block that was searched. The range grows until the
/// page is full, because nodes return the logs of a range all at once.
async fn latest_logs(chain: &Chain<'_>, address: Address) -> Result<(Vec<Log>, u64), Problem> {
    let (head, word) = (chain.head().await?, address.into_word());
    let (mut logs, mut since, mut blocks) = (Vec::new(), head.saturating_add(1), 4_u64);
    while logs.len() < ROWS && since > 0 {
        let (from, to) = (U64::from(since.saturating_sub(blocks)), U64::from(since - 1));
        let filters = [
            json!({"fromBlock": from, "toBlock": to, "address": address}),
            json!({"fromBlock": from, "toBlock": to, "topics": [null, word]}),
            json!({"fromBlock": from, "toBlock": to, "topics": [null, null, word]}),
        ];
        // Nodes refuse a range with too many logs or blocks. The page then says where the search has ended.
        let Ok(found) = chain.batch::<Vec<Log>>("eth_getLogs", filters.map(|filter| [filter])).await else { break };
        logs.extend(found.into_iter().flatten());
        (since, blocks) = (from.to(), blocks.saturating_mul(8));
    }
    logs.sort_by_key(|log| Reverse((log.block_number, log.log_index)));
    logs.dedup_by_key(|log| (log.block_number, log.log_index));
    logs.truncate(ROWS);
    Ok((logs, since))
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

    async fn transactions(&self, hashes: &[B256]) -> Result<Vec<Transaction>, Problem> {
        let found = self.batch::<Option<_>>("eth_getTransactionByHash", hashes.iter().map(|hash| [hash])).await?;
        Ok(found.into_iter().flatten().collect())
    }

    /// What a transaction does, in a word.
    fn action(&self, transaction: &Transaction) -> String {
        match (transaction.to, &transaction.input[..]) {
            (None, _) => "deploys a contract".into(),
            (_, []) => format!("sends {}", format::ether(&transaction.value)),
            (_, input) => match self.console.options.abis.name(input) {
                Some(name) => format!("calls {name}"),
                None => format!("calls {}", hex::encode_prefixed(&input[..input.len().min(4)])),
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

const EXCERPT_BYTES: usize = 516;
