//! Errors that are not the outcome of a batch.

use serde_json::json;
use synod_kv::HistoryError;
use synod_worker::Reply;

/// Why a request was refused. The response is `{"error":{"code","message","hint"}}`, with the variant as the code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the request is not valid")]
    RequestNotValid,
    #[error("this actor is neither an executor nor a reader of the adapter sawtooth")]
    ActorNotListed,
    #[error("the request reads too much history")]
    ReadTooLarge,
    #[error("this node cannot read earlier blocks")]
    HistoryUnavailable,
    #[error("the block or the state was deleted, because its retention period has ended")]
    Deleted,
}

impl Refusal {
    pub fn reply(self) -> Reply {
        let (status, hint) = match self {
            Self::RequestNotValid => (400, "use Sawtooth's REST API through synod gateway --sawtooth-port"),
            Self::ActorNotListed => (403, "members list it in the settings of the adapter"),
            Self::ReadTooLarge => (413, "ask for fewer items, or for the latest state"),
            Self::HistoryUnavailable => (503, "send it again, and check the node's log"),
            Self::Deleted => (410, "ask for later blocks, or for the latest state"),
        };
        let error = json!({"code": format!("{self:?}"), "message": self.to_string(), "hint": hint});
        Reply::json(status, json!({"error": error}).to_string())
    }
}

impl From<HistoryError> for Refusal {
    fn from(error: HistoryError) -> Self {
        match error {
            HistoryError::BudgetExceeded => Self::ReadTooLarge,
            HistoryError::Unreadable => Self::HistoryUnavailable,
            HistoryError::Deleted { .. } => Self::Deleted,
        }
    }
}
