//! With co-signatures, a node stops or leaves on the word of its peers only if one of them must be honest.
//!
//! # A new node does not know the rule
//! Members may have switched co-signatures on after the founding. A node whose log ends before its own admission cannot see that. So it
//! holds a claim for [`CLAIM_WAIT`], and asks the peers that do not support the claim whether the network is co-signed. If one says so,
//! the node gives the claim up. It then believes no claim about its disk until its log shows the co-signers or its own slot. A removal can
//! become true at any time, so the node asks again for each claim of that.
//!
//! The answer needs no proof. A false one comes from a liar, or from a peer that has missed a switch back. It keeps a removed node from
//! leaving, and a wiped one from stopping. But the peers that remember the wiped node still do not confirm its disk.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_types::{NodeId, Threshold, Time};

use crate::context::Context;
use crate::types::StopReason;

/// How long a new node waits for a peer to say that the network is co-signed, before it believes a claim. Connecting to a running peer
/// takes a tenth of that.
pub const CLAIM_WAIT: Duration = Duration::from_secs(10);

/// What a peer can say without a proof.
#[derive(Clone, Copy, Debug)]
pub enum Claim {
    /// Members have removed this node.
    Removed,
    /// Its disk lacks something that it has promised.
    RolledBack(StopReason),
}

/// What a node does with a claim.
#[derive(Clone, Copy, Debug)]
pub enum Verdict {
    /// It stops or leaves.
    Believed,
    /// It goes on.
    Doubted,
    /// It holds the claim from now on, and must ask its peers.
    Held,
    /// It holds such a claim already.
    Repeated,
}

/// The claims that peers have made since this node has started.
#[derive(Debug, Default)]
pub struct Witnesses {
    of_removal: Testimony,
    of_rollback: Testimony,
    /// Whether this node has given up a claim about its disk, because a peer has called the network co-signed.
    doubts_rollbacks: bool,
}

/// What peers have said for one kind of claim.
#[derive(Debug, Default)]
struct Testimony {
    /// The co-signers that have made the claim.
    cosigners: BTreeSet<NodeId>,
    /// The first claim that a new node has got.
    held: Option<HeldClaim>,
}

/// A claim that waits for the answers of other peers.
#[derive(Clone, Copy, Debug)]
pub struct HeldClaim {
    pub witness: NodeId,
    pub claim: Claim,
    until: Time,
}

impl Witnesses {
    /// Notes the `claim` of `peer`. It is believed if a third of the co-signers have made it, or if the node knows that there are none.
    ///
    /// A node that is still joining needs the word of all. Its log may end at a time with three co-signers, of whom one would be a
    /// third, while the network has more by now, and tolerates a liar.
    pub fn hear(&mut self, now: Time, cx: &Context, peer: NodeId, claim: Claim) -> Verdict {
        let id = cx.id();
        let is_new = !cx.log().seals.key_history.had_slot(id);
        let testimony = match claim {
            Claim::Removed => &mut self.of_removal,
            Claim::RolledBack(_) => &mut self.of_rollback,
        };
        let Some(cosigners) = cx.log().chain.committed().certification.cosigners() else {
            return match testimony.held {
                _ if !is_new => Verdict::Believed,
                _ if self.doubts_rollbacks && matches!(claim, Claim::RolledBack(_)) => Verdict::Doubted,
                Some(_) => Verdict::Repeated,
                None => {
                    testimony.held = Some(HeldClaim { witness: peer, claim, until: now.after(CLAIM_WAIT) });
                    Verdict::Held
                }
            };
        };
        // Every node has the service's key, so one liar could issue certificates for the slots of all co-signers.
        if cx.has_unlisted_key(peer) {
            return Verdict::Doubted;
        }
        testimony.cosigners.insert(peer);
        testimony.cosigners.retain(|witness| cosigners.key(*witness).is_some());
        let witnesses = testimony.cosigners.len();
        let awaits_promotion =
            cx.log().is_listed(id) && cosigners.key(id).is_none() && !cx.governance().learners().contains(&id);
        let are_enough = if is_new || awaits_promotion && matches!(claim, Claim::Removed) {
            witnesses == cosigners.nodes().len()
        } else {
            Threshold::Witnesses.is_met(witnesses, cosigners.nodes().len())
        };
        if are_enough { Verdict::Believed } else { Verdict::Doubted }
    }

    /// When the first held claim is due, if there is one.
    pub fn deadline(&self) -> Option<Time> {
        [self.of_removal.held, self.of_rollback.held].into_iter().flatten().map(|held| held.until).min()
    }

    /// Whether any claim is held.
    pub const fn holds_claim(&self) -> bool {
        self.of_removal.held.is_some() || self.holds_rollback()
    }

    /// Whether a held claim says that the disk was rolled back. The node must not take part in consensus then.
    pub const fn holds_rollback(&self) -> bool {
        self.of_rollback.held.is_some()
    }

    /// Notes that a peer calls the network co-signed, and gives up the held claims. Returns the one about the disk.
    pub const fn give_up_claims(&mut self) -> Option<HeldClaim> {
        self.doubts_rollbacks |= self.holds_rollback();
        self.of_removal.held = None;
        self.of_rollback.held.take()
    }

    /// Takes a held claim that is due at `now`. The log may have grown meanwhile, and show co-signers.
    pub fn take_due(&mut self, now: Time, cx: &Context) -> Option<(HeldClaim, Verdict)> {
        let held = [&mut self.of_removal.held, &mut self.of_rollback.held]
            .into_iter()
            .find_map(|held| held.take_if(|held| held.until <= now))?;
        let verdict = match cx.log().chain.committed().certification.cosigners() {
            Some(_) => self.hear(now, cx, held.witness, held.claim),
            None => Verdict::Believed,
        };
        Some((held, verdict))
    }
}

/// Whether this node tells a new one that the network is co-signed. A node that has just restarted may not know yet that the decision has
/// committed, so the end of its log suffices.
pub fn is_network_cosigned(cx: &Context) -> bool {
    let chain = &cx.log().chain;
    [chain.committed(), chain.last()].iter().any(|position| position.certification.cosigners().is_some())
}
