//! Retries transactions that did not fit into a block, and queues those that arrive before their predecessors.
//!
//! The nodes report both cases with specific errors, and write nothing. Transactions that did not fit are retried at
//! once; early ones wait in the [`Pool`].
//!
//! A batch has one response for all its calls, and a tool may need one of them to make the transactions that an early
//! one waits for. So a batch waits for a moment only, and then reports early transactions with their hashes, as an
//! Ethereum node does at once.

use std::time::Duration;

use alloy_consensus::{Transaction, TxEnvelope};
use alloy_eips::eip2718::Decodable2718;
use bytes::Bytes;
use serde_json::value::RawValue;
use synod_client::Client;
use synod_types::TxId;
use tokio::time::{Instant, timeout_at};

use crate::forward::{ForwardedResponse, forward};
use crate::item::{Body, Item, mentions, split};
use crate::pool::{Pool, QueueOutcome, TOO_HIGH};
use crate::sender::sender;

/// Like [`forward`], but retries early transactions and those that did not fit into a block.
pub(crate) async fn forward_with_retry(
    client: &Client,
    pool: &Pool,
    user: Option<&str>,
    endpoint: &str,
    body: Bytes,
) -> ForwardedResponse {
    let is_sending = mentions(&body, &SENDING) || mentions(&body, &SENDING_PRIVATELY);
    if is_sending {
        pool.record_arrival();
    }
    let answered = forward(client, endpoint, body.clone()).await;
    let is_postponed = || POSTPONED.iter().any(|words| contains(&answered.body, words));
    if !is_sending || (pool.is_empty() && !is_postponed()) {
        return answered;
    }
    let Some(Body { mut items, is_batch }) = split(&body) else { return answered };
    items.retain(|item| Item::read(item).is_answered());
    let answers = if is_batch { list(&answered.body) } else { single(&answered.body) };
    // If the counts differ, responses cannot be assigned to requests.
    let Some(answers) = answers.filter(|answers| answers.len() == items.len()) else { return answered };
    let mut answers = Answers { all: answers, txid: answered.txid };
    answers.complete(client, endpoint, &items).await;

    // A sender has one queue, whichever login it uses. Transactions need no credential.
    let instance = endpoint.split_once('/').map_or(endpoint, |(instance, _)| instance);
    let held = items.iter().zip(&answers.all).map(|(item, answer)| pool.hold(client, user, instance, item, answer));
    let held: Vec<_> = held.collect();
    let accepted = items.iter().zip(&answers.all).filter(|(_, answer)| answer.get().contains(RESULT));
    let accepted = accepted.filter_map(|(item, _)| transaction(item));
    let accepted = accepted.filter_map(|transaction| Some((sender(&transaction)?, transaction.nonce())));
    let successors = pool.clone().send_successors(client.clone(), instance.to_owned(), accepted.collect());
    // A task of its own, because this client may disconnect, and others wait for the successors. It does not panic.
    let _ = tokio::spawn(successors).await;

    let deadline = Instant::now() + BATCH_WAIT_MAX;
    for (place, held) in held.into_iter().enumerate() {
        let Some(held) = held else { continue };
        let outcome = match hash_answer(items[place]).filter(|_| is_batch) {
            Some(answer) => timeout_at(deadline, held).await.unwrap_or(Ok(QueueOutcome { answer, txid: None })),
            None => held.await,
        };
        if let Ok(QueueOutcome { answer, txid }) = outcome {
            answers.all[place] = answer;
            answers.txid = answers.txid.max(txid);
        }
    }
    ForwardedResponse { body: answers.write(is_batch), txid: answers.txid }
}

/// The responses to a list of requests, in the same order.
pub(crate) struct Answers {
    pub all: Vec<Box<RawValue>>,
    /// The latest ledger transaction in the responses.
    pub txid: Option<TxId>,
}

impl Answers {
    /// Sends `items` as a batch, and retries transactions that did not fit into a block.
    ///
    /// # Errors
    /// The error response, if the nodes refuse the whole batch.
    pub(crate) async fn ask(client: &Client, endpoint: &str, items: &[&RawValue]) -> Result<Self, Bytes> {
        let mut answers = Self::ask_once(client, endpoint, items).await?;
        answers.complete(client, endpoint, items).await;
        Ok(answers)
    }

