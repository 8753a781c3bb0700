//! All keys of a network with hybrid keys, split among the same holders.

use std::collections::BTreeMap;
use std::ops::Range;

use p256::Scalar;
use rand_chacha::rand_core::CryptoRng;
use synod_crypto::{NetworkKeys, NodesKey, SEAL_OVERHEAD, SealingKey, ServiceKey};
use synod_types::{ActorId, Digest, Epoch, encode_fields};
use zeroize::Zeroizing;

use crate::context::{Context, Purpose};
use crate::error::{EncryptionKeyMissing, RestoreRefused, ShareRefused, ThresholdRefused, TooFewShares};
use crate::key::{KeyAgreement, Recipient};
use crate::places::{HISTORY, Values};
use crate::secret::{Secret, secrets_of};
use crate::sharing::{Envelope, SENT, Sharing};

/// The sharings of one epoch. Methods name the keys by their places in [`PURPOSES`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharings {
    pub epoch: Epoch,
    /// The first key of the service, sealed under the nodes' key.
    service: [u8; SEALED_SERVICE_SIZE],
    pub session: Sharing<3>,
    /// `None` in the first block of an epoch that keeps the earlier shares. Repeating them would double its size.
    pub history: Option<Sharing<1>>,
}

encode_fields! { Sharings { epoch, service, session, history } }

const SEALED_SERVICE_SIZE: usize = 32 + SEAL_OVERHEAD;

const PURPOSES: [Purpose; 4] = [Purpose::Application, Purpose::Administration, Purpose::Nodes, Purpose::History];

impl Sharings {
    /// Splits `keys`, whose third one is `nodes`. `history` must have the same scope and holders.
    pub fn new(
        scope: Digest,
        (keys, nodes): (&NetworkKeys, &NodesKey),
        history: Option<Sharing<1>>,
        threshold: usize,
        holders: &BTreeMap<ActorId, Vec<Recipient>>,
        rng: &mut impl CryptoRng,
    ) -> Result<Self, ThresholdRefused> {
        let epoch = keys.session.epoch;
        let session = Sharing::new(&contexts(scope, epoch, 0), &secrets_of(keys), threshold, holders, rng)?;
        Ok(Self { epoch, service: seal_service(nodes, &keys.service), session, history })
    }

    /// Splits the history key, for [`Self::new`].
    pub fn split_history(
        scope: Digest,
        key: Secret,
        threshold: usize,
        holders: &BTreeMap<ActorId, Vec<Recipient>>,
        rng: &mut impl CryptoRng,
    ) -> Result<Sharing<1>, ThresholdRefused> {
        Sharing::new(&contexts(scope, Epoch(1), HISTORY), &[key], threshold, holders, rng)
    }

    pub fn is_of(&self, keys: &NetworkKeys) -> bool {
        let Some(nodes) = &keys.session.nodes else { return false };
        let mut secrets = secrets_of(keys).into_iter().enumerate();
        secrets.all(|(place, secret)| self.session.is_of(place, PURPOSES[place], &secret))
            && self.service == seal_service(nodes, &keys.service)
    }

    pub fn open_own(
        &self,
        scope: Digest,
        places: Range<usize>,
        holder: ActorId,
        key: &impl KeyAgreement,
    ) -> Result<Values, ShareRefused> {
        let mut values = Zeroizing::new(Vec::with_capacity(places.len()));
        if places.start < HISTORY {
            let session = self.session.open_own(&contexts(scope, self.epoch, 0), holder, key)?;
            values.extend_from_slice(&session[places.start..places.end.min(HISTORY)]);
        }
        if places.contains(&HISTORY) {
            let history = self.history_of(holder)?.open_own(&contexts(scope, self.epoch, HISTORY), holder, key)?;
            values.extend_from_slice(&history);
        }
        Ok(values)
    }

    /// # Panics
    /// If the shares are not of this record.
    pub fn seal(
        &self,
        scope: Digest,
        places: Range<usize>,
        (holder, values): (ActorId, &Values),
        recipient: &Recipient,
        rng: &mut impl CryptoRng,
    ) -> Result<Vec<u8>, EncryptionKeyMissing> {
        let digests = &self.digests(places.clone(), holder).expect("the shares were opened with this record");
        let contexts = &contexts::<4>(scope, self.epoch, 0)[places];
        Envelope { label: SENT, contexts, holder, digests }.seal(values, recipient, rng)
    }

    pub fn open_sent(
        &self,
        scope: Digest,
        places: Range<usize>,
        (holder, message): (ActorId, &[u8]),
        key: &impl KeyAgreement,
    ) -> Result<Values, ShareRefused> {
        let digests = &self.digests(places.clone(), holder)?;
        let contexts = &contexts::<4>(scope, self.epoch, 0)[places];
        Envelope { label: SENT, contexts, holder, digests }.open(message, key)
    }

    pub fn combine(&self, place: usize, shares: &[(ActorId, &Scalar)]) -> Result<Secret, RestoreRefused> {
        match (place, &self.history) {
            (HISTORY, Some(history)) => history.combine(0, Purpose::History, shares),
            (HISTORY, None) => Err(TooFewShares { found: 0, threshold: self.session.threshold() }.into()),
            _ => self.session.combine(place, PURPOSES[place], shares),
        }
    }

    /// The first key of the service.
    pub fn open_service(&self, nodes: &NodesKey) -> Result<ServiceKey, RestoreRefused> {
        let scalar = SealingKey::service(nodes).open(0, 0, &[], &self.service);
        let scalar = Zeroizing::new(scalar.map_err(|_| RestoreRefused::DealerCheated)?);
        let scalar = scalar[..].try_into().expect("the sealed key has a fixed size");
        ServiceKey::from_scalar(scalar).map_err(|_| RestoreRefused::DealerCheated)
    }

    fn digests(&self, places: Range<usize>, holder: ActorId) -> Result<Vec<Digest>, ShareRefused> {
        let digest = |place| match place {
            HISTORY => Ok(self.history_of(holder)?.digests(holder)?[0]),
            _ => Ok(self.session.digests(holder)?[place]),
        };
        places.map(digest).collect()
    }

    fn history_of(&self, holder: ActorId) -> Result<&Sharing<1>, ShareRefused> {
        self.history.as_ref().ok_or(ShareRefused::HoldsNoShare { actor: holder })
    }
}

/// The contexts of `N` keys, from the place `first` on.
fn contexts<const N: usize>(scope: Digest, epoch: Epoch, first: usize) -> [Context; N] {
    std::array::from_fn(|offset| Context::new(scope, epoch, PURPOSES[first + offset]))
}

/// Each nodes' key seals only this one plaintext, so the nonce is fixed.
fn seal_service(nodes: &NodesKey, service: &ServiceKey) -> [u8; SEALED_SERVICE_SIZE] {
    let sealed = SealingKey::service(nodes).seal(0, 0, &[], service.expose_scalar().to_vec());
    sealed.try_into().expect("a scalar has 32 bytes")
}
