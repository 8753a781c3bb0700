//! HTTP/2 sessions (RFC 9113).
//!
//! Each stream is a task. This is simple, but slower than HTTP/1.1 sessions; clients that need the highest throughput
//! use pipelining over HTTP/1.1.
//!
//! A client can cancel a request by resetting its stream. The stream's task then ends. If the node is already
//! processing the request, its permits are kept until the node has answered, so that a connection never has more
//! requests at the node than streams.

use std::io;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use h2::server::{Builder, SendResponse};
use h2::{RecvStream, SendStream};
use http::{Request, StatusCode};
use synod_crypto::RequestIds;
use synod_node::Refusal;
use synod_transport::Permit;
use synod_types::limits;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::admission::{BACKLOG_BYTES_SMALL, REQUESTS_SMALL};
use crate::connection::Connection;
use crate::connection::writes::Order;
use crate::http::error::Failure;
use crate::http::head::{HEAD_BYTES_MAX, REQUEST_TIME_MAX, ReadOptions, body_too_large, method, too_slow};
use crate::http::response::{Response, mime};
use crate::identity::AuthenticatedClient;
use crate::purpose::Purpose;
use crate::request::{self, IncomingRequest, Outcome, Responding, permit};
use crate::service::Service;
use crate::session::events;

/// Serves `client` over `io` until the connection closes.
///
/// # Errors
/// If the connection breaks, or the client breaks the protocol.
pub async fn serve<S>(
    io: S,
    service: Arc<Service>,
    client: Arc<AuthenticatedClient>,
    purpose: Purpose,
) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut builder = Builder::new();
    builder
        .max_concurrent_streams(STREAMS_MAX)
        .initial_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_header_list_size(HEAD_BYTES_MAX as u32)
        .max_send_buffer_size(SEND_BUFFER_BYTES);
    let mut io = builder.handshake::<_, Bytes>(io).await.map_err(io::Error::other)?;
    let mut ids = RequestIds::new();
    let connection = Connection::new(service, client, purpose, Order::None);
    let limits = Arc::new(Limits {
        bodies: Arc::new(Semaphore::new(BODIES_BYTES_MAX)),
        streams: Arc::new(Semaphore::new(STREAMS_MAX as usize)),
    });
    // Dropping the set aborts all tasks when the connection closes.
    let mut streams = JoinSet::new();
    loop {
        tokio::select! {
            accepted = io.accept() => {
                let Some(accepted) = accepted else { return Ok(()) };
                let (request, mut respond) = accepted.map_err(io::Error::other)?;
                let Connection { service, client, .. } = &*connection;
                let mut memory = service.admission.backlogs(purpose).permit(client.actor());
                let mut requests = service.admission.requests(purpose).permit(client.actor());
                let in_flight = streams.len().max(STREAMS_MAX as usize - limits.streams.available_permits());
                if in_flight >= REQUESTS_SMALL && (memory.is_used_up() || !requests.grow_to(1)) {
                    // REFUSED_STREAM tells the client that the request was not processed and may be retried (RFC
                    // 9113, section 8.7).
                    respond.send_reset(h2::Reason::REFUSED_STREAM);
                    continue;
                }
                memory.set(STREAM_BYTES);
                requests.set(1);
                let (connection, limits) = (Arc::clone(&connection), Arc::clone(&limits));
                let (own_id, quota) = (ids.next_id(), Arc::new([memory, requests]));
                streams.spawn(Stream { connection, limits, own_id, quota }.serve(request, respond));
            }
            // If a task panics, its stream is reset, which notifies the client.
            Some(_) = streams.join_next() => {}
        }
    }
}

/// Limits of one connection, in addition to those of all connections.
struct Limits {
    /// Limits the bytes of request bodies.
    bodies: Arc<Semaphore>,
    /// Limits the requests in progress, including cancelled ones.
    streams: Arc<Semaphore>,
}

struct Stream {
    connection: Arc<Connection>,
    limits: Arc<Limits>,
    own_id: synod_types::RequestId,
    /// The stream's share of the actor's quotas for memory and requests.
    quota: Arc<[Permit; 2]>,
}

/// A request body with its quota permits.
struct Body {
    bytes: BytesMut,
    /// The actor's quota for large bodies.
    permit: Option<Permit>,
    /// The actor's quota for memory.
    backlog: Permit,
    /// The connection's limit for bodies.
    room: Option<OwnedSemaphorePermit>,
}

impl Stream {
    async fn serve(self, request: Request<RecvStream>, mut respond: SendResponse<Bytes>) {
        let outcome = tokio::select! {
            biased;
            outcome = self.process(request) => outcome,
            _ = std::future::poll_fn(|cx| respond.poll_reset(cx)) => return,
        };
        // If the client has disconnected or cancelled, the response is dropped.
        match outcome {
            None => {}
            Some(Outcome::Response(response)) => {
                let _held = self.connection.answers.hold(response.reply.body.len());
                let _ = send(response, &mut respond).await;
            }
            Some(Outcome::Events(watch)) => {
                let _ = events::answer_h2(*watch, &mut respond).await;
            }
        }
    }

    /// Receives a request and responds to it; `None` if the client cancelled.
    async fn process(&self, request: Request<RecvStream>) -> Option<Outcome> {
        let service = &self.connection.service;
        let place = permit(&self.limits.streams).await;
        let received = timeout(REQUEST_TIME_MAX, self.receive(request)).await.unwrap_or_else(|_| Err(too_slow()));
        let (Head { method, target, options }, body) = match received {
            Ok(received) => received?,
            Err(failure) => return Some(Outcome::Response(request::error(service, &failure, None))),
        };
        let incoming = IncomingRequest {
            // Streams have no order.
            number: 0,
            method,
            target: &target,
            options,
            own_id: self.own_id,
            body: &body.bytes,
            permit: body.permit.map(Arc::new),
            kept: Some(Arc::new((Arc::clone(&self.quota), place, body.backlog, body.room))),
        };
        match request::respond(&self.connection, incoming) {
            Responding::Now(outcome) => Some(outcome),
            Responding::Later(mut request) => {
                drop(body.bytes);
                let response = std::future::poll_fn(|cx| request::poll(&mut request, service, cx)).await;
                Some(Outcome::Response(response))
            }
        }
    }

