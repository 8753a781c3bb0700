//! One request on its way into the access log.

use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use hyper::header::HeaderMap;
use serde::Serialize;
use serde_json::json;

use super::{AccessLog, Asked, NotWritten};
use crate::users::Refused;

/// Where a request has come from.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub client: SocketAddr,
    /// The client of a proxy, as far as the header `X-Forwarded-For` tells the truth.
    pub forwarded_for: Option<IpAddr>,
    /// The name of the front.
    pub front: &'static str,
}

impl Origin {
    pub(crate) fn new(client: SocketAddr, front: &'static str, headers: &HeaderMap) -> Self {
        // Each proxy appends its own client, so only the last entry is from the proxy next to the gateway.
        let header = headers.get_all("x-forwarded-for").iter().next_back().and_then(|value| value.to_str().ok());
        let last = header.and_then(|header| header.rsplit(',').next()).map(str::trim);
        // Some proxies add the port.
        let address =
            |text: &str| text.parse().or_else(|_| text.parse().map(|with_port: SocketAddr| with_port.ip())).ok();
        Self { client, forwarded_for: last.and_then(address), front }
    }
}

/// Why the gateway has refused a request.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reason {
    /// The host name is not allowed.
    Host,
    /// The web page is not allowed.
    Origin,
    /// The URL lacks the token of the gateway or of the console.
    Token,
    /// The access token is missing or not valid.
    Login,
    /// The user's rules do not allow it.
    Rules,
    /// That part of the JSON API is off.
    Disabled,
    /// It may contain a private key.
    PastedKey,
    /// The user or the gateway has too many requests.
    Limit,
    /// The path, the method or the body is not valid.
    Invalid,
}

/// A request, which gets exactly one line. Without an access log, all methods do nothing.
pub(crate) struct Visit<'l> {
    log: Option<&'l AccessLog>,
    pub origin: Origin,
    user: OnceLock<String>,
    has_line: AtomicBool,
}

impl<'l> Visit<'l> {
    pub(crate) const fn new(log: Option<&'l AccessLog>, origin: Origin) -> Self {
        Self { log, origin, user: OnceLock::new(), has_line: AtomicBool::new(false) }
    }

    /// Whether there is an access log.
    pub(crate) const fn is_logged(&self) -> bool {
        self.log.is_some()
    }

    /// Notes the subject of the verified access token.
    pub(crate) fn set_user(&self, subject: &str) {
        if self.is_logged() {
            self.user.get_or_init(|| subject.chars().take(SUBJECT_CHARACTERS_MAX).collect());
        }
    }

    /// Writes the decision, and returns it. The request may be served only after `Ok`.
    pub(crate) async fn decide(&self, asked: Asked, decision: Result<(), Refused>) -> Result<(), Refused> {
        match decision {
            Ok(()) => self.write(asked, None).await,
            Err(refused) => Err(self.refuse(asked, refused).await),
        }
    }

    /// Writes a refusal. Returns what the client must be told.
    pub(crate) async fn refuse(&self, asked: Asked, refused: Refused) -> Refused {
        if let Refused::NoRule { subject, .. } | Refused::TooManyRequests(subject) = &refused {
            self.set_user(subject);
        }
        let reason = match refused {
            Refused::Token(_) => Reason::Login,
            Refused::Forbidden(_) | Refused::NoRule { .. } => Reason::Rules,
            Refused::TooManyRequests(_) | Refused::Overloaded | Refused::ResponseDropped => Reason::Limit,
            Refused::NotLogged => return refused,
        };
        self.write(asked, Some(reason)).await.err().unwrap_or(refused)
    }

    /// Writes the line, unless the request has one. After an error, the client must learn nothing else, not even of a wrong token.
    pub(crate) async fn write(&self, asked: Asked, refusal: Option<Reason>) -> Result<(), Refused> {
        let Some(log) = self.log else { return Ok(()) };
        if self.has_line.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        let fields = json!({
            "front": self.origin.front,
            "client": self.origin.client,
            "forwarded_for": self.origin.forwarded_for,
            "user": self.user.get(),
            "methods": asked.methods,
            "as_auditor": asked.as_auditor,
            "allowed": refusal.is_none(),
            "reason": refusal,
        });
        let written = if refusal.is_some() {
            log.write_refusal(self.user.get().map(String::as_str), fields).await
        } else {
            log.write(fields).await
        };
        written.map_err(|NotWritten| Refused::NotLogged)
    }
}

/// The longest subject in the access log: the limit of OpenID Connect Core 1.0, section 2.
const SUBJECT_CHARACTERS_MAX: usize = 255;
