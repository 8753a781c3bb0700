//! Serves the chain over HTTP. It has its own thread, so that a long request stops neither the sandbox's gateway nor Ctrl-C.

use std::convert::Infallible;
use std::error::Error;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use std::{io, net, thread};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use synod_types::limits::REQUEST_BODY_BYTES_MAX;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use crate::chain::{Client, Options};
use crate::endpoint::{Endpoint, Organisation};
use crate::messages::answer_body;
use crate::shared::SharedChain;
use crate::websocket;

/// Decides by its headers whether a request is served. Returns the allowed origin if a web page has sent it, or the text of a refusal.
pub type AccessCheck = Box<dyn Fn(&HeaderMap) -> Result<Option<HeaderValue>, &'static str> + Send + Sync>;

/// A chain that is served until this is dropped. Dropping it does not wait for the current request.
pub struct RunningChain {
    _stop: oneshot::Sender<()>,
}

/// The stack of the chain's thread, in bytes: as large as that of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// Creates a chain, and serves it on `listener`. It prints the lines of `console.log` to standard error.
///
/// # Errors
/// If the adapter refuses the options, or the process can start no thread.
///
/// # Panics
/// If the options have no key or no organisation.
pub fn serve(
    listener: net::TcpListener,
    options: Options,
    check_access: AccessCheck,
) -> Result<RunningChain, Box<dyn Error + Send + Sync>> {
    let organisations = options.organisations.clone();
    let server = Arc::new(Server { chain: Arc::new(SharedChain::new(options)?), organisations, check_access });
    let (stop, stopped) = oneshot::channel();
    let (report, started) = mpsc::channel();
    thread::Builder::new().name("development".into()).stack_size(STACK_BYTES).spawn(move || {
        match runtime_with(listener) {
            Ok((runtime, listener)) => {
                let _ = report.send(Ok(()));
                runtime.spawn(server.accept(listener));
                let _ = runtime.block_on(stopped);
            }
            Err(error) => drop(report.send(Err(error))),
        }
    })?;
    started.recv()??;
    Ok(RunningChain { _stop: stop })
}

/// A runtime for the current thread, with `listener` registered in it.
fn runtime_with(listener: net::TcpListener) -> io::Result<(Runtime, TcpListener)> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    listener.set_nonblocking(true)?;
    let listener = runtime.block_on(async { TcpListener::from_std(listener) })?;
    Ok((runtime, listener))
}

struct Server {
    chain: Arc<SharedChain>,
    organisations: Vec<Organisation>,
    check_access: AccessCheck,
}

impl Server {
    async fn accept(self: Arc<Self>, listener: TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(Arc::clone(&self).serve_connection(stream))),
                // Probably out of file descriptors: wait until some connections end.
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    }

    /// An error affects only this client.
    async fn serve_connection(self: Arc<Self>, stream: TcpStream) {
        let _ = stream.set_nodelay(true);
        let service = service_fn(|request| {
            let server = Arc::clone(&self);
            async move { Ok::<_, Infallible>(server.respond_if_allowed(request).await) }
        });
        let _ = hyper::server::conn::http1::Builder::new()
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades()
            .await;
    }

    async fn respond_if_allowed(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let allowed_origin = match (self.check_access)(request.headers()) {
            Ok(origin) => origin,
            Err(refusal) => return text(StatusCode::FORBIDDEN, refusal.trim_end()),
        };
        let mut response = self.respond(request).await;
        if let Some(origin) = allowed_origin {
            let headers = response.headers_mut();
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("*"));
            headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("*, authorization"));
        }
        response
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let client = match self.client(&request) {
            Ok(client) => client,
            Err(reason) => return text(StatusCode::NOT_FOUND, &reason),
        };
        match *request.method() {
            Method::POST => {}
            Method::OPTIONS => return Response::default(),
            Method::GET if request.headers().contains_key(header::SEC_WEBSOCKET_KEY) => {
                return websocket::accept(Arc::clone(&self.chain), client, request);
            }
            _ => return text(StatusCode::METHOD_NOT_ALLOWED, "send JSON-RPC with POST, or open a WebSocket"),
        }
        let Ok(body) = Limited::new(request.into_body(), REQUEST_BODY_BYTES_MAX).collect().await else {
            return text(
                StatusCode::PAYLOAD_TOO_LARGE,
                &format!("a request has at most {REQUEST_BODY_BYTES_MAX} bytes"),
            );
        };
        let mut response = Response::new(answer_body(&self.chain, &client, &body.to_bytes(), None).await.into());
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        response
    }

    fn client(&self, request: &Request<Incoming>) -> Result<Client, String> {
        let lowercase = |name| {
            request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_ascii_lowercase()
        };
        let authorization = lowercase(header::AUTHORIZATION);
        let endpoint = Endpoint::of(request.uri().path(), authorization.strip_prefix("bearer "), &self.organisations)?;
        Ok(Client { endpoint, is_hardhat: lowercase(header::USER_AGENT).starts_with("hardhat") })
    }
}

fn text(status: StatusCode, line: &str) -> Response<Full<Bytes>> {
    let mut response = Response::new(format!("{line}\n").into());
    *response.status_mut() = status;
    response
}
