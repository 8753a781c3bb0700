//! With co-signatures, a node acts on what peers merely say only if one of them must be honest.

use std::collections::BTreeSet;
use std::mem::discriminant;

use synod_types::{NodeId, Threshold};

use crate::context::Context;

/// What a peer can say without a proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// Members have removed this node.
    Removed,
    /// Its disk lacks something that it has promised.
    RolledBack,
    /// After its last commit, these are the voters, and so many of them commit.
    Voters(BTreeSet<NodeId>, Option<u8>),
}

/// The last claim of each kind that each co-signer has made since this node has started.
#[derive(Debug, Default)]
pub struct Witnesses(Vec<(NodeId, Claim)>);

impl Witnesses {
    /// Notes the `claim` of `peer`. Returns whether to believe it: a third of the co-signers have made it, or there are none.
    pub fn confirm(&mut self, cx: &Context, peer: NodeId, claim: &Claim) -> bool {
        let Some(cosigners) = cx.log.chain.committed().certification.cosigners() else { return true };
        self.0.retain(|(witness, old)| *witness != peer || discriminant(old) != discriminant(claim));
        self.0.push((peer, claim.clone()));
        self.0.retain(|(witness, _)| cosigners.key(*witness).is_some());
        let witnesses = self.0.iter().filter(|(_, other)| other == claim).count();
        Threshold::Witnesses.is_met(witnesses, cosigners.nodes().len())
    }
}
