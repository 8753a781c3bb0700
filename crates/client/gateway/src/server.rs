//! The HTTP server: keep-alive, CORS, limits.

use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use synod_types::TxId;
use synod_types::limits::REQUEST_BODY_BYTES_MAX;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore};

use crate::endpoint::endpoint;
use crate::forward::{ForwardedResponse, LIMIT_EXCEEDED, SERVER_ERROR, UNAUTHORIZED, error_answer};
use crate::idle::{Idle, IdleConnections};
use crate::users::{Refused, User};
use crate::{GatewayState, Protocol, batch, tessera};

type Answer = Response<Full<Bytes>>;

/// Accepts connections until the task is dropped.
pub(crate) async fn serve(listener: TcpListener, protocol: Protocol, state: Arc<GatewayState>) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let idle = Arc::<IdleConnections>::default();
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                if permits.available_permits() == 0 {
                    idle.close_one();
                }
                let permit = Arc::clone(&permits).acquire_owned().await.expect("the semaphore is never closed");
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

async fn converse(stream: TcpStream, protocol: Protocol, state: &GatewayState, idle: &IdleConnections) {
    // Responses are written as a whole, so delaying packets has no benefit.
    let _ = stream.set_nodelay(true);
    let close = Arc::new(Notify::new());
    let waiting = Mutex::new(Some(idle.enter(&close)));
    let service = service_fn(|request| {
        let waiting = &waiting;
        let close = &close;
        async move {
            set(waiting, None);
            let answer = answer(request, protocol, state).await;
            set(waiting, Some(idle.enter(close)));
            Ok::<_, Infallible>(answer)
        }
    });
    let connection = async {
        let mut http = hyper::server::conn::http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(HEADER_WITHIN);
        match &state.tls {
            Some(tls) => {
                let stream = tokio::time::timeout(HEADER_WITHIN, tls.accept(stream)).await.ok()?.ok()?;
                http.serve_connection(TokioIo::new(stream), service).await.ok()
            }
            None => http.serve_connection(TokioIo::new(stream), service).await.ok(),
        }
    };
    tokio::select! {
        // Connection errors only affect that client.
        _ = connection => {}
        () = close.notified() => {}
    }
}

fn set<'c>(waiting: &Mutex<Option<Idle<'c>>>, idle: Option<Idle<'c>>) {
    *waiting.lock().unwrap_or_else(PoisonError::into_inner) = idle;
}

async fn answer(request: Request<Incoming>, protocol: Protocol, state: &GatewayState) -> Answer {
    let (head, body) = request.into_parts();
    let (allowed, path) = match state.access.check(&head.headers, head.uri.path()) {
        Ok(checked) => checked,
        Err(denied) => return text(StatusCode::FORBIDDEN, denied),
    };
    let answer = match (protocol, &head.method) {
        (_, &Method::OPTIONS) => text(StatusCode::NO_CONTENT, ""),
        (_, &Method::POST) => post(protocol, (path, &head.headers), body, state).await.unwrap_or_else(refusal),
        (Protocol::Ethereum, &Method::GET) => text(StatusCode::OK, "Synod gateway: send Ethereum JSON-RPC by POST\n"),
        (Protocol::Ethereum, _) => text(StatusCode::METHOD_NOT_ALLOWED, "send Ethereum JSON-RPC by POST\n"),
        (Protocol::Tessera, &Method::GET) if path.ends_with("/upcheck") => text(StatusCode::OK, "I'm up!"),
        (Protocol::Tessera, _) => text(StatusCode::NOT_FOUND, TESSERA_PATHS),
    };
    with_cors(answer, allowed)
}

