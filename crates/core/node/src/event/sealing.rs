//! Hashes and encrypts the next block of a leader.
//!
//! That takes longer than ordering the block, so another thread does it: [`Action::Seal`](crate::Action::Seal) starts it, and
//! [`Event::Sealed`] returns the result. The node signs the block only if it still can propose it.

use std::sync::Arc;

use synod_ledger::{Checkpoint, Content, Draft, JobPool, Moment, RequestRecord, Sealer, Tip, adapter_claims};
use synod_types::View;

use crate::event::Event;

/// A block whose size is within the limit, and all that sealing it takes.
pub struct Sealing {
    pub(crate) sealer: Arc<Sealer>,
    pub(crate) parent: Tip,
    pub(crate) moment: Moment,
    /// Its claims are still the digests that adapters have returned.
    pub(crate) content: Content,
    /// The names of the adapters, by ID.
    pub(crate) adapters: Vec<String>,
    pub(crate) hashing: JobPool,
}

/// The result of a [`Sealing`].
#[derive(Debug)]
pub struct Unsigned {
    pub(crate) view: View,
    pub(crate) draft: Draft,
    pub(crate) checkpoint: Option<Checkpoint>,
}

impl Sealing {
    /// Seals the block. Send the returned event to the node.
    pub fn run(self) -> Event {
        Event::Sealed(Box::new(self.seal()))
    }

    pub(crate) fn seal(mut self) -> Unsigned {
        bind_claims(&mut self.content.requests, &self.adapters);
        let draft = self.sealer.application_draft(&self.parent, self.moment, &self.content, &self.hashing);
        let draft = draft.expect("the leader has checked the size");
        Unsigned { view: self.moment.view, draft, checkpoint: self.content.checkpoint }
    }
}

/// Adds the adapter's name to all claims, because adapters can return any digest.
fn bind_claims(requests: &mut [RequestRecord], adapters: &[String]) {
    for request in requests {
        // The request was ordered, so the network has this adapter.
        let adapter = &adapters[usize::from(request.adapter.0)];
        for claims in request.calls.iter_mut().filter_map(|call| call.claims.as_mut()) {
            *claims = adapter_claims(adapter, *claims);
        }
    }
}

#[cfg(test)]
mod tests {
    use synod_ledger::{ActorRecord, CallRecord};
    use synod_types::{AdapterId, Digest, RequestId};

    use super::*;

    #[test]
    fn claims_include_the_adapter() {
        let digest = Digest([3; 32]);
        let mut requests = [0, 1].map(|adapter| RequestRecord {
            adapter: AdapterId(adapter),
            actor: ActorRecord::default(),
            request_id: RequestId::default(),
            calls: vec![CallRecord { claims: Some(digest), ..CallRecord::default() }],
        });
        bind_claims(&mut requests, &["log".into(), "evm".into()]);
        let expected = ["log", "evm"].map(|adapter| Some(adapter_claims(adapter, digest)));
        assert_eq!(requests.map(|request| request.calls[0].claims), expected);
    }
}
