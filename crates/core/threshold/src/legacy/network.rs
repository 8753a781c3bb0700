//! All keys of a network without hybrid keys, split among the same holders.

use std::collections::BTreeMap;
use std::ops::Range;

use rand_chacha::rand_core::CryptoRng;
use synod_crypto::NetworkKeys;
use synod_types::{ActorId, Digest, Epoch, encode_fields};
use zeroize::Zeroizing;

use super::dealing::Dealing;
use super::share::{SealedShare, Share};
use crate::context::{Context, Purpose};
use crate::error::{ShareRefused, ThresholdRefused, TooFewShares};
use crate::key::{KeyAgreement, PublicKey, Recipient};
use crate::places::{HISTORY, Values};
use crate::secret::{Secret, secrets_of};

/// One dealing for each key. Methods name the keys by their places in [`PURPOSES`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dealings {
    pub epoch: Epoch,
    pub application: Dealing,
    admin: Dealing,
    service: Dealing,
    pub history: Dealing,
}

encode_fields! { Dealings { epoch, application, admin, service, history } }

const PURPOSES: [Purpose; 4] = [Purpose::Application, Purpose::Administration, Purpose::Service, Purpose::History];

impl Dealings {
    /// Splits `keys`. `history` must have the same scope and holders.
    pub fn new(
        scope: Digest,
        keys: &NetworkKeys,
        history: Dealing,
        threshold: usize,
        holders: &BTreeMap<ActorId, Vec<Recipient>>,
        rng: &mut impl CryptoRng,
    ) -> Result<Self, ThresholdRefused> {
        let (epoch, holders) = (keys.session.epoch, classical_keys(holders));
        let [application, admin, service] = secrets_of(keys);
        let mut deal =
            |secret, purpose| Dealing::new(&Context { scope, epoch, purpose }, &secret, threshold, &holders, rng);
        Ok(Self {
            epoch,
            application: deal(application, Purpose::Application)?,
            admin: deal(admin, Purpose::Administration)?,
            service: deal(service, Purpose::Service)?,
            history,
        })
    }

    /// Splits the history key, for [`Self::new`].
    pub fn deal_history(
        scope: Digest,
        key: &Secret,
        threshold: usize,
        holders: &BTreeMap<ActorId, Vec<Recipient>>,
        rng: &mut impl CryptoRng,
    ) -> Result<Dealing, ThresholdRefused> {
        Dealing::new(&Context::new(scope, Epoch(1), Purpose::History), key, threshold, &classical_keys(holders), rng)
    }

    pub fn is_of(&self, keys: &NetworkKeys) -> bool {
        (0..HISTORY).zip(secrets_of(keys)).all(|(place, secret)| self.dealing(place).is_of(&secret))
    }

    pub fn open_own(
        &self,
        scope: Digest,
        places: Range<usize>,
        holder: ActorId,
        key: &impl KeyAgreement,
    ) -> Result<Values, ShareRefused> {
        let open = |place| self.dealing(place).open_own_share(&self.context(scope, place), holder, key);
        Ok(values(&places.map(open).collect::<Result<Vec<_>, _>>()?))
    }

    pub fn seal(
        &self,
        scope: Digest,
        places: Range<usize>,
        (holder, values): (ActorId, &Values),
        recipient: &PublicKey,
        rng: &mut impl CryptoRng,
    ) -> Vec<SealedShare> {
        let seal = |(place, value): (usize, &_)| {
            let share = Share { holder, value: Zeroizing::new(*value) };
            self.dealing(place).seal(&self.context(scope, place), &share, recipient, rng)
        };
        places.zip(values.iter()).map(seal).collect()
    }

    pub fn open_sent(
        &self,
        scope: Digest,
        places: Range<usize>,
        (holder, sealed): (ActorId, &[SealedShare]),
        key: &impl KeyAgreement,
    ) -> Result<Values, ShareRefused> {
        let open =
            |(place, share)| self.dealing(place).open_sent_share(&self.context(scope, place), holder, share, key);
        Ok(values(&places.zip(sealed).map(open).collect::<Result<Vec<_>, _>>()?))
    }

    pub fn combine(&self, place: usize, shares: &[(ActorId, &p256::Scalar)]) -> Result<Secret, TooFewShares> {
        let share = |(holder, value): &(ActorId, &_)| Share { holder: *holder, value: Zeroizing::new(**value) };
        self.dealing(place).combine(&shares.iter().map(share).collect::<Vec<_>>())
    }

    const fn dealing(&self, place: usize) -> &Dealing {
        [&self.application, &self.admin, &self.service, &self.history][place]
    }

    fn context(&self, scope: Digest, place: usize) -> Context {
        Context::new(scope, self.epoch, PURPOSES[place])
    }
}

fn classical_keys(holders: &BTreeMap<ActorId, Vec<Recipient>>) -> BTreeMap<ActorId, Vec<PublicKey>> {
    let keys = |recipients: &[Recipient]| recipients.iter().map(|recipient| recipient.classical.clone()).collect();
    holders.iter().map(|(holder, recipients)| (*holder, keys(recipients))).collect()
}

fn values(shares: &[Share]) -> Values {
    Zeroizing::new(shares.iter().map(|share| *share.value).collect())
}
