//! Limits the connections that the host protects from eviction.
//!
//! The host never evicts an authenticated connection, and it can tell peers apart only by their addresses. So the enclave reports
//! only a few connections of each key. Further ones are served too, but they make room when the listener is full.

use std::sync::Arc;
use std::time::Duration;

use synod_transport::{Permit, Quota};

use crate::nodes::{NodeKeys, Peer};

/// The protected connections of the peer listener.
pub struct ProtectedConnections {
    listed: Arc<Quota>,
    unlisted: Arc<Quota>,
}

impl ProtectedConnections {
    pub fn new() -> Self {
        Self {
            // The node list bounds the total.
            listed: Quota::new(usize::MAX, PROTECTED_PER_KEY_MAX),
            unlisted: Quota::new(PROTECTED_UNLISTED_MAX, PROTECTED_PER_KEY_MAX),
        }
    }

    /// The permit for another protected connection of `peer`, unless it has used up its quota.
    pub fn take(&self, peer: Peer, nodes: &NodeKeys) -> Option<Permit> {
        let quota = if nodes.slot_of(peer.key).is_some() { &self.listed } else { &self.unlisted };
        quota.take(peer.key, 1)
    }
}

/// Connections of one peer that the host never evicts: a channel, payloads, older records, and one that is half-open.
const PROTECTED_PER_KEY_MAX: usize = 4;

/// Connections of all unlisted keys together that the host never evicts. A liar has the service key, and can certify any number of keys.
const PROTECTED_UNLISTED_MAX: usize = 16;

/// How often an unprotected channel asks for a permit again. If the host evicts it meanwhile, the peer dials again.
pub const PROTECTION_RETRY_DELAY: Duration = Duration::from_secs(1);
