//! Checks who gets session keys.

use std::collections::BTreeSet;

use synod_crypto::SessionKeys;
use synod_ledger::{BlockKind, EpochPublic, GovernancePublic, SealedBlock, check_genesis};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{Decode, Digest, NodeId};

use super::{Checked, Violation, violated};

/// The session keys that nodes sent to each other: the receiver, and the keys' check value.
#[derive(Debug, Default)]
pub struct SentKeys(BTreeSet<(NodeId, Digest)>);

impl SentKeys {
    /// Notes a message to `to`, if it contains keys.
    pub fn note(&mut self, to: NodeId, message: &[u8]) {
        if let [KEYS_MESSAGE, _, _, _, _, keys @ ..] = message
            && let Ok(keys) = SessionKeys::from_bytes(keys)
        {
            self.0.insert((to, keys.check_value()));
        }
    }

    /// The number of keys that nodes have received.
    pub fn count(&self) -> u64 {
        self.0.len() as u64
    }

    /// Checks that an epoch begins after each removal, and that the removed node gets none of its keys. Returns the number of epochs.
    ///
    /// # Errors
    /// The first node that can read what was written after its removal.
    pub fn check(&self, committed: &[LogRecord]) -> Checked<u64> {
        let unreadable = |error: String| Violation { claim: "committed entries can be read", seen: error };
        let mut listed = BTreeSet::new();
        // The removed nodes that have the keys of the current epoch.
        let mut removed = BTreeSet::new();
        // The nodes that were listed in the epoch or later.
        let mut epochs: Vec<(Digest, BTreeSet<NodeId>)> = Vec::new();
        for record in committed.iter().filter(|record| record.kind == EntryKind::Block) {
            let block = SealedBlock::from_shared(&record.payload).map_err(|error| unreadable(error.to_string()))?;
            match block.header.kind {
                BlockKind::Genesis => {
                    let (public, _) = check_genesis(&block).map_err(|error| unreadable(error.to_string()))?;
                    listed = public.keys.nodes.into_keys().collect();
                }
                BlockKind::Governance | BlockKind::Recovery => {
                    let public =
                        GovernancePublic::from_bytes(&block.public).map_err(|error| unreadable(error.to_string()))?;
                    if let Some(nodes) = public.nodes {
                        removed.extend(listed.iter().copied().filter(|node| !nodes.contains_key(node)));
                        listed = nodes.into_keys().collect();
                    }
                    epochs.iter_mut().for_each(|(_, nodes)| nodes.extend(&listed));
                }
                BlockKind::EpochStart => {
                    let public =
                        EpochPublic::from_bytes(&block.public).map_err(|error| unreadable(error.to_string()))?;
                    epochs.push((public.check, listed.clone()));
                    removed.clear();
                }
                BlockKind::Application if !removed.is_empty() => {
                    let seen = format!("{removed:?} have the keys of entry {}", record.index);
                    return violated("a removed node cannot read what is written later", seen);
                }
                BlockKind::ViewStart | BlockKind::Certificate | BlockKind::Application => {}
            }
        }
        for (epoch, (check, nodes)) in (2..).zip(&epochs) {
            if let Some((node, _)) = self.0.iter().find(|(node, sent)| sent == check && !nodes.contains(node)) {
                let seen = format!("node {node} got those of epoch {epoch}");
                return violated("removed nodes get no later session keys", seen);
            }
        }
        Ok(epochs.len() as u64)
    }
}

/// The first byte of a message with session keys. Their length follows in four bytes.
const KEYS_MESSAGE: u8 = 8;
