//! Accountability: a compromised enclave is noticed, named and removed.
//!
//! ```text
//! statements   nodes sign what they acknowledge and vote for ──┐
//! validation   validators and followers execute blocks again ──┴─▶ proofs ── nodes ignore the culprit ──▶ conviction
//! forks        after an equivocation, a branch without a quorum is dropped
//! leases       nodes restart in turn, and prove what they run
//! ```
//! Convictions and leases are governance transactions. A node requests them like a client, in the name of its owner.

pub mod forks;
pub mod headers;
pub mod leases;
pub mod proofs;
pub mod replay;
pub mod statements;
pub mod validation;

use std::time::Duration;

use rand_chacha::rand_core::Rng;
use synod_governance::{Request, Tables};
use synod_types::{AdapterId, Encode, RequestId, Time};

use crate::event::{Action, ClientRequest, Report, Response, SessionValidity};
use crate::node::{Engine, Node};
use crate::requests::inbox::Origin;

/// What a node knows and checks of other nodes.
#[derive(Default)]
pub struct Accountability {
    pub statements: statements::Statements,
    pub forks: forks::Forks,
    pub headers: headers::Headers,
    pub proofs: proofs::Proofs,
    pub validation: validation::Validation,
    pub leases: leases::Leases,
    #[cfg(feature = "adversary")]
    pub adversary: crate::context::adversary::Adversary,
    /// The earliest time of the next [`Node::review`].
    review_at: Time,
    /// Whether a request of this node waits for its response.
    is_requesting: bool,
    /// The number of its requests so far.
    turn: usize,
}

/// How often a node repeats its proofs and requests: short compared to an election and to the shortest useful lease.
const REVIEW_INTERVAL: Duration = Duration::from_millis(250);

/// The token of a node's own requests. No session has it.
const OWN_TOKEN: u64 = u64::MAX;

/// Why the governance tables can be decoded.
const READABLE: &str = "governance has read and written the tables";

impl Node {
    /// When to call [`Self::review`]; `None` if no proof, rotation or lease needs it.
    pub(crate) fn review_at(&self) -> Option<Time> {
        let takes_part =
            matches!(self.engine, Engine::Running(_)) && !self.membership.removed && self.stopping.is_none();
        let is_needed = self.accountability.proofs.are_pending()
            || self.governance.is_rotation_due()
            || self.governance.lease().is_some();
        (takes_part && is_needed).then_some(self.accountability.review_at)
    }

    /// Repeats pending proofs, and makes the next request that is due.
    pub(crate) fn review(&mut self, now: Time) {
        self.accountability.review_at = now.after(REVIEW_INTERVAL);
        let conviction = self.review_proofs(now);
        let rotation =
            (self.leader.term.is_some() && self.governance.is_rotation_due()).then_some(Request::RotateServiceKey);
        let lease = self.review_leases(now);
        let due: Vec<_> = [conviction, rotation, lease].into_iter().flatten().collect();
        if !due.is_empty() && !self.accountability.is_requesting {
            // In turn, because governance may refuse one of them for a long time.
            self.accountability.turn = self.accountability.turn.wrapping_add(1);
            self.request(now, &due[self.accountability.turn % due.len()]);
        }
    }

    fn request(&mut self, now: Time, request: &Request) {
        let Some(own) = self.committed_tables().node(self.id).expect(READABLE) else { return };
        let mut request_id = RequestId::default();
        self.rng.fill_bytes(&mut request_id.0);
        let (adapter, calls) = (AdapterId::GOVERNANCE, vec![request.to_bytes().into()]);
        self.accountability.is_requesting = true;
        let request = ClientRequest {
            token: OWN_TOKEN,
            actor: own.owner,
            validity: SessionValidity::OF_NODE,
            request_id,
            adapter,
            calls,
        };
        self.admit(now, Origin::Client(OWN_TOKEN), request);
    }

    /// Removes the response to this node's own request from those for clients. The next review repeats a failed request.
    pub(crate) fn take_own_response(&mut self) {
        if !self.accountability.is_requesting {
            return;
        }
        let Some(Response { result, .. }) =
            self.requests.responses.extract_if(.., |response| response.token == OWN_TOKEN).next()
        else {
            return;
        };
        self.accountability.is_requesting = false;
        // Other refusals are normal: several nodes make the same request, and their tables lag behind.
        let body = result
            .ok()
            .and_then(|answer| serde_json::from_slice::<serde_json::Value>(&answer.replies.first()?.body).ok());
        if body.is_some_and(|body| matches!(body["error"]["code"].as_str(), Some("RenewalEvidence" | "NotRestarted"))) {
            self.accountability.leases.refused(self.accountability.review_at);
            self.actions.push_back(Action::Report(Report::RenewalRefused));
        }
    }

    fn committed_tables(&self) -> Tables<'_> {
        Tables::new(self.governance.committed())
    }
}