/// Authenticates the user before it reads the body.
async fn post(
    protocol: Protocol,
    (path, headers): (&str, &HeaderMap),
    body: Incoming,
    state: &GatewayState,
) -> Result<Answer, Refused> {
    let (user, _in_flight, path) =
        match state.users.as_ref().map(|users| users.authenticate(headers, path)).transpose()? {
            Some((user, in_flight, path)) => (Some(user), Some(in_flight), path),
            None => (None, None, path),
        };
    let reading = tokio::time::timeout(BODY_TIME_MAX, Limited::new(body, REQUEST_BODY_BYTES_MAX).collect());
    let body = match reading.await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(body) => body.to_bytes(),
        Err(error) if error.is::<http_body_util::LengthLimitError>() => return Ok(too_large()),
        Err(_) => {
            return Ok(json(StatusCode::BAD_REQUEST, error_answer(b"", SERVER_ERROR, "the request is incomplete")));
        }
    };
    match protocol {
        Protocol::Ethereum => json_rpc(user, endpoint(path, headers), body, state).await,
        Protocol::Tessera if path == "/storeraw" => {
            user.as_ref().map_or(Ok(()), |user| user.check_method(tessera::SEND))?;
            let stored = state
                .payloads
                .store(&user.map(|user| user.subject).unwrap_or_default(), &body)
                .map(|key| json(StatusCode::OK, key.to_string().into()));
            Ok(stored.unwrap_or_else(|reason| text(StatusCode::BAD_REQUEST, reason)))
        }
        Protocol::Tessera => Ok(text(StatusCode::NOT_FOUND, TESSERA_PATHS)),
    }
}

async fn json_rpc(
    user: Option<User>,
    endpoint: Option<String>,
    body: Bytes,
    state: &GatewayState,
) -> Result<Answer, Refused> {
    let Some(endpoint) = endpoint else {
        let paths = "the path must be /, /INSTANCE, /t/TOKEN, /INSTANCE/t/TOKEN or /INSTANCE/audit\n";
        return Ok(text(StatusCode::NOT_FOUND, paths));
    };
    user.map_or(Ok(()), |user| user.check(&endpoint, &body))?;
    let Some(body) = state.payloads.attach(body) else { return Ok(too_large()) };
    state.requests.fetch_add(1, Ordering::Relaxed);
    let ForwardedResponse { body, txid } = batch::answer(state, &endpoint, body).await;
    Ok(with_txid(json(StatusCode::OK, body), txid))
}

fn too_large() -> Answer {
    let message = format!("the request is larger than {REQUEST_BODY_BYTES_MAX} bytes");
    json(StatusCode::PAYLOAD_TOO_LARGE, error_answer(b"", LIMIT_EXCEEDED, &message))
}

/// RFC 6750, section 3.1.
fn refusal(refused: Refused) -> Answer {
    let (status, challenge, message) = match refused {
        Refused::TooManyRequests => {
            let message = "this user has too many requests in flight; send batches instead";
            return json(StatusCode::TOO_MANY_REQUESTS, error_answer(b"", LIMIT_EXCEEDED, message));
        }
        Refused::Token(message) => (StatusCode::UNAUTHORIZED, r#"Bearer error="invalid_token""#, message),
        Refused::Forbidden(message) => (StatusCode::FORBIDDEN, r#"Bearer error="insufficient_scope""#, message),
    };
    let mut answer = json(status, error_answer(b"", UNAUTHORIZED, &message));
    answer.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
    answer
}

const TESSERA_PATHS: &str = "this port serves POST /storeraw and GET /upcheck\n";

fn text(status: StatusCode, text: &'static str) -> Answer {
    build(status, "text/plain; charset=utf-8", Bytes::from_static(text.as_bytes()))
}

fn json(status: StatusCode, body: Bytes) -> Answer {
    build(status, "application/json", body)
}

fn build(status: StatusCode, kind: &'static str, body: Bytes) -> Answer {
    let mut answer = Response::new(Full::new(body));
    *answer.status_mut() = status;
    answer.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    answer
}

/// Adds the ledger transaction in the same header as the nodes, for `synod receipt get`.
fn with_txid(mut answer: Answer, txid: Option<TxId>) -> Answer {
    if let Some(txid) = txid.and_then(|txid| HeaderValue::try_from(txid.to_string()).ok()) {
        answer.headers_mut().insert(HeaderName::from_static("synod-txid"), txid);
    }
    answer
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
    (header::ACCESS_CONTROL_ALLOW_METHODS, "POST, GET, OPTIONS"),
    (header::ACCESS_CONTROL_ALLOW_HEADERS, "content-type, authorization"),
    (header::ACCESS_CONTROL_MAX_AGE, "86400"),
    (HeaderName::from_static("access-control-allow-private-network"), "true"),
];

/// The maximum number of connections. If there are more, the one that has waited longest for a request is closed.
pub const CONNECTIONS_MAX: usize = 1_024;

/// How long the body of a request to a gateway may take. So a request cannot outlive its access token by much.
const BODY_TIME_MAX: Duration = Duration::from_secs(30);

/// The pause after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The timeout for a complete request head. Also closes idle connections.
const HEADER_WITHIN: Duration = Duration::from_secs(600);
