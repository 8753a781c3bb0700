//! Where calls come from, and how a worker checks that another node has not made them up.
//!
//! A call contains what its [`Frontend`] has found out, such as the sender of an Ethereum transaction. [`Adapter::execute`](crate::Adapter::execute)
//! believes that.

use bytes::Bytes;
use synod_types::Time;

use crate::failure::guard;
use crate::slot::{Slot, are_repeatable};
use crate::{Call, Frontend, Method, Plan, Reader, Reply, Request};

/// What a worker checks of requests before it executes them. The default is nothing.
#[derive(Clone, Debug, Default)]
pub struct Provenance {
    /// The source of each request. Those beyond the end are [`Source::Own`].
    pub sources: Vec<Source>,
    /// Whether all calls must be [repeatable](crate::Adapter::is_repeatable).
    pub must_repeat: bool,
}

/// Where the calls of a request come from.
#[derive(Clone, Debug)]
pub enum Source {
    /// This node has planned them.
    Own,
    /// Another node has. Each must pass [`Frontend::verify`].
    Peer,
    /// Another node has planned them from this request, which must give the same calls here.
    Planned(OwnedRequest),
    /// No actor has asked for them. Each must pass [`Frontend::may_be_due`].
    Scheduled,
}

/// A [`Request`] that owns its data.
#[derive(Clone)]
pub struct OwnedRequest {
    /// See [`Request::method`].
    pub method: Method,
    /// See [`Request::path`].
    pub path: String,
    /// See [`Request::query`].
    pub query: String,
    /// See [`Request::body`].
    pub body: Bytes,
    /// See [`Request::now`].
    pub now: Time,
}

/// Why a worker does not execute a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    NotGenuine,
    NotRepeatable,
}

impl Provenance {
    /// What speaks against the `calls` of the request at `place`. They all belong to one adapter.
    pub(crate) fn doubt(&self, place: usize, calls: &[Call], reader: &Reader, slots: &[Slot]) -> Option<Doubt> {
        if self.must_repeat && are_repeatable(slots, calls) != Some(true) {
            return Some(Doubt::NotRepeatable);
        }
        let (source, frontend) = (self.sources.get(place)?, reader.frontend(calls.first()?.adapter));
        (!frontend.is_some_and(|frontend| source.explains(frontend, calls))).then_some(Doubt::NotGenuine)
    }
}

impl Source {
    /// Whether the `calls` of one request can have this source. A frontend that panics denies it.
    fn explains(&self, frontend: &dyn Frontend, calls: &[Call]) -> bool {
        let explains = || {
            match self {
            Self::Own => true,
            Self::Peer => calls.iter().all(|call| frontend.verify(&call.input)),
            Self::Scheduled => calls.iter().all(|call| frontend.may_be_due(&call.input)),
            Self::Planned(request) => calls.first().is_some_and(|first| {
                let OwnedRequest { method, path, query, body, now } = request;
                let plan = frontend.plan(&first.actor, &Request { method: *method, path, query, body, now: *now });
                matches!(plan, Plan::Execute { calls: planned, .. } if planned.iter().eq(calls.iter().map(|call| &call.input)))
            }),
        }
        };
        guard(explains).unwrap_or(false)
    }
}

impl Doubt {
    /// The reply to each call of the request.
    pub(crate) fn reply(self) -> Reply {
        match self {
            Self::NotGenuine => Reply::json(400, NOT_GENUINE),
            Self::NotRepeatable => Reply::json(400, NOT_REPEATABLE),
        }
    }
}

const NOT_GENUINE: &str = r#"{"error":{"code":"CallNotGenuine","message":"the leader could not verify the calls that this node has made of the request","hint":"send the request to another node, and report this node to the members"}}"#;

const NOT_REPEATABLE: &str = r#"{"error":{"code":"CallNotRepeatable","message":"other nodes cannot repeat this call, so they cannot co-sign it","hint":"ask the adapter's developers to make the call repeatable"}}"#;
