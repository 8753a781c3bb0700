//! Names a key that is split.

use synod_types::{Digest, Epoch, encode_fields, encode_variants};

/// The key that is split. Encrypted shares are bound to it, so that none can pass for a share of another key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Context {
    /// What the key belongs to, for example a network, and who may get shares.
    pub scope: Digest,
    /// The epoch of the key.
    pub epoch: Epoch,
    /// The purpose of the key.
    pub purpose: Purpose,
}

encode_fields! { Context { scope, epoch, purpose } }

/// The purpose of a key that is split.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The session key for application data.
    Application,
    /// The session key for administrative data.
    Administration,
    /// The first key of the service. Only networks without hybrid keys split it.
    Service,
    /// The history key.
    History,
    /// The nodes' key.
    Nodes,
}

encode_variants! { Purpose { Application, Administration, Service, History, Nodes } }

impl Context {
    /// The context of a key that is split in `epoch`. Shares of the history key stay valid across epochs, so they name the first.
    pub(crate) fn new(scope: Digest, epoch: Epoch, purpose: Purpose) -> Self {
        Self { scope, epoch: if purpose == Purpose::History { Epoch(1) } else { epoch }, purpose }
    }
}
