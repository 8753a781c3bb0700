//! Maps request paths to routes.

pub mod governance;

use synod_types::{AdapterId, Digest, Seqno, Time, TxId};
use synod_worker::Method;

use crate::http::error::Failure;
use crate::probe::Probe;
use crate::router::governance::{GovRoute, route as gov_route};

/// The route of a request.
// Only tests may print it: requests are private.
#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub enum Route<'a> {
    /// `/app/<adapter>/<path>?<query>`, any method.
    App {
        /// The adapter.
        adapter: AdapterId,
        /// The path after the adapter's name and slash.
        path: &'a str,
        /// The query string.
        query: &'a str,
    },
    /// The same with the name of an adapter that this node's worker does not serve.
    UnknownAdapter(&'a str),
    /// `/gov/…`
    Governance(GovRoute),
    /// `GET /node/status`
    Status,
    /// `GET /node/commit`
    Commit,
    /// `GET /node/metrics`
    Metrics,
    /// `GET /node/usage`
    Usage,
    /// `GET /node/proofs`
    Proofs,
    /// `GET /node/service`
    Service,
    /// `GET /node/credential-key`
    CredentialKey,
    /// `GET /node/tx/<txid>`
    Transaction(TxId),
    /// `GET /node/seqno/<seqno>`
    TransactionAt(Seqno),
    /// `GET /node/receipt/<txid>`
    Receipt(TxId),
    /// `GET /node/receipt/<txid>/certified`
    CertifiedReceipt(TxId),
    /// `GET /node/attestation/<nonce>`, with a nonce of 64 hexadecimal digits. With `?shared_at=<seconds>`, the client accepts a
    /// shared report that is valid at that time.
    Attestation(Digest, Option<Time>),
    /// `/node/payloads/<id>`
    Payload(u64, PayloadRoute),
    /// `GET /node/erasures`
    Erasures,
    /// `GET /node/changes?<query>`
    Changes(&'a str),
    /// `/liveness` and `/readiness`
    Probe(Probe),
}

/// A request for the content of a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PayloadRoute {
    /// `GET`
    Read,
    /// `PUT`
    Write,
}

impl Route<'_> {
    /// Whether the response depends only on the node and its ledger. A node without current governance tables still
    /// serves these routes. It does not serve the service certificates or the usage, which change with later
    /// transactions.
    pub const fn is_about_the_node(&self) -> bool {
        !matches!(
            self,
            Self::App { .. }
                | Self::UnknownAdapter(_)
                | Self::Governance(_)
                | Self::Service
                | Self::CredentialKey
                | Self::Usage
                | Self::Payload(..)
                | Self::Erasures
                | Self::Changes(_)
        )
    }
}

/// Parses `target`, a path with its query. `find` looks up an adapter by name.
///
/// # Errors
/// If no route matches, or the route does not support the method.
pub fn route<'a>(
    method: Method,
    target: &'a str,
    find: impl FnOnce(&str) -> Option<AdapterId>,
) -> Result<Route<'a>, Failure> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    if let Some(rest) = path.strip_prefix("/app/") {
        let (name, path) = rest.split_once('/').unwrap_or((rest, ""));
        let Some(adapter) = find(name) else { return Ok(Route::UnknownAdapter(name)) };
        return Ok(Route::App { adapter, path, query });
    }
    if let Some(path) = path.strip_prefix("/gov/") {
        return gov_route(method, path, query).map(Route::Governance);
    }
    if let Some(path) = path.strip_prefix("/node/payloads/") {
        return payload_route(method, path);
    }
    if let Some(probe) = Probe::at(path) {
        return Ok(Route::Probe(probe));
    }
    let route = match path.strip_prefix("/node/").ok_or_else(no_such_path)? {
        "status" => Route::Status,
        "commit" => Route::Commit,
        "metrics" => Route::Metrics,
        "service" => Route::Service,
        "credential-key" => Route::CredentialKey,
        "usage" => Route::Usage,
        "proofs" => Route::Proofs,
        "erasures" => Route::Erasures,
        "changes" => Route::Changes(query),
        rest => match rest.split_once('/') {
            Some(("tx", txid)) => Route::Transaction(parse_txid(txid)?),
            Some(("seqno", seqno)) => Route::TransactionAt(Seqno(seqno.parse().map_err(|_| no_such_path())?)),
            Some(("receipt", rest)) => match rest.strip_suffix("/certified") {
                Some(txid) => Route::CertifiedReceipt(parse_txid(txid)?),
                None => Route::Receipt(parse_txid(rest)?),
            },
            Some(("attestation", nonce)) => Route::Attestation(parse_nonce(nonce)?, shared_at(query)),
            _ => return Err(no_such_path()),
        },
    };
    if method == Method::Get {
        Ok(route)
    } else {
        Err(Failure::new(405, "MethodNotAllowed", "the path supports only GET", "use GET"))
    }
}

