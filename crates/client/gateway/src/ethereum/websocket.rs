//! JSON-RPC over WebSocket (RFC 6455), at the same URLs as over HTTP, and with [subscriptions](crate::ethereum::subscriptions).
//!
//! Requests run concurrently. The user's access token is checked again for each request and each notification, so a connection
//! gives no more access than its token.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{SinkExt as _, Stream, StreamExt as _, stream};
use hyper::StatusCode;
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use serde_json::value::RawValue;
use synod_evm::jsonrpc::Request;
use synod_types::limits::REQUEST_BODY_BYTES_MAX;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::examine;
use super::refusals::refused_answer;
use crate::access_log::{Asked, Origin, Visit};
use crate::answer::{Answer, BODY_TIME_MAX, text};
use crate::ethereum::batch::member;
use crate::ethereum::endpoint::endpoint;
use crate::ethereum::filters::{Upstream, parameter};
use crate::ethereum::subscriptions::{Ended, Subscription};
use crate::ethereum::{ETHEREUM_PATHS, json_rpc};
use crate::idle::IdleConnections;
use crate::listener::{Overloaded, Place};
use crate::quota::{CONNECTIONS_MAX, Permit, Quota};
use crate::request::authenticate;
use crate::users::Refused;
use crate::{GatewayState, lock};

/// How long a handshake waits for an idle WebSocket to end, if the gateway has as many as it may.
const WEBSOCKET_WAIT_MAX: Duration = Duration::from_secs(2);

/// The pause between two searches for an idle WebSocket.
const EVICTION_PAUSE: Duration = Duration::from_millis(10);

/// The most requests in flight on one WebSocket. Further ones wait in the socket.
const WEBSOCKET_REQUESTS_MAX: usize = 32;

/// The most requests in flight on all WebSockets together, besides the first one on each.
pub(crate) const CONCURRENT_REQUESTS_MAX: usize = CONNECTIONS_MAX;

/// The most subscriptions to logs that query the nodes or write their results at once. Each result may take megabytes.
pub(crate) const LOG_RESULTS_MAX: usize = 64;

/// The pause before a WebSocket asks a full quota again.
const QUOTA_PAUSE: Duration = Duration::from_millis(5);

/// The time between pings. A connection ends if nothing arrives for twice as long.
const PING_EVERY: Duration = Duration::from_secs(30);

/// The pause after a control frame. Pongs wait in memory, so a client must not get them faster.
const CONTROL_PAUSE: Duration = Duration::from_millis(10);

const SUBSCRIBE: &str = "eth_subscribe";
const UNSUBSCRIBE: &str = "eth_unsubscribe";
const SUBSCRIBE_IN_GROUP: &str = "priv_subscribe";
const UNSUBSCRIBE_IN_GROUP: &str = "priv_unsubscribe";

/// The open WebSockets. One without requests and subscriptions is idle, and a new one may take its place.
pub(crate) struct WebSockets {
    quota: Quota,
    idle: IdleConnections,
}

impl WebSockets {
    pub(crate) fn new(max: usize) -> Self {
        Self { quota: Quota::new(max), idle: IdleConnections::new(max) }
    }

    /// The permit for a new one. `None` if the user has its share, or none is idle.
    async fn make_room(&self, user: Option<&str>) -> Option<Permit> {
        let search = async {
            while !self.quota.is_exhausted_by(user) {
                if let Some(permit) = self.quota.take(user, 1) {
                    return Some(permit);
                }
                self.idle.close_one();
                tokio::time::sleep(EVICTION_PAUSE).await;
            }
            None
        };
        timeout(WEBSOCKET_WAIT_MAX, search).await.ok()?
    }
}

/// A WebSocket whose handshake is not complete.
pub(crate) struct Upgrade {
    upgrading: OnUpgrade,
    caller: Caller,
    _permit: Permit,
}

/// What the handshake has said about the client.
struct Caller {
    origin: Origin,
    headers: HeaderMap,
    path: String,
    endpoint: String,
    /// The subject of its login.
    user: Option<String>,
}

