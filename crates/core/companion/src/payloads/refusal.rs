//! The errors of the adapter, and those of nodes about the content.

use serde_json::json;
use synod_worker::Reply;

use super::{HOLDERS_MAX, PAYLOAD_BYTES_MAX};

/// Why a request was refused. The response is `{"error":{"code","message","hint"}}`, with the variant as the code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Method, path, query or body are not valid.
    #[error("the request is not valid")]
    RequestNotValid,
    /// The list of holders is malformed, empty or too long.
    #[error("a payload has 1 to {HOLDERS_MAX} holders")]
    HoldersNotValid,
    /// The payload is above [`PAYLOAD_BYTES_MAX`].
    #[error("a payload has at most {PAYLOAD_BYTES_MAX} bytes")]
    PayloadTooLarge,
    /// The author has too much content.
    #[error("this actor has used up its quota for payloads")]
    PayloadQuotaUsedUp,
    /// The payload is absent or hidden.
    #[error("there is no payload with this ID that this actor may read")]
    PayloadNotFound,
    /// Only the record is left.
    #[error("the payload is deleted")]
    PayloadDeleted,
    /// The body does not match the record.
    #[error("the content does not have the payload's digest and size")]
    ContentDiffers,
    /// The node must not store the payload.
    #[error("this node does not belong to a holder of the payload")]
    NotAHolder,
    /// The node stores no payloads at all.
    #[error("this node cannot store payloads")]
    PayloadsNotSupported,
    /// The node should have the content, but does not.
    #[error("this node does not have the content of the payload")]
    ContentMissing,
    /// No node can store it for one of the holders.
    #[error("a holder of the payload owns no node")]
    HolderWithoutNode,
    /// The node is storing other contents of this actor, or those of many actors.
    #[error("this node is storing too many payloads at once")]
    TooManyPayloads,
    /// A node is off, or its disk is full.
    #[error("the content is not yet on a node of each holder")]
    ContentNotStored,
    /// The node is waiting for other confirmations of this actor, or for those of many actors.
    #[error("this node is confirming too many erasures at once")]
    TooManyErasures,
}

impl Refusal {
    /// The response.
    pub fn reply(self) -> Reply {
        let (status, hint) = match self {
            Self::RequestNotValid => {
                (400, "POST {\"digest\", \"size\", \"holders\"} to /app/payloads, or GET or DELETE /app/payloads/<id>")
            }
            Self::HoldersNotValid => (400, "list the IDs of the actors whose nodes may store it"),
            Self::PayloadTooLarge => (413, "split it"),
            Self::PayloadQuotaUsedUp => {
                (507, "delete payloads, or ask the members to raise quota_mib in the settings of the adapter")
            }
            Self::PayloadNotFound => (404, "check the ID; only the author and the holders can read a payload"),
            Self::PayloadDeleted => (410, "its record shows the digest, and who has deleted it"),
            Self::ContentDiffers => (400, "send the bytes whose SHA-256 is in the record"),
            Self::NotAHolder => (421, "use a node of one of the holders"),
            Self::PayloadsNotSupported => {
                (501, "the network needs the adapter payloads, and a node in a VM needs protocol 6")
            }
            Self::ContentMissing => (
                503,
                "try another holder's node, or wait for the content; if its put was interrupted, delete it and store it again; \
                 after a recovery, copy the saved ledger/payloads to the node",
            ),
            Self::HolderWithoutNode => {
                (409, "name only actors that own a node; synod constitution show lists the owners")
            }
            Self::TooManyPayloads | Self::TooManyErasures => (503, "wait for the earlier ones, and send it again"),
            Self::ContentNotStored => (503, "send it again when each holder has a running node with free disk space"),
        };
        let error = json!({"code": format!("{self:?}"), "message": self.to_string(), "hint": hint});
        Reply::json(status, json!({"error": error}).to_string())
    }
}
