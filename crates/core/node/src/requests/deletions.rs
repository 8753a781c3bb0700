//! Deletions and expiries of payloads may use the reserve of disk space: they free more than they take, and a law may require them.
//!
//! Each actor has a quota for them, apart from its quota for governance. So a member that deletes much can still vote.

use std::collections::BTreeMap;

use synod_companion::payloads::{Call, NAME};
use synod_types::NodeId;

use crate::requests::quota::Account;
use crate::types::ClientRequest;

/// What the deletions of each actor may count while disk space is low, in bytes: a thousand of them.
const DELETIONS_BYTES_PER_ACTOR_MAX: usize = 8 << 20;

/// What a deletion counts beside its request, in bytes. Its writes and its reply take this much with some forty holders.
const DELETION_BYTES: usize = 8 << 10;

/// The deletions that this node has ordered as leader, since space was last sufficient.
#[derive(Debug, Default)]
pub struct Deletions {
    /// What they count for each actor, in bytes.
    used: BTreeMap<Account, usize>,
}

impl Deletions {
    /// Counts `request`, if it is a deletion within its actor's quota. Returns whether it is. `adapters` has the names by ID.
    ///
    /// A deletion counts before its execution, so that a full block of them cannot exceed the quota.
    pub fn admit(&mut self, forwarder: Option<NodeId>, request: &ClientRequest, adapters: &[String]) -> bool {
        if adapters.get(usize::from(request.adapter.0)).is_none_or(|name| name != NAME) {
            return false;
        }
        let [call] = &request.calls[..] else { return false };
        if !Call::is_deletion(call) {
            return false;
        }
        // The block contains the body of a signed request, even if the adapter ignores it.
        let size = DELETION_BYTES + request.size();
        let used = self.used.entry(Account { actor: request.actor, forwarder }).or_default();
        if *used + size > DELETIONS_BYTES_PER_ACTOR_MAX {
            return false;
        }
        *used += size;
        true
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_companion::payloads::Content;
    use synod_types::{ActorId, AdapterId, Digest, Encode, RequestId};

    use super::*;
    use crate::types::SessionValidity;

    fn admit(deletions: &mut Deletions, actor: u8, adapter: u8, calls: &[Call]) -> bool {
        let request = ClientRequest {
            token: 1,
            connection: 0,
            actor: ActorId([actor; 32]),
            validity: SessionValidity::default(),
            request_id: RequestId::default(),
            adapter: AdapterId(adapter),
            calls: calls.iter().map(|call| Bytes::from(call.to_bytes())).collect(),
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        };
        deletions.admit(None, &request, &["log".to_owned(), NAME.to_owned()])
    }

    #[test]
    fn only_a_single_deletion_uses_the_reserve() {
        let create = || Call::Create(Content { digest: Digest::default(), size: 1, holders: Default::default() });
        let mut deletions = Deletions::default();
        assert!(admit(&mut deletions, 1, 1, &[Call::Delete(7)]));
        assert!(admit(&mut deletions, 1, 1, &[Call::Expire(synod_types::Time(5), 7)]));
        assert!(!admit(&mut deletions, 1, 0, &[Call::Delete(7)]), "the same bytes for another adapter");
        assert!(!admit(&mut deletions, 1, 1, &[create()]));
        assert!(!admit(&mut deletions, 1, 1, &[Call::Delete(7), create()]));
    }

    #[test]
    fn no_actor_fills_the_reserve_with_deletions() {
        let mut deletions = Deletions::default();
        let admitted = (0..2_000).filter(|id| admit(&mut deletions, 1, 1, &[Call::Delete(*id)])).count();
        assert!((1_000..=DELETIONS_BYTES_PER_ACTOR_MAX / DELETION_BYTES).contains(&admitted), "{admitted}");
        assert!(admit(&mut deletions, 2, 1, &[Call::Delete(7)]), "others have their quota");
    }
}
