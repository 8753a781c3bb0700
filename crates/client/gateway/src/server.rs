//! The HTTP server: keep-alive, CORS, limits.

use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use synod_types::TxId;
use synod_types::limits::REQUEST_BODY_BYTES_MAX;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore};

use crate::endpoint::endpoint;
use crate::forward::{ForwardedResponse, LIMIT_EXCEEDED, SERVER_ERROR, error_answer};
use crate::idle::{Idle, IdleConnections};
use crate::{GatewayState, batch};

type Answer = Response<Full<Bytes>>;

/// Accepts connections until the task is dropped.
pub(crate) async fn serve(listener: TcpListener, state: Arc<GatewayState>) {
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
                    converse(stream, &state, &idle).await;
                    drop(permit);
                });
            }
            // Probably out of file descriptors: wait until some connections end.
            Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
        }
    }
}

async fn converse(stream: TcpStream, state: &GatewayState, idle: &IdleConnections) {
    // Responses are written as a whole, so delaying packets has no benefit.
    let _ = stream.set_nodelay(true);
    let close = Arc::new(Notify::new());
    let waiting = Mutex::new(Some(idle.enter(&close)));
    let service = service_fn(|request| {
        let waiting = &waiting;
        let close = &close;
        async move {
            set(waiting, None);
            let answer = answer(request, state).await;
            set(waiting, Some(idle.enter(close)));
            Ok::<_, Infallible>(answer)
        }
    });
    let connection = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_WITHIN)
        .serve_connection(TokioIo::new(stream), service);
    tokio::select! {
        // Connection errors only affect that client.
        _ = connection => {}
        () = close.notified() => {}
    }
}

fn set<'c>(waiting: &Mutex<Option<Idle<'c>>>, idle: Option<Idle<'c>>) {
    *waiting.lock().unwrap_or_else(PoisonError::into_inner) = idle;
}

async fn answer(request: Request<Incoming>, state: &GatewayState) -> Answer {
    let (allowed, path) = match state.access.check(request.headers(), request.uri().path()) {
        Ok((allowed, path)) => (allowed, path.to_owned()),
        Err(denied) => return text(StatusCode::FORBIDDEN, denied),
    };
    let answer = match *request.method() {
        Method::OPTIONS => text(StatusCode::NO_CONTENT, ""),
        Method::GET => text(StatusCode::OK, "Synod gateway: send Ethereum JSON-RPC by POST\n"),
        Method::POST => {
            state.requests.fetch_add(1, Ordering::Relaxed);
            post(request, &path, state).await
        }
        _ => text(StatusCode::METHOD_NOT_ALLOWED, "send Ethereum JSON-RPC by POST\n"),
    };
    with_cors(answer, allowed)
}

async fn post(request: Request<Incoming>, path: &str, state: &GatewayState) -> Answer {
    let Some(endpoint) = endpoint(path, request.headers()) else {
        return text(
            StatusCode::NOT_FOUND,
            "the path must be /, /INSTANCE, /t/TOKEN, /INSTANCE/t/TOKEN or /INSTANCE/audit\n",
        );
    };
    match Limited::new(request.into_body(), REQUEST_BODY_BYTES_MAX).collect().await {
        Ok(body) => {
            let ForwardedResponse { body, txid } = batch::answer(state, &endpoint, body.to_bytes()).await;
            with_txid(json(StatusCode::OK, body), txid)
        }
        Err(error) if error.is::<http_body_util::LengthLimitError>() => {
            let message = format!("the request is larger than {REQUEST_BODY_BYTES_MAX} bytes");
            json(StatusCode::PAYLOAD_TOO_LARGE, error_answer(b"", LIMIT_EXCEEDED, &message))
        }
        Err(_) => json(StatusCode::BAD_REQUEST, error_answer(b"", SERVER_ERROR, "the request is incomplete")),
    }
}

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

/// The pause after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The timeout for a complete request head. Also closes idle connections.
const HEADER_WITHIN: Duration = Duration::from_secs(600);
