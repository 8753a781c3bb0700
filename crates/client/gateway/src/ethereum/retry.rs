//! The nodes' responses to a list of requests. Transactions that did not fit into a block are sent again at once.

use serde::Deserialize;
use serde_json::value::RawValue;
use synod_evm::jsonrpc::Mistimed;
use synod_types::TxId;

use crate::ethereum::filters::Upstream;
use crate::ethereum::forward::{ForwardedResponse, with_request_id};

/// One response for each request, in the same order.
pub(crate) struct Answers {
    pub all: Vec<Box<RawValue>>,
    /// The latest ledger transaction in the responses.
    pub txid: Option<TxId>,
}

impl Answers {
    /// Sends `requests` as a batch. `None` if it fails as a whole.
    pub(crate) async fn ask(upstream: Upstream<'_>, requests: &[&RawValue]) -> Option<Self> {
        let mut answers = Self::parse(&Self::send(upstream, requests).await, true, requests.len())?;
        answers.complete(upstream, requests).await.then_some(answers)
    }

    /// Parses the response to `count` requests. `None` if responses cannot be assigned to requests.
    pub(crate) fn parse(response: &ForwardedResponse, is_batch: bool, count: usize) -> Option<Self> {
        let all: Vec<Box<RawValue>> = match (count, is_batch) {
            (0, _) => Vec::new(),
            (_, true) => serde_json::from_slice(&response.body).ok()?,
            (_, false) => vec![serde_json::from_slice(&response.body).ok()?],
        };
        (all.len() == count).then_some(Self { all, txid: response.txid })
    }

    /// Retries those of `requests` that did not fit into a block, as long as others succeed. Returns false if a retry has failed as a
    /// whole. Its requests then have that error, because a node may still execute them.
    pub(crate) async fn complete(&mut self, upstream: Upstream<'_>, requests: &[&RawValue]) -> bool {
        let mut before = usize::MAX;
        loop {
            let did_not_fit = |index: &usize| Mistimed::of_response(&self.all[*index]) == Some(Mistimed::BlockFull);
            let found: Vec<usize> = (0..requests.len()).filter(did_not_fit).collect();
            if found.is_empty() || found.len() >= before {
                return true;
            }
            before = found.len();
            let again: Vec<_> = found.iter().map(|place| requests[*place]).collect();
            let response = Self::send(upstream, &again).await;
            let Some(answers) = Self::parse(&response, true, again.len()) else {
                for place in found {
                    let error = with_request_id(&response.body, requests[place]);
                    if let Some(error) = error.and_then(|error| RawValue::from_string(error).ok()) {
                        self.all[place] = error;
                    }
                }
                return false;
            };
            for (place, answer) in found.into_iter().zip(answers.all) {
                self.all[place] = answer;
            }
            self.txid = self.txid.max(answers.txid);
        }
    }

    async fn send(upstream: Upstream<'_>, requests: &[&RawValue]) -> ForwardedResponse {
        upstream.forward(serde_json::to_string(requests).expect("raw JSON serialises").into()).await
    }
}

/// The result in a response; `None` for an error.
pub(crate) fn result(answer: &RawValue) -> Option<&RawValue> {
    #[derive(Deserialize)]
    struct Answer<'a> {
        #[serde(borrow)]
        result: &'a RawValue,
    }
    serde_json::from_str::<Answer<'_>>(answer.get()).ok().map(|answer| answer.result)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tokio::net::TcpStream;

    use crate::test_server::{Reaction, Server, World};
    use crate::tests::{ask, start};

    const NO_ROOM: &str = "the block has no room left, send it again";

    #[tokio::test]
    async fn a_failed_retry_does_not_claim_that_nothing_was_written() {
        let world = World::new();
        let node = Server::start(&world, |seen| match serde_json::from_slice(&seen.body) {
            Ok(Value::Array(_)) => Reaction::Answer(500, "", b"broken".to_vec()),
            _ => {
                let full = json!({"jsonrpc": "2.0", "id": 7, "error": {"code": -32_005, "message": NO_ROOM}});
                Reaction::Answer(200, "", full.to_string().into_bytes())
            }
        })
        .await;
        let mut stream = TcpStream::connect(start(world.network(&[&node])).await).await.unwrap();
        let send = json!({"jsonrpc": "2.0", "id": 7, "method": "eth_sendRawTransaction", "params": ["0x"]});
        let answer = ask(&mut stream, "POST", "", send.to_string().as_bytes()).await.json();
        assert_eq!((&answer["id"], &answer["error"]["code"]), (&json!(7), &json!(-32_000)), "{answer}");
    }

    #[tokio::test]
    async fn transactions_refused_by_a_full_block_are_retried_at_once() {
        let world = World::new();
        let node = Server::start(&world, |seen| {
            // The gateway also looks for the leader.
            let requests: Vec<Value> = serde_json::from_slice(&seen.body).unwrap_or_default();
            let full = json!({"code": -32_005, "message": NO_ROOM});
            let one = |(place, request): (usize, &Value)| match place {
                0..3 => json!({"jsonrpc": "2.0", "id": request["id"], "result": request["params"][0]}),
                _ => json!({"jsonrpc": "2.0", "id": request["id"], "error": full}),
            };
            let answers: Value = requests.iter().enumerate().map(one).collect();
            Reaction::Answer(200, "", answers.to_string().into_bytes())
        })
        .await;
        let mut stream = TcpStream::connect(start(world.network(&[&node])).await).await.unwrap();
        let taken: Value = (0..8).map(|nonce| json!({"jsonrpc": "2.0", "id": nonce, "result": nonce})).collect();
        for method in ["eth_sendRawTransaction", "eea_sendRawTransaction"] {
            let send = |nonce: u64| json!({"jsonrpc": "2.0", "id": nonce, "method": method, "params": [nonce]});
            let batch: Value = (0..8).map(send).collect();
            assert_eq!(ask(&mut stream, "POST", "", batch.to_string().as_bytes()).await.json(), taken);
        }
        assert_eq!(node.seen().iter().filter(|seen| seen.head.starts_with("POST")).count(), 6);
    }
}
