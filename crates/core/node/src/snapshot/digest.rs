//! The digest of a state. All nodes compute the same after the same entry.

use synod_crypto::{Hasher, sha256};
use synod_kv::State;
use synod_types::{Digest, Encode, Encoder};

use super::{NodeState, parts};
use crate::requests::table::ExecutedRequests;

/// SHA-256 of a state: of everything on which later blocks depend.
///
/// It excludes entries of append-only maps, which are mostly on disk, and who pays for an entry. The
/// [digest of a shared snapshot](super::SharedDigest) covers both.
pub fn state_digest(state: &NodeState, requests: &ExecutedRequests, tables: &State, maps: Digest) -> Digest {
    sha256(&[&shared_part(state), &requests_digest(requests).0, &tables.digest().0, &maps.0])
}

/// Each node has its own numbers for actors, so their IDs count.
fn requests_digest(requests: &ExecutedRequests) -> Digest {
    let mut hasher = Hasher::default();
    // Block by block: all of them may take hundreds of megabytes.
    for (age, executed) in &requests.blocks {
        let mut out = Encoder::default();
        parts::micros(*age).encode(&mut out);
        out.count(executed.len());
        for (key, known) in &**executed {
            requests.actors[key.actor()].encode(&mut out);
            key.id().encode(&mut out);
            known.encode(&mut out);
        }
        hasher.update(&out.finish());
    }
    hasher.finish()
}

/// What all nodes have alike, apart from requests and maps. The keys of the service follow from the session keys and the log.
pub(super) fn shared_part(state: &NodeState) -> Vec<u8> {
    let mut out = Encoder::default();
    state.tip.encode(&mut out);
    state.settings.encode(&mut out);
    state.epoch.encode(&mut out);
    out.list(&state.epochs);
    parts::micros(state.age).encode(&mut out);
    state.governed.0.encode(&mut out);
    state.governed.1.encode(&mut out);
    state.key_history.encode(&mut out);
    state.key_records.encode(&mut out);
    state.history.encode(&mut out);
    state.prefix.encode(&mut out);
    state.announced.encode(&mut out);
    out.finish()
}
