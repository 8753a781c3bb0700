//! Checks that another node has not made calls up.

use crate::failure::guard;
use crate::slot::Slot;
use crate::sources::is_report;
use crate::{Call, Frontend, OwnedRequest, Plan, Provenance, Reply, Request, Source};

/// Why a worker does not execute a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    NotGenuine,
    NotRepeatable,
}

impl Provenance {
    /// What speaks against the `calls` of the request at `place`. They all belong to one adapter.
    pub(crate) fn doubt(&self, place: usize, calls: &[Call], slots: &[Slot]) -> Option<Doubt> {
        if self.must_repeat && are_repeatable(slots, calls) != Some(true) {
            return Some(Doubt::NotRepeatable);
        }
        let source = self.sources.get(place)?;
        let slot = slots.get(usize::from(calls.first()?.adapter.0));
        (!slot.is_some_and(|slot| source.explains(&*slot.frontend, calls))).then_some(Doubt::NotGenuine)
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
