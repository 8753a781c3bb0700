//! The co-signers' signatures of a shared snapshot, which a node keeps beside that snapshot.
//!
//! With co-signatures, the digest in the ledger is only the leader's word. These signatures confirm a snapshot when no peer can: after
//! all nodes have restarted with new keys, and in a recovery.
//!
//! ```text
//! file = 1 u8, count u32, (digest of a node's key, its signature)*      the number of the file is the index of the snapshot's entry
//! ```
//! The digest of a snapshot covers the network and the entry, and has a secret salt. So the files need no encryption.

use std::io;
use std::sync::Arc;

use synod_crypto::labels::SIGN_SNAPSHOT;
use synod_crypto::{NodeKey, SIGNATURE_SIZE, Signature};
use synod_ledger::Cosigners;
use synod_types::boundary::SealedFiles;
use synod_types::limits::NODES_MAX;
use synod_types::{Decode, Decoder, Digest, Encode, Encoder, LogIndex, NodeId};

/// The signatures on a node's disk.
#[derive(Clone, Debug, Default)]
pub struct StoredSignatures(Option<Arc<dyn SealedFiles>>);

/// The digest of a node's key, and its signature.
pub(crate) type Signed = (Digest, Signature);

/// The signature with which a node confirms the snapshot with this `digest`.
pub(crate) fn sign(key: &NodeKey, digest: Digest) -> Signature {
    key.sign_labelled(SIGN_SNAPSHOT, &digest.0)
}

impl StoredSignatures {
    /// The signatures in these files.
    pub fn new(files: Arc<dyn SealedFiles>) -> Self {
        Self(Some(files))
    }

    /// Whether as many `cosigners` as a certificate needs have signed this `digest` of the snapshot of the entry `index`.
    pub(crate) fn confirm(&self, index: LogIndex, digest: Digest, cosigners: &Cosigners) -> bool {
        let signatures = self.read(index).unwrap_or_default();
        let has_signed = |node: NodeId| {
            let Some(key) = cosigners.key(node) else { return false };
            let signer = key.digest();
            let found = signatures.iter().find(|(other, _)| *other == signer);
            found.is_some_and(|(_, signature)| key.verify_labelled(SIGN_SNAPSHOT, &digest.0, signature).is_ok())
        };
        cosigners.suffice(has_signed)
    }

    /// Stores `new` signatures. They replace those of the same keys, which may be of a snapshot from a dead branch.
    pub(crate) fn add(&self, index: LogIndex, new: &[Signed]) -> io::Result<()> {
        let files = self.0.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        let stored = self.read(index).unwrap_or_default();
        if new.iter().all(|signed| stored.contains(signed)) {
            return Ok(());
        }
        let mut signatures: Vec<_> =
            stored.into_iter().filter(|(key, _)| new.iter().all(|(other, _)| other != key)).collect();
        // Only the keys from the time of the snapshot count, and these come first.
        signatures.extend(new);
        signatures.truncate(SIGNATURES_MAX);
        files.remove(index.0);
        files.append(index.0, &encode(&signatures))?;
        files.complete(index.0)
    }

    /// Removes the signatures of all snapshots but the `kept` ones.
    ///
    /// # Errors
    /// If the disk is unreadable.
    pub fn retain(&self, kept: &[LogIndex]) -> io::Result<()> {
        let Some(files) = &self.0 else { return Ok(()) };
        let numbers = files.list()?.danger_unchecked("a false list only wastes space");
        // No snapshot has a number up to that of the genesis block. The daemon stores marks of its own there.
        let is_obsolete = |number: &u64| *number > 1 && !kept.contains(&LogIndex(*number));
        numbers.into_iter().filter(is_obsolete).for_each(|number| files.remove(number));
        Ok(())
    }

    /// The unverified signatures; `None` if the file is missing or damaged.
    fn read(&self, index: LogIndex) -> Option<Vec<Signed>> {
        let unchecked = "each signature is verified before it counts";
        let files = self.0.as_ref()?;
        // The host would report a read of a missing file as damage.
        if !files.list().ok()?.danger_unchecked(unchecked).contains(&index.0) {
            return None;
        }
        let header = files.read(index.0, 0, HEADER_SIZE).ok()?.danger_unchecked(unchecked);
        let count = u32::from_le_bytes(header.strip_prefix(&[FORMAT])?.try_into().ok()?) as usize;
        let size = count.min(SIGNATURES_MAX) * (size_of::<Digest>() + SIGNATURE_SIZE);
        let content = files.read(index.0, HEADER_SIZE as u64, size).ok()?.danger_unchecked(unchecked);
        let mut input = Decoder::new(&content);
        (0..count).map(|_| Signed::decode(&mut input).ok()).collect()
    }
}

fn encode(signatures: &[Signed]) -> Vec<u8> {
    let mut file = Encoder::default();
    FORMAT.encode(&mut file);
    file.list(signatures);
    file.finish()
}

const FORMAT: u8 = 1;

/// The format and the count.
const HEADER_SIZE: usize = 5;

/// The most signatures of one snapshot. A peer that has renewed its key since signs with the new one too.
const SIGNATURES_MAX: usize = 2 * NODES_MAX;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signatures_match_their_vector() {
        let signed = (Digest([2; 32]), Signature([3; SIGNATURE_SIZE]));
        assert_eq!(encode(&[signed]), [&[1, 1, 0, 0, 0][..], &[2; 32], &[3; 64]].concat());
    }
}
