//! The values that a node exchanges with its callers: requests, queries, their answers, and its status.

#[cfg(feature = "adversary")]
mod lie;
mod query;
mod request;
mod status;
mod stop_reason;

#[cfg(feature = "adversary")]
pub use self::lie::Lie;
pub use self::query::{ClaimedCall, Query, QueryAnswer, TxStatus};
pub use self::request::{Answer, ClientRequest, Refusal, Response, SessionValidity, answer_of};
pub use self::status::{Availability, CommitPoint, CosignerDigests, Protocols, Role, Status};
pub use self::stop_reason::StopReason;
