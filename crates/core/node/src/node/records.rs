//! The records of a block: its requests and their outcomes, as the ledger stores them.

use bytes::Bytes;
use synod_ledger::{ActorRecord, CallRecord, RequestRecord};
use synod_types::Encode;
use synod_worker::{ActorFacts, Outcome};

use crate::types::ClientRequest;

/// The request as the ledger stores it: enough to apply it, to answer a retry, and to execute it again.
/// [Sealing](crate::Sealing) completes its claims.
pub fn request_record(request: &ClientRequest, actor: ActorFacts, outcomes: &[Outcome]) -> RequestRecord {
    let call = |(input, outcome): (&Bytes, &Outcome)| CallRecord {
        input: input.clone(),
        write_set: outcome.write_set.clone(),
        claims: outcome.claims,
        reply: outcome.reply.to_bytes().into(),
    };
    RequestRecord {
        adapter: request.adapter,
        actor: ActorRecord { id: actor.id, kind: actor.kind as u8 },
        request_id: request.request_id,
        calls: request.calls.iter().zip(outcomes).map(call).collect(),
    }
}
