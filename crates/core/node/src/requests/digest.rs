//! A short digest of a request's content, to distinguish a retry from another request with the same ID.

use std::hash::Hasher;

use siphasher::sip::SipHasher13;
use synod_ledger::RequestRecord;
use synod_types::{AdapterId, encode_fields};

use crate::types::ClientRequest;

/// A hash of adapter and calls. SipHash-1-3 with a key of zeros. It is part of the state whose digest nodes compare, so it
/// must never change.
///
/// Eight bytes are enough, and a cryptographic hash is not needed: millions of digests are stored, and each request
/// needs two. An actor that finds a collision only harms itself: one of its requests gets the response of the other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct RequestDigest(pub u64);

encode_fields! { RequestDigest { 0 } }

impl RequestDigest {
    /// The digest of a request.
    pub fn of(request: &ClientRequest) -> Self {
        Self::of_calls(request.adapter, request.calls.iter().map(|call| &call[..]))
    }

    /// The digest of a request from the ledger.
    pub fn of_record(request: &RequestRecord) -> Self {
        Self::of_calls(request.adapter, request.calls.iter().map(|call| &call.input[..]))
    }

    fn of_calls<'a>(adapter: AdapterId, calls: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut hasher = SipHasher13::new();
        hasher.write_u8(adapter.0);
        for call in calls {
            // The length separates the calls.
            hasher.write(&(call.len() as u64).to_le_bytes());
            hasher.write(call);
        }
        Self(hasher.finish())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_ledger::{ActorRecord, CallRecord};
    use synod_types::{ActorId, RequestId, Seqno, Time};

    use super::*;
    use crate::types::SessionValidity;

    fn request(adapter: u8, calls: &[&'static str]) -> ClientRequest {
        let calls = calls.iter().map(|call| Bytes::from_static(call.as_bytes())).collect();
        let (actor, request_id) = (ActorId([1; 32]), RequestId([2; 16]));
        ClientRequest {
            token: 0,
            connection: 0,
            actor,
            validity: SessionValidity::default(),
            request_id,
            adapter: AdapterId(adapter),
            calls,
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        }
    }

    #[test]
    fn digests_depend_only_on_adapter_and_calls() {
        let asked = request(0, &["ab", "c"]);
        let digest = RequestDigest::of(&asked);
        for other in [request(1, &["ab", "c"]), request(0, &["a", "bc"]), request(0, &["abc"]), request(0, &["ab"])] {
            assert_ne!(RequestDigest::of(&other), digest, "{other:?}");
        }
        let validity = SessionValidity { seqno: Seqno(3), valid_until: Time(4) };
        let elsewhere = ClientRequest { token: 9, actor: ActorId([3; 32]), validity, ..asked };
        assert_eq!(RequestDigest::of(&elsewhere), digest);
    }

    /// The value is that of the standard library's SipHash-1-3.
    #[test]
    fn digests_match_their_vector() {
        assert_eq!(RequestDigest::of(&request(3, &["ab", "", "a longer call"])).0, 0x1172_cc2c_fea5_6b16);
    }

    #[test]
    fn digests_of_requests_and_records_match() {
        let asked = request(3, &["ab", ""]);
        let call = |input: &Bytes| CallRecord {
            input: input.clone(),
            write_set: Some(Bytes::from_static(b"written")),
            ..CallRecord::default()
        };
        let record = RequestRecord {
            adapter: asked.adapter,
            actor: ActorRecord { id: asked.actor, kind: 1 },
            request_id: asked.request_id,
            calls: asked.calls.iter().map(call).collect(),
        };
        assert_eq!(RequestDigest::of_record(&record), RequestDigest::of(&asked));
    }
}
