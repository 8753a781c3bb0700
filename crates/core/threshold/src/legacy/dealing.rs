//! The public record of a split secret.

use std::collections::BTreeMap;

use p256::Scalar;
use p256::elliptic_curve::sec1::ToSec1Point;
use rand_chacha::rand_core::CryptoRng;
use synod_crypto::{remembered, sha256};
use synod_types::codec::DecodeReason;
use synod_types::{ActorId, Decode, DecodeError, Decoder, Digest, Encode, Encoder};
use zeroize::Zeroizing;

use super::feldman;
use super::share::{DEALT, SENT, SealedShare, Share, Sharing};
use crate::context::Context;
use crate::error::{ShareRefused, ThresholdRefused, TooFewShares};
use crate::key::{KeyAgreement, PublicKey};
use crate::secret::Secret;
use crate::shamir::{self, KEYS_MAX, is_possible};

/// A secret that was split among share holders: a public record in the ledger.
///
/// It does not contain its [`Context`]. Readers must know for which epoch they read it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dealing {
    /// One for each share that is needed. The first is `g^secret`, and serves as the key check value.
    commitments: Vec<p256::PublicKey>,
    /// Ascending by holder. The i-th holder has share number i, once for each of its keys.
    shares: Vec<(ActorId, SealedShare)>,
}

impl Dealing {
    /// Splits `secret` so that any `threshold` holders restore it. Encrypts each share to all public keys of its holder.
    ///
    /// # Errors
    /// If the threshold is zero or above the number of holders, or there are more than [`KEYS_MAX`] keys.
    pub fn new(
        context: &Context,
        secret: &Secret,
        threshold: usize,
        holders: &BTreeMap<ActorId, Vec<PublicKey>>,
        rng: &mut impl CryptoRng,
    ) -> Result<Self, ThresholdRefused> {
        let keys: usize = holders.values().map(Vec::len).sum();
        if !is_possible(threshold, holders.len()) || keys > KEYS_MAX {
            return Err(ThresholdRefused { threshold, holders: holders.len() });
        }
        let (commitments, shares) = feldman::split(&secret.0, threshold, holders.len(), rng);
        let sharing = Sharing { context, commitments: digest(&commitments) };
        let shares = holders
            .iter()
            .zip(shares.iter())
            .flat_map(|((holder, keys), share)| keys.iter().map(move |key| (*holder, key, share)))
            .map(|(holder, key, share)| (holder, sharing.seal(DEALT, holder, share, key, rng)))
            .collect();
        Ok(Self { commitments, shares })
    }

    /// The number of shares that restore the secret.
    pub const fn threshold(&self) -> usize {
        self.commitments.len()
    }

    /// Whether this splits `secret`.
    pub fn is_of(&self, secret: &Secret) -> bool {
        feldman::verify(&self.commitments, SECRET, &secret.0)
    }

    /// The share holders.
    pub fn holders(&self) -> impl Iterator<Item = ActorId> {
        self.shares.chunk_by(|(one, _), (other, _)| one == other).map(|shares| shares[0].0)
    }

    /// The number of keys that open the share of `holder`.
    pub fn key_count(&self, holder: ActorId) -> usize {
        self.shares.iter().filter(|(owner, _)| *owner == holder).count()
    }

    /// Opens the share of `holder`, which has the private key `key`.
    ///
    /// Holders do this as soon as the dealing is committed: only they can detect a wrong share from the dealer.
    ///
    /// # Errors
    /// If the share cannot be opened, or does not match the commitments. With the right `key`, the dealer erred.
    pub fn open_own_share(
        &self,
        context: &Context,
        holder: ActorId,
        key: &impl KeyAgreement,
    ) -> Result<Share, ShareRefused> {
        let mut refused = ShareRefused::HoldsNoShare { actor: holder };
        for (_, sealed) in self.shares.iter().filter(|(owner, _)| *owner == holder) {
            match self.sharing(context).open(DEALT, holder, sealed, key) {
                Ok(value) => return self.verify(holder, value),
                // It may be encrypted to another key of the holder.
                Err(error) => refused = error,
            }
        }
        Err(refused)
    }

