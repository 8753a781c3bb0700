//! The public record of secrets that are split with hybrid keys: a digest of each secret and of each share, and the encrypted shares.
//!
//! A recipient compares a share with its digest, and so names a holder that sends a wrong one. Digests do not show that all shares
//! lie on one polynomial. Followers detect a dealer that cheats in this way, because they compute the whole record themselves.

use std::collections::BTreeMap;

use p256::Scalar;
use p256::elliptic_curve::PrimeField;
use rand_chacha::rand_core::CryptoRng;
use synod_crypto::{hpke, sha256};
use synod_types::codec::DecodeReason;
use synod_types::{ActorId, Decode, DecodeError, Decoder, Digest, Encode, Encoder};
use zeroize::Zeroizing;

use crate::context::{Context, Purpose};
use crate::error::{EncryptionKeyMissing, RestoreRefused, ShareRefused, ThresholdRefused, TooFewShares};
use crate::key::{KeyAgreement, PublicKey, Recipient};
use crate::places::Values;
use crate::secret::Secret;
use crate::shamir::{self, KEYS_MAX, Polynomial, is_possible};
use crate::shares::sealed_size;

/// `N` secrets, split among the same holders. It does not contain their [`Context`]s.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharing<const N: usize> {
    threshold: usize,
    /// The digests of the secrets.
    checks: [Digest; N],
    /// Ascending. The i-th holder has the shares with index i.
    holders: Vec<Holder<N>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Holder<const N: usize> {
    id: ActorId,
    /// The digests of its shares.
    digests: [Digest; N],
    /// Its shares, once for each of its keys.
    sealed: Vec<Vec<u8>>,
}

impl<const N: usize> Sharing<N> {
    /// Splits each secret so that any `threshold` holders restore it. Encrypts the shares of a holder to each of its keys.
    ///
    /// # Panics
    /// If a recipient has no encryption key. Governance admits no such recipient.
    pub fn new(
        contexts: &[Context; N],
        secrets: &[Secret; N],
        threshold: usize,
        recipients: &BTreeMap<ActorId, Vec<Recipient>>,
        rng: &mut impl CryptoRng,
    ) -> Result<Self, ThresholdRefused> {
        let key_count: usize = recipients.values().map(Vec::len).sum();
        if !is_possible(threshold, recipients.len()) || key_count > KEYS_MAX {
            return Err(ThresholdRefused { threshold, holders: recipients.len() });
        }
        let shares =
            secrets.each_ref().map(|secret| Polynomial::new(&secret.0, threshold, rng).shares(recipients.len()));

        let mut holders = Vec::with_capacity(recipients.len());
        for (position, (id, keys)) in recipients.iter().enumerate() {
            let values: Values = Zeroizing::new(shares.iter().map(|shares| shares[position]).collect());
            let digests = std::array::from_fn(|place| digest(contexts[place].purpose, Some(*id), &values[place]));
            let envelope = Envelope { label: DEALT, contexts, holder: *id, digests: &digests };
            let seal = |key| envelope.seal(&values, key, rng).expect("each holder has an encryption key");
            holders.push(Holder { id: *id, sealed: keys.iter().map(seal).collect(), digests });
        }
        let checks = std::array::from_fn(|place| digest(contexts[place].purpose, None, &secrets[place].0));
        Ok(Self { threshold, checks, holders })
    }

    pub const fn threshold(&self) -> usize {
        self.threshold
    }

    pub fn holders(&self) -> impl Iterator<Item = ActorId> {
        self.holders.iter().map(|holder| holder.id)
    }

    /// The number of keys that open the shares of `holder`.
    pub fn key_count(&self, holder: ActorId) -> usize {
        self.holder(holder).map_or(0, |holder| holder.sealed.len())
    }

    /// The digests of the shares of `holder`.
    pub fn digests(&self, holder: ActorId) -> Result<&[Digest; N], ShareRefused> {
        Ok(&self.holder(holder)?.digests)
    }

    /// Whether `secret` is the one that was split in this place.
    pub fn is_of(&self, place: usize, purpose: Purpose, secret: &Secret) -> bool {
        self.checks[place] == digest(purpose, None, &secret.0)
    }

    /// Opens the shares of `holder`, which has the private key `key`.
    pub fn open_own(
        &self,
        contexts: &[Context; N],
        holder: ActorId,
        key: &impl KeyAgreement,
    ) -> Result<Values, ShareRefused> {
        let Holder { digests, sealed, .. } = self.holder(holder)?;
        let envelope = Envelope { label: DEALT, contexts, holder, digests };
        for message in sealed {
            match envelope.open(message, key) {
                // It may be encrypted to another key of the holder.
                Err(ShareRefused::CannotBeOpened { .. }) => {}
                opened => return opened,
            }
        }
        Err(ShareRefused::CannotBeOpened { holder })
    }

