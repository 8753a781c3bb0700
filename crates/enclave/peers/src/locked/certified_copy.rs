//! The receiver's part of a [certified snapshot](synod_node::CopyDigest): hashes the copy, and compares that with the co-signers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_crypto::{Signature, random_bytes};
use synod_ledger::Cosigners;
use synod_lsm::SequenceWriter;
use synod_node::{CopyDigest, ReceivedState};
use synod_types::boundary::SealedFiles;
use synod_types::{Decode, DecodeError, Decoder, Digest, NodeId};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::copy_target::LOG_TARGET;
use crate::copy::{FRAME_BYTES_MAX, SILENCE_MAX};
use crate::provisioning::ProvisionError;

/// The digest that a peer has computed from its own snapshot.
pub struct Confirmation {
    /// The digest of the key with which the peer has authenticated.
    pub(crate) key: Digest,
    pub(crate) digest: Digest,
    /// The peer's [signature](crate::signatures) of the digest, if the snapshot is shared.
    pub(crate) signature: Option<Signature>,
}

impl Confirmation {
    pub(super) const fn unsigned(key: Digest, digest: Digest) -> Self {
        Self { key, digest, signature: None }
    }

    /// From the content of a frame `DIGEST`, which the peer with this `key` has sent.
    pub(super) fn read(key: Digest, content: &[u8]) -> Result<Self, DecodeError> {
        let mut input = Decoder::new(content);
        let digest = Digest::decode(&mut input)?;
        let signature = (!input.rest().is_empty()).then(|| Signature::from_bytes(input.rest())).transpose()?;
        Ok(Self { key, digest, signature })
    }
}

/// The running requests for [`Confirmation`]s.
pub type Confirmations = JoinSet<Result<Confirmation, ProvisionError>>;

/// A copy that co-signers have still to confirm.
pub(super) struct CertifiedCopy {
    digest: CopyDigest,
    history: SequenceWriter,
    confirmations: Confirmations,
    begun: Instant,
}

impl CertifiedCopy {
    pub(super) fn begin(
        state: &ReceivedState,
        files: Arc<dyn SealedFiles>,
        confirmations: Confirmations,
    ) -> Result<Self, ProvisionError> {
        let history = SequenceWriter::begin(files, random_bytes());
        Ok(Self { digest: CopyDigest::begin(state)?, history, confirmations, begun: Instant::now() })
    }

    /// Returns what the node may store of the next part of the snapshot.
    pub(super) fn add_part(&mut self, part: &[u8]) -> Result<Vec<u8>, ProvisionError> {
        // An honest sender has moved all history out of the parts.
        Ok(self.digest.add_part(part, |_| ())?)
    }

    /// Stores a frame of the history.
    pub(super) fn add_history(&mut self, content: &[u8]) -> Result<(), ProvisionError> {
        let mut input = Decoder::new(content);
        while !input.rest().is_empty() {
            let key = input.bytes(FRAME_BYTES_MAX)?;
            let value = input.bytes(FRAME_BYTES_MAX)?;
            self.history.add(key, value)?;
            self.digest.add_history(key, value);
        }
        Ok(())
    }

    /// Waits until enough `cosigners` have confirmed the copy, and returns its unfinished history.
    /// `sender` is the digest of the sender's key.
    pub(super) async fn confirm(self, cosigners: &Cosigners, sender: Digest) -> Result<SequenceWriter, ProvisionError> {
        // Co-signers read as much as the sender.
        let first = Confirmation::unsigned(sender, self.digest.finish());
        confirm(cosigners, first, self.confirmations, &BTreeMap::new(), self.begun.elapsed()).await?;
        Ok(self.history)
    }
}

/// Waits until enough `cosigners` agree with the `first` confirmation. `earlier_keys` maps the digests of renewed keys to those that
/// `cosigners` has. A liar could claim progress for ever, so the others get only the time for their `work` and some more.
pub(super) async fn confirm(
    cosigners: &Cosigners,
    first: Confirmation,
    others: Confirmations,
    earlier_keys: &BTreeMap<Digest, Digest>,
    work: Duration,
) -> Result<(), ProvisionError> {
    let is_confirmed =
        timeout(work + SILENCE_MAX, are_enough(cosigners, first, others, earlier_keys)).await == Ok(true);
    if is_confirmed { Ok(()) } else { Err(ProvisionError::Uncertified) }
}

/// Whether the `first` confirmation and those of the `others` with the same digest are as many as a certificate needs.
async fn are_enough(
    cosigners: &Cosigners,
    first: Confirmation,
    mut others: Confirmations,
    earlier_keys: &BTreeMap<Digest, Digest>,
) -> bool {
    let mut keys = BTreeSet::from([first.key]);
    while !cosigners.suffice(|node: NodeId| cosigners.key(node).is_some_and(|key| keys.contains(&key.digest()))) {
        let Some(result) = others.join_next().await else { return false };
        match result {
            Ok(Ok(other)) if other.digest == first.digest => {
                keys.insert(earlier_keys.get(&other.key).copied().unwrap_or(other.key));
            }
            Ok(Ok(other)) => {
                tracing::warn!(target: LOG_TARGET, key = %other.key, "a peer's snapshot differs from the copy");
            }
            Ok(Err(error)) => tracing::info!(target: LOG_TARGET, %error, "a peer did not confirm the copy"),
            Err(error) => tracing::warn!(target: LOG_TARGET, %error, "a request to confirm the copy was aborted"),
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use synod_crypto::NodeKey;

    use super::*;

    #[tokio::test]
    async fn only_distinct_cosigners_with_the_same_digest_count() {
        let key = |slot: u8| NodeKey::from_seed(&[slot; 32]).verifying_key().clone();
        let voters = (1..=4).map(|slot| (NodeId(slot.into()), (slot, key(slot)))).collect();
        let cosigners = Cosigners::new(Digest::default(), &voters).unwrap();
        let confirmation = |slot, digest| Confirmation::unsigned(key(slot).digest(), Digest([digest; 32]));
        let rows = [
            ([(2, 7), (3, 0), (4, 7)], true),
            ([(2, 7), (3, 0), (4, 0)], false),
            ([(2, 0), (3, 0), (4, 0)], false),
            ([(1, 7), (2, 7), (2, 7)], false),
            ([(2, 7), (5, 7), (6, 7)], false),
            ([(2, 7), (7, 7), (4, 0)], true),
            ([(3, 7), (7, 7), (4, 0)], false),
        ];
        let earlier_keys = [(key(7).digest(), key(3).digest())].into();
        for (answers, expected) in rows {
            let others = answers.iter().map(|(slot, digest)| std::future::ready(Ok(confirmation(*slot, *digest))));
            assert_eq!(
                are_enough(&cosigners, confirmation(1, 7), others.collect(), &earlier_keys).await,
                expected,
                "{answers:?}"
            );
        }
    }
}