    /// Receives head and body; `None` if the client cancelled.
    async fn receive(&self, request: Request<RecvStream>) -> Result<Option<(Head, Body)>, Failure> {
        let (parts, mut stream) = request.into_parts();
        let mut options = ReadOptions::default();
        for (name, value) in &parts.headers {
            options.read(name.as_str().as_bytes(), value.as_bytes())?;
        }
        let target = parts.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned();
        let head = Head { method: method(parts.method.as_str())?, target, options };
        let Connection { service, client, purpose, .. } = &*self.connection;
        let backlog = service.admission.backlogs(*purpose).permit(client.actor());
        let mut body = Body { bytes: BytesMut::new(), permit: None, backlog, room: None };
        while let Some(data) = stream.data().await {
            let Ok(data) = data else { return Ok(None) };
            self.extend(&mut body, &data)?;
            if stream.flow_control().release_capacity(data.len()).is_err() {
                return Ok(None);
            }
        }
        Ok(Some((head, body)))
    }

    /// Appends received data to `body`, within the limits.
    fn extend(&self, body: &mut Body, data: &[u8]) -> Result<(), Failure> {
        let size = body.bytes.len() + data.len();
        if size > limits::REQUEST_BODY_BYTES_MAX {
            return Err(body_too_large());
        }
        let (Connection { service, client, purpose, .. }, bodies) = (&*self.connection, &self.limits.bodies);
        service.admission.charge_body(*purpose, client.actor(), &mut body.permit, size)?;
        let permits = u32::try_from(data.len()).unwrap_or(u32::MAX);
        let more = Arc::clone(bodies).try_acquire_many_owned(permits);
        let more = more.map_err(|_| Failure::from(Refusal::TooManyPending))?;
        let is_small = bodies.available_permits() >= BODIES_BYTES_MAX - BACKLOG_BYTES_SMALL;
        if !is_small && body.backlog.is_used_up() {
            return Err(Refusal::TooManyPending.into());
        }
        body.backlog.set(size);
        match &mut body.room {
            Some(room) => room.merge(more),
            none => *none = Some(more),
        }
        body.bytes.extend_from_slice(data);
        Ok(())
    }
}

struct Head {
    method: synod_worker::Method,
    target: String,
    options: ReadOptions,
}

/// Queues a small response on the connection, which holds it until the client reads it.
///
/// # Errors
/// If the stream or the connection has ended.
pub fn answer_at_once(response: Response, respond: &mut SendResponse<Bytes>) -> Result<(), h2::Error> {
    let body = response.reply.body.clone();
    let mut stream = respond.send_response(head(&response), body.is_empty())?;
    if body.is_empty() { Ok(()) } else { stream.send_data(body, true) }
}

/// Sends a response as fast as the client reads it.
async fn send(response: Response, respond: &mut SendResponse<Bytes>) -> Result<(), h2::Error> {
    let mut stream = respond.send_response(head(&response), response.reply.body.is_empty())?;
    send_data(&mut stream, response.reply.body, true).await
}

/// Sends `data` as the stream gets capacity. If `is_last`, its last part ends the stream.
///
/// # Errors
/// If the stream or the connection ends.
pub async fn send_data(stream: &mut SendStream<Bytes>, mut data: Bytes, is_last: bool) -> Result<(), h2::Error> {
    while !data.is_empty() {
        stream.reserve_capacity(data.len());
        let capacity = std::future::poll_fn(|cx| stream.poll_capacity(cx)).await.ok_or(h2::Reason::CANCEL)??;
        let part = data.split_to(capacity.min(data.len()));
        stream.send_data(part, is_last && data.is_empty())?;
    }
    Ok(())
}

fn head(response: &Response) -> http::Response<()> {
    let reply = &response.reply;
    let mut head = http::Response::new(());
    *head.status_mut() = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let headers = head.headers_mut();
    headers.insert(http::header::CONTENT_LENGTH, reply.body.len().into());
    if !reply.body.is_empty() {
        headers.insert(http::header::CONTENT_TYPE, http::HeaderValue::from_static(mime(reply.content_type)));
    }
    if let Some(txid) = response.txid.and_then(|txid| http::HeaderValue::from_str(&txid.to_string()).ok()) {
        headers.insert("synod-txid", txid);
    }
    head
}

/// Requests in flight on one connection: as many as load generators use.
const STREAMS_MAX: u32 = 1_024;

/// Memory of a request in flight, without body and response: its task, and the protocol's state of the stream.
const STREAM_BYTES: usize = 4 << 10;

/// The flow-control window of one stream: small requests never wait for a window update.
const STREAM_WINDOW_BYTES: u32 = 64 << 10;

/// The flow-control window of a connection.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 20;

/// Bytes of request bodies in flight on one connection, until their responses: four requests of the largest size.
const BODIES_BYTES_MAX: usize = 4 * limits::REQUEST_BODY_BYTES_MAX;

/// Bytes of one response that the connection buffers in addition to what is counted: some frames.
const SEND_BUFFER_BYTES: usize = 32 << 10;

#[cfg(test)]
#[path = "h2_tests.rs"]
mod tests;
