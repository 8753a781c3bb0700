//! The public record of a key's generation. Afterwards, it is all that anyone stores of the key.

pub mod repair;
pub mod round;

use std::collections::BTreeMap;

use frost_secp256k1_tr::keys::dkg::round1::Package;
use frost_secp256k1_tr::keys::{PublicKeyPackage, Tweak as _, VerifiableSecretSharingCommitment, VerifyingShare};
use frost_secp256k1_tr::{Identifier, Signature, VerifyingKey};
use synod_crypto::sha256;
use synod_threshold::hpke;
use synod_types::codec::field::List;
use synod_types::limits::NODES_MAX;
use synod_types::{Decode, Digest, Encode, Time, encode_fields};

use self::repair::Repaired;
use crate::message::{BODIES, Bodies};
use crate::{Item, Message, Refused, Round, Step};

/// The generation of one key among fixed holders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ceremony {
    pub(crate) id: Digest,
    /// The keys of the holders' nodes. A repair replaces one.
    pub(crate) holders: Vec<[u8; 65]>,
    pub(crate) commitments: Bodies,
    pub(crate) key_shares: Bodies,
    /// The group's key, then each holder's verifying share. Empty until all have committed.
    points: Vec<[u8; 33]>,
    /// Begins when all have dealt.
    pub(crate) test: Option<Round>,
    /// By holder: what replaces its key shares.
    pub(crate) repaired: Vec<Option<Repaired>>,
}

impl Ceremony {
    /// Begins a ceremony among nodes with these public keys. No other ceremony of these nodes may have the `id`.
    ///
    /// # Panics
    /// If there are fewer than two, or more than a network has.
    pub fn new(id: Digest, holders: Vec<[u8; 65]>) -> Self {
        assert!((2..=NODES_MAX).contains(&holders.len()), "a key has several holders");
        let (nothing, repaired) = (vec![None; holders.len()], vec![None; holders.len()]);
        Self {
            id,
            holders,
            commitments: nothing.clone(),
            key_shares: nothing,
            points: Vec::new(),
            test: None,
            repaired,
        }
    }

    /// The keys of the holders' nodes.
    pub fn holders(&self) -> &[[u8; 65]] {
        &self.holders
    }

    /// How many holders sign together: more than two thirds.
    pub const fn threshold(&self) -> u16 {
        synod_types::Threshold::VaultSignature.of(self.holders.len()) as u16
    }

    /// The x-coordinate of the key, once every holder has shown that it can sign.
    pub fn public_key(&self) -> Option<[u8; 32]> {
        self.test.as_ref()?.signatures()?;
        self.points.first()?.last_chunk().copied()
    }

    /// The places of the holders for which the current step waits.
    pub fn awaited(&self) -> Vec<usize> {
        let bodies = if self.points.is_empty() { &self.commitments } else { &self.key_shares };
        let missing = || (0..bodies.len()).filter(|place| bodies[*place].is_none()).collect();
        self.test.as_ref().map_or_else(missing, Round::awaited)
    }

    /// Adds a holder's message.
    ///
    /// # Errors
    /// If it changes nothing.
    pub fn receive(&mut self, now: Time, message: &Message) -> Result<(), Refused> {
        if let Some(mut test) = self.test.take() {
            let received = test.receive(now, self, &[self.test_item()], message);
            self.test = Some(test);
            return received;
        }
        let step = if self.points.is_empty() { Step::Commitment } else { Step::KeyShares };
        if (message.id, message.step) != (self.id, step) || !self.awaited().contains(&message.holder.into()) {
            return Err(Refused::NotAwaited);
        }
        let (place, body) = (message.verify(&self.holders)?, &message.body);
        if step == Step::Commitment {
            self.package(body).ok_or(Refused::Malformed)?;
            self.commitments[place] = Some(body.clone());
            self.points = self.compute_points().unwrap_or_default();
        } else if body.len() == self.holders.len() * KEY_SHARE_SIZE {
            self.key_shares[place] = Some(body.clone());
            if self.awaited().is_empty() {
                let id = sha256(&[b"synod frost test v1", &self.id.0]);
                self.test = Some(Round::among(now, id, self, self.size()));
            }
        } else {
            return Err(Refused::Malformed);
        }
        Ok(())
    }