/// The response to a handshake, and the WebSocket if it is accepted.
pub(crate) async fn accept(
    state: &GatewayState,
    upgrading: OnUpgrade,
    headers: &HeaderMap,
    path: &str,
    place: &Place,
    visit: &Visit<'_>,
) -> Result<(Answer, Option<Upgrade>), Refused> {
    let (user, _, rest) = authenticate(state, headers, path, visit)?;
    let Some(endpoint) = endpoint(rest, headers) else {
        return Ok((text(StatusCode::NOT_FOUND, ETHEREUM_PATHS), None));
    };
    let key = headers.get(header::SEC_WEBSOCKET_KEY);
    let key = key.filter(|_| headers.get(header::SEC_WEBSOCKET_VERSION).is_some_and(|version| version == "13"));
    let Some(key) = key else {
        return Ok((text(StatusCode::BAD_REQUEST, "use version 13 of WebSocket\n"), None));
    };
    let user = user.map(|user| user.subject);
    place.set_idle(user.clone());
    let Some(_permit) = state.websockets.make_room(user.as_deref()).await else {
        return Ok((text(StatusCode::TOO_MANY_REQUESTS, "too many open WebSockets\n"), None));
    };
    place.set_active().await.map_err(|Overloaded| Refused::Overloaded)?;
    visit.decide(Asked::method("websocket_open"), Ok(())).await?;
    let mut answer = text(StatusCode::SWITCHING_PROTOCOLS, "");
    *answer.headers_mut() = HeaderMap::from_iter([
        (header::CONNECTION, HeaderValue::from_static("upgrade")),
        (header::UPGRADE, HeaderValue::from_static("websocket")),
        (header::SEC_WEBSOCKET_ACCEPT, derive_accept_key(key.as_bytes()).try_into().expect("base64 is a valid value")),
    ]);
    let caller = Caller { origin: visit.origin, headers: headers.clone(), path: path.into(), endpoint, user };
    Ok((answer, Some(Upgrade { upgrading, caller, _permit })))
}

impl Upgrade {
    /// Serves the connection until it ends.
    pub(crate) async fn serve(self, state: Arc<GatewayState>) -> Option<()> {
        let size_max = Some(REQUEST_BODY_BYTES_MAX);
        let config =
            WebSocketConfig::default().read_buffer_size(4 << 10).max_message_size(size_max).max_frame_size(size_max);
        let stream = TokioIo::new(self.upgrading.await.ok()?);
        let (mut sink, source) = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).await.split();
        let (out, mut outgoing) = mpsc::channel(1);
        let connection = Arc::new(Connection {
            state,
            caller: self.caller,
            out,
            subscriptions: Mutex::default(),
            turn: Default::default(),
        });
        let write = async {
            let mut pings = tokio::time::interval_at(tokio::time::Instant::now() + PING_EVERY, PING_EVERY);
            loop {
                let Outgoing { messages, _permit } = tokio::select! {
                    next = outgoing.recv() => next?,
                    _ = pings.tick() => match connection.has_user() {
                        true => Message::Ping(Bytes::new()).into(),
                        false => close(&Ended::Refused).into(),
                    },
                };
                let is_last = messages.last().is_some_and(Message::is_close);
                let mut messages = stream::iter(messages).map(Ok);
                timeout(BODY_TIME_MAX, sink.send_all(&mut messages)).await.ok()?.ok().filter(|()| !is_last)?;
            }
        };
        tokio::select! {
            ended = write => ended,
            ended = Arc::clone(&connection).read(source) => ended,
        }
    }
}

struct Connection {
    state: Arc<GatewayState>,
    caller: Caller,
    out: mpsc::Sender<Outgoing>,
    /// By ID. A subscription ends when its entry is dropped.
    subscriptions: Mutex<HashMap<String, oneshot::Sender<()>>>,
    /// One subscription at a time queries the nodes and holds results, which may take megabytes.
    turn: tokio::sync::Mutex<()>,
}

/// Messages that are written at once, with one deadline.
struct Outgoing {
    messages: Vec<Message>,
    /// Stands for their memory.
    _permit: Option<Permit>,
}

impl From<Message> for Outgoing {
    fn from(message: Message) -> Self {
        Self { messages: vec![message], _permit: None }
    }
}

