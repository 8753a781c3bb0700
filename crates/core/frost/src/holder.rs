//! The secret side: one node's polynomials, shares and nonces.

mod repair;

use std::collections::BTreeMap;

use frost_secp256k1_tr::keys::dkg::{self, round1, round2};
use frost_secp256k1_tr::keys::{KeyPackage, SigningShare};
use frost_secp256k1_tr::round1::{SigningNonces, commit};
use frost_secp256k1_tr::round2::sign_with_tweak;
use frost_secp256k1_tr::{Error, Field as _, Secp256K1ScalarField, rand_core};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use synod_crypto::{NodeKey, labels, remembered};
use synod_threshold::{PrivateKey, PublicKey, hpke};
use synod_types::{Digest, Encode, redacted_debug};
use zeroize::Zeroizing;

use crate::ceremony::KEY_SHARE_SIZE;
use crate::offset::child_share;
use crate::{Ceremony, Item, Message, Round, Step};

/// A node that has shares. Its methods return a message until the record contains it.
///
/// Each `entropy` must be 32 fresh random bytes. Never derive them from anything that a host can restore: three signatures with the same nonces
/// reveal a share.
pub struct Holder {
    key: NodeKey,
    /// By the ID of the ceremony.
    shares: BTreeMap<Digest, KeyPackage>,
    /// By the ID of the ceremony or the round.
    sent: BTreeMap<Digest, Sent>,
}

/// Why a holder cannot take its step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The holder at this place has lied.
    #[error("holder {0} has sent an invalid proof or key share")]
    Cheated(usize),
    /// The record does not fit what this holder has sent.
    #[error("the record has another message of this holder")]
    Outdated,
    /// Some helper has lied.
    #[error("the repaired share is wrong")]
    WrongRepair,
}

struct Sent {
    message: Message,
    /// What the next step needs.
    secret: Option<Secret>,
    /// Whether a caller has asked for this since the last [`Holder::forget_finished`].
    is_current: bool,
}

enum Secret {
    Polynomial(round1::SecretPackage),
    Nonces(Vec<SigningNonces>),
}

impl Holder {
    /// A holder whose node has this key.
    pub const fn new(key: NodeKey) -> Self {
        Self { key, shares: BTreeMap::new(), sent: BTreeMap::new() }
    }

    /// This holder's next message in the generation of a key, if it has one.
    ///
    /// # Errors
    /// If it cannot continue with this ceremony.
    pub fn generate(&mut self, ceremony: &Ceremony, entropy: &[u8; 32]) -> Result<Option<Message>, Fault> {
        if let Some(test) = &ceremony.test {
            return self.sign(ceremony, test, &[ceremony.test_item()], entropy);
        }
        let has_all = ceremony.commitments.iter().all(Option::is_some);
        let step = if has_all { Step::KeyShares } else { Step::Commitment };
        let mut rng = Rng::new(entropy);
        self.take_step(ceremony, (ceremony.id, step), &ceremony.awaited(), |_, place, before| match before {
            None if !has_all => begin(ceremony, place, &mut rng).map_err(|error| fault(ceremony, &error)),
            Some((body, Secret::Polynomial(secret))) if ceremony.commitments[place].as_ref() == Some(&body) => {
                Ok((deal(ceremony, place, secret, &mut rng)?, None))
            }
            _ => Err(Fault::Outdated),
        })
    }

    /// This holder's next message in a round, if it has one. The caller must have computed the `items` itself.
    ///
    /// # Errors
    /// If it cannot continue with this round.
    pub fn sign(
        &mut self,
        ceremony: &Ceremony,
        round: &Round,
        items: &[Item],
        entropy: &[u8; 32],
    ) -> Result<Option<Message>, Fault> {
        let (step, mut rng) = (round.step(), Rng::new(entropy));
        self.take_step(ceremony, (round.id, step), &round.awaited(), |holder, place, before| {
            let share = holder.share(ceremony, place)?;
            match before {
                None if step == Step::Nonces => choose_nonces(share, items.len(), &mut rng).ok_or(Fault::Outdated),
                Some((body, Secret::Nonces(nonces))) if round.nonces[place].as_ref() == Some(&body) => {
                    let sign = |(index, (item, nonces)): (usize, (&Item, &SigningNonces))| {
                        let package = round.package(ceremony, index, item)?;
                        let share = child_share(share, item.offset).ok()?;
                        Some(sign_with_tweak(&package, nonces, &share, Some(&item.merkle_root)).ok()?.serialize())
                    };
                    let shares = items.iter().zip(&nonces).enumerate().map(sign).collect::<Option<Vec<_>>>();
                    Ok((shares.ok_or(Fault::Outdated)?.concat(), None))
                }
                _ => Err(Fault::Outdated),
            }
        })
    }