    /// The places of the sender and of the accused, if `message` is a complaint about this ceremony. Either of them may be the liar.
    ///
    /// # Errors
    /// If it is another message, or not valid.
    pub fn read_complaint(&self, message: &Message) -> Result<(usize, usize), Refused> {
        if message.id != self.id || message.step != Step::Complaint {
            return Err(Refused::NotAwaited);
        }
        let sender = message.verify(&self.holders)?;
        match u16::from_bytes(&message.body) {
            Ok(accused) if accused < self.size() => Ok((sender, accused.into())),
            _ => Err(Refused::Malformed),
        }
    }

    /// Undoes the repairs of the share at `place`. It was dealt to `first_holder`, who can still open it.
    pub fn restore(&mut self, place: usize, first_holder: [u8; 65]) {
        (self.holders[place], self.repaired[place]) = (first_holder, None);
    }

    pub(crate) const fn size(&self) -> u16 {
        self.holders.len() as u16
    }

    /// The library's proofs of knowledge name no ceremony, so the identifiers do.
    pub(crate) fn identifier(&self, place: usize) -> Identifier {
        Identifier::derive(&(self.id, place as u16).to_bytes()).expect("a digest is not zero")
    }

    /// The place of the holder with this identifier.
    pub(crate) fn place_of(&self, identifier: Identifier) -> Option<usize> {
        (0..self.holders.len()).find(|place| self.identifier(*place) == identifier)
    }

    /// What all holders sign before the key is used. No transaction has this digest.
    pub(crate) fn test_item(&self) -> Item {
        Item { digest: sha256(&[b"synod frost test item v1", &self.id.0]).0, merkle_root: self.id.0, offset: None }
    }

    /// The first messages of all holders; `None` while one is missing.
    pub(crate) fn packages(&self) -> Option<BTreeMap<Identifier, Package>> {
        let bodies = self.commitments.iter().map(Option::as_ref).collect::<Option<Vec<_>>>()?;
        bodies
            .into_iter()
            .enumerate()
            .map(|(place, body)| Some((self.identifier(place), self.package(body)?)))
            .collect()
    }

    pub(crate) fn public_keys(&self) -> Option<PublicKeyPackage> {
        let (key, shares) = self.points.split_first()?;
        let share = |(place, point): (usize, &[u8; 33])| {
            Some((self.identifier(place), VerifyingShare::deserialize(point).ok()?))
        };
        let shares = shares.iter().enumerate().map(share).collect::<Option<_>>()?;
        Some(PublicKeyPackage::new(shares, VerifyingKey::deserialize(key).ok()?, Some(self.threshold())))
    }

    /// A longer polynomial would raise the threshold. The holders verify the proof.
    fn package(&self, body: &[u8]) -> Option<Package> {
        let (proof, points) = body.split_at_checked(64)?;
        (points.len() == 33 * usize::from(self.threshold())).then_some(())?;
        let commitment = VerifiableSecretSharingCommitment::deserialize_whole(points).ok()?;
        Some(Package::new(commitment, Signature::deserialize(proof).ok()?))
    }

    fn compute_points(&self) -> Option<Vec<[u8; 33]>> {
        let packages = self.packages()?;
        let commitments = packages.iter().map(|(identifier, package)| (*identifier, package.commitment())).collect();
        // The library tweaks each holder's result in the same way, so that no holder can hide a script in the key.
        let keys = PublicKeyPackage::from_dkg_commitments(&commitments).ok()?.tweak::<&[u8]>(None);
        let shares = (0..self.holders.len()).map(|place| keys.verifying_shares()[&self.identifier(place)].serialize());
        [keys.verifying_key().serialize()].into_iter().chain(shares).map(|point| point.ok()?.try_into().ok()).collect()
    }
}

/// The size of an encrypted scalar, in bytes.
pub(crate) const KEY_SHARE_SIZE: usize = 32 + hpke::OVERHEAD;

encode_fields! {
    #[format(1u8)]
    Ceremony as "ceremony" {
        id, holders: List(NODES_MAX), commitments: BODIES, key_shares: BODIES, points: List(NODES_MAX + 1), test, repaired: List(NODES_MAX)
    }
}
