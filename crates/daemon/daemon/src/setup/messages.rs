//! The paths and bodies of the setup routes. Programs rely on the field names.

use std::fmt;

use serde::{Deserialize, Serialize};
use synod_crypto::{ActorKey, SIGNATURE_SIZE, Signature, VerifyingKey};
use synod_governance::bounded::Blob;
use synod_types::limits::BLOCK_BYTES_MAX;
use synod_types::{ActorId, Digest, NodeId};

/// The paths of the routes.
pub mod path {
    /// `GET`, public: the [`Status`](super::Status). All other paths begin with this one.
    pub const STATUS: &str = "/setup";
    /// `GET`, public: the proposal for the node's key.
    pub const PROPOSAL: &str = "/setup/proposal";
    /// `GET`, public: the report of the boot.
    pub const BOOT: &str = "/setup/boot";
    /// `POST` with [`Found`](super::Found).
    pub const FOUND: &str = "/setup/found";
    /// `POST` with [`Join`](super::Join).
    pub const JOIN: &str = "/setup/join";
    /// `GET` with `/INDEX`: a chunk file that begins with this record. `POST` stores a chunk file. The paths of
    /// [snapshots, history and payloads](crate::setup::FilesPath) begin with it too.
    pub const LEDGER: &str = "/setup/ledger";
    /// `GET`: the IDs of the payloads that the node has recently deleted on purpose.
    pub const DELETED_PAYLOADS: &str = "/setup/ledger/deleted-payloads";
    /// `GET`: the proposal that adds the node as a new one. `POST` with the approvals continues the ledger.
    pub const RECOVERY: &str = "/setup/recovery";
    /// `POST`: like [`RECOVERY`], but the node refuses if it lacks a payload that only its owner holds.
    pub const LOSSLESS_RECOVERY: &str = "/setup/recovery/lossless";
    /// `GET`: the end of the node's log. `POST` with the name of a level sets it.
    pub const LOG: &str = "/setup/log";
}

/// What everyone may know of a waiting node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    /// What it waits for.
    pub waits_for: Awaited,
    /// The ID of its network, once it has one.
    pub network: Option<Digest>,
    /// The signature of the operator's key on the node's TLS key. No authority vouches for that key yet.
    pub operator_signature: Option<Blob<SIGNATURE_SIZE>>,
}

impl Status {
    pub(super) fn sign(operator: &ActorKey, tls_key: ActorId) -> Blob<SIGNATURE_SIZE> {
        Blob::new(operator.sign_labelled(LABEL, &tls_key.0).0.to_vec()).expect("it has this size")
    }

    /// Whether the server with this TLS key has the operator's key.
    pub fn is_node_of(&self, operator: &VerifyingKey, tls_key: ActorId) -> bool {
        let signature = self.operator_signature.as_ref().and_then(|bytes| bytes[..].try_into().ok());
        signature.is_some_and(|bytes| operator.verify_labelled(LABEL, &tls_key.0, &Signature(bytes)).is_ok())
    }
}

/// What a node waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Awaited {
    /// Its operator must found a network, or name one.
    Network,
    /// It is new: members must accept it, and peers must hand over the keys.
    Admission,
    /// It has a new key, which a running network must accept.
    Renewal,
    /// It has a copy of a ledger, and needs the members' approvals.
    Recovery,
    /// Peers must hand over the keys, or their shares.
    Keys,
    /// It has the keys, and applies its ledger.
    Nothing,
    /// It runs, and answers only its operator on these routes.
    Requests,
}

impl fmt::Display for Awaited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Network => "a network: synod network new --vm, or synod network join",
            Self::Admission => "its admission, and the network's keys",
            Self::Renewal => "a running network that accepts its new key, or else a recovery",
            Self::Recovery => "the approvals of a recovery",
            Self::Keys => "the network's keys from other nodes",
            Self::Nothing => "nothing: it applies its ledger",
            Self::Requests => "requests: it is running",
        })
    }
}

/// The order to create a network.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Found {
    /// The text of `genesis.toml`.
    pub constitution: String,
    /// The peer addresses by slot. If there are none, the node keeps those of its settings.
    pub peers: Vec<(NodeId, String)>,
}

/// The order to ask these peers for the keys of a network.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// The network's ID.
    pub network: Digest,
    /// As in [`Found`].
    pub peers: Vec<(NodeId, String)>,
}

/// The response to [`Join`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Joined {
    /// Other addresses of these peers in the operator's settings of a VM. They count again from its next boot on.
    pub reverting_peers: Vec<(NodeId, String)>,
}

/// The largest body of a request or a response: one chunk file.
pub const BODY_BYTES_MAX: usize = BLOCK_BYTES_MAX + (1 << 20);

const LABEL: &str = "synod waiting node v1";