    /// Finds transactions that were refused because they had been executed already: a copy of an earlier request may
    /// arrive late if a leader fails. Their response is the hash.
    pub async fn find_executed(&mut self, client: &Client, endpoint: &str, items: &[&RawValue]) {
        for (item, answer) in items.iter().zip(&mut self.all) {
            if !answer.get().contains(TOO_LOW) {
                continue;
            }
            let (Some(hash), Some(transaction)) = (hash_answer(item), transaction(item)) else { continue };
            let hex = transaction.tx_hash();
            let receipt =
                format!(r#"{{"jsonrpc":"2.0","id":1,"method":"eth_getTransactionReceipt","params":["{hex}"]}}"#);
            let Some(receipt) = raw(receipt.as_bytes()) else { continue };
            let found = Self::ask_once(client, endpoint, &[&receipt]).await;
            if found.is_ok_and(|found| found.all[0].get().contains("transactionHash")) {
                *answer = hash;
            }
        }
    }

    async fn ask_once(client: &Client, endpoint: &str, items: &[&RawValue]) -> Result<Self, Bytes> {
        let body = serde_json::to_string(items).expect("raw JSON serialises");
        let ForwardedResponse { body, txid } = forward(client, endpoint, body.into()).await;
        match list(&body).filter(|answers| answers.len() == items.len()) {
            Some(all) => Ok(Self { all, txid }),
            None => Err(body),
        }
    }

    /// Retries those of `items` that did not fit into a block, as long as others succeed.
    async fn complete(&mut self, client: &Client, endpoint: &str, items: &[&RawValue]) {
        let mut before = usize::MAX;
        loop {
            let found: Vec<usize> = (0..items.len()).filter(|place| self.needs_retry(*place)).collect();
            if found.is_empty() || found.len() >= before {
                return;
            }
            before = found.len();
            let again: Vec<_> = found.iter().map(|place| items[*place]).collect();
            let Ok(answers) = Self::ask_once(client, endpoint, &again).await else { return };
            for (place, answer) in found.into_iter().zip(answers.all) {
                self.all[place] = answer;
            }
            self.txid = self.txid.max(answers.txid);
        }
    }

    fn needs_retry(&self, place: usize) -> bool {
        self.all[place].get().contains(NO_ROOM)
    }

    fn write(&self, is_batch: bool) -> Bytes {
        let text = match &self.all[..] {
            [answer] if !is_batch => answer.get().to_owned(),
            answers => serde_json::to_string(answers).expect("raw JSON serialises"),
        };
        text.into()
    }
}

/// The signed transaction in a request.
fn transaction(request: &RawValue) -> Option<TxEnvelope> {
    let item = Item::read(request);
    let Item::Call { params: Some(params), .. } = &item else { return None };
    let params: Vec<&RawValue> = serde_json::from_str(params.get()).ok()?;
    let raw: alloy_primitives::Bytes = serde_json::from_str(params.first()?.get()).ok()?;
    TxEnvelope::decode_2718_exact(&raw).ok().filter(|_| item.is_one_of(&SENDING))
}

/// The response with the transaction's hash, for a request that expects one.
fn hash_answer(request: &RawValue) -> Option<Box<RawValue>> {
    let Item::Call { id: Some(id), method, .. } = Item::read(request) else { return None };
    let hash = transaction(request).filter(|_| method == SENDING[0])?;
    raw(format!(r#"{{"jsonrpc":"2.0","id":{id},"result":"{}"}}"#, hash.tx_hash()).as_bytes())
}

/// Whether `words` are in `text`.
fn contains(text: &[u8], words: &str) -> bool {
    text.windows(words.len()).any(|window| window == words.as_bytes())
}

fn list(body: &[u8]) -> Option<Vec<Box<RawValue>>> {
    serde_json::from_slice(body).ok()
}

fn single(body: &[u8]) -> Option<Vec<Box<RawValue>>> {
    raw(body).map(|answer| vec![answer])
}

/// Parses a response without interpreting it.
pub(crate) fn raw(body: &[u8]) -> Option<Box<RawValue>> {
    serde_json::from_slice(body).ok()
}

/// The methods that send signed transactions.
pub(crate) const SENDING: [&str; 2] = ["eth_sendRawTransaction", "eth_sendRawTransactionSync"];

/// Private transactions are retried if a block is full. They are not queued.
const SENDING_PRIVATELY: [&str; 2] = ["eea_sendRawTransaction", crate::tessera::SEND];

/// A member of every successful response.
const RESULT: &str = r#""result":"#;

/// The nodes' error for a transaction that was executed before, or replaced.
const TOO_LOW: &str = "nonce too low";

/// The nodes' error for calls that do not fit into a block.
pub const NO_ROOM: &str = "the block has no room left, send it again";

/// Errors after which a transaction may still succeed.
const POSTPONED: [&str; 2] = [TOO_HIGH, NO_ROOM];

/// How long a batch waits for early transactions.
const BATCH_WAIT_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use alloy_primitives::{hex, keccak256};
    use serde_json::{Value, json};
    use tokio::net::TcpStream;

    use super::*;
    use crate::sender::tests::{SENDER, SIGNED};
    use crate::test_server::{Reaction, Seen, Server, World};
    use crate::tests::{ask, start};

    fn send(id: u64, nonce: u64) -> Value {
        json!({"jsonrpc": "2.0", "id": id, "method": "eth_sendRawTransaction", "params": [nonce]})
    }

    /// Answers each call of a body.
    fn answer_each(seen: &Seen, one: impl Fn(&Value) -> Value) -> Reaction {
        let answers = match serde_json::from_slice(&seen.body) {
            Ok(Value::Array(requests)) => requests.iter().map(one).collect(),
            Ok(request) => one(&request),
            // The gateway also looks for the leader.
            Err(_) => Value::Null,
        };
        Reaction::Answer(200, "", answers.to_string().into_bytes())
    }

    /// A fake node that accepts transactions of one account in order. The request contains the nonce instead of a
    /// transaction.
    fn answer(seen: &Seen, next: &AtomicU64) -> Reaction {
        let one = |request: &Value| {
            let Some(nonce) = request["params"][0].as_u64() else {
                return json!({"jsonrpc": "2.0", "id": request["id"], "result": "other"});
            };
            match next.compare_exchange(nonce, nonce + 1, Ordering::Relaxed, Ordering::Relaxed) {
                Ok(_) => json!({"jsonrpc": "2.0", "id": request["id"], "result": nonce}),
                Err(next) => {
                    let words = if nonce > next { "high" } else { "low" };
                    let message = format!("nonce too {words}: address {SENDER}, tx: {nonce} state: {next}");
                    json!({"jsonrpc": "2.0", "id": request["id"], "error": {"code": -32_003, "message": message}})
                }
            }
        };
        answer_each(seen, one)
    }

    async fn gateway() -> (Server, std::net::SocketAddr) {
        let world = World::new();
        let next = Arc::new(AtomicU64::new(5));
        let node = Server::start(&world, move |seen| answer(seen, &next)).await;
        let address = start(world.network(&[&node])).await;
        (node, address)
    }

    async fn post(address: std::net::SocketAddr, body: Value) -> Value {
        let mut stream = TcpStream::connect(address).await.unwrap();
        ask(&mut stream, "POST", "", body.to_string().as_bytes()).await.json()
    }

    #[tokio::test]
    async fn reordered_transactions_are_all_accepted() {
        let (_node, address) = gateway().await;
        let late_first = (0..20).rev().map(|place| tokio::spawn(post(address, send(place, 5 + place))));
        for (place, task) in (0..20).rev().zip(late_first.collect::<Vec<_>>()) {
            assert_eq!(task.await.unwrap(), json!({"jsonrpc": "2.0", "id": place, "result": 5 + place}));
        }
    }

    #[tokio::test]
    async fn only_early_transactions_of_a_batch_are_retried() {
        let (node, address) = gateway().await;
        let other = json!({"jsonrpc": "2.0", "id": 8, "method": "eth_chainId"});
        let batch = tokio::spawn(post(address, json!([send(1, 6), other, send(2, 4), send(3, 7)])));
        while node.seen().is_empty() {
            tokio::task::yield_now().await;
        }
        assert_eq!(post(address, send(9, 5)).await["result"], 5);
        let answers = batch.await.unwrap();
        let found: Vec<_> = answers.as_array().unwrap().iter().map(|one| (&one["id"], &one["result"])).collect();
        assert_eq!(found[0], (&json!(1), &json!(6)));
        assert_eq!(found[1], (&json!(8), &json!("other")));
        assert_eq!(found[2], (&json!(2), &Value::Null));
        assert_eq!(found[3], (&json!(3), &json!(7)));
        let is_again = |seen: &Seen| !contains(&seen.body, "eth_chainId") && !contains(&seen.body, "[4]");
        assert!(node.seen()[1..].iter().all(is_again));
    }

    /// ethers puts all calls of 10 ms into one batch. The missing transaction may need the answer to one of them.
    #[tokio::test]
    async fn a_batch_reports_early_transactions_by_hash() {
        let send = |raw: &str| json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]});
        let hash = |raw: &str| json!(keccak256(hex::decode(raw).unwrap()));
        let executed = Arc::new(AtomicU64::new(0));
        let next = Arc::clone(&executed);
        let world = World::new();
        let node = Server::start(&world, move |seen| {
            let one = |request: &Value| {
                let request = RawValue::from_string(request.to_string()).unwrap();
                let sent = transaction(&request).unwrap();
                let (nonce, state) = (sent.nonce(), next.load(Ordering::Relaxed));
                if nonce > state {
                    let message = format!("nonce too high: address {SENDER}, tx: {nonce} state: {state}");
                    return json!({"jsonrpc": "2.0", "id": 1, "error": {"code": -32_003, "message": message}});
                }
                next.store(nonce + 1, Ordering::Relaxed);
                json!({"jsonrpc": "2.0", "id": 1, "result": sent.tx_hash()})
            };
            answer_each(seen, one)
        })
        .await;
        let address = start(world.network(&[&node])).await;

