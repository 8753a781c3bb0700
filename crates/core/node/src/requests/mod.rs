//! Client requests, from admission to response.

pub mod digest;
pub mod disk_space;
pub mod fair_queue;
pub mod inbox;
mod index;
pub mod quota;
pub mod table;

use std::collections::BTreeMap;

use synod_types::NodeId;
use synod_types::boundary::FreeSpace;

use crate::event::{ClientRequest, Response};
use crate::requests::disk_space::DiskSpace;
use crate::requests::inbox::Inbox;
use crate::requests::table::RequestTable;

/// The requests of clients, and the responses of the current event.
pub struct Requests {
    /// Requests outside blocks.
    pub inbox: Inbox,
    /// The executed requests.
    pub table: RequestTable,
    /// Nodes with little disk space.
    pub disk_space: DiskSpace,
    /// The free space of this node's machine.
    pub free_space: FreeSpace,
    /// Responses to clients of this node, sent together at the end of the event.
    pub responses: Vec<Response>,
    /// Requests whose clients have to be authenticated again.
    pub to_reauthenticate: Vec<ClientRequest>,
    /// Responses to forwarded requests.
    pub peer_responses: BTreeMap<NodeId, Vec<Response>>,
}

impl Requests {
    /// Starts without requests. `seed` is that of [`RequestTable::new`].
    pub fn new(seed: &[u8; 32]) -> Self {
        Self {
            inbox: Inbox::default(),
            table: RequestTable::new(seed),
            disk_space: DiskSpace::default(),
            free_space: FreeSpace::default(),
            responses: Vec::new(),
            to_reauthenticate: Vec::new(),
            peer_responses: BTreeMap::new(),
        }
    }
}