/// A subscription whose ID the client is about to get.
struct Started {
    name: String,
    subscription: Subscription,
    cancelled: oneshot::Receiver<()>,
}

impl Connection {
    /// Dropping this future ends all requests and subscriptions.
    async fn read(self: Arc<Self>, mut source: impl Stream<Item = Result<Message, Error>> + Unpin) -> Option<()> {
        let (mut requests, mut subscriptions) = (JoinSet::new(), JoinSet::new());
        let eviction = Arc::new(Notify::new());
        let mut idle = None;
        loop {
            if !requests.is_empty() || !subscriptions.is_empty() {
                idle = None;
            } else if idle.is_none() {
                idle = Some(self.state.websockets.idle.enter(self.caller.user.clone(), &eviction));
            }
            let may_overlap = (1..WEBSOCKET_REQUESTS_MAX).contains(&requests.len());
            let permit = may_overlap.then(|| self.take(&self.state.concurrent_requests)).flatten();
            tokio::select! {
                // An evicted connection must not begin a request that it cannot finish.
                biased;
                () = eviction.notified() => return self.give_way().await,
                Some(responded) = requests.join_next() => {
                    if let Some(started) = responded.ok()? {
                        subscriptions.spawn(Arc::clone(&self).notify(started));
                    }
                }
                Some(_) = subscriptions.join_next() => {}
                message = timeout(2 * PING_EVERY, source.next()), if requests.is_empty() || permit.is_some() => {
                    let message = message.ok()??.ok()?;
                    if message.is_text() || message.is_binary() {
                        requests.spawn(Arc::clone(&self).respond(message.into_data(), permit));
                    } else {
                        tokio::time::sleep(CONTROL_PAUSE).await;
                    }
                }
                () = tokio::time::sleep(QUOTA_PAUSE), if may_overlap && permit.is_none() => {}
            }
        }
    }

    /// Ends an evicted connection. The writer ends first, unless the client does not read.
    async fn give_way(&self) -> Option<()> {
        let frame = CloseFrame {
            code: CloseCode::Again,
            reason: "the connection was idle, and another needs its place".into(),
        };
        self.out.try_send(Message::Close(Some(frame)).into()).ok()?;
        tokio::time::sleep(EVICTION_PAUSE).await;
        None
    }

    /// Responds to one message. A new subscription must not notify before this response.
    async fn respond(self: Arc<Self>, body: Bytes, permit: Option<Permit>) -> Option<Started> {
        let visit = Visit::new(self.state.access_log.as_deref(), self.caller.origin);
        // Also if the token has expired since the handshake.
        self.caller.user.iter().for_each(|subject| visit.set_user(subject));
        let (answer, started, user_permit) = match self.answer(body.clone(), &visit).await {
            Ok(answered) => answered,
            Err(refused) => (refused_answer(&body, &visit.refuse(Asked::default(), refused).await), None, None),
        };
        drop(body);
        let messages = if answer.is_empty() { Vec::new() } else { vec![Message::Text(answer.try_into().ok()?)] };
        let delivered = self.deliver(messages, user_permit).await;
        drop(permit);
        self.close_after_error(delivered).await;
        started
    }

    /// Queues messages with a deadline, so that a client cannot hold them in memory by reading slowly.
    async fn deliver(&self, messages: Vec<Message>, _permit: Option<Permit>) -> Result<(), Ended> {
        if messages.is_empty() {
            return Ok(());
        }
        self.out.send_timeout(Outgoing { messages, _permit }, BODY_TIME_MAX).await.map_err(|_| Ended::TooSlow)
    }

    async fn close_after_error(&self, result: Result<(), Ended>) {
        if let Err(ended) = result {
            // The connection may have ended already.
            let _ = self.out.send(close(&ended).into()).await;
        }
    }