    /// The message that publishes a [`Fault::Cheated`]. Without it, this holder would only look absent.
    pub fn complain(&self, ceremony: &Ceremony, accused: usize) -> Option<Message> {
        let place = ceremony.holders.iter().position(|holder| holder == self.key.verifying_key().point())?;
        Some(Message::new(ceremony.id, place as u16, Step::Complaint, (accused as u16).to_bytes(), &self.key))
    }

    /// Wipes the secrets of all ceremonies and rounds that were not passed to this holder since the last call.
    pub fn forget_finished(&mut self) {
        self.sent.retain(|_, sent| std::mem::take(&mut sent.is_current));
        if self.sent.is_empty() {
            self.shares.clear();
        }
    }

    /// Repeats the message of this step, or lets `make` create it from the body and the secret of the step before. This is the only place that
    /// takes a secret out, so each is used once.
    fn take_step(
        &mut self,
        ceremony: &Ceremony,
        (id, step): (Digest, Step),
        awaited: &[usize],
        make: impl FnOnce(&mut Self, usize, Option<(Vec<u8>, Secret)>) -> Result<Made, Fault>,
    ) -> Result<Option<Message>, Fault> {
        let mut sent = self.sent.get_mut(&id);
        sent.iter_mut().for_each(|sent| sent.is_current = true);
        let place = ceremony.holders.iter().position(|holder| holder == self.key.verifying_key().point());
        let Some(place) = place.filter(|place| awaited.contains(place)) else { return Ok(None) };
        let before = match sent {
            Some(sent) if sent.message.step == step => return Ok(Some(sent.message.clone())),
            Some(sent) if sent.message.step > step => return Ok(None),
            Some(sent) => sent.secret.take().map(|secret| (sent.message.body.clone(), secret)),
            None => None,
        };
        let (body, secret) = make(self, place, before)?;
        let message = Message::new(id, place as u16, step, body, &self.key);
        self.sent.insert(id, Sent { message: message.clone(), secret, is_current: true });
        Ok(Some(message))
    }

    fn share(&mut self, ceremony: &Ceremony, place: usize) -> Result<&KeyPackage, Fault> {
        if !self.shares.contains_key(&ceremony.id) {
            let key = PrivateKey::from(&self.key);
            let share = match ceremony.repaired.get(place) {
                Some(Some(repaired)) => repair::open_repaired(ceremony, place, repaired, &key)?,
                _ => {
                    remembered::pure("open a share", &[&ceremony.to_bytes(), self.key.verifying_key().point()], || {
                        open_share(ceremony, place, &key)
                    })?
                }
            };
            self.shares.insert(ceremony.id, share);
        }
        Ok(&self.shares[&ceremony.id])
    }
}

/// The body of a message, and the secret behind it.
type Made = (Vec<u8>, Option<Secret>);

fn begin(ceremony: &Ceremony, place: usize, rng: &mut Rng) -> Result<Made, Error> {
    let (secret, package) = dkg::part1(ceremony.identifier(place), ceremony.size(), ceremony.threshold(), rng)?;
    let body = [package.proof_of_knowledge().serialize()?, package.commitment().serialize_whole()?].concat();
    Ok((body, Some(Secret::Polynomial(secret))))
}

/// Verifies the proofs of the others, and encrypts a value of the polynomial to each holder, this one included.
fn deal(ceremony: &Ceremony, own: usize, secret: round1::SecretPackage, rng: &mut Rng) -> Result<Vec<u8>, Fault> {
    let mut others = ceremony.packages().ok_or(Fault::Outdated)?;
    others.remove(&ceremony.identifier(own));
    let (kept, dealt) = dkg::part2(secret, &others).map_err(|error| fault(ceremony, &error))?;
    let mut body = Vec::new();
    for (place, holder) in ceremony.holders.iter().enumerate() {
        let value = Zeroizing::new(match dealt.get(&ceremony.identifier(place)) {
            Some(package) => package.signing_share().serialize(),
            None => Secp256K1ScalarField::serialize(&kept.secret_share()).to_vec(),
        });
        body.extend(seal(holder, (ceremony.id, own, place), &value, rng).ok_or(Fault::Cheated(place))?);
    }
    Ok(body)
}

