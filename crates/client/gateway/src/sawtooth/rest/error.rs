//! The errors of the REST API, with Sawtooth's codes.

use hyper::StatusCode;
use serde_json::json;
use synod_sawtooth::{InvalidBatch, Kind};
use synod_types::text::shorten;

use super::LISTED_MAX;
use crate::answer::{self, Answer};
use crate::sawtooth::ledger::LedgerError;

/// The response is `{"error": {"code", "title", "message"}}`.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    #[error("the paths are /batches, /batch_statuses, /blocks, /transactions, /receipts, /state, /peers and /status")]
    NoSuchPath,
    #[error("the header Allow lists the methods of this path")]
    MethodNotAllowed,
    #[error("{0}")]
    BatchNotValid(String),
    #[error("too many batches are pending; send them again later")]
    QueueFull,
    #[error("the BatchList is empty")]
    NoBatches,
    #[error("the body is not a BatchList")]
    NotABatchList(#[from] prost::DecodeError),
    #[error("send batches with Content-Type: application/octet-stream")]
    NotOctetStream,
    #[error("send IDs with Content-Type: application/json")]
    NotJson,
    #[error("the body must be a JSON array of 1 to {LISTED_MAX} IDs")]
    IdListNotValid,
    #[error("the parameter id must list 1 to {LISTED_MAX} IDs, with commas between them")]
    IdQueryNotValid,
    #[error("lists cannot be filtered by id; append one ID to the path instead")]
    IdFilterNotSupported,
    #[error("the receipts are too large for one response; ask for fewer")]
    ReceiptsTooLarge,
    #[error("the block in the parameter head is not in the ledger")]
    HeadNotFound,
    #[error("limit must be a positive integer")]
    LimitNotValid,
    #[error("start must be an item of the list, as in paging.next_position")]
    StartNotValid,
    #[error("reverse must be empty, true or false")]
    ReverseNotValid,
    #[error("an ID has 128 lower-case hexadecimal digits")]
    IdNotValid,
    #[error("an address has 70 lower-case hexadecimal digits, and a prefix an even number of them")]
    AddressNotValid,
    #[error("nothing with this ID is committed")]
    NotFound(Kind),
    #[error("there is no value at this address")]
    StateNotFound,
    #[error("a transaction with one of these IDs is not committed")]
    ReceiptNotFound,
}

impl Error {
    /// The response to a request for `path`.
    pub fn answer(self, path: &str) -> Answer {
        let or_for_receipts = |code, other| if path == "/receipts" { other } else { code };
        let (status, code, title) = match &self {
            Self::Ledger(LedgerError::Refused(status, _)) => (*status, 10, "Request Refused"),
            Self::Ledger(LedgerError::Unavailable(_)) => (503, 18, "Network Unavailable"),
            Self::NoSuchPath => (404, 10, "Path Not Found"),
            Self::MethodNotAllowed => (405, 10, "Method Not Allowed"),
            Self::BatchNotValid(_) => (400, 30, "Batch Not Valid"),
            Self::QueueFull => (429, 31, "Queue Full"),
            Self::NoBatches => (400, 34, "No Batches"),
            Self::NotABatchList(_) => (400, 35, "Body Not Valid"),
            Self::NotOctetStream => (400, 42, "Content Type Not Valid"),
            Self::NotJson => (400, or_for_receipts(43, 81), "Content Type Not Valid"),
            Self::IdListNotValid | Self::ReceiptsTooLarge => (400, or_for_receipts(46, 82), "Body Not Valid"),
            Self::HeadNotFound => (404, 50, "Head Not Found"),
            Self::LimitNotValid => (400, 53, "Limit Not Valid"),
            Self::StartNotValid => (400, 54, "Start Not Valid"),
            Self::ReverseNotValid => (400, 57, "Order Not Valid"),
            Self::IdNotValid => (400, 60, "ID Not Valid"),
            Self::AddressNotValid => (400, 62, "Address Not Valid"),
            Self::IdQueryNotValid | Self::IdFilterNotSupported => (400, or_for_receipts(66, 83), "Query Not Valid"),
            Self::NotFound(Kind::Block) => (404, 70, "Block Not Found"),
            Self::NotFound(Kind::Batch) => (404, 71, "Batch Not Found"),
            Self::NotFound(Kind::Transaction) => (404, 72, "Transaction Not Found"),
            Self::StateNotFound => (404, 75, "State Not Found"),
            Self::ReceiptNotFound => (404, 80, "Receipt Not Found"),
        };
        let body = json!({"error": {"code": code, "title": title, "message": shorten(&self.to_string())}});
        answer::json(StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY), body.to_string().into())
    }
}

impl From<InvalidBatch> for Error {
    fn from(InvalidBatch { transaction, message }: InvalidBatch) -> Self {
        Self::BatchNotValid(transaction.map(|id| format!("transaction {id}: ")).unwrap_or_default() + &message)
    }
}
