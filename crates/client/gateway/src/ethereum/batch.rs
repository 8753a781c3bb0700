//! Bodies with requests that the gateway answers itself: those of filters, `synod_publishedIds`, and `eth_syncing` while no node is ready.
//! The nodes answer all others.

use bytes::Bytes;
use serde_json::value::RawValue;
use synod_describe::pasted_keys::PUBLISHED_IDS;
use synod_evm::jsonrpc::{Body, Request, mentions};

use crate::GatewayState;
use crate::ethereum::filters::{self, RpcError, Upstream};
use crate::ethereum::forward::{ForwardedResponse, LIMIT_EXCEEDED, with_error, with_request_id};
use crate::ethereum::principals::published_ids;
use crate::ethereum::syncing;

/// The response to `body`.
pub(crate) async fn answer(state: &GatewayState, upstream: Upstream<'_>, body: Bytes) -> ForwardedResponse {
    let mut own_methods = filters::METHODS.to_vec();
    own_methods.push(PUBLISHED_IDS);
    if mentions(&body, &[syncing::METHOD]) && !state.probes.is_ready().await {
        own_methods.push(syncing::METHOD);
    }
    match with_own_method(&body, &own_methods) {
        None => state.pool.answer(upstream, body).await,
        Some(parts) => ForwardedResponse { body: answer_parts(state, upstream, parts, &own_methods).await, txid: None },
    }
}

/// The requests of a body with one of `own_methods`. `None` for other bodies, and for those that the nodes refuse as a
/// whole.
fn with_own_method<'a>(body: &'a [u8], own_methods: &[&str]) -> Option<Body<'a>> {
    if !mentions(body, own_methods) {
        return None;
    }
    Body::parse(body).ok().filter(|body| body.items.iter().any(|item| is_own(item, own_methods)))
}

fn is_own(item: &RawValue, own_methods: &[&str]) -> bool {
    Request::parse(item).is_ok_and(|request| own_methods.contains(&&*request.method))
}

/// The nodes' requests are processed first, so that filters see the transactions of the same batch.
async fn answer_parts(
    state: &GatewayState,
    upstream: Upstream<'_>,
    Body { items, is_batch }: Body<'_>,
    own_methods: &[&str],
) -> Bytes {
    let mut of_nodes = ask_nodes(state, upstream, &items, own_methods).await.into_iter();
    let mut answers = Answers::default();
    for json in &items {
        match Request::parse(json) {
            Ok(Request { id, method, params }) if own_methods.contains(&&*method) => {
                let result = if answers.size() > ANSWER_BYTES_MAX {
                    Err(too_large())
                } else if method == syncing::METHOD {
                    syncing::progress(upstream).await
                } else if method == PUBLISHED_IDS {
                    published_ids(state, params).await
                } else {
                    filters::answer(&state.filters, upstream, &method, params).await
                };
                if let Some(id) = id {
                    answers.push(&member(id.get(), result));
                }
            }
            Ok(Request { id: None, .. }) => {}
            _ => answers.push(&of_nodes.next().unwrap_or_default()),
        }
    }
    answers.finish(is_batch)
}

/// The nodes' responses to their requests in a batch, in order and without notifications.
async fn ask_nodes(
    state: &GatewayState,
    upstream: Upstream<'_>,
    items: &[&RawValue],
    own_methods: &[&str],
) -> Vec<String> {
    let theirs: Vec<_> = items.iter().filter(|item| !is_own(item, own_methods)).collect();
    if theirs.is_empty() {
        return Vec::new();
    }
    let body = serde_json::to_string(&theirs).expect("raw JSON serialises");
    let answer = state.pool.answer(upstream, body.into()).await.body;
    match serde_json::from_slice::<Vec<&RawValue>>(&answer) {
        Ok(answers) => answers.into_iter().map(|answer| answer.get().to_owned()).collect(),
        // One error for the whole batch.
        Err(_) => theirs.iter().filter_map(|item| with_request_id(&answer, item)).collect(),
    }
}

/// The response with this id.
pub(crate) fn member(id: &str, result: Result<String, RpcError>) -> String {
    match result {
        Ok(result) => format!(r#"{{"jsonrpc":"2.0","id":{id},"result":{result}}}"#),
        Err(error) => with_error(id, &error.into_json()),
    }
}

/// The error for requests whose response exceeds [`ANSWER_BYTES_MAX`] already.
pub(crate) fn too_large() -> RpcError {
    RpcError::new(LIMIT_EXCEEDED, "response too large, split the batch")
}

/// Concatenated responses.
#[derive(Default)]
struct Answers(String);

impl Answers {
    fn push(&mut self, answer: &str) {
        self.0.push(if self.0.is_empty() { '[' } else { ',' });
        self.0.push_str(answer);
    }

    const fn size(&self) -> usize {
        self.0.len()
    }

    /// The complete response; empty if there are only notifications.
    fn finish(mut self, is_batch: bool) -> Bytes {
        if is_batch && !self.0.is_empty() {
            self.0.push(']');
        } else if !self.0.is_empty() {
            self.0.remove(0);
        }
        self.0.into()
    }
}

/// The maximum size of a response before filters and held transactions are skipped: the same limit as for batches on nodes.
pub(crate) const ANSWER_BYTES_MAX: usize = 25_000_000;
