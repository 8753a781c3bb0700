//! A node reports its encryption key if members have admitted it without one. Governance has the rules, in `tables/encryption_keys.rs`.

use synod_governance::protocol::Feature;
use synod_governance::{EncryptionKeyReport, Request};

use crate::context::Context;

/// Whether this node has an encryption key that the committed tables could record, but lack.
pub fn is_unreported(cx: &Context) -> bool {
    let committed = cx.log().chain.committed();
    // With hybrid keys, all nodes have one. This runs after each event.
    if committed.mode.has_hybrid_keys() || !committed.mode.has(Feature::HybridKeys) {
        return false;
    }
    committed.sealer.node_key().encryption_key().is_some()
        && cx.governance().encryption_key(cx.id()).is_none()
        && cx.log().seals.lists_own_key(committed)
}

/// The report that is due, if there is one.
pub fn report(cx: &Context) -> Option<Request> {
    if !is_unreported(cx) {
        return None;
    }
    EncryptionKeyReport::new(cx.id(), cx.log().chain.committed().sealer.node_key()).map(Request::ReportEncryptionKey)
}

/// Whether this node lacks the private half of its registered encryption key, so that it cannot open its shares. That happens if its
/// operator restores an earlier copy of the node's key.
pub fn is_lost(cx: &Context) -> bool {
    let committed = cx.log().chain.committed();
    let own = committed.sealer.node_key().encryption_key().map(|key| &key.as_bytes()[..]);
    cx.governance().encryption_key(cx.id()).is_some_and(|registered| own != Some(&registered[..]))
        && cx.log().seals.lists_own_key(committed)
}
