//! Sends requests to sources. [A companion](synod_companion::sources) decides which, and when.

mod fetch;
mod http;

use std::sync::Arc;

use synod_ledger::ServiceIdentity;
use synod_transport::{Calendar, Connections, Lock};

/// What a node needs to ask sources.
pub struct Sources {
    pub connections: Arc<Connections>,
    /// The time for checking certificates.
    pub calendar: Calendar,
    /// All identities of the service so far. A credential is encrypted to one of them.
    pub identities: Arc<Lock<Vec<Arc<ServiceIdentity>>>>,
}