/// Decrypts what each holder has dealt to this one, verifies it, and adds it up.
fn open_share(ceremony: &Ceremony, own: usize, key: &PrivateKey) -> Result<KeyPackage, Fault> {
    let dealt_by = |dealer: usize| {
        open(
            key,
            (ceremony.id, dealer, own),
            ceremony.key_shares.get(dealer)?.as_ref()?.chunks(KEY_SHARE_SIZE).nth(own)?,
        )
    };
    let mut received = BTreeMap::new();
    for dealer in (0..ceremony.holders.len()).filter(|dealer| *dealer != own) {
        let share = dealt_by(dealer).and_then(|value| SigningShare::deserialize(&*value).ok());
        received.insert(ceremony.identifier(dealer), round2::Package::new(share.ok_or(Fault::Cheated(dealer))?));
    }
    let (identifier, mut others) = (ceremony.identifier(own), ceremony.packages().ok_or(Fault::Outdated)?);
    let commitment = others.remove(&identifier).ok_or(Fault::Outdated)?.commitment().clone();
    let value =
        dealt_by(own).and_then(|value| Secp256K1ScalarField::deserialize(&value).ok()).ok_or(Fault::Outdated)?;
    let kept = round2::SecretPackage::new(identifier, commitment, value, ceremony.threshold(), ceremony.size());
    Ok(dkg::part3(&kept, &others, &received).map_err(|error| fault(ceremony, &error))?.0)
}

fn choose_nonces(share: &KeyPackage, count: usize, rng: &mut Rng) -> Option<Made> {
    // Growing would leave copies behind.
    let (mut body, mut all) = (Vec::new(), Vec::with_capacity(count));
    for _ in 0..count {
        let (nonces, commitments) = commit(share.signing_share(), rng);
        body.extend([commitments.hiding().serialize().ok()?, commitments.binding().serialize().ok()?].concat());
        all.push(nonces);
    }
    Some((body, Some(Secret::Nonces(all))))
}

/// What the encryption of a scalar authenticates: the ID of the record, the sender and the recipient.
type Route = (Digest, usize, usize);

fn seal(recipient: &[u8; 65], (id, from, to): Route, value: &[u8], rng: &mut Rng) -> Option<Vec<u8>> {
    let (recipient, mut seed) = (PublicKey::from_point(recipient).ok()?, Zeroizing::new([0; 32]));
    rng.0.fill_bytes(&mut *seed);
    Some(hpke::seal(
        &recipient,
        labels::FROST_SHARE.as_bytes(),
        &(id, (from as u16, to as u16)).to_bytes(),
        value,
        &seed,
    ))
}

fn open(key: &PrivateKey, (id, from, to): Route, sealed: &[u8]) -> Option<Zeroizing<[u8; 32]>> {
    let value =
        hpke::open(key, labels::FROST_SHARE.as_bytes(), &(id, (from as u16, to as u16)).to_bytes(), sealed).ok()??;
    Some(Zeroizing::new(value[..].try_into().ok()?))
}

fn fault(ceremony: &Ceremony, error: &Error) -> Fault {
    error.culprits().into_iter().find_map(|culprit| ceremony.place_of(culprit)).map_or(Fault::Outdated, Fault::Cheated)
}

/// Our generator, for the older `rand_core` of the library.
struct Rng(ChaCha20Rng);

impl Rng {
    fn new(entropy: &[u8; 32]) -> Self {
        Self(ChaCha20Rng::from_seed(*entropy))
    }
}

impl rand_core::RngCore for Rng {
    fn next_u32(&mut self) -> u32 {
        self.0.next_u32()
    }

    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        self.0.fill_bytes(bytes);
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), rand_core::Error> {
        self.0.fill_bytes(bytes);
        Ok(())
    }
}

impl rand_core::CryptoRng for Rng {}

redacted_debug! { Holder {} }
