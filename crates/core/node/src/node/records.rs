//! The records of a block: its requests and their outcomes, as the ledger stores them.

use bytes::Bytes;
use synod_ledger::{ActorRecord, CallRecord, RequestRecord, adapter_claims};
use synod_types::Encode;
use synod_worker::{ActorFacts, Outcome};

use crate::types::ClientRequest;

/// The request as the ledger stores it: enough to apply it, to answer a retry, and to execute it again. Claims include
/// the adapter's name, because adapters can return any digest.
pub fn request_record(
    request: &ClientRequest,
    adapter: &str,
    actor: ActorFacts,
    outcomes: &[Outcome],
) -> RequestRecord {
    let call = |(input, outcome): (&Bytes, &Outcome)| CallRecord {
        input: input.clone(),
        write_set: outcome.write_set.clone(),
        claims: outcome.claims.map(|digest| adapter_claims(adapter, digest)),
        reply: outcome.reply.to_bytes().into(),
    };
    RequestRecord {
        adapter: request.adapter,
        actor: ActorRecord { id: actor.id, kind: actor.kind as u8 },
        request_id: request.request_id,
        calls: request.calls.iter().zip(outcomes).map(call).collect(),
    }
}

#[cfg(test)]
mod tests {
    use synod_types::{ActorId, AdapterId, Digest, RequestId};
    use synod_worker::{ActorKind, Reply};

    use super::*;
    use crate::types::SessionValidity;

    #[test]
    fn claims_include_the_adapter() {
        let actor = ActorFacts { id: ActorId([1; 32]), kind: ActorKind::Participant };
        let request = ClientRequest {
            token: 1,
            connection: 0,
            actor: actor.id,
            validity: SessionValidity::default(),
            request_id: RequestId([2; 16]),
            adapter: AdapterId(0),
            calls: vec!["call".into()],
            speculations: Vec::new(),
            signed: None,
        };
        let digest = Digest([3; 32]);
        let outcomes = [Outcome { write_set: Some("".into()), claims: Some(digest), reply: Reply::text(200, "") }];
        let claimed = |adapter| request_record(&request, adapter, actor, &outcomes).calls[0].claims;
        assert_eq!(claimed("log"), Some(adapter_claims("log", digest)));
        assert_ne!(claimed("log"), claimed("evm"));
    }
}