    async fn answer(
        &self,
        body: Bytes,
        visit: &Visit<'_>,
    ) -> Result<(Bytes, Option<Started>, Option<Permit>), Refused> {
        let (state, Caller { headers, path, endpoint, .. }) = (&self.state, &self.caller);
        let (user, permit, _) = authenticate(state, headers, path, visit)?;
        let (answer, started) = match serde_json::from_slice(&body).map(Request::parse) {
            Ok(Ok(Request { id: Some(id), method, params })) if method == SUBSCRIBE || method == SUBSCRIBE_IN_GROUP => {
                let (asked, decision) = examine(user.as_ref(), endpoint, &body, visit.is_logged());
                visit.decide(asked, decision).await?;
                match state.subscriptions.subscribe(self.upstream(), &method, params.map_or("[]", RawValue::get)).await
                {
                    Ok(subscription) => {
                        let started = self.register(subscription);
                        (member(id.get(), Ok(format!("\"{}\"", started.name))).into(), Some(started))
                    }
                    Err(error) => (member(id.get(), Err(error)).into(), None),
                }
            }
            Ok(Ok(Request { id: Some(id), method, params }))
                if method == UNSUBSCRIBE || method == UNSUBSCRIBE_IN_GROUP =>
            {
                visit.decide(Asked::json_rpc(endpoint, &body), Ok(())).await?;
                let name = parameter::<String>(params.map_or("[]", RawValue::get), usize::from(method != UNSUBSCRIBE));
                let existed = name.map(|name| lock(&self.subscriptions).remove(&name).is_some().to_string());
                (member(id.get(), existed).into(), None)
            }
            _ => (json_rpc(user.as_ref(), endpoint, body.clone(), state, visit).await?.into_body(), None),
        };
        Ok((answer, started, permit))
    }

    fn register(&self, subscription: Subscription) -> Started {
        let name = alloy_primitives::hex::encode_prefixed(synod_crypto::random_bytes::<16>());
        let (cancel, cancelled) = oneshot::channel();
        lock(&self.subscriptions).insert(name.clone(), cancel);
        Started { name, subscription, cancelled }
    }

    /// Sends notifications. If one would be missing, it closes the connection: JSON-RPC has no other way to say so.
    async fn notify(self: Arc<Self>, Started { name, mut subscription, cancelled }: Started) {
        let run = async {
            loop {
                subscription.wait().await?;
                let _turn = self.turn.lock().await;
                let permit = if subscription.has_own_queries() {
                    Some(self.wait_for(&self.state.log_results).await)
                } else {
                    None
                };
                let results = subscription.results(self.upstream()).await?;
                self.check_access()?;
                let messages = results.into_iter().map(|result| subscription.notification(&name, &result).into());
                self.deliver(messages.collect(), permit).await?;
            }
        };
        let ended: Result<(), Ended> = tokio::select! {
            biased;
            _ = cancelled => Ok(()),
            ended = run => ended,
        };
        self.close_after_error(ended).await;
    }

    fn take(&self, quota: &Quota) -> Option<Permit> {
        quota.take(self.caller.user.as_deref(), 1)
    }

    async fn wait_for(&self, quota: &Quota) -> Permit {
        loop {
            match self.take(quota) {
                Some(permit) => return permit,
                None => tokio::time::sleep(QUOTA_PAUSE).await,
            }
        }
    }

    /// Whether the token is still valid.
    fn has_user(&self) -> bool {
        self.state.users.as_ref().is_none_or(|users| users.user(&self.caller.headers, &self.caller.path).is_ok())
    }

    fn check_access(&self) -> Result<(), Ended> {
        let (Some(users), Caller { headers, path, endpoint, .. }) = (&self.state.users, &self.caller) else {
            return Ok(());
        };
        let request = format!(r#"{{"method":"{SUBSCRIBE}"}}"#);
        users
            .user(headers, path)
            .and_then(|(user, _)| user.check(endpoint, request.as_bytes()))
            .map_err(|_| Ended::Refused)
    }

    fn upstream(&self) -> Upstream<'_> {
        Upstream { turns: &self.state.turns, user: self.caller.user.as_deref(), endpoint: &self.caller.endpoint }
    }
}

fn close(ended: &Ended) -> Message {
    Message::Close(Some(CloseFrame { code: CloseCode::Policy, reason: ended.to_string().into() }))
}

#[cfg(test)]
#[path = "websocket_tests.rs"]
mod tests;
