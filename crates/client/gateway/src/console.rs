//! Serves the [web console](synod_console) below `/console/`.
//!
//! The console shows governance, and can vote. So it does not share the gateway's token or logins, which wallets and end users have.
//! It has a token of its own, and it sends no CORS headers.

use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::{Request, StatusCode};
use synod_client::Client;
use synod_console::{Console, FORM_BYTES_MAX, Options, Response};

use crate::access::{Access, Token};
use crate::answer::{Answer, BODY_TIME_MAX, text};

/// A console, and who may use it.
pub(crate) struct GuardedConsole {
    pub console: Console,
    token: Option<Token>,
}

impl GuardedConsole {
    pub fn new(client: Client, token: Option<Token>, options: Options) -> Self {
        let secret = token.as_ref().map(|token| format!("{}/", token.expose_secret())).unwrap_or_default();
        Self { console: Console::new(client, format!("{PATH}/{secret}"), options), token }
    }

    /// Whether the request is for the console. Tools may still post to an Ethereum instance with this name.
    pub fn serves<B>(request: &Request<B>) -> bool {
        let rest = request.uri().path().strip_prefix(PATH);
        rest.is_some_and(|rest| rest.starts_with('/') || rest.is_empty() && request.method() == hyper::Method::GET)
    }

    /// Responds to a request that it [serves](Self::serves).
    pub async fn respond(&self, access: &Access, request: Request<Incoming>) -> Result<Response, Answer> {
        let (head, body) = request.into_parts();
        access.check_host(&head.headers).map_err(|denied| text(StatusCode::FORBIDDEN, denied))?;
        let path = &head.uri.path()[PATH.len()..];
        let path = self.token.as_ref().map_or(Some(path), |token| token.strip(path));
        let path = path.ok_or_else(|| text(StatusCode::FORBIDDEN, NO_TOKEN))?;
        if !head.uri.path().starts_with(self.console.base()) {
            // The slash at the end is missing.
            let mut answer = text(StatusCode::SEE_OTHER, "");
            let base = HeaderValue::try_from(self.console.base()).expect("a token has only letters and digits");
            answer.headers_mut().insert(header::LOCATION, base);
            return Err(answer);
        }
        let form = tokio::time::timeout(BODY_TIME_MAX, Limited::new(body, FORM_BYTES_MAX).collect()).await;
        let Ok(Ok(form)) = form else {
            return Err(text(StatusCode::BAD_REQUEST, "the form is incomplete or too large\n"));
        };
        Ok(self.console.respond(&head, &path[1..], &form.to_bytes()).await)
    }
}

const PATH: &str = "/console";

const NO_TOKEN: &str =
    "the URL lacks the console's token\nhint: use the URL that the gateway has printed at its start\n";
