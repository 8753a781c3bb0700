//! Client requests, from admission to response.

pub mod deletions;
pub mod digest;
pub mod disk_space;
pub mod fair_queue;
pub mod inbox;
mod index;
pub mod pauses;
pub mod priority;
pub mod quota;
pub mod signatures;
pub mod table;

use std::collections::BTreeMap;

use synod_types::NodeId;
use synod_types::boundary::FreeSpace;

use crate::peer::batch::Item;
use crate::requests::disk_space::DiskSpace;
use crate::requests::inbox::{Inbox, Origin, Waiting};
use crate::requests::table::RequestTable;
use crate::types::{Answer, ClientRequest, Refusal, Response};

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
    responses: Responses,
}

/// The responses of an event, which are sent together at its end.
#[derive(Default)]
pub struct Responses {
    /// Responses to clients of this node.
    pub to_clients: Vec<Response>,
    /// Requests whose clients have to be authenticated again.
    pub to_reauthenticate: Vec<ClientRequest>,
    /// Responses to forwarded requests.
    pub to_peers: BTreeMap<NodeId, Vec<Response>>,
}

impl Requests {
    /// Starts without requests. `seed` is that of [`RequestTable::new`].
    pub fn new(seed: &[u8; 32]) -> Self {
        Self {
            inbox: Inbox::default(),
            table: RequestTable::new(seed),
            disk_space: DiskSpace::default(),
            free_space: FreeSpace::default(),
            responses: Responses::default(),
        }
    }

    /// Responds to an admitted request and releases its quota. A refusal means that the request was not executed. If
    /// that is in doubt, the client gets another refusal.
    pub fn respond(&mut self, waiting: Waiting, result: Result<Answer, Refusal>) {
        self.inbox.answered(&waiting);
        let result = if waiting.in_doubt { result.map_err(Refusal::in_doubt) } else { result };
        match (waiting.origin, result) {
            // The session needs the request to send it again.
            (Origin::Client(_), Err(Refusal::Reauthenticate)) => self.responses.to_reauthenticate.push(waiting.request),
            (origin, result) => self.answer(origin, result),
        }
    }

    /// Responds to a request that holds no quota.
    pub fn answer(&mut self, origin: Origin, result: Result<Answer, Refusal>) {
        match origin {
            Origin::Client(token) => self.responses.to_clients.push(Response { token, result }),
            Origin::Peer(node, token, _) => {
                let mut response = Response { token, result };
                if !response.fits_a_message() {
                    // The replies of a write are in its block, which is smaller. So this request has written nothing.
                    response.result = Err(Refusal::TooLarge);
                }
                self.responses.to_peers.entry(node).or_default().push(response);
            }
        }
    }

    /// Removes the response to the client request with this token.
    pub fn take_response(&mut self, token: u64) -> Option<Response> {
        self.responses.to_clients.extract_if(.., |response| response.token == token).next()
    }

    /// Removes all responses.
    pub fn take_responses(&mut self) -> Responses {
        std::mem::take(&mut self.responses)
    }
}
