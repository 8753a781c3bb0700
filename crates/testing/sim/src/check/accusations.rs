//! Checks that the statements of an honest node prove nothing against it.
//!
//! Nodes compare a vote only with the last acknowledgements that they have. A liar could keep all statements, and present any two.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_crypto::VerifyingKey;
use synod_misbehaviour::{Acknowledgement, VoteStatement};
use synod_node::{ConsensusMessage, PeerMessage};
use synod_types::{Digest, NodeId};

use super::{Checked, violated};

/// What each key of each node has signed.
#[derive(Debug, Default)]
pub struct Statements(BTreeMap<(NodeId, Digest), Signed>);

#[derive(Debug, Default)]
struct Signed {
    votes: Vec<VoteStatement>,
    acknowledgements: Vec<Acknowledgement>,
}

impl Statements {
    /// Notes the statement in a message of a node with this key, if it has one.
    pub fn note(&mut self, node: NodeId, key: &VerifyingKey, bytes: &Bytes) {
        match PeerMessage::from_bytes(bytes) {
            Ok(PeerMessage::Consensus(ConsensusMessage { vote: Some(vote), .. })) => {
                self.0.entry((node, key.digest())).or_default().votes.push(vote.statement);
            }
            Ok(PeerMessage::Synced { acknowledged, .. } | PeerMessage::Acknowledged(acknowledged)) => {
                let known = &mut self.0.entry((node, key.digest())).or_default().acknowledgements;
                if known.last() != Some(&acknowledged.signed.statement) {
                    known.push(acknowledged.signed.statement);
                }
            }
            _ => {}
        }
    }

    /// Checks all pairs of statements of the nodes that are honest, and have kept their disks.
    ///
    /// # Errors
    /// If one pair would convict such a node.
    pub fn check(&self, is_honest: impl Fn(NodeId) -> bool) -> Checked {
        for ((node, _), signed) in self.0.iter().filter(|((node, _), _)| is_honest(*node)) {
            for vote in &signed.votes {
                if let Some(denied) = signed.acknowledgements.iter().find(|acknowledged| vote.denies(acknowledged)) {
                    return violated(
                        "no honest node can be accused",
                        format!("node {node} has signed {denied:?} and {vote:?}"),
                    );
                }
            }
        }
        Ok(())
    }
}
