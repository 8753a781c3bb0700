//! Sawtooth's REST API (its `openapi.yaml`, version 1.2). Where the description and Sawtooth differ, clients expect what Sawtooth does.

mod error;
mod json;
mod lists;
mod submit;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::{Method, StatusCode};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use synod_sawtooth::query::ValueAt;
use synod_sawtooth::{Address, Head, Id, Kind};
use synod_types::Encode as _;

use self::error::Error;
use super::Sawtooth;
use super::ledger::LedgerError;
use crate::answer::{self, Answer, with_txid};
use crate::listener::Overloaded;
use crate::request::Request;
use crate::users::Refused;

/// The most IDs in a request to Sawtooth's REST API, and the most items of a page: Sawtooth's own limit for pages.
const LISTED_MAX: usize = 1_000;

/// The largest list of IDs in a body for Sawtooth's REST API, in bytes: twice what the most IDs take.
const ID_LIST_BYTES_MAX: usize = 256 << 10;

/// How long a request for statuses of Sawtooth batches waits at most: Sawtooth's own default.
const WAIT_MAX: Duration = Duration::from_secs(285);

/// The most receipts in one response of Sawtooth's REST API, in bytes of their JSON and their blocks: those of several full blocks.
const RECEIPTS_BYTES_MAX: usize = 32 << 20;

/// A request with its parsed query.
struct Call<'a> {
    request: Request<'a>,
    /// What links begin with.
    base_url: &'a str,
    parameters: BTreeMap<String, String>,
    sawtooth: &'a Sawtooth,
}

pub(crate) async fn answer(request: Request<'_>, base_url: &str, sawtooth: &Sawtooth) -> Result<Answer, Refused> {
    let is_submission = (&request.head.method, request.path) == (&Method::POST, "/batches");
    request.admit(if is_submission { "sawtooth_submit" } else { "sawtooth_read" }).await?;
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let pairs =
        request.head.uri.query().unwrap_or_default().split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let parameters = pairs.map(|(name, value)| (decode(name), decode(value))).collect();
    let mut call = Call { request, base_url, parameters, sawtooth };
    Ok(call.route().await.unwrap_or_else(|error| error.answer(call.request.path)))
}

