//! What a lying node does with requests, for tests. Only builds with the feature `adversary` contain it.

use synod_types::{AdapterId, Time};
use synod_worker::Reply;

use crate::node::Node;
use crate::requests::inbox::Origin;
use crate::types::{Answer, ClientRequest, Lie};

/// The first account of the sandbox.
const VICTIM: [u8; 20] = *b"\xf3\x9f\xd6\xe5\x1a\xad\x88\xf6\xf4\xce\x6a\xb8\x82\x72\x79\xcf\xff\xb9\x22\x66";

/// What precedes the sender in a call with a transaction for the Ethereum instance `main`.
const TRANSACT: &[u8] = b"\x02\x04\0\0\0main\0";

/// The token of requests that a liar makes up. No session has it.
const NO_SESSION: u64 = 0;

impl Node {
    /// The request that this node admits in place of `request`, if any.
    pub(super) fn lie_about(&mut self, now: Time, origin: Origin, request: ClientRequest) -> Option<ClientRequest> {
        let is_forwarded = matches!(origin, Origin::Peer(..));
        let (Some(lie), Some(call)) = (self.cx.adversary.lie, request.calls.first()) else { return Some(request) };
        let mut call = call.to_vec();
        match lie {
            Lie::Censor if is_forwarded => return None,
            _ if request.adapter == AdapterId::GOVERNANCE || request.token == NO_SESSION && !is_forwarded => {
                return Some(request);
            }
            // Every node would refuse it.
            _ if request.signed.is_none() && self.cx.governance.requires_signatures() => return Some(request),
            Lie::ForgeAnswer if is_forwarded => {
                let replies = vec![Reply::text(200, "forged"); request.calls.len()];
                self.requests.answer(origin, Ok(Answer { txid: self.cx.log.history.committed(), replies }));
                return None;
            }
            Lie::RepeatRequest => {
                self.cx.adversary.repeats.push(request.clone());
                self.repeat_executed(now);
                return Some(request);
            }
            Lie::ForgeSender if call.starts_with(TRANSACT) => {
                call.get_mut(TRANSACT.len()..TRANSACT.len() + VICTIM.len())?.copy_from_slice(&VICTIM);
            }
            // An adapter of the simulator stands in for Ethereum.
            Lie::ForgeSender => *call.last_mut()? ^= 0x80,
            Lie::ForgeCall => *call.last_mut()? ^= 1,
            _ => return Some(request),
        }
        self.cx.adversary.lie = None;
        let mut forged = request;
        forged.calls[0] = call.into();
        // A leader verifies only the requests of other nodes.
        let token = NO_SESSION;
        self.admit(now, Origin::Client(token), ClientRequest { token, ..forged }, None);
        None
    }

    /// Admits one request again that is already executed.
    fn repeat_executed(&mut self, now: Time) {
        let (table, adversary) = (&mut self.requests.table, &mut self.cx.adversary);
        let is_executed = |request: &mut ClientRequest| {
            let key = table.key(request.actor, request.request_id);
            table.find(key).is_some()
        };
        let Some(request) = adversary.repeats.extract_if(.., is_executed).next() else { return };
        adversary.forged.insert(request.request_id);
        self.admit(now, Origin::Client(NO_SESSION), ClientRequest { token: NO_SESSION, ..request }, None);
    }
}
