//! Errors, and their form in each protocol.

use std::borrow::Cow;

use revm::context::result::EVMError;
use serde::Serialize;
use synod_kv::HistoryError;
use synod_worker::Reply;

/// Why the state cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum StateError {
    /// A stored record does not decode: another version wrote it, or the state is damaged.
    #[error("a stored {0} does not decode")]
    Damaged(&'static str),
    /// An old record is on disk, and cannot be read from there.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// A block, or the state after it, is from before the horizon: see [`crate::state::retention`].
    #[error("{PRUNED_HISTORY}: the first available block is {first_available} ({first_available:#x})")]
    Pruned { first_available: u64 },
    /// A call that runs on the public part of the state has needed more.
    #[error(
        "on a confidential network, a call with overrides or a preview of an EntryPoint cannot read the storage of existing contracts; \
         call without overrides, or deploy the account before its operation is estimated"
    )]
    Hidden,
}

/// go-ethereum's message for deleted history. Tools search for these words.
pub(crate) const PRUNED_HISTORY: &str = "pruned history unavailable";

impl revm::database_interface::DBErrorMarker for StateError {}

/// The reason why a transaction or call could not start, or an error during its execution.
pub(crate) type RunError = EVMError<StateError>;

/// An error outside JSON-RPC: an HTTP status and Synod's JSON error object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct HttpError {
    #[serde(skip)]
    status: u16,
    code: &'static str,
    message: String,
    hint: Cow<'static, str>,
}

impl HttpError {
    /// A refusal with this status and code.
    pub(crate) fn new(
        status: u16,
        code: &'static str,
        message: impl Into<String>,
        hint: impl Into<Cow<'static, str>>,
    ) -> Self {
        Self { status, code, message: message.into(), hint: hint.into() }
    }

    /// The request is malformed.
    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, "BadRequest", message, "see the reference of the EVM adapter for the form of this request")
    }

    /// No instance has this name.
    pub(crate) fn instance_unknown(name: &str) -> Self {
        Self::new(
            404,
            "InstanceUnknown",
            format!("there is no EVM instance {name}"),
            "GET /app/evm lists the instances",
        )
    }

    /// The same refusal, with the `place` of its cause.
    #[must_use]
    pub(crate) fn within(self, place: &str) -> Self {
        Self { message: format!("{place}: {}", self.message), ..self }
    }

    /// The refusal as a reply.
    pub(crate) fn reply(&self) -> Reply {
        let error = serde_json::to_string(self).expect("strings serialise");
        Reply::json(self.status, format!(r#"{{"error":{error}}}"#))
    }
}

impl From<StateError> for HttpError {
    fn from(error: StateError) -> Self {
        let (status, code, hint) = match error {
            StateError::Damaged(_) => (500, "StateDamaged", "compare this node's software version with the others'"),
            StateError::Hidden => (403, "NotAuthorized", "ask without overrides"),
            StateError::History(HistoryError::BudgetExceeded) => (400, "TooMuchHistory", "ask for less at once"),
            StateError::Pruned { .. } | StateError::History(HistoryError::Deleted { .. }) => {
                (410, "Deleted", "ask for later blocks")
            }
            StateError::History(HistoryError::Unreadable) => {
                (500, "HistoryUnreadable", "ask another node; the log of this node names the file")
            }
        };
        Self::new(status, code, error.to_string(), hint)
    }
}
