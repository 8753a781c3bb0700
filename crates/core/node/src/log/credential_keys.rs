//! The keys to which the credentials of sources are encrypted, in a network with hybrid keys.
//!
//! The first hybrid epoch yields one, and so does each later service key. A rotation of the service key therefore shuts former nodes
//! out of new credentials. Nodes keep all of these keys, because a credential stays in use until members replace it.

use synod_crypto::{DecryptionKey, SessionKeys, VerifyingKey};

use crate::keys::epochs::EpochStart;
use crate::log::NewService;
use crate::log::chain::Position;

/// The key that `position` yields if it begins the first hybrid epoch or rotates the service key; `None` without hybrid keys.
pub fn new_key(position: &Position) -> Option<DecryptionKey> {
    Some(position.sealer.keys().nodes.as_ref()?.credential_key(position.sealer.service_key()))
}

/// All keys up to a snapshot, oldest first. `services` follow the service key `first`. `session` has the keys of each of the `epochs`.
pub fn keys_so_far(
    first: &VerifyingKey,
    services: &[NewService],
    epochs: &[EpochStart],
    session: &[SessionKeys],
) -> Vec<DecryptionKey> {
    let mut hybrid = epochs.iter().zip(session).filter_map(|(epoch, keys)| Some((epoch.after, keys.nodes.as_ref()?)));
    let Some((switched_after, first_key)) = hybrid.next() else { return Vec::new() };
    let (earlier, later) = services.split_at(services.partition_point(|it| it.decided.seqno <= switched_after));

    let mut keys = vec![first_key.credential_key(earlier.last().map_or(first, NewService::verifying_key))];
    for service in later {
        let in_force = hybrid.clone().rfind(|(after, _)| *after < service.decided.seqno);
        keys.push(in_force.map_or(first_key, |(_, key)| key).credential_key(service.verifying_key()));
    }
    keys
}