        let early = post(address, json!([send(SIGNED[1]), send(SIGNED[2])])).await;
        assert_eq!((&early[0]["result"], &early[1]["result"]), (&hash(SIGNED[1]), &hash(SIGNED[2])));
        assert_eq!(executed.load(Ordering::Relaxed), 0);
        post(address, send(SIGNED[0])).await;
        // A retry of the queue may be under way, and then repeats itself after this response.
        let successors = async {
            while executed.load(Ordering::Relaxed) < 3 {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(5), successors).await.expect("successors are executed");
    }

    /// The successor would otherwise be sent again and again, and neither request answered.
    #[tokio::test]
    async fn a_refused_predecessor_gets_its_error_at_once() {
        let world = World::new();
        let node = Server::start(&world, |seen| {
            let one = |request: &Value| {
                let request = RawValue::from_string(request.to_string()).unwrap();
                let message = match transaction(&request).unwrap().nonce() {
                    0 => "insufficient funds".to_owned(),
                    nonce => format!("nonce too high: address {SENDER}, tx: {nonce} state: 0"),
                };
                json!({"jsonrpc": "2.0", "id": 1, "error": {"code": -32_003, "message": message}})
            };
            answer_each(seen, one)
        })
        .await;
        let address = start(world.network(&[&node])).await;
        let send = |raw: &str| json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]});
        let early = tokio::spawn(post(address, send(SIGNED[1])));
        while node.seen().is_empty() {
            tokio::task::yield_now().await;
        }
        let refused = tokio::time::timeout(Duration::from_secs(5), post(address, send(SIGNED[0]))).await;
        assert_eq!(refused.expect("an answer")["error"]["message"], "insufficient funds");
        early.abort();
    }

    #[tokio::test]
    async fn transactions_refused_by_a_full_block_are_retried_at_once() {
        let world = World::new();
        let node = Server::start(&world, |seen| {
            let requests: Vec<Value> = serde_json::from_slice(&seen.body).unwrap();
            let full = json!({"code": -32_005, "message": NO_ROOM});
            let one = |(place, request): (usize, &Value)| match place {
                0..3 => json!({"jsonrpc": "2.0", "id": request["id"], "result": request["params"][0]}),
                _ => json!({"jsonrpc": "2.0", "id": request["id"], "error": full}),
            };
            let answers: Value = requests.iter().enumerate().map(one).collect();
            Reaction::Answer(200, "", answers.to_string().into_bytes())
        })
        .await;
        let address = start(world.network(&[&node])).await;
        let answers = post(address, (0..8).map(|nonce| send(nonce, nonce)).collect()).await;
        let taken: Value = (0..8).map(|nonce| json!({"jsonrpc": "2.0", "id": nonce, "result": nonce})).collect();
        assert_eq!((&answers, node.seen().len()), (&taken, 3));

        let method = SENDING_PRIVATELY[0];
        let private = |nonce| json!({"jsonrpc": "2.0", "id": nonce, "method": method, "params": [nonce]});
        assert_eq!(post(address, (0..8).map(private).collect()).await, taken);
    }

    #[tokio::test]
    async fn repeated_queued_transactions_are_recognised() {
        let (node, address) = gateway().await;
        let first = tokio::spawn(post(address, send(1, 55)));
        while node.seen().len() < 2 {
            tokio::task::yield_now().await;
        }
        // Between two retries, the transaction is in the queue.
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        let again = post(address, send(2, 55)).await;
        let known = json!({"code": -32_000, "message": "already known"});
        assert_eq!(again, json!({"jsonrpc": "2.0", "id": 2, "error": known}));
        first.abort();
    }

    #[tokio::test]
    async fn transactions_with_a_lasting_nonce_gap_are_refused() {
        let (node, address) = gateway().await;
        let answer = post(address, send(1, 7)).await;
        let message = format!("nonce too high: address {SENDER}, tx: 7 state: 5");
        assert_eq!(answer["error"]["message"], message);
        assert!(node.seen().len() > 2, "the transaction was retried");
    }
}
