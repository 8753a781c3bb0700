//! Checks that another node has not made calls up.

use std::sync::Arc;

use bytes::Bytes;

use crate::failure::guard;
use crate::slot::Slot;
use crate::sources::is_report;
use crate::threads::{Lookahead, Threads, weight_of_call};
use crate::{Call, Frontend, OwnedRequest, Plan, Provenance, Reply, Request, Source};

/// Why a worker does not execute a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    NotGenuine,
    NotRepeatable,
}

/// The checks of the requests for one block. They verify signatures, so they run in a pool.
pub(crate) struct Doubts<'t> {
    must_repeat: bool,
    /// By the place of a call. The claim about a whole request is at its first call.
    is_genuine: Lookahead<'t, Claim, bool>,
    /// The place of the next request's first call.
    next_call: usize,
}

/// Something that must hold for a request to be genuine.
enum Claim {
    /// Another node can have planned this call. So several threads can check one batch.
    Verifies(Arc<dyn Frontend>, Bytes),
    /// These calls can have this source.
    Explains(Arc<dyn Frontend>, Source, Vec<Call>),
    AdapterUnknown,
}

impl<'t> Doubts<'t> {
    /// `requests` has the number of `calls` in each request. The calls of a request belong to one adapter.
    pub(crate) fn new(
        provenance: &Provenance,
        mut calls: &[Call],
        requests: &[usize],
        slots: &[Slot],
        threads: Option<&'t dyn Threads>,
    ) -> Self {
        let mut claims = Vec::new();
        for (source, count) in provenance.sources.iter().zip(requests) {
            let Some(request) = calls.split_off(..*count) else { break };
            let end = claims.len() + count;
            add_claims(&mut claims, source, request, slots);
            claims.resize_with(end, || None);
        }
        let is_genuine = Lookahead::new(claims.into_iter(), Claim::holds, threads);
        Self { must_repeat: provenance.must_repeat, is_genuine, next_call: 0 }
    }

    /// What speaks against the `calls` of the next request.
    pub(crate) fn about_next(&mut self, calls: &[Call], slots: &[Slot]) -> Option<Doubt> {
        let mut places = self.next_call..self.next_call + calls.len();
        self.next_call = places.end;
        if self.must_repeat && are_repeatable(slots, calls) != Some(true) {
            return Some(Doubt::NotRepeatable);
        }
        places.any(|place| self.is_genuine.get(place) == Some(&false)).then_some(Doubt::NotGenuine)
    }
}

/// Adds the claims about one request, with their weights: at most one for each call.
fn add_claims(claims: &mut Vec<Option<(Claim, usize)>>, source: &Source, calls: &[Call], slots: &[Slot]) {
    let Some(first) = calls.first() else { return };
    let Some(Slot { frontend, .. }) = slots.get(usize::from(first.adapter.0)) else {
        return claims.push(Some((Claim::AdapterUnknown, 0)));
    };
    let weight = |call: &Call| weight_of_call(call.input.len());
    match source {
        Source::Own => {}
        Source::Peer if !is_report(&first.input) => {
            let claim = |call: &Call| Some((Claim::Verifies(Arc::clone(frontend), call.input.clone()), weight(call)));
            claims.extend(calls.iter().map(claim));
        }
        _ => {
            let claim = Claim::Explains(Arc::clone(frontend), source.clone(), calls.to_vec());
            // A request can be much larger than the calls that are said to come from it.
            let body_size = if let Source::Planned(request) = source { request.body.len() } else { 0 };
            claims.push(Some((claim, weight_of_call(body_size).max(calls.iter().map(weight).sum()))));
        }
    }
}

impl Claim {
    /// A frontend that panics denies it.
    fn holds(&self) -> bool {
        match self {
            Self::Verifies(frontend, input) => guard(|| frontend.verify(input)).unwrap_or(false),
            Self::Explains(frontend, source, calls) => source.explains(&**frontend, calls),
            Self::AdapterUnknown => false,
        }
    }
}

impl Source {
    /// Whether the `calls` of one request can have this source. A frontend that panics denies it.
    fn explains(&self, frontend: &dyn Frontend, calls: &[Call]) -> bool {
        let explains = || {
            match self {
            Self::Own => true,
            // The node checks where a report comes from.
            Self::Peer | Self::Scheduled if matches!(calls, [call] if is_report(&call.input)) => true,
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

/// Whether the adapters can repeat all these calls; `None` if an adapter is unknown.
pub fn are_repeatable(slots: &[Slot], calls: &[Call]) -> Option<bool> {
    calls.iter().try_fold(true, |all, call| {
        let slot = slots.get(usize::from(call.adapter.0))?;
        Some(all && guard(|| slot.adapter.is_repeatable(&call.input)).ok()?)
    })
}