fn payload_route<'a>(method: Method, id: &str) -> Result<Route<'a>, Failure> {
    let route = match method {
        Method::Get => PayloadRoute::Read,
        Method::Put => PayloadRoute::Write,
        _ => {
            let hint = "GET or PUT the content here, and DELETE /app/payloads/<id>";
            return Err(Failure::new(405, "MethodNotAllowed", "the path does not support this method", hint));
        }
    };
    Ok(Route::Payload(id.parse().map_err(|_| no_such_path())?, route))
}

fn parse_txid(text: &str) -> Result<TxId, Failure> {
    text.parse().map_err(|_| {
        let hint = "use the value of a response's synod-txid header";
        Failure::new(400, "TransactionIdNotValid", "the path does not end in a transaction id such as 2.14", hint)
    })
}

fn parse_nonce(text: &str) -> Result<Digest, Failure> {
    Digest::from_hex(text).ok_or_else(|| {
        let hint = "use 32 random bytes, and new ones for each request";
        Failure::new(400, "NonceNotValid", "the path does not end in 64 hexadecimal digits", hint)
    })
}

/// A malformed time is ignored like an unknown parameter: every client accepts a fresh report.
fn shared_at(query: &str) -> Option<Time> {
    let seconds: u64 = query.split('&').find_map(|pair| pair.strip_prefix("shared_at="))?.parse().ok()?;
    seconds.checked_mul(1_000_000).map(Time)
}

fn no_such_path() -> Failure {
    let hint = "paths are /app/<adapter>/…, /gov/… and \
                /node/{status,commit,metrics,service,usage,proofs,erasures,changes,tx/<txid>,seqno/<seqno>,receipt/<txid>,attestation/<nonce>,payloads/<id>}";
    Failure::new(404, "NoSuchPath", "no such path", hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(method: Method, target: &str, expected: Result<Route<'_>, u16>) {
        let found = route(method, target, |name| (name == "log").then_some(AdapterId(3)));
        assert_eq!(found.map_err(|failure| failure.status), expected, "{method:?} {target}");
    }

    #[test]
    fn paths_map_to_their_routes() {
        use Method::{Get, Post, Put};
        let app = |path, query| Ok(Route::App { adapter: AdapterId(3), path, query });
        check(Put, "/app/log/7", app("7", ""));
        check(Post, "/app/log/7/random?x=1?y", app("7/random", "x=1?y"));
        check(Get, "/app/log", app("", ""));
        check(Get, "/app/log/%2F", app("%2F", ""));
        check(Get, "/node/status", Ok(Route::Status));
        check(Get, "/node/commit?now", Ok(Route::Commit));
        check(Get, "/node/metrics", Ok(Route::Metrics));
        check(Get, "/node/service", Ok(Route::Service));
        check(Get, "/node/usage", Ok(Route::Usage));
        check(Post, "/node/service", Err(405));
        check(Get, "/node/tx/2.14", Ok(Route::Transaction("2.14".parse().unwrap())));
        check(Get, "/node/receipt/2.14", Ok(Route::Receipt("2.14".parse().unwrap())));
        check(Get, "/node/receipt/2.14/certified", Ok(Route::CertifiedReceipt("2.14".parse().unwrap())));
        check(Get, "/gov/proposals/7", Ok(Route::Governance(GovRoute::Proposal(7))));
        check(Post, "/gov/proposals/7", Err(405));
        check(Get, "/gov", Err(404));
        check(Post, "/node/status", Err(405));
        for (query, time) in [("", None), ("?shared_at=7", Some(Time(7_000_000))), ("?shared_at=99999999999999", None)]
        {
            let target = format!("/node/attestation/{}{query}", "0a".repeat(32));
            check(Get, &target, Ok(Route::Attestation(Digest([10; 32]), time)));
        }
        check(Get, "/node/attestation/0a", Err(400));
        check(Put, "/node/payloads/7", Ok(Route::Payload(7, PayloadRoute::Write)));
        check(Post, "/node/payloads/7", Err(405));
        check(Get, "/node/erasures", Ok(Route::Erasures));
        check(Get, "/node/payloads/", Err(404));
        check(Get, "/node/tx/2", Err(400));
        check(Get, "/node/seqno/14", Ok(Route::TransactionAt(Seqno(14))));
        check(Get, "/node/seqno/2.14", Err(404));
        check(Get, "/node/tx", Err(404));
        check(Get, "/node/", Err(404));
        check(Get, "/app/evm/x", Ok(Route::UnknownAdapter("evm")));
        check(Get, "/", Err(404));
        check(Get, "/liveness", Ok(Route::Probe(Probe::Liveness)));
        check(Get, "/readiness?minPeers=1", Ok(Route::Probe(Probe::Readiness)));
        check(Get, "/readiness/", Err(404));
        check(Get, "/application/log", Err(404));
    }
}