    /// Restores the secret in this place from the shares of different holders. Ignores shares of other sharings.
    pub fn combine(
        &self,
        place: usize,
        purpose: Purpose,
        shares: &[(ActorId, &Scalar)],
    ) -> Result<Secret, RestoreRefused> {
        let mut found = Vec::new();
        for (index, Holder { id, digests, .. }) in (1..).zip(&self.holders) {
            let mut own = shares.iter().filter(|(holder, _)| holder == id);
            let share = own.find(|(_, value)| digests[place] == digest(purpose, Some(*id), value));
            found.extend(share.map(|(_, value)| (index, *value)));
        }
        let too_few = TooFewShares { found: found.len(), threshold: self.threshold };
        let secret = Secret(shamir::combine(found.get(..self.threshold).ok_or(too_few)?));
        if *secret.0 == Scalar::ZERO || !self.is_of(place, purpose, &secret) {
            return Err(RestoreRefused::DealerCheated);
        }
        Ok(secret)
    }

    fn holder(&self, id: ActorId) -> Result<&Holder<N>, ShareRefused> {
        self.holders.iter().find(|holder| holder.id == id).ok_or(ShareRefused::HoldsNoShare { actor: id })
    }
}

/// The digest of a holder's share, or without a holder that of the secret. Both are uniform scalars, so it confirms no guess.
fn digest(purpose: Purpose, holder: Option<ActorId>, value: &Scalar) -> Digest {
    let value = Zeroizing::new(<[u8; 32]>::from(value.to_bytes()));
    sha256(&[b"synod share digest v1\0", &purpose.to_bytes(), &holder.to_bytes(), &*value])
}

/// The label of shares from the dealer.
const DEALT: &str = "synod dealt hybrid shares v1";
/// The label of shares from holders.
pub const SENT: &str = "synod sent hybrid shares v1";

/// All that a message with shares is bound to, apart from its recipient. It has one context and one digest for each share.
pub struct Envelope<'a> {
    pub label: &'static str,
    pub contexts: &'a [Context],
    pub holder: ActorId,
    pub digests: &'a [Digest],
}

impl Envelope<'_> {
    pub fn seal(
        &self,
        values: &[Scalar],
        recipient: &Recipient,
        rng: &mut impl CryptoRng,
    ) -> Result<Vec<u8>, EncryptionKeyMissing> {
        let key = recipient.hybrid.as_ref().ok_or(EncryptionKeyMissing)?;
        let mut plaintext = Zeroizing::new(Vec::with_capacity(32 * values.len()));
        values.iter().for_each(|value| plaintext.extend_from_slice(&value.to_bytes()));
        let mut seed = Zeroizing::new([0; 32]);
        rng.fill_bytes(&mut *seed);
        Ok(hpke::seal(key, &self.info(&recipient.classical), &[], &plaintext, &seed))
    }

    /// Opens the shares, and compares them with their digests.
    pub fn open(&self, message: &[u8], key: &impl KeyAgreement) -> Result<Values, ShareRefused> {
        let holder = self.holder;
        let decryption_key = key.decryption_key().ok_or(ShareRefused::DecryptionKeyMissing)?;
        let plaintext = hpke::open(decryption_key, &self.info(key.public_key()), &[], message);
        let plaintext = plaintext.ok_or(ShareRefused::CannotBeOpened { holder })?;
        let (shares, _) = plaintext.as_chunks::<32>();
        assert_eq!(shares.len(), self.digests.len(), "decoding fixes the size of a message");

        let mut values = Zeroizing::new(Vec::with_capacity(shares.len()));
        for ((share, context), expected) in shares.iter().zip(self.contexts).zip(self.digests) {
            let value: Option<Scalar> = Scalar::from_repr((*share).into()).into();
            let value = value.filter(|value| digest(context.purpose, Some(holder), value) == *expected);
            values.push(value.ok_or(ShareRefused::DiffersFromCommitments { holder })?);
        }
        Ok(values)
    }

    /// It names the recipient's key on P-256, which is unique. An actor that registers another's encryption key therefore cannot
    /// make that one open the wrong shares.
    fn info(&self, recipient: &PublicKey) -> Vec<u8> {
        let mut out = Encoder::default();
        out.bytes(self.label.as_bytes());
        out.list(self.contexts);
        self.holder.encode(&mut out);
        out.list(self.digests);
        out.raw(recipient.point());
        out.finish()
    }
}

