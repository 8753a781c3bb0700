//! With co-signatures, a node acts on what peers merely say only if one of them must be honest.

use std::collections::{BTreeMap, BTreeSet};

use synod_types::NodeId;

use crate::context::Context;

/// What a peer can say without a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// Members have removed this node.
    Removed,
    /// Its disk lacks something that it has promised.
    RolledBack,
    /// The voters have changed since its last commit.
    OtherVoters,
}

/// The peers that have made each claim since this node has started.
#[derive(Debug, Default)]
pub struct Witnesses(BTreeMap<Claim, BTreeSet<NodeId>>);

impl Witnesses {
    /// Notes the `claim` of `peer`. Returns whether to believe it: a third of the co-signers have made it, or there are none.
    pub fn confirm(&mut self, cx: &Context, peer: NodeId, claim: Claim) -> bool {
        let Some(cosigners) = cx.log.chain.committed().certification.cosigners() else { return true };
        let witnesses = self.0.entry(claim).or_default();
        witnesses.insert(peer);
        witnesses.retain(|witness| cosigners.key(*witness).is_some());
        3 * witnesses.len() >= cosigners.nodes().len()
    }
}
