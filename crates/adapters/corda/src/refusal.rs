//! Errors that are not results of a check.

use serde_json::json;
use synod_worker::Reply;

/// Why a request was refused. The response is `{"error":{"code","message","hint"}}`, with the variant as the code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the path is unknown, or the body is malformed")]
    RequestNotValid,
    #[error("the request is too large")]
    RequestTooLarge,
    #[error("the envelope does not contain a UniquenessCheckRequestAvro of Corda 5.2")]
    SchemaNotSupported,
    #[error("the envelope is compressed")]
    CompressionNotSupported,
    #[error("this actor may not use {0}")]
    NotaryNotAllowed(String),
    #[error("the notary has not decided on this transaction")]
    DecisionNotFound,
    #[error("this node cannot read earlier decisions")]
    HistoryUnavailable,
}

impl Refusal {
    pub fn reply(self) -> Reply {
        let (status, hint) = match self {
            Self::RequestNotValid => (
                400,
                "POST an AvroEnvelope to uniqueness-checker, or {\"notary\", \"group\", \"transaction\"} to decision",
            ),
            Self::RequestTooLarge => (413, "split the transaction"),
            Self::SchemaNotSupported => (400, "upgrade Corda 5.1 first: its schemas differ"),
            Self::CompressionNotSupported => (400, "send it with flags = 0"),
            Self::NotaryNotAllowed(_) => (
                403,
                "members list the notary's exact name, its group and its actors in the settings of the adapter corda",
            ),
            Self::DecisionNotFound => (404, "check the ID of the transaction"),
            Self::HistoryUnavailable => (503, "send it again, and check the node's log"),
        };
        let variant = format!("{self:?}");
        let error = json!({"code": variant.split('(').next(), "message": self.to_string(), "hint": hint});
        Reply::json(status, json!({"error": error}).to_string())
    }
}
