//! Verifies the signatures of a block's requests in a pool.
//!
//! The pool gets only the requests of the next block. Working further ahead would make a request that overtakes others in the
//! inbox wait for their signatures, and the whole node with it.

use std::sync::Arc;

use synod_ledger::{JobPool, PendingJobs, SignedRequest};
use synod_types::{ActorId, RequestId};

use super::Place;
use super::signers::KnownSigners;
use crate::types::Refusal;

/// The requests in a job, if each has its own signature. The job takes about a millisecond.
const LONE_REQUESTS_PER_JOB: usize = 8;

/// The same for requests in batches.
const BATCHED_REQUESTS_PER_JOB: usize = 64;

/// The claim that an actor has signed a request with this ID.
pub struct SignatureClaim {
    pub actor: ActorId,
    pub id: RequestId,
    pub request: Arc<SignedRequest>,
}

/// Clones share the pool, and what they have verified.
#[derive(Clone, Default)]
pub struct RequestVerifier {
    signers: Arc<KnownSigners>,
    pool: JobPool,
}

/// The verdicts on some claims.
pub struct Verdicts(PendingJobs<Vec<Result<(), Refusal>>>);

impl RequestVerifier {
    pub fn new(pool: JobPool) -> Self {
        Self { signers: Arc::default(), pool }
    }

    /// Hands `claims` to the pool. Each verdict depends only on its claim and on the block's place.
    pub fn begin(
        &self,
        Place { network, tables, time }: Place<'_>,
        claims: impl Iterator<Item = SignatureClaim>,
    ) -> Verdicts {
        let mut claims = claims.peekable();
        let next_job = || {
            let is_in_batch = claims.peek()?.request.is_in_batch();
            let count = if is_in_batch { BATCHED_REQUESTS_PER_JOB } else { LONE_REQUESTS_PER_JOB };
            let own: Vec<_> = claims.by_ref().take(count).collect();
            let signers = Arc::clone(&self.signers);
            let tables = tables.clone();
            Some(move || {
                own.iter().map(|claim| verify(&signers, Place { network, tables: &tables, time }, claim)).collect()
            })
        };
        Verdicts(self.pool.begin(std::iter::from_fn(next_job)))
    }

    /// The number of signatures that were verified since the last call.
    pub fn take_verifications(&self) -> u64 {
        self.signers.take_verifications()
    }
}

impl Verdicts {
    /// Waits for the pool. Returns one verdict for each claim, in order.
    pub fn wait(self) -> Vec<Result<(), Refusal>> {
        self.0.wait().concat()
    }
}

fn verify(
    signers: &KnownSigners,
    place: Place<'_>,
    SignatureClaim { actor, id, request }: &SignatureClaim,
) -> Result<(), Refusal> {
    if !place.is_current(request) {
        return Err(Refusal::SignatureNotCurrent);
    }
    match signers.find(place, request) {
        Some(signer) if signer.actor == *actor && signers.has_signed(&signer, place.network, *id, request) => Ok(()),
        _ => Err(Refusal::SignatureInvalid),
    }
}
