//! The HTTP server: keep-alive, CORS, limits.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Either, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use synod_types::limits::REQUEST_BODY_BYTES_MAX;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

use crate::answer::{Answer, BODY_TIME_MAX, json, text};
use crate::api::{self, ApiError};
use crate::console::GuardedConsole;
use crate::ethereum::forward::{SERVER_ERROR, error_answer};
use crate::ethereum::refusals::{refusal, too_large};
use crate::ethereum::websocket::{self, Upgrade};
use crate::idle::IdleConnections;
use crate::probes::Probe;
use crate::quota::{ACCEPT_PAUSE, CONNECTIONS_MAX, Permit};
use crate::request::{self, authenticate, base_url};
use crate::users::Refused;
use crate::{GatewayState, Protocol, front, lock};

/// Accepts connections until the task is dropped.
pub(crate) async fn serve(listener: TcpListener, protocol: Protocol, state: Arc<GatewayState>) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let idle = Arc::<IdleConnections>::default();
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let permit = make_room(&permits, &idle).await;
                let (state, idle) = (Arc::clone(&state), Arc::clone(&idle));
                tokio::spawn(async move {
                    converse(stream, protocol, &state, &idle).await;
                    drop(permit);
                });
            }
            // Probably out of file descriptors: wait until some connections end.
            Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
        }
    }
}

/// The permit for a new connection. If all are busy, one of them is closed as soon as it is idle.
async fn make_room(permits: &Arc<Semaphore>, idle: &IdleConnections) -> OwnedSemaphorePermit {
    loop {
        if permits.available_permits() == 0 {
            idle.close_one();
        }
        if let Ok(permit) = tokio::time::timeout(ACCEPT_PAUSE, Arc::clone(permits).acquire_owned()).await {
            return permit.expect("the semaphore is never closed");
        }
    }
}

async fn converse(stream: TcpStream, protocol: Protocol, state: &Arc<GatewayState>, idle: &IdleConnections) {
    // Responses are written as a whole, so delaying packets has no benefit.
    let _ = stream.set_nodelay(true);
    let close = Arc::new(Notify::new());
    let (waiting, upgrade) = (Mutex::new(Some(idle.enter(None, &close))), Mutex::new(None));
    let service = service_fn(|request| async {
        let probe = Probe::of(&request, &state.access);
        if let Some(probe) = probe {
            // The connection stays idle meanwhile: anyone can send probes.
            return Ok(state.probes.answer(probe).await.map(whole));
        }
        *lock(&waiting) = None;
        if let Some(console) = state.console.as_ref().filter(|_| protocol == Protocol::Ethereum)
            && GuardedConsole::serves(&request)
        {
            let response = console.respond(&state.access, request).await;
            // Also during a stream of events: a tool may take its place, and the page connects again.
            *lock(&waiting) = Some(idle.enter(None, &close));
            return Ok(response.map_or_else(|answer| answer.map(whole), |response| response.map(Either::Right)));
        }
        let (answer, held) = answer(request, protocol, state).await;
        let (user, permit) = match held {
            Held::Request { user, permit } => (user, permit),
            Held::Upgrade(websocket) => {
                *lock(&upgrade) = Some(websocket);
                return Ok(answer.map(whole));
            }
        };
        *lock(&waiting) = Some(idle.enter(user, &close));
        if answer.status() == StatusCode::TOO_MANY_REQUESTS {
            tokio::time::sleep(REFUSAL_PAUSE).await;
        }
        Ok::<_, Infallible>(answer.map(|body| whole(Unwritten::track(body, permit, &close))))
    });
    let connection = async {
        let mut http = hyper::server::conn::http1::Builder::new();
        // With `writev`, hyper keeps a body until it is written, and makes no copy.
        http.timer(TokioTimer::new()).header_read_timeout(HEADER_WITHIN).writev(true);
        match &state.tls {
            Some(tls) => {
                let stream = tokio::time::timeout(HEADER_WITHIN, tls.accept(stream)).await.ok()?.ok()?;
                http.serve_connection(TokioIo::new(stream), service).with_upgrades().await.ok()?;
            }
            None => http.serve_connection(TokioIo::new(stream), service).with_upgrades().await.ok()?,
        }
        let upgrade = lock(&upgrade).take()?;
        upgrade.serve(Arc::clone(state)).await
    };
    tokio::select! {
        // Connection errors only affect that client.
        _ = connection => {}
        () = close.notified() => {}
    }
}

fn whole(body: Bytes) -> Either<Full<Bytes>, synod_console::Body> {
    Either::Left(Full::new(body))
}

/// What a request leaves to its connection.
enum Held {
    /// The permit counts for the user with this subject until the response is written.
    Request {
        user: Option<String>,
        permit: Option<Permit>,
    },
    Upgrade(Box<Upgrade>),
}

/// The body of a response that the client has not read yet.
struct Unwritten {
    body: Bytes,
    _permit: Option<Permit>,
    _written: Option<oneshot::Sender<()>>,
}

