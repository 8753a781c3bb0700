//! The requests in flight on one HTTP/1.1 connection. They run within the session's task, which polls those that can
//! continue. A task for each request would cost more than most requests.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use synod_transport::Lock;

use crate::connection::Connection;
use crate::governance::watch::Watch;
use crate::http::error::Failure;
use crate::http::response::Response;
use crate::request::{IncomingRequest, Later, Outcome, Responding, error, poll, respond};

/// Requests without a sent response.
pub struct InFlight {
    connection: Arc<Connection>,
    /// Oldest first.
    requests: VecDeque<Slot>,
    /// The number of the first request.
    first: u64,
    /// Bytes of request bodies.
    body_bytes: usize,
    woken: Arc<Woken>,
    /// The woken requests of one round.
    round: Vec<u64>,
}

struct Slot {
    state: State,
    keep_alive: bool,
    body_size: usize,
}

enum State {
    Running(Later, Waker),
    Done(Response),
}

/// The numbers of requests that can continue.
#[derive(Default)]
struct Woken(Lock<(Vec<u64>, Option<Waker>)>);

/// Wakes one request.
struct RequestWaker {
    number: u64,
    woken: Arc<Woken>,
}

impl InFlight {
    /// Creates an empty queue.
    pub fn new(connection: Arc<Connection>) -> Self {
        Self {
            connection,
            requests: VecDeque::new(),
            first: 0,
            body_bytes: 0,
            woken: Arc::default(),
            round: Vec::new(),
        }
    }

    /// The number of requests.
    pub fn len(&self) -> usize {
        self.requests.len()
    }

    /// How many have memory.
    #[cfg(test)]
    pub fn capacity(&self) -> usize {
        self.requests.capacity()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// The number of the first request.
    pub const fn first(&self) -> u64 {
        self.first
    }

    /// The number of the next request to begin.
    pub fn next_number(&self) -> u64 {
        self.first + self.requests.len() as u64
    }

    /// Bytes of request bodies.
    pub const fn body_bytes(&self) -> usize {
        self.body_bytes
    }

    /// Bytes in memory, without responses.
    pub fn bytes(&self) -> usize {
        self.requests.len() * SLOT_BYTES + self.body_bytes
    }

    /// Whether the next response can be sent.
    pub fn is_answer_ready(&self) -> bool {
        matches!(self.requests.front(), Some(Slot { state: State::Done(_), .. }))
    }

    /// Takes the next response, if it is ready, and whether the connection stays open after it.
    pub fn pop(&mut self) -> Option<(Response, bool)> {
        let slot = self.requests.pop_front_if(|slot| matches!(slot.state, State::Done(_)))?;
        let Slot { state: State::Done(response), keep_alive, body_size } = slot else { return None };
        self.first += 1;
        self.body_bytes -= body_size;
        Some((response, keep_alive))
    }

    /// Responds with an error.
    pub fn refuse(&mut self, failure: &Failure, keep_alive: bool) {
        let response = error(&self.connection.service, failure, None);
        self.push(State::Done(response), keep_alive, 0);
    }

    /// Begins a request. Returns the event stream if it responds with one.
    pub fn begin(&mut self, incoming: IncomingRequest<'_>, keep_alive: bool) -> Option<Box<Watch>> {
        let (number, body_size) = (incoming.number, incoming.body.len());
        let state = match respond(&self.connection, incoming) {
            Responding::Now(Outcome::Response(response)) => State::Done(response),
            Responding::Now(Outcome::Events(watch)) => return Some(watch),
            Responding::Later(mut request) => {
                let waker = Waker::from(Arc::new(RequestWaker { number, woken: Arc::clone(&self.woken) }));
                match poll(&mut request, &self.connection.service, &mut Context::from_waker(&waker)) {
                    Poll::Pending => State::Running(request, waker),
                    Poll::Ready(response) => State::Done(response),
                }
            }
        };
        self.push(state, keep_alive, body_size);
        None
    }

    fn push(&mut self, state: State, keep_alive: bool, body_size: usize) {
        self.body_bytes += body_size;
        if let State::Done(response) = &state {
            self.connection.answers.add(response.reply.body.len());
        }
        self.requests.push_back(Slot { state, keep_alive, body_size });
    }

    /// Continues all requests that can continue.
    pub fn poll(&mut self, cx: &mut Context<'_>) {
        let mut round = std::mem::take(&mut self.round);
        while self.woken.poll_take(cx, &mut round).is_ready() {
            for number in round.drain(..) {
                self.poll_request(number);
            }
        }
        self.round = round;
    }

    fn poll_request(&mut self, number: u64) {
        // A request may be woken more often than necessary.
        let Some(place) = number.checked_sub(self.first) else { return };
        let Some(slot) = self.requests.get_mut(place as usize) else { return };
        let State::Running(request, waker) = &mut slot.state else { return };
        let polled = poll(request, &self.connection.service, &mut Context::from_waker(waker));
        if let Poll::Ready(response) = polled {
            self.connection.answers.add(response.reply.body.len());
            slot.state = State::Done(response);
        }
    }

    /// Frees the memory of a burst once all its requests are answered: most connections are idle.
    pub fn free(&mut self) {
        if self.requests.is_empty() && self.requests.capacity() > SLOTS_KEPT {
            self.requests = VecDeque::new();
            self.round = Vec::new();
            self.woken.free();
        }
    }
}

impl Woken {
    /// Moves the numbers into `round`, which must be empty. If there are none, registers the session's waker.
    fn poll_take(&self, cx: &mut Context<'_>, round: &mut Vec<u64>) -> Poll<()> {
        let mut woken = self.0.lock();
        if woken.0.is_empty() {
            woken.1 = Some(cx.waker().clone());
            return Poll::Pending;
        }
        std::mem::swap(&mut woken.0, round);
        Poll::Ready(())
    }

    fn free(&self) {
        self.0.lock().0.shrink_to_fit();
    }
}

impl Wake for RequestWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut woken = self.woken.0.lock();
        woken.0.push(self.number);
        if let Some(session) = woken.1.take() {
            session.wake();
        }
    }
}

/// Memory of a request in flight, without its body: its state here, and in a thread pool or in the node.
pub const SLOT_BYTES: usize = 1 << 10;

/// Slots that an idle connection keeps allocated.
pub const SLOTS_KEPT: usize = 16;
