//! The responses of all fronts.

use std::time::Duration;

use bytes::Bytes;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::{Response, StatusCode};
use synod_types::TxId;

pub(crate) type Answer = Response<Bytes>;

pub(crate) fn text(status: StatusCode, text: &'static str) -> Answer {
    build(status, "text/plain; charset=utf-8", Bytes::from_static(text.as_bytes()))
}

pub(crate) fn json(status: StatusCode, body: Bytes) -> Answer {
    build(status, "application/json", body)
}

pub(crate) fn build(status: StatusCode, kind: &'static str, body: Bytes) -> Answer {
    let mut answer = Response::new(body);
    *answer.status_mut() = status;
    answer.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    answer
}

/// Adds the ledger transaction in the same header as the nodes, for `synod receipt get`.
pub(crate) fn with_txid(mut answer: Answer, txid: Option<TxId>) -> Answer {
    if let Some(txid) = txid.and_then(|txid| HeaderValue::try_from(txid.to_string()).ok()) {
        answer.headers_mut().insert(HeaderName::from_static("synod-txid"), txid);
    }
    answer
}

/// How long the body of a request to a gateway may take, and that of a response. So a request cannot outlive its access token by much.
pub(crate) const BODY_TIME_MAX: Duration = Duration::from_secs(30);
