//! The history key in shares.

use std::collections::BTreeMap;

use rand_chacha::rand_core::CryptoRng;
use synod_crypto::HistoryKey;
use synod_types::{ActorId, Digest, Epoch, encode_fields};

use crate::dealing::{Dealing, ThresholdRefused, TooFewShares};
use crate::key::{KeyAgreement, PublicKey};
use crate::secret::Secret;
use crate::share::{Context, Purpose, SealedShare, Share, ShareRefused};

/// The history key, split among share holders. The shares stay valid across epochs, so an epoch begins without this key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitHistoryKey {
    dealing: Dealing,
}

encode_fields! { SplitHistoryKey { dealing } }

impl SplitHistoryKey {
    /// Splits the key. The shares are bound to `scope`.
    ///
    /// # Errors
    /// As [`Dealing::new`].
    pub fn new(
        scope: Digest,
        key: &HistoryKey,
        threshold: usize,
        holders: &BTreeMap<ActorId, Vec<PublicKey>>,
        rng: &mut impl CryptoRng,
    ) -> Result<Self, ThresholdRefused> {
        let secret = Secret::from_bytes(key.expose_secret()).expect("the key is derived as a scalar of P-256");
        Ok(Self { dealing: Dealing::new(&context(scope), &secret, threshold, holders, rng)? })
    }

    /// Opens the share of `holder`, which has the private key `key`.
    ///
    /// # Errors
    /// As [`Dealing::open_own_share`].
    pub fn open_own(&self, scope: Digest, holder: ActorId, key: &impl KeyAgreement) -> Result<Share, ShareRefused> {
        self.dealing.open_own_share(&context(scope), holder, key)
    }

    /// Encrypts a share to a recipient that it was granted to.
    pub fn seal(&self, scope: Digest, share: &Share, recipient: &PublicKey, rng: &mut impl CryptoRng) -> SealedShare {
        self.dealing.seal(&context(scope), share, recipient, rng)
    }

    /// Opens a share that `holder` encrypted to `key`.
    ///
    /// # Errors
    /// As [`Dealing::open_sent_share`].
    pub fn open_sent(
        &self,
        scope: Digest,
        holder: ActorId,
        sealed: &SealedShare,
        key: &impl KeyAgreement,
    ) -> Result<Share, ShareRefused> {
        self.dealing.open_sent_share(&context(scope), holder, sealed, key)
    }

    /// Restores the key from the shares of different holders.
    ///
    /// # Errors
    /// As [`Dealing::combine`].
    pub fn combine(&self, shares: &[Share]) -> Result<HistoryKey, TooFewShares> {
        Ok(HistoryKey::new(*self.dealing.combine(shares)?.expose_secret()))
    }
}

const fn context(scope: Digest) -> Context {
    Context { scope, epoch: Epoch(1), purpose: Purpose::History }
}
