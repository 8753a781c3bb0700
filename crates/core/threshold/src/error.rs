//! Why a secret is not split or restored.

use synod_types::ActorId;

use crate::key::KeyUnavailable;
use crate::shamir::KEYS_MAX;

/// A secret cannot be split like this.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot split a secret {threshold} of {holders}, for at most {KEYS_MAX} keys")]
pub struct ThresholdRefused {
    /// The number of shares that would restore the secret.
    pub threshold: usize,
    /// The number of holders.
    pub holders: usize,
}

/// The shares do not restore the secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the shares of {threshold} holders are needed, but only {found} were given")]
pub struct TooFewShares {
    /// The number of different holders.
    pub found: usize,
    /// The number needed.
    pub threshold: usize,
}

/// Why shares do not restore the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreRefused {
    /// More holders must give theirs.
    #[error(transparent)]
    TooFew(#[from] TooFewShares),
    /// Each share is the one that the dealer has published, but they do not yield the key. Nodes reject a block with such shares.
    #[error("the shares do not yield the keys that their dealer has named")]
    DealerCheated,
}

/// The keys are hybrid, and a recipient has only a key on P-256.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the network has hybrid keys, but the recipient has no encryption key")]
pub struct EncryptionKeyMissing;

/// Why a share is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShareRefused {
    /// The actor is not a holder in this dealing.
    #[error("actor {actor} holds no share of this secret")]
    HoldsNoShare {
        /// The actor.
        actor: ActorId,
    },
    /// The share was changed, or sealed for another purpose or recipient.
    #[error(
        "the share of actor {holder} cannot be opened: it was changed, or encrypted for another network, epoch, \
         purpose, holder or recipient"
    )]
    CannotBeOpened {
        /// The stated holder.
        holder: ActorId,
    },
    /// The sender encrypted a wrong share: the dealer, or the holder.
    #[error("the share of actor {holder} does not match the dealer's commitments")]
    DiffersFromCommitments {
        /// The holder.
        holder: ActorId,
    },
    /// The keys are hybrid, and the recipient's own key is only on P-256.
    #[error("the network has hybrid keys, but this key has no decryption key")]
    DecryptionKeyMissing,
    /// The recipient's own key cannot be used.
    #[error(transparent)]
    KeyUnavailable(#[from] KeyUnavailable),
}