impl<const N: usize> Encode for Sharing<N> {
    fn encode(&self, out: &mut Encoder) {
        out.count(self.threshold);
        self.checks.iter().for_each(|check| check.encode(out));
        out.count(self.holders.len());
        for Holder { id, digests, sealed } in &self.holders {
            id.encode(out);
            digests.iter().for_each(|digest| digest.encode(out));
            out.count(sealed.len());
            sealed.iter().for_each(|message| out.raw(message));
        }
    }
}

impl<const N: usize> Decode for Sharing<N> {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let threshold = input.reading("share threshold").count(KEYS_MAX)?;
        let checks = digests(input)?;
        let at = input.reading("share holders").clone();
        let mut holders = Vec::new();
        let mut keys_left = KEYS_MAX;
        for _ in 0..input.count(KEYS_MAX)? {
            let id = ActorId::decode(input.reading("share holder"))?;
            let digests = digests(input)?;
            let key_count = input.reading("sealed shares").count(keys_left)?;
            keys_left -= key_count;
            let sealed = (0..key_count).map(|_| input.raw(sealed_size(N)).map(<[u8]>::to_vec));
            holders.push(Holder { id, digests, sealed: sealed.collect::<Result<_, _>>()? });
        }
        let is_ascending = holders.is_sorted_by(|one, next| one.id < next.id);
        if !is_ascending || !is_possible(threshold, holders.len()) {
            return Err(at.error(DecodeReason::ValueNotAllowed));
        }
        Ok(Self { threshold, checks, holders })
    }
}

fn digests<const N: usize>(input: &mut Decoder<'_>) -> Result<[Digest; N], DecodeError> {
    let mut digests = [Digest::default(); N];
    for digest in &mut digests {
        *digest = Digest::decode(input.reading("digests of shares"))?;
    }
    Ok(digests)
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha20Rng;
    use rand_chacha::rand_core::SeedableRng;
    use synod_crypto::NodeKey;
    use synod_types::Epoch;

    use super::*;
    use crate::PrivateKey;

    const CONTEXTS: [Context; 1] = [Context { scope: Digest([1; 32]), epoch: Epoch(3), purpose: Purpose::Application }];

    /// A secret that is split 2 of 3, with the holders' keys.
    fn sharing(rng: &mut ChaCha20Rng) -> (Secret, Sharing<1>, Vec<(ActorId, PrivateKey)>) {
        let keys = Vec::from_iter((1..=3).map(|id| (ActorId([id; 32]), PrivateKey::from(&NodeKey::generate_hybrid()))));
        let recipients = keys.iter().map(|(id, key)| (*id, vec![key.recipient()])).collect();
        let secret = Secret::generate(rng);
        let sharing = Sharing::new(&CONTEXTS, std::array::from_ref(&secret), 2, &recipients, rng).unwrap();
        (secret, sharing, keys)
    }

    #[test]
    fn a_recipient_names_the_holder_of_a_wrong_share() {
        let rng = &mut ChaCha20Rng::from_seed([1; 32]);
        let (_, sharing, keys) = sharing(rng);
        let [(holder, key), (_, recipient), _] = &keys[..] else { panic!("three holders") };
        let share = sharing.open_own(&CONTEXTS, *holder, key).unwrap()[0];
        let envelope =
            Envelope { label: SENT, contexts: &CONTEXTS, holder: *holder, digests: &sharing.holders[0].digests };
        let mut send = |value| envelope.open(&envelope.seal(&[value], &recipient.recipient(), rng).unwrap(), recipient);

        assert_eq!(send(share).unwrap()[0], share);
        assert_eq!(send(share + Scalar::ONE), Err(ShareRefused::DiffersFromCommitments { holder: *holder }));
    }

    #[test]
    fn shares_off_the_polynomial_restore_no_wrong_secret() {
        let (secret, mut sharing, keys) = sharing(&mut ChaCha20Rng::from_seed([1; 32]));
        let mut values = Vec::from_iter(keys.iter().map(|(id, key)| sharing.open_own(&CONTEXTS, *id, key).unwrap()[0]));
        values[2] += Scalar::ONE;
        sharing.holders[2].digests = [digest(Purpose::Application, Some(keys[2].0), &values[2])];
        let combine =
            |pair: [usize; 2]| sharing.combine(0, Purpose::Application, &pair.map(|at| (keys[at].0, &values[at])));

        assert_eq!(combine([0, 1]), Ok(secret));
        assert_eq!(combine([0, 2]), Err(RestoreRefused::DealerCheated));
        assert_eq!(combine([1, 1]), Err(TooFewShares { found: 1, threshold: 2 }.into()));
    }
}
