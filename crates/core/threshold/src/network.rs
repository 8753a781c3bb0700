//! All keys of a network, split among the same holders, in the format of their epoch.

use std::collections::BTreeMap;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{CryptoRng, SeedableRng};
use synod_crypto::{AdminKey, ApplicationKey, HistoryKey, NetworkKeys, NodesKey, ServiceKey, SessionKeys};
use synod_types::{ActorId, Decode, DecodeError, Decoder, Digest, Encode, Encoder, Epoch};
use zeroize::Zeroizing;

use crate::error::{EncryptionKeyMissing, RestoreRefused, ShareRefused, ThresholdRefused};
use crate::hybrid::Sharings;
use crate::key::{KeyAgreement, Recipient};
use crate::legacy::Dealings;
use crate::places::{ADMINISTRATION, APPLICATION, HISTORY, THIRD};
use crate::secret::Secret;
use crate::shares::{HistoryShare, KeyShares, Sealed, SealedShares, SessionShares, Shares};

/// The keys of a network, each split among the same holders: a public record in the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitKeys(Format);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Format {
    Hybrid(Sharings),
    Classical(Dealings),
}

/// Where a new record gets its shares of the history key. They stay valid across epochs, so an epoch begins without that key.
#[derive(Clone, Copy)]
pub enum HistoryShares<'a> {
    /// It splits the key.
    Split(&'a HistoryKey),
    /// It keeps those of this record, which has the same scope, holders and format: see [`SplitKeys::complete_with`].
    Keep(&'a SplitKeys),
}

impl SplitKeys {
    /// Splits the keys of a network, so that any `threshold` holders restore them. Encrypts the shares of a holder to each of its
    /// keys, and binds them to `scope`. `seed` determines all random values, and must be secret.
    ///
    /// # Errors
    /// If the threshold is zero or above the number of holders, or there are more than [`crate::KEYS_MAX`] keys.
    ///
    /// # Panics
    /// If the keys are hybrid and a recipient is not, or the shares to keep have another format.
    pub fn new(
        scope: Digest,
        keys: &NetworkKeys,
        history: HistoryShares<'_>,
        threshold: usize,
        holders: &BTreeMap<ActorId, Vec<Recipient>>,
        seed: &[u8; 32],
    ) -> Result<Self, ThresholdRefused> {
        let rng = &mut ChaCha20Rng::from_seed(*seed);
        let history_rng = |key: &HistoryKey| ChaCha20Rng::from_seed(*key.seed(seed));
        let secret = |key: &HistoryKey| Secret::from_bytes(key.expose_secret()).expect("it is derived as a scalar");
        let format = match (&keys.session.nodes, history) {
            (Some(nodes), HistoryShares::Split(key)) => {
                let history = Sharings::split_history(scope, secret(key), threshold, holders, &mut history_rng(key))?;
                Format::Hybrid(Sharings::new(scope, (keys, nodes), Some(history), threshold, holders, rng)?)
            }
            (Some(nodes), HistoryShares::Keep(Self(Format::Hybrid(_)))) => {
                Format::Hybrid(Sharings::new(scope, (keys, nodes), None, threshold, holders, rng)?)
            }
            (None, HistoryShares::Split(key)) => {
                let history = Dealings::deal_history(scope, &secret(key), threshold, holders, &mut history_rng(key))?;
                Format::Classical(Dealings::new(scope, keys, history, threshold, holders, rng)?)
            }
            (None, HistoryShares::Keep(Self(Format::Classical(last)))) => {
                Format::Classical(Dealings::new(scope, keys, last.history.clone(), threshold, holders, rng)?)
            }
            (_, HistoryShares::Keep(_)) => panic!("a switch to hybrid keys has a new history key"),
        };
        Ok(Self(format))
    }

    /// Whether this record omits the shares of the history key, because they are those of the record before it.
    pub const fn omits_history(&self) -> bool {
        matches!(&self.0, Format::Hybrid(Sharings { history: None, .. }))
    }

    /// Takes omitted shares of the history key from the record before.
    pub fn complete_with(&mut self, previous: Self) {
        if let (Format::Hybrid(Sharings { history: history @ None, .. }), Format::Hybrid(previous)) =
            (&mut self.0, previous.0)
        {
            *history = previous.history;
        }
    }

    /// Whether no share and no key depends on a curve alone.
    pub const fn is_hybrid(&self) -> bool {
        matches!(self.0, Format::Hybrid(_))
    }

    /// Like [`Self::is_hybrid`] for bytes that begin with a record, without the cost of decoding it.
    pub fn is_encoded_as_hybrid(bytes: &[u8]) -> bool {
        bytes.starts_with(&HYBRID_MARK)
    }

    /// Whether these are the keys that were split.
    pub fn is_of(&self, keys: &NetworkKeys) -> bool {
        self.epoch() == keys.session.epoch
            && match &self.0 {
                Format::Hybrid(sharings) => sharings.is_of(keys),
                Format::Classical(dealings) => !keys.session.is_hybrid() && dealings.is_of(keys),
            }
    }

    /// The epoch of the session keys.
    pub const fn epoch(&self) -> Epoch {
        match &self.0 {
            Format::Hybrid(sharings) => sharings.epoch,
            Format::Classical(dealings) => dealings.epoch,
        }
    }

    /// The number of holders that restore the keys.
    pub const fn threshold(&self) -> usize {
        match &self.0 {
            Format::Hybrid(sharings) => sharings.session.threshold(),
            Format::Classical(dealings) => dealings.application.threshold(),
        }
    }

    /// The share holders.
    pub fn holders(&self) -> impl Iterator<Item = ActorId> + use<> {
        let holders: Vec<_> = match &self.0 {
            Format::Hybrid(sharings) => sharings.session.holders().collect(),
            Format::Classical(dealings) => dealings.application.holders().collect(),
        };
        holders.into_iter()
    }

    /// The number of keys that open the shares of `holder`.
    pub fn key_count(&self, holder: ActorId) -> usize {
        match &self.0 {
            Format::Hybrid(sharings) => sharings.session.key_count(holder),
            Format::Classical(dealings) => dealings.application.key_count(holder),
        }
    }

    /// Opens the shares of `holder`, which has the private key `key`. The type of the result selects them.
    ///
    /// # Errors
    /// If a share cannot be opened, or differs from what the dealer has published. With the right `key`, the dealer erred.
    pub fn open_own<const N: usize>(
        &self,
        scope: Digest,
        holder: ActorId,
        key: &impl KeyAgreement,
    ) -> Result<Shares<N>, ShareRefused> {
        let values = match &self.0 {
            Format::Hybrid(sharings) => sharings.open_own(scope, Shares::<N>::PLACES, holder, key)?,
            Format::Classical(dealings) => dealings.open_own(scope, Shares::<N>::PLACES, holder, key)?,
        };
        Ok(Shares { holder, values })
    }

    /// Encrypts shares of this record to a recipient that they were granted to.
    ///
    /// # Errors
    /// If the keys are hybrid, and the recipient has no encryption key.
    pub fn seal<const N: usize>(
        &self,
        scope: Digest,
        shares: &Shares<N>,
        recipient: &Recipient,
        rng: &mut impl CryptoRng,
    ) -> Result<SealedShares<N>, EncryptionKeyMissing> {
        let (places, shares) = (Shares::<N>::PLACES, (shares.holder, &shares.values));
        Ok(SealedShares(match &self.0 {
            Format::Hybrid(sharings) => Sealed::Hybrid(sharings.seal(scope, places, shares, recipient, rng)?),
            Format::Classical(dealings) => {
                Sealed::Classical(dealings.seal(scope, places, shares, &recipient.classical, rng))
            }
        }))
    }

    /// Opens shares that `holder` encrypted to `key` with [`Self::seal`].
    ///
    /// HPKE does not authenticate the sender. Callers must, before they blame `holder` for a wrong share.
    ///
    /// # Errors
    /// If a share cannot be opened, or differs from what the dealer has published.
    pub fn open_sent<const N: usize>(
        &self,
        scope: Digest,
        holder: ActorId,
        SealedShares(sealed): &SealedShares<N>,
        key: &impl KeyAgreement,
    ) -> Result<Shares<N>, ShareRefused> {
        let places = Shares::<N>::PLACES;
        let values = match (&self.0, sealed) {
            (Format::Hybrid(sharings), Sealed::Hybrid(message)) => {
                sharings.open_sent(scope, places, (holder, message), key)?
            }
            (Format::Classical(dealings), Sealed::Classical(shares)) => {
                dealings.open_sent(scope, places, (holder, shares), key)?
            }
            _ => return Err(ShareRefused::CannotBeOpened { holder }),
        };
        Ok(Shares { holder, values })
    }

    /// Restores all keys from the shares of different holders. Ignores shares of other records.
    ///
    /// # Errors
    /// If there are fewer than [`Self::threshold`], or the dealer has cheated.
    pub fn combine(&self, shares: &[KeyShares]) -> Result<(NetworkKeys, HistoryKey), RestoreRefused> {
        let third = self.restore(THIRD, shares)?;
        let (service, nodes) = match &self.0 {
            Format::Hybrid(sharings) => {
                let nodes = NodesKey::new(*third);
                (sharings.open_service(&nodes)?, Some(nodes))
            }
            Format::Classical(_) => {
                (ServiceKey::from_scalar(&third).expect("a secret is a private key of P-256"), None)
            }
        };
        let session = SessionKeys { nodes, ..self.restore_session(shares)? };
        Ok((NetworkKeys { service, session }, HistoryKey::new(*self.restore(HISTORY, shares)?)))
    }

    /// Restores the keys that an auditor may have. The result lacks the nodes' key.
    ///
    /// # Errors
    /// As [`Self::combine`].
    pub fn combine_session(&self, shares: &[SessionShares]) -> Result<SessionKeys, RestoreRefused> {
        self.restore_session(shares)
    }

    /// Restores the history key.
    ///
    /// # Errors
    /// As [`Self::combine`].
    pub fn combine_history(&self, shares: &[HistoryShare]) -> Result<HistoryKey, RestoreRefused> {
        Ok(HistoryKey::new(*self.restore(HISTORY, shares)?))
    }

    fn restore_session<const N: usize>(&self, shares: &[Shares<N>]) -> Result<SessionKeys, RestoreRefused> {
        Ok(SessionKeys {
            epoch: self.epoch(),
            application: ApplicationKey::new(*self.restore(APPLICATION, shares)?),
            admin: AdminKey::new(*self.restore(ADMINISTRATION, shares)?),
            nodes: None,
        })
    }

    fn restore<const N: usize>(
        &self,
        place: usize,
        shares: &[Shares<N>],
    ) -> Result<Zeroizing<[u8; 32]>, RestoreRefused> {
        let shares: Vec<_> = shares.iter().map(|shares| shares.at(place)).collect();
        let secret = match &self.0 {
            Format::Hybrid(sharings) => sharings.combine(place, &shares)?,
            Format::Classical(dealings) => dealings.combine(place, &shares)?,
        };
        Ok(secret.expose_secret())
    }
}

/// The first bytes of a hybrid record: the epoch 0, with which no classical one begins, and a version.
const HYBRID_MARK: [u8; 5] = [0, 0, 0, 0, 1];

impl Encode for SplitKeys {
    fn encode(&self, out: &mut Encoder) {
        match &self.0 {
            Format::Hybrid(sharings) => {
                out.raw(&HYBRID_MARK);
                sharings.encode(out);
            }
            Format::Classical(dealings) => dealings.encode(out),
        }
    }
}

impl Decode for SplitKeys {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        if !Self::is_encoded_as_hybrid(input.rest()) {
            return Ok(Self(Format::Classical(Dealings::decode(input)?)));
        }
        input.raw(HYBRID_MARK.len())?;
        Ok(Self(Format::Hybrid(Sharings::decode(input)?)))
    }
}
