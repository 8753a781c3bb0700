//! Collects signatures until they are a quorum.

use std::collections::BTreeMap;

use synod_crypto::Signature;
use synod_ledger::{Cosigners, SignedText};
use synod_types::{NodeId, Time};

/// The valid signatures of one text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tally {
    text: SignedText,
    signatures: BTreeMap<NodeId, Signature>,
    is_complete: bool,
    /// When to ask the missing voters.
    pub ask_at: Time,
}

impl Tally {
    pub const fn new(text: SignedText) -> Self {
        Self { text, signatures: BTreeMap::new(), is_complete: false, ask_at: Time(0) }
    }

    /// Adds a signature, if it is needed and valid. One that `is_own` needs no verification.
    pub fn add(&mut self, voters: &Cosigners, node: NodeId, signature: Signature, is_own: bool) {
        if self.is_complete || self.contains(node) {
            return;
        }
        if is_own || voters.has_signed(node, &self.text, &signature) {
            self.signatures.insert(node, signature);
            self.is_complete = voters.suffice(|node| self.contains(node));
        }
    }

    pub fn contains(&self, node: NodeId) -> bool {
        self.signatures.contains_key(&node)
    }

    /// The signatures, once they suffice.
    pub fn quorum(&self) -> Option<Vec<(NodeId, Signature)>> {
        self.is_complete.then(|| self.signatures.iter().map(|(node, signature)| (*node, *signature)).collect())
    }
}