    /// Opens a share that `holder` encrypted to `key` with [`Dealing::seal`].
    ///
    /// HPKE does not authenticate the sender. Callers must, before they blame `holder` for a wrong share.
    ///
    /// # Errors
    /// If the share cannot be opened, or does not match the commitments.
    pub fn open_sent_share(
        &self,
        context: &Context,
        holder: ActorId,
        sealed: &SealedShare,
        key: &impl KeyAgreement,
    ) -> Result<Share, ShareRefused> {
        self.verify(holder, self.sharing(context).open(SENT, holder, sealed, key)?)
    }

    fn verify(&self, holder: ActorId, value: Zeroizing<Scalar>) -> Result<Share, ShareRefused> {
        let index = self.index(holder).ok_or(ShareRefused::HoldsNoShare { actor: holder })?;
        if feldman::verify(&self.commitments, index, &value) {
            Ok(Share { holder, value })
        } else {
            Err(ShareRefused::DiffersFromCommitments { holder })
        }
    }

    /// Encrypts `share` to a recipient that it was granted to.
    pub fn seal(
        &self,
        context: &Context,
        share: &Share,
        recipient: &PublicKey,
        rng: &mut impl CryptoRng,
    ) -> SealedShare {
        self.sharing(context).seal(SENT, share.holder, &share.value, recipient, rng)
    }

    /// Restores the secret from the shares of different holders. Ignores shares of other dealings.
    ///
    /// # Errors
    /// If there are fewer than [`Dealing::threshold`].
    pub fn combine(&self, shares: &[Share]) -> Result<Secret, TooFewShares> {
        let own = |share: &'_ Share| {
            let index = self.index(share.holder)?;
            feldman::verify(&self.commitments, index, &share.value).then_some(index)
        };
        let distinct: BTreeMap<_, _> = shares.iter().filter_map(|share| Some((own(share)?, &*share.value))).collect();
        let needed: Vec<_> = distinct.into_iter().take(self.threshold()).collect();
        if needed.len() < self.threshold() {
            return Err(TooFewShares { found: needed.len(), threshold: self.threshold() });
        }
        Ok(Secret(shamir::combine(&needed)))
    }

    fn sharing<'a>(&self, context: &'a Context) -> Sharing<'a> {
        Sharing { context, commitments: digest(&self.commitments) }
    }

    /// The number of the holder's share.
    fn index(&self, holder: ActorId) -> Option<usize> {
        self.holders().position(|other| other == holder).map(|position| position + 1)
    }
}

fn digest(commitments: &[p256::PublicKey]) -> Digest {
    let points: Vec<_> = commitments.iter().map(|point| point.to_sec1_point(true)).collect();
    sha256(&points.iter().map(|point| point.as_bytes()).collect::<Vec<_>>())
}

/// The index of the secret itself among its shares.
const SECRET: usize = 0;

impl Encode for Dealing {
    fn encode(&self, out: &mut Encoder) {
        out.count(self.commitments.len());
        self.commitments.iter().for_each(|point| out.raw(point.to_sec1_point(true).as_bytes()));
        out.count(self.shares.len());
        for (holder, share) in &self.shares {
            holder.encode(out);
            share.encode(out);
        }
    }
}

impl Decode for Dealing {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let threshold = input.reading("commitments").count(KEYS_MAX)?;
        let commitments = (0..threshold).map(|_| commitment(input)).collect::<Result<_, _>>()?;
        let at = input.reading("share holders").clone();
        let count = input.count(KEYS_MAX)?;
        let mut shares = Vec::with_capacity(count);
        for _ in 0..count {
            shares.push((ActorId::decode(input.reading("share holder"))?, SealedShare::decode(input)?));
        }
        let dealing = Self { commitments, shares };
        let is_ascending = dealing.shares.is_sorted_by_key(|(holder, _)| holder);
        if is_ascending && is_possible(threshold, dealing.holders().count()) {
            Ok(dealing)
        } else {
            Err(at.error(DecodeReason::ValueNotAllowed))
        }
    }
}

/// A compressed point (SEC 1, section 2.3.3). The library `p256` also accepts other encodings.
fn commitment(input: &mut Decoder<'_>) -> Result<p256::PublicKey, DecodeError> {
    let at = input.reading("commitment").clone();
    let bytes: [u8; 33] = input.array()?;
    let decompress = || p256::PublicKey::from_sec1_bytes(&bytes).ok();
    let point = if matches!(bytes[0], 2 | 3) { remembered::pure("decompress", &[&bytes], decompress) } else { None };
    point.ok_or_else(|| at.error(DecodeReason::ValueNotAllowed))
}
