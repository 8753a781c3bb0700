//! Serves the [web console](synod_console) below `/console/`.
//!
//! The console shows governance, and can vote. So it does not share the gateway's token or logins, which wallets and end users have.
//! It has a token of its own, and it sends no CORS headers.

use std::sync::Arc;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use synod_client::Client;
use synod_console::{Console, FORM_BYTES_MAX, Options, Response, is_same_origin};

use crate::access::{Access, Token};
use crate::access_log::{Asked, Reason, Visit};
use crate::answer::{Answer, text};
use crate::budget::{Budget, Holder};
use crate::listener::{Overloaded, Place};
use crate::upload::Upload;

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
        rest.is_some_and(|rest| rest.starts_with('/') || rest.is_empty() && request.method() == Method::GET)
    }

    /// Responds to a request that it [serves](Self::serves).
    pub async fn respond(
        &self,
        access: &Access,
        budget: &Arc<Budget>,
        request: Request<Incoming>,
        place: &Place,
        visit: &Visit<'_>,
    ) -> Result<Response, Answer> {
        let (head, body) = request.into_parts();
        let admitted = self.admit(access, budget, &head, body, place).await;
        let (asked, refusal) = match &admitted {
            Ok((path, _)) => {
                let is_foreign = head.method == Method::POST && !is_same_origin(&head.headers);
                (Asked::method(method_of(&head.method, path)), is_foreign.then_some(Reason::Origin))
            }
            Err((reason, _)) => (Asked::default(), Some(*reason)),
        };
        visit.write(asked, refusal).await.map_err(|_| text(StatusCode::SERVICE_UNAVAILABLE, NOT_LOGGED))?;
        let (path, form) = admitted.map_err(|(_, answer)| *answer)?;
        // The console itself refuses the forms of other sites.
        Ok(self.console.respond(&head, path, &form).await)
    }

    /// Returns the path below the console's base, and the body.
    async fn admit<'h>(
        &self,
        access: &Access,
        budget: &Arc<Budget>,
        head: &'h Parts,
        body: Incoming,
        place: &Place,
    ) -> Result<(&'h str, Bytes), (Reason, Box<Answer>)> {
        let refusal = |reason, status, message| (reason, Box::new(text(status, message)));
        access.check_host(&head.headers).map_err(|denied| refusal(Reason::Host, StatusCode::FORBIDDEN, denied))?;
        let path = &head.uri.path()[PATH.len()..];
        let path = self.token.as_ref().map_or(Some(path), |token| token.strip(path));
        let path = path.ok_or_else(|| refusal(Reason::Token, StatusCode::FORBIDDEN, NO_TOKEN))?;
        if !head.uri.path().starts_with(self.console.base()) {
            // The slash at the end is missing.
            let (reason, mut answer) = refusal(Reason::Invalid, StatusCode::SEE_OTHER, "");
            let base = HeaderValue::try_from(self.console.base()).expect("a token has only letters and digits");
            answer.headers_mut().insert(header::LOCATION, base);
            return Err((reason, answer));
        }
        let upload = Upload::new(budget.lease(Holder::of(None, place.client)), FORM_BYTES_MAX);
        let form = upload.read(body, || place.note_progress()).await;
        let form =
            form.map_err(|unread| refusal(Reason::Invalid, unread.status(), "the form is incomplete or too large\n"))?;
        place
            .set_active()
            .await
            .map_err(|Overloaded| refusal(Reason::Limit, StatusCode::SERVICE_UNAVAILABLE, OVERLOADED))?;
        Ok((&path[1..], form))
    }
}

/// The name of a request in the access log.
fn method_of(method: &Method, path: &str) -> &'static str {
    let segments: Vec<_> = path.split_terminator('/').collect();
    match (method, &segments[..]) {
        (&Method::POST, ["proposals", _, "ballot"]) => "console_vote",
        (&Method::POST, ["ledger", .., "audit"]) => "console_audit",
        (_, ["ledger" | "transactions", ..]) => "console_ledger",
        (_, ["proposals" | "constitution" | "constitution.toml", ..]) => "console_governance",
        (_, ["bitcoin"]) => "console_bitcoin",
        _ => "console_page",
    }
}

const PATH: &str = "/console";

const OVERLOADED: &str = "the gateway has too many requests in flight\nhint: try again\n";

const NOT_LOGGED: &str = "the gateway cannot write its access log\nhint: see its log\n";

const NO_TOKEN: &str =
    "the URL lacks the console's token\nhint: use the URL that the gateway has printed at its start\n";
