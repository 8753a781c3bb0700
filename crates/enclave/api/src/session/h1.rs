//! HTTP/1.1 sessions with many requests in flight.
//!
//! General HTTP servers process pipelined requests one after another, so each write would wait for the commit of the
//! previous one. This session reads ahead: it parses every complete request, plans it, and submits all writes of a
//! burst to the node in one message. Responses are sent in request order, in batches.
//!
//! Writes of one connection are submitted in order. Reads use the latest snapshot: to read its own write, a client
//! waits for the write's response or sends `synod-at-least`.

mod in_flight;
mod intake;
mod output;

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use synod_crypto::RequestIds;
use synod_transport::Permit;
use synod_types::limits;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::unconstrained;

use self::in_flight::InFlight;
use self::intake::{Fill, Intake, Reading};
use self::output::Sending;
use crate::admission::{BACKLOG_BYTES_SMALL, REQUESTS_SMALL};
use crate::connection::Connection;
use crate::connection::answers::ANSWERS_BYTES_MAX;
use crate::connection::writes::Order;
use crate::governance::watch::Watch;
use crate::http::head::too_slow;
use crate::http::slow::Slow;
use crate::identity::AuthenticatedClient;
use crate::purpose::Purpose;
use crate::service::Service;
use crate::session::events;

/// One HTTP/1.1 client connection.
pub struct Session<S> {
    io: S,
    /// What the requests share.
    connection: Arc<Connection>,
    ids: RequestIds,
    /// Received bytes that are not yet parsed.
    input: BytesMut,
    /// The state of the request at the front of `input`.
    reading: Reading,
    intake: Intake,
    /// Whether `input` may contain complete requests that had to wait.
    is_left: bool,
    /// Whether the client waits for `100 Continue` before it sends the body.
    continue_due: bool,
    /// Requests without a sent response.
    in_flight: InFlight,
    /// The large response that is being sent.
    sending: Sending,
    /// The actor's quota for memory: requests in flight and responses.
    backlog: Permit,
    /// The actor's quota for the number of requests in flight.
    requests: Permit,
    /// The current limit of requests in flight.
    requests_max: usize,
    /// Whether the actor's memory quota is used up; updated once per round.
    is_quota_used_up: bool,
    /// Encoded responses.
    output: BytesMut,
    flushed: bool,
    slow: Slow,
    /// The event stream that responds to the last request.
    watch: Option<Box<Watch>>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Session<S> {
    /// Creates a session with `client` over `io`.
    pub fn new(io: S, service: Arc<Service>, client: Arc<AuthenticatedClient>, purpose: Purpose) -> Self {
        let backlog = service.admission.backlogs(purpose).permit(client.actor());
        let requests = service.admission.requests(purpose).permit(client.actor());
        let connection = Connection::new(service, client, purpose, Order::Requests);
        Self {
            io,
            in_flight: InFlight::new(Arc::clone(&connection)),
            connection,
            ids: RequestIds::new(),
            input: BytesMut::new(),
            reading: Reading::START,
            intake: Intake::Open,
            is_left: false,
            continue_due: false,
            sending: Sending::default(),
            backlog,
            requests,
            requests_max: REQUESTS_SMALL,
            is_quota_used_up: false,
            output: BytesMut::new(),
            flushed: true,
            slow: Slow::default(),
            watch: None,
        }
    }

    /// Serves requests until the connection closes.
    ///
    /// # Errors
    /// If the connection breaks.
    pub async fn run(mut self) -> io::Result<()> {
        // Unconstrained: otherwise tokio would interrupt a burst of responses after the first hundred. `poll` has a
        // limit of its own.
        unconstrained(std::future::poll_fn(|cx| self.poll(cx))).await?;
        match self.watch.take() {
            Some(watch) => events::answer(self.io, *watch).await,
            None => Ok(()),
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        for _ in 0..ROUNDS_MAX {
            self.is_quota_used_up = self.backlog.is_used_up();
            self.requests_max = self.requests.amount_max().clamp(REQUESTS_SMALL, IN_FLIGHT_MAX);
            self.in_flight.poll(cx);
            let fill = self.fill(cx)?;
            self.take_requests();
            self.connection.writes.send();
            self.answer();
            self.write(cx)?;
            self.count_backlog();
            self.count_requests();
            self.in_flight.free();
            if self.is_over() && self.watch.is_some() {
                return Poll::Ready(Ok(()));
            }
            if self.is_over() {
                return Pin::new(&mut self.io).poll_shutdown(cx);
            }
            let may_take = !self.is_full() && (fill == Fill::Some || self.is_left);
            if !may_take && !self.is_answer_due() {
                ready!(self.slow.poll(cx));
                self.refuse(&too_slow());
            }
        }
        // Yield to other connections.
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    fn is_over(&self) -> bool {
        let is_sent = self.sending.rest.is_empty() && self.output.is_empty() && self.flushed;
        let is_answered = self.in_flight.is_empty() && is_sent;
        self.intake != Intake::Open && !self.is_left && is_answered
    }

    /// Whether a response is ready that did not fit into this round.
    fn is_answer_due(&self) -> bool {
        self.output.is_empty() && (!self.sending.rest.is_empty() || self.in_flight.is_answer_ready())
    }

    /// Whether the actor's quota is used up and this connection uses more than a small share of it.
    fn is_beyond_quota(&self) -> bool {
        self.is_quota_used_up && self.backlog_bytes() > BACKLOG_BYTES_SMALL
    }

    fn backlog_bytes(&self) -> usize {
        self.in_flight.bytes() + self.connection.answers.bytes() + self.output.len()
    }

    /// Updates the memory quota in large steps, so that busy connections seldom take its lock.
    fn count_backlog(&mut self) {
        let bytes = self.backlog_bytes();
        self.backlog.set(bytes - bytes % BACKLOG_BYTES_SMALL);
        self.connection.answers.counted();
    }

    /// Updates the quota for requests in flight, in steps as for memory.
    fn count_requests(&mut self) {
        self.requests.set(self.in_flight.len() - self.in_flight.len() % REQUESTS_SMALL);
    }

    /// Whether a limit is reached and no further request may be parsed.
    fn is_full(&self) -> bool {
        self.in_flight.len() >= self.requests_max
            || self.in_flight.body_bytes() >= IN_FLIGHT_BYTES_MAX
            || self.output.len() >= OUTPUT_BYTES_MAX
            || self.connection.answers.bytes() + self.output.len() >= ANSWERS_BYTES_MAX
            || self.is_beyond_quota()
    }
}

/// Requests in flight on one connection: four times what load generators use.
const IN_FLIGHT_MAX: usize = 4_096;

/// Bytes of request bodies in flight on one connection: two requests of the largest size.
const IN_FLIGHT_BYTES_MAX: usize = 2 * limits::REQUEST_BODY_BYTES_MAX;

/// Bytes of input read before requests are parsed: a burst of some hundred small ones.
const INPUT_BYTES_TYPICAL: usize = 64 << 10;

/// Bytes of encoded output, above which no more responses are encoded. This bounds the memory of slow readers.
const OUTPUT_BYTES_MAX: usize = 64 << 10;

/// Bursts processed before other connections get their turn.
const ROUNDS_MAX: usize = 4;

#[cfg(test)]
mod tests;

#[cfg(test)]
#[path = "h1_properties.rs"]
mod properties;
