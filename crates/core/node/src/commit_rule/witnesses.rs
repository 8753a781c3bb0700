//! With co-signatures, a node stops or leaves on the word of its peers only if one of them must be honest.

use std::collections::BTreeSet;

use synod_types::{NodeId, Threshold};

use crate::context::Context;

/// What a peer can say without a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// Members have removed this node.
    Removed,
    /// Its disk lacks something that it has promised.
    RolledBack,
}

/// The claims that co-signers have made since this node has started.
#[derive(Debug, Default)]
pub struct Witnesses {
    claims: BTreeSet<(NodeId, Claim)>,
}

impl Witnesses {
    /// Notes the `claim` of `peer`. Returns whether to believe it: a third of the co-signers have made it, or there are none.
    ///
    /// A node that is still joining needs the word of all. Its log may end at a time with three co-signers, of whom one would be a
    /// third, while the network has more by now, and tolerates a liar.
    pub fn confirm_claim(&mut self, cx: &Context, peer: NodeId, claim: Claim) -> bool {
        let Some(cosigners) = cx.log().chain.committed().certification.cosigners() else { return true };
        // Every node has the service's key, so one liar could issue certificates for the slots of all co-signers.
        if cx.has_unlisted_key(peer) {
            return false;
        }
        self.claims.insert((peer, claim));
        self.claims.retain(|(witness, _)| cosigners.key(*witness).is_some());
        let witnesses = self.claims.iter().filter(|(_, other)| *other == claim).count();
        let id = cx.id();
        let awaits_promotion =
            cx.log().is_listed(id) && cosigners.key(id).is_none() && !cx.governance().learners().contains(&id);
        if !cx.log().seals.key_history.had_slot(id) || awaits_promotion && claim == Claim::Removed {
            return witnesses == cosigners.nodes().len();
        }
        Threshold::Witnesses.is_met(witnesses, cosigners.nodes().len())
    }
}
