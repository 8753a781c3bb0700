//! Signed requests: a node cannot invent or repeat the requests of an actor.
//!
//! A signature is valid for a short window of block time, and its request ID stays in the [table](super::table) for longer. A client signs
//! each retry again, so the window plus its time for retries must fit into the table's.

mod signers;
mod verifier;

use std::collections::HashSet;

use synod_kv::State;
use synod_ledger::{Content, SignedRequest};
use synod_types::limits::RETRY_TIME_MAX;
use synod_types::tolerances::{SIGNATURE_AGE_MAX, SIGNATURE_AHEAD_MAX};
use synod_types::{ActorId, Digest, RequestId, Time};
use synod_worker::{Method, OwnedRequest, Source};

pub use self::verifier::{RequestVerifier, SignatureClaim, Verdicts};
use crate::requests::table::WINDOW;

const _: () = assert!(
    SIGNATURE_AHEAD_MAX.as_secs() + RETRY_TIME_MAX.as_secs() + SIGNATURE_AGE_MAX.as_secs() < WINDOW.as_secs(),
    "the last signature of a request expires before its ID"
);

/// The block that a request is in.
#[derive(Clone, Copy)]
pub struct Place<'t> {
    /// The network.
    pub network: Digest,
    /// The tables before the block.
    pub tables: &'t State,
    /// Its time.
    pub time: Time,
}

impl Place<'_> {
    /// Whether the times of `request` are close to that of the block.
    fn is_current(&self, request: &SignedRequest) -> bool {
        let is_close =
            |time: Time| time <= self.time.after(SIGNATURE_AHEAD_MAX) && self.time.since(time) <= SIGNATURE_AGE_MAX;
        is_close(request.message.signed_at) && is_close(request.message.planned_at)
    }
}

/// What the worker must plan again for `request`; `None` unless it is for the adapter with this name.
pub fn source_of(request: &SignedRequest, adapter: &str) -> Option<Source> {
    let message = &request.message;
    let methods = [Method::Get, Method::Post, Method::Put, Method::Delete];
    let method = methods.into_iter().find(|method| method_name(*method) == message.method)?;
    let (path, query) = message.target.split_once('?').unwrap_or((&message.target, ""));
    let rest = path.strip_prefix("/app/")?;
    let (name, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (path, query, body) = (path.into(), query.into(), message.body.clone());
    (name == adapter).then_some(Source::Planned(OwnedRequest { method, path, query, body, now: message.planned_at }))
}

/// The name of `method` in HTTP.
pub const fn method_name(method: Method) -> &'static str {
    match method {
        Method::Get => "GET",
        Method::Post => "POST",
        Method::Put => "PUT",
        Method::Delete => "DELETE",
    }
}

/// The actor and the ID of each signed request in a block.
pub fn signed_ids(content: &Content) -> impl Iterator<Item = (ActorId, RequestId)> {
    let records = content.signed.iter().filter_map(|(place, _)| content.requests.get(*place as usize));
    records.map(|record| (record.actor.id, record.request_id))
}

/// Adds the signed requests of a block to `seen`. Returns whether one was in it already, or `is_older`.
pub fn repeats(
    content: &Content,
    seen: &mut HashSet<(ActorId, RequestId)>,
    mut is_older: impl FnMut(ActorId, RequestId) -> bool,
) -> bool {
    signed_ids(content).fold(false, |repeats, (actor, id)| !seen.insert((actor, id)) || repeats || is_older(actor, id))
}
