//! What a lying node does with requests, for tests. Only builds with the feature `adversary` contain it.

use synod_types::AdapterId;
use synod_worker::Reply;

use crate::context::Context;
use crate::requests::Requests;
use crate::requests::inbox::Origin;
use crate::types::{Answer, ClientRequest, Lie};

/// The first account of the sandbox.
const VICTIM: [u8; 20] = *b"\xf3\x9f\xd6\xe5\x1a\xad\x88\xf6\xf4\xce\x6a\xb8\x82\x72\x79\xcf\xff\xb9\x22\x66";

/// What precedes the sender in a call with a transaction for the Ethereum instance `main`.
const TRANSACT: &[u8] = b"\x02\x04\0\0\0main\0";

/// The token of requests that a liar makes up. No session has it.
const NO_SESSION: u64 = 0;

impl Context {
    /// The request that this node admits as it is, if any, and one that it has made up. A leader verifies only the requests of other nodes.
    pub fn lie_about(
        &mut self,
        requests: &mut Requests,
        origin: Origin,
        request: ClientRequest,
    ) -> (Option<ClientRequest>, Option<ClientRequest>) {
        let is_forwarded = matches!(origin, Origin::Peer(..));
        let is_spared = request.adapter == AdapterId::GOVERNANCE
            || request.token == NO_SESSION && !is_forwarded
            // Every node would refuse it.
            || request.signed.is_none() && self.governance.mode().requires_signatures();
        match self.adversary.lie {
            Some(Lie::Censor) if is_forwarded => (None, None),
            Some(Lie::RefuseBallots) if is_forwarded && request.adapter == AdapterId::GOVERNANCE => {
                let replies = vec![Reply::text(409, r#"{"error":{"code":"NotDue","message":"refused by a liar"}}"#)];
                requests.answer(origin, Ok(Answer { txid: self.log.history.committed(), replies }));
                (None, None)
            }
            Some(Lie::OmitDueWork)
                if !is_forwarded && request.signed.is_none() && request.adapter != AdapterId::GOVERNANCE =>
            {
                (None, None)
            }
            _ if is_spared => (Some(request), None),
            Some(Lie::ForgeAnswer) if is_forwarded => {
                let replies = vec![Reply::text(200, "forged"); request.calls.len()];
                requests.answer(origin, Ok(Answer { txid: self.log.history.committed(), replies }));
                (None, None)
            }
            Some(Lie::RepeatRequest) => {
                self.adversary.repeats.push(request.clone());
                (Some(request), self.executed_request(requests))
            }
            Some(Lie::ForgeSender) if !has_sender(&request) => (Some(request), None),
            Some(lie @ (Lie::ForgeSender | Lie::ForgeCall)) => {
                self.adversary.lie = None;
                (None, forged(lie, request))
            }
            _ => (Some(request), None),
        }
    }

    /// One of the earlier requests that are already executed.
    fn executed_request(&mut self, Requests { table, .. }: &mut Requests) -> Option<ClientRequest> {
        let is_executed = |request: &mut ClientRequest| {
            let key = table.key(request.actor, request.request_id);
            table.find(key).is_some()
        };
        let request = self.adversary.repeats.extract_if(.., is_executed).next()?;
        self.adversary.forged.insert(request.request_id);
        Some(ClientRequest { token: NO_SESSION, ..request })
    }
}

/// Whether `request` is an Ethereum transaction, or goes to the adapter that stands in for Ethereum in the simulator.
fn has_sender(request: &ClientRequest) -> bool {
    request.adapter == AdapterId(0) || request.calls.first().is_some_and(|call| call.starts_with(TRANSACT))
}

/// `request` with another first call.
fn forged(lie: Lie, mut request: ClientRequest) -> Option<ClientRequest> {
    let mut call = request.calls.first()?.to_vec();
    match lie {
        Lie::ForgeSender if call.starts_with(TRANSACT) => {
            call.get_mut(TRANSACT.len()..TRANSACT.len() + VICTIM.len())?.copy_from_slice(&VICTIM);
        }
        // An adapter of the simulator stands in for Ethereum.
        Lie::ForgeSender => *call.last_mut()? ^= 0x80,
        _ => *call.last_mut()? ^= 1,
    }
    request.calls[0] = call.into();
    Some(ClientRequest { token: NO_SESSION, ..request })
}
