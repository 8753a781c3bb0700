//! Serves the chain over HTTP. Like every sandbox, it is open to any web page and any user of the machine.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use synod_types::limits::REQUEST_BODY_BYTES_MAX;
use synod_worker::SetupError;
use tokio::net::{TcpListener, TcpStream};

use crate::chain::{Client, Options};
use crate::endpoint::{Endpoint, Organisation};
use crate::messages::answer_body;
use crate::shared::SharedChain;
use crate::websocket;

/// Creates a chain, and returns the task that serves it on `listener`. It prints the lines of `console.log` to standard error.
///
/// # Errors
/// If the adapter refuses the options.
///
/// # Panics
/// If the options have no key or no organisation.
pub fn serve(listener: TcpListener, options: Options) -> Result<impl Future<Output = ()>, SetupError> {
    let organisations = options.organisations.clone();
    let server = Arc::new(Server { chain: Arc::new(SharedChain::new(options)?), organisations });
    Ok(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(Arc::clone(&server).serve_connection(stream))),
                // Probably out of file descriptors: wait until some connections end.
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    })
}

struct Server {
    chain: Arc<SharedChain>,
    organisations: Vec<Organisation>,
}

impl Server {
    /// An error affects only this client.
    async fn serve_connection(self: Arc<Self>, stream: TcpStream) {
        let _ = stream.set_nodelay(true);
        let service = service_fn(|request| {
            let server = Arc::clone(&self);
            async move {
                let mut response = server.respond(request).await;
                for name in [header::ACCESS_CONTROL_ALLOW_ORIGIN, header::ACCESS_CONTROL_ALLOW_METHODS] {
                    response.headers_mut().insert(name, HeaderValue::from_static("*"));
                }
                response
                    .headers_mut()
                    .insert(header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("*, authorization"));
                Ok::<_, Infallible>(response)
            }
        });
        let _ = hyper::server::conn::http1::Builder::new()
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades()
            .await;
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
