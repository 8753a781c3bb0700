//! With co-signatures, a node acts on what peers merely say only if one of them must be honest.

use std::collections::BTreeSet;
use std::mem::discriminant;

use synod_types::{NodeId, Threshold};

use super::Cosigning;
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

impl Cosigning {
    /// Notes the `claim` of `peer`. Returns whether to believe it: a third of the co-signers have made it, or there are none.
    pub fn confirm_claim(&mut self, cx: &Context, peer: NodeId, claim: &Claim) -> bool {
        let Some(cosigners) = cx.log().chain.committed().certification.cosigners() else { return true };
        self.claims.retain(|(witness, old)| *witness != peer || discriminant(old) != discriminant(claim));
        self.claims.push((peer, claim.clone()));
        self.claims.retain(|(witness, _)| cosigners.key(*witness).is_some());
        let witnesses = self.claims.iter().filter(|(_, other)| other == claim).count();
        Threshold::Witnesses.is_met(witnesses, cosigners.nodes().len())
    }
}