impl Call<'_> {
    async fn route(&mut self) -> Result<Answer, Error> {
        let segments: Vec<_> = self.request.path.split('/').skip(1).collect();
        let allowed = match segments[..] {
            ["batches" | "batch_statuses" | "receipts"] => "GET, POST",
            ["blocks" | "transactions" | "state" | "peers" | "status"] => "GET",
            ["batches" | "blocks" | "transactions" | "state", _] => "GET",
            _ => return Err(Error::NoSuchPath),
        };
        let method = &self.request.head.method;
        if !allowed.split(", ").any(|allowed| allowed == method) {
            let mut answer = Error::MethodNotAllowed.answer(self.request.path);
            answer.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
            return Ok(answer);
        }
        match segments[..] {
            // Sawtooth's commands show only the status of an error.
            ["batches"] if method == Method::POST => self
                .submit()
                .await
                .inspect_err(|error| self.sawtooth.warnings.warn("a list of batches is refused", error)),
            ["batch_statuses"] => self.statuses().await,
            ["receipts"] => self.receipts().await,
            ["state"] => self.list_state().await,
            ["state", address] => self.value(address).await,
            ["blocks"] => self.list(Kind::Block).await,
            ["blocks", id] => self.one(Kind::Block, id).await,
            ["batches"] => self.list(Kind::Batch).await,
            ["batches", id] => self.one(Kind::Batch, id).await,
            ["transactions"] => self.list(Kind::Transaction).await,
            ["transactions", id] => self.one(Kind::Transaction, id).await,
            // The nodes are not peers that a Sawtooth program could connect to.
            ["peers"] => Ok(self.ok(json!({"data": []}))),
            ["status"] => {
                self.sawtooth.ledger.head().await?;
                Ok(self.ok(json!({"data": {"endpoint": "", "peers": []}})))
            }
            _ => Err(Error::NoSuchPath),
        }
    }

    async fn statuses(&mut self) -> Result<Answer, Error> {
        let (ids, Sawtooth { queue, ledger, .. }) = (self.ids()?, self.sawtooth);
        // The body must not keep its room during a long poll.
        self.request.body = Bytes::new();
        if let Some(wait) = self.parameter("wait").filter(|wait| !wait.eq_ignore_ascii_case("false")) {
            let wait =
                wait.parse::<i64>().map_or(WAIT_MAX, |seconds| Duration::from_secs(seconds.try_into().unwrap_or(0)));
            let _ = tokio::time::timeout(wait.min(WAIT_MAX), queue.decision(&ids)).await;
        }
        // In this order: a batch that leaves the queue in between is in the ledger.
        let local: Vec<_> = ids.iter().map(|id| queue.status(*id)).collect();
        let blocks = ledger.find(Kind::Batch, &ids).await?;
        let statuses = ids
            .iter()
            .zip(local)
            .zip(blocks)
            .map(|((id, local), block)| json::status(*id, block.is_none().then_some(local)));
        Ok(self.ok(json!({"data": statuses.collect::<Value>()})))
    }

    /// Loads each block once, and keeps only the text of receipts: their JSON trees take thirty times as much.
    async fn receipts(&self) -> Result<Answer, Error> {
        let (ids, ledger) = (self.ids()?, &self.sawtooth.ledger);
        let mut by_block = BTreeMap::<_, Vec<_>>::new();
        for (index, number) in ledger.find(Kind::Transaction, &ids).await?.into_iter().enumerate() {
            by_block.entry(number.ok_or(Error::ReceiptNotFound)?).or_default().push(index);
        }
        let (mut texts, mut bytes) = (vec![String::new(); ids.len()], 0);
        for (number, indexes) in by_block {
            let block = ledger.block(number).await?.ok_or(Error::ReceiptNotFound)?;
            bytes += block.to_bytes().len();
            for index in indexes {
                let mut all = block.batch.iter().flat_map(|batch| &batch.transactions).zip(&block.receipts);
                let (_, receipt) =
                    all.find(|(transaction, _)| transaction.id == ids[index]).ok_or(Error::ReceiptNotFound)?;
                texts[index] = json::receipt(ids[index], receipt).to_string();
                bytes += texts[index].len();
                if bytes > RECEIPTS_BYTES_MAX {
                    return Err(Error::ReceiptsTooLarge);
                }
                let room = self.request.lease.grow(bytes).await;
                room.map_err(|Overloaded| LedgerError::Unavailable(Refused::Overloaded.to_string()))?;
                tokio::task::yield_now().await;
            }
        }
        let link = self.link().map(|link| format!(r#","link":{}"#, json!(link))).unwrap_or_default();
        Ok(answer::json(StatusCode::OK, format!(r#"{{"data":[{}]{link}}}"#, texts.join(",")).into()))
    }

    async fn value(&self, address: &str) -> Result<Answer, Error> {
        let (address, asked) = (Address::parse(address).ok_or(Error::AddressNotValid)?, self.head().await?);
        let (latest, value) =
            self.sawtooth.ledger.ask(&ValueAt { address, block: asked.map(|head| head.number) }).await?;
        let data = json::base64(&value.ok_or(Error::StateNotFound)?);
        Ok(self.ok(json!({"data": data, "head": asked.unwrap_or(latest).id.to_string()})))
    }

    /// A block, batch or transaction. The header `synod-txid` names the transaction for `synod receipt get`.
    async fn one(&self, kind: Kind, id: &str) -> Result<Answer, Error> {
        let id = Id::parse(id).ok_or(Error::IdNotValid)?;
        let block = self.sawtooth.ledger.block_of(kind, id).await?.ok_or(Error::NotFound(kind))?;
        let item =
            json::Item::all(kind, &block).into_iter().find(|item| item.id() == id).ok_or(Error::NotFound(kind))?;
        Ok(with_txid(self.ok(json!({"data": item.json()})), Some(block.head.txid)))
    }

    /// The block in the parameter `head`.
    async fn head(&self) -> Result<Option<Head>, Error> {
        let Some(id) = self.parameter("head").filter(|head| *head != "latest") else { return Ok(None) };
        let block = self.sawtooth.ledger.block_of(Kind::Block, Id::parse(id).ok_or(Error::IdNotValid)?).await?;
        Ok(Some(block.ok_or(Error::HeadNotFound)?.head))
    }

    /// The IDs in the body of a `POST`, or in the parameter `id`.
    fn ids(&self) -> Result<Vec<Id>, Error> {
        let ids: Vec<Option<Id>> = if self.request.head.method == Method::POST {
            self.has_content_type("application/json").then_some(()).ok_or(Error::NotJson)?;
            if self.request.body.len() > ID_LIST_BYTES_MAX {
                return Err(Error::IdListNotValid);
            }
            let texts: Option<Vec<&str>> = serde_json::from_slice(&self.request.body).ok();
            let texts = texts.filter(|texts| (1..=LISTED_MAX).contains(&texts.len())).ok_or(Error::IdListNotValid)?;
            texts.into_iter().map(Id::parse).collect()
        } else {
            let texts = self.parameter("id").filter(|ids| !ids.is_empty() && ids.split(',').count() <= LISTED_MAX);
            texts.ok_or(Error::IdQueryNotValid)?.split(',').map(Id::parse).collect()
        };
        ids.into_iter().collect::<Option<_>>().ok_or(Error::IdNotValid)
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    fn has_content_type(&self, expected: &str) -> bool {
        let content_type = self.request.head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        content_type
            .and_then(|text| text.split(';').next())
            .is_some_and(|text| text.trim().eq_ignore_ascii_case(expected))
    }

    fn ok(&self, mut body: Value) -> Answer {
        if let Some(link) = self.link() {
            body["link"] = link.into();
        }
        answer::json(StatusCode::OK, body.to_string().into())
    }

    /// The URL of the request, if it is a `GET`.
    fn link(&self) -> Option<String> {
        let head = self.request.head;
        let query = head.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        (head.method == Method::GET).then(|| format!("{}{}{query}", self.base_url, self.request.path))
    }
}
