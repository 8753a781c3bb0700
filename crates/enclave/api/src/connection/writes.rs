//! The writes of one connection on their way to the node.
//!
//! HTTP/1.1 clients may send requests without waiting for responses. Their writes are submitted in request order, and
//! all writes of a burst in one message. HTTP/2 streams have no order, so their writes are submitted at once.

use std::collections::BTreeMap;

use synod_node::{ClientRequest, Event};
use synod_transport::{Lock, ManagerPort};

/// The writes of one connection that are not yet submitted.
pub struct Writes {
    manager: ManagerPort,
    order: Order,
    queue: Lock<Queue>,
}

/// The order in which the writes of a connection are submitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// In the order of their requests, when the session calls [`Writes::send`].
    Requests,
    /// Each as soon as it is planned.
    None,
}

#[derive(Default)]
struct Queue {
    /// Writes that are being planned or reauthenticated, and writes behind them, by the number of their request.
    waiting: BTreeMap<u64, Write>,
    /// Writes to submit in the next message.
    batch: Vec<ClientRequest>,
}

enum Write {
    /// Planned; it waits for an earlier write.
    Ready(ClientRequest),
    /// Its plan will be ready within milliseconds.
    Soon,
    /// Its plan or reauthentication may take long.
    Late,
}

/// Keeps later writes waiting until it is dropped.
pub struct Place<'a> {
    writes: &'a Writes,
    number: u64,
}

impl Writes {
    /// Creates an empty queue.
    pub fn new(manager: ManagerPort, order: Order) -> Self {
        Self { manager, order, queue: Lock::default() }
    }

    /// Keeps the writes after request `number` waiting. `is_soon` means that the request will be ready within
    /// milliseconds.
    pub fn reserve(&self, number: u64, is_soon: bool) -> Option<Place<'_>> {
        if self.order == Order::None {
            return None;
        }
        self.queue.lock().waiting.insert(number, if is_soon { Write::Soon } else { Write::Late });
        Some(Place { writes: self, number })
    }

    /// Submits the write of request `number` when its turn comes.
    pub fn submit(&self, number: u64, request: ClientRequest) {
        if self.order == Order::None {
            return self.manager.event(Event::Requests(vec![request]));
        }
        let mut queue = self.queue.lock();
        if queue.waiting.is_empty() {
            queue.batch.push(request);
        } else {
            queue.waiting.insert(number, Write::Ready(request));
        }
    }

    /// Sends all writes whose turn it is, in one message. Writes of a burst wait for each other: an idle leader puts
    /// the first writes into a block at once, and many small blocks cost more than a few large ones.
    pub fn send(&self) {
        let mut queue = self.queue.lock();
        let Queue { waiting, batch } = &mut *queue;
        while let Some((number, write)) = waiting.pop_first() {
            let Write::Ready(request) = write else {
                waiting.insert(number, write);
                break;
            };
            batch.push(request);
        }
        let more_come_soon = matches!(waiting.first_key_value(), Some((_, Write::Soon)));
        if batch.len() >= BURST_WRITES || !batch.is_empty() && !more_come_soon {
            self.manager.event(Event::Requests(std::mem::take(batch)));
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.writes.queue.lock().waiting.remove(&self.number);
    }
}

/// This many writes are submitted without waiting for the plans of others in the burst, which takes some
/// milliseconds.
pub const BURST_WRITES: usize = 128;