impl Unwritten {
    /// Keeps `permit` as long as the body. Closes the connection if a large one is not read in time.
    fn track(body: Bytes, permit: Option<Permit>, close: &Arc<Notify>) -> Bytes {
        let written = (body.len() > SOCKET_BUFFER_BYTES).then(|| {
            let ((written, done), close) = (oneshot::channel(), Arc::clone(close));
            tokio::spawn(
                async move { tokio::time::timeout(BODY_TIME_MAX, done).await.map_err(|_| close.notify_one()) },
            );
            written
        });
        Bytes::from_owner(Self { body, _permit: permit, _written: written })
    }
}

impl AsRef<[u8]> for Unwritten {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

async fn answer(mut request: Request<Incoming>, protocol: Protocol, state: &GatewayState) -> (Answer, Held) {
    let upgrading = hyper::upgrade::on(&mut request);
    let (head, body) = request.into_parts();
    let mut held = Held::Request { user: None, permit: None };
    let (allowed, path) = match state.access.check(&head.headers, head.uri.path()) {
        Ok(checked) => checked,
        Err(denied) => return (text(StatusCode::FORBIDDEN, denied), held),
    };
    let is_api = protocol == Protocol::Ethereum && api::serves(path);
    let answer = match (protocol, &head.method) {
        (_, &Method::OPTIONS) => text(StatusCode::NO_CONTENT, ""),
        (Protocol::Ethereum, &Method::GET) if path == api::DOCUMENT => {
            json(StatusCode::OK, api::openapi(&base_url(&head, path, state)).to_string().into())
        }
        (Protocol::Ethereum, &Method::GET) if !is_api && head.headers.contains_key(header::SEC_WEBSOCKET_KEY) => {
            match websocket::accept(state, upgrading, &head.headers, path) {
                Ok((answer, upgrade)) => return (answer, Held::Upgrade(Box::new(upgrade))),
                Err(answer) => *answer,
            }
        }
        (Protocol::Ethereum, &Method::GET) if !is_api => {
            text(StatusCode::OK, "Synod gateway: send Ethereum JSON-RPC by POST\n")
        }
        (Protocol::Ethereum, method) if !is_api && method != Method::POST => {
            text(StatusCode::METHOD_NOT_ALLOWED, "send Ethereum JSON-RPC by POST\n")
        }
        (Protocol::Tessera, &Method::GET) if path.ends_with("/upcheck") => text(StatusCode::OK, "I'm up!"),
        _ => match authenticate(state, &head.headers, path) {
            Ok((user, permit, path)) => {
                held = Held::Request { user: user.as_ref().map(|user| user.subject.clone()), permit };
                match read(body).await {
                    Ok(body) if is_api => api::answer(request::Request { head: &head, path, user, body }, state).await,
                    Err(answer) if is_api => ApiError::unread(answer.status()).into(),
                    Ok(body) => front::answer(protocol, request::Request { head: &head, path, user, body }, state)
                        .await
                        .unwrap_or_else(refusal),
                    Err(answer) => answer,
                }
            }
            Err(refused) => {
                if let Refused::TooManyRequests(user) = &refused {
                    held = Held::Request { user: Some(user.clone()), permit: None };
                }
                if is_api { ApiError::from(refused).into() } else { refusal(refused) }
            }
        },
    };
    (with_cors(answer, allowed), held)
}

async fn read(body: Incoming) -> Result<Bytes, Answer> {
    let reading = tokio::time::timeout(BODY_TIME_MAX, Limited::new(body, REQUEST_BODY_BYTES_MAX).collect());
    match reading.await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<http_body_util::LengthLimitError>() => Err(too_large()),
        Err(_) => Err(json(StatusCode::BAD_REQUEST, error_answer(b"", SERVER_ERROR, "the request is incomplete"))),
    }
}

fn with_cors(mut answer: Answer, allowed: Option<HeaderValue>) -> Answer {
    let headers = answer.headers_mut();
    if let Some(origin) = allowed {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        for (name, value) in CORS {
            headers.insert(name, HeaderValue::from_static(value));
        }
    }
    answer
}

const CORS: [(HeaderName, &str); 5] = [
    (header::VARY, "origin"),
    (header::ACCESS_CONTROL_ALLOW_METHODS, "POST, GET, OPTIONS, PUT, DELETE"),
    (header::ACCESS_CONTROL_ALLOW_HEADERS, "content-type, authorization"),
    (header::ACCESS_CONTROL_MAX_AGE, "86400"),
    (HeaderName::from_static("access-control-allow-private-network"), "true"),
];

/// A socket takes a response of this size at once.
const SOCKET_BUFFER_BYTES: usize = 16 << 10;

/// The delay of a response with status 429. Each request costs the check of a token, so a flood must not come back at once.
const REFUSAL_PAUSE: Duration = Duration::from_millis(250);

/// The timeout for a complete request head. Also closes idle connections.
const HEADER_WITHIN: Duration = Duration::from_secs(600);
