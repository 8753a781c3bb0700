//! The public record of signing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use frost_secp256k1_tr::round1::{NonceCommitment, SigningCommitments};
use frost_secp256k1_tr::round2::SignatureShare;
use frost_secp256k1_tr::{Error, Identifier, SigningPackage, aggregate_with_tweak};
use synod_crypto::{remembered, sha256};
use synod_types::codec::field::List;
use synod_types::limits::NODES_MAX;
use synod_types::{Digest, Encode, Time, encode_fields};

use crate::message::{BODIES, Bodies};
use crate::offset::child_keys;
use crate::{Ceremony, Message, Refused, Step};

/// What one signature covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Item {
    /// The signature hash.
    pub digest: [u8; 32],
    /// The root of the scripts with which the key is tweaked (BIP 341).
    pub merkle_root: [u8; 32],
    /// For a child key, the scalar that is added to the key with an even y-coordinate before that tweak (BIP 32).
    pub offset: Option<[u8; 32]>,
}

/// An attempt to sign some items. The first holders that send nonces are its signers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Round {
    pub(crate) id: Digest,
    needed: u16,
    /// The holders that have failed earlier attempts.
    excluded: BTreeSet<u16>,
    /// When the current step began.
    since: Time,
    pub(crate) nonces: Bodies,
    shares: Bodies,
    signatures: Vec<[u8; 64]>,
}

impl Round {
    /// Begins to sign with the key of `ceremony`. Each round needs an `id` of its own, and always the same items.
    pub fn new(now: Time, id: Digest, ceremony: &Ceremony) -> Self {
        Self::among(now, id, ceremony, ceremony.threshold())
    }

    pub(crate) fn among(now: Time, id: Digest, ceremony: &Ceremony, needed: u16) -> Self {
        let (nonces, shares) = (vec![None; ceremony.holders.len()], vec![None; ceremony.holders.len()]);
        Self { id, needed, excluded: BTreeSet::new(), since: now, nonces, shares, signatures: Vec::new() }
    }

    /// The signatures of the items, once they are complete and verified.
    pub fn signatures(&self) -> Option<&[[u8; 64]]> {
        Some(&self.signatures[..]).filter(|all| !all.is_empty())
    }

    /// The places of the holders that may send the next message.
    pub fn awaited(&self) -> Vec<usize> {
        let step = self.step();
        let is_awaited = |place: &usize| match step {
            Step::Nonces => self.nonces[*place].is_none() && !self.excluded.contains(&(*place as u16)),
            _ => self.nonces[*place].is_some() && self.shares[*place].is_none(),
        };
        (0..self.nonces.len()).filter(is_awaited).collect()
    }

    /// Adds a holder's message. After a wrong share, the round begins again without its sender.
    ///
    /// # Errors
    /// If it changes nothing.
    pub fn receive(
        &mut self,
        now: Time,
        ceremony: &Ceremony,
        items: &[Item],
        message: &Message,
    ) -> Result<(), Refused> {
        if (message.id, message.step) != (self.id, self.step()) || !self.awaited().contains(&message.holder.into()) {
            return Err(Refused::NotAwaited);
        }
        let (place, body) = (message.verify(&ceremony.holders)?, &message.body);
        let (size, is_valid): (usize, fn(&[u8]) -> bool) = match message.step {
            Step::Nonces => (NONCES_SIZE, |part| commitments(part).is_some()),
            _ => (SHARE_SIZE, |part| SignatureShare::deserialize(part).is_ok()),
        };
        if body.len() != items.len() * size || !body.chunks(size).all(is_valid) {
            return Err(Refused::Malformed);
        }
        if message.step == Step::Nonces {
            (self.nonces[place], self.since) = (Some(body.clone()), now);
            return Ok(());
        }
        self.shares[place] = Some(body.clone());
        if self.awaited().is_empty() {
            match self.aggregate_once(ceremony, items) {
                Ok(signatures) => self.signatures = signatures,
                Err(error) => {
                    self.begin_again(now, error.culprits().into_iter().filter_map(|it| ceremony.place_of(it)))
                }
            }
        }
        Ok(())
    }

    /// Begins again if signers are late, or if too few are left without the excluded ones. Returns whether it did.
    pub fn expire(&mut self, now: Time) -> bool {
        // Holders that are off can still join an open round. But one that has seen this ID in another ledger never will.
        let is_open_to_all = self.step() == Step::Nonces && self.excluded.is_empty();
        let timeout = if is_open_to_all { 60 * ROUND_TIMEOUT } else { ROUND_TIMEOUT };
        if self.signatures().is_some() || now.since(self.since) < timeout {
            return false;
        }
        // Excluding all that are awaited leaves too few for an open round, so everyone gets another chance.
        self.begin_again(now, self.awaited());
        true
    }

    pub(crate) fn step(&self) -> Step {
        if self.nonces.iter().flatten().count() < self.needed.into() { Step::Nonces } else { Step::SignatureShares }
    }

    /// What the signers need for the item at `index`.
    pub(crate) fn package(&self, ceremony: &Ceremony, index: usize, item: &Item) -> Option<SigningPackage> {
        let commitments = parts(ceremony, &self.nonces, index, NONCES_SIZE, commitments)?;
        Some(SigningPackage::new(commitments, &item.digest))
    }

    /// Every simulated node repeats this work.
    fn aggregate_once(&self, ceremony: &Ceremony, items: &[Item]) -> Result<Vec<[u8; 64]>, Error> {
        let encoded = items.iter().flat_map(|item| ((item.digest, item.merkle_root), item.offset).to_bytes());
        let arguments: [&[u8]; 4] =
            [&self.to_bytes(), &ceremony.id.0, ceremony.points.as_flattened(), &Vec::from_iter(encoded)];
        remembered::pure("aggregate", &arguments, || self.aggregate(ceremony, items))
    }

    fn aggregate(&self, ceremony: &Ceremony, items: &[Item]) -> Result<Vec<[u8; 64]>, Error> {
        let keys = ceremony.public_keys().ok_or(Error::MalformedVerifyingKey)?;
        let signature = |(index, item): (usize, &Item)| {
            let package = self.package(ceremony, index, item).ok_or(Error::MissingCommitment)?;
            let shares =
                parts(ceremony, &self.shares, index, SHARE_SIZE, |part| SignatureShare::deserialize(part).ok());
            let shares = shares.ok_or(Error::MalformedSignature)?;
            let keys = child_keys(&keys, item.offset)?;
            let signature = aggregate_with_tweak(&package, &shares, &keys, Some(&item.merkle_root))?;
            signature.serialize()?.try_into().map_err(|_| Error::MalformedSignature)
        };
        items.iter().enumerate().map(signature).collect()
    }

    fn begin_again(&mut self, now: Time, failed: impl IntoIterator<Item = usize>) {
        self.excluded.extend(failed.into_iter().map(|place| place as u16));
        if self.nonces.len() < self.excluded.len() + usize::from(self.needed) {
            self.excluded.clear();
        }
        (self.id, self.since) = (sha256(&[b"synod frost next round v1", &self.id.0]), now);
        self.nonces.fill(None);
        self.shares.fill(None);
    }
}

/// The part at `index` of each body.
fn parts<T>(
    ceremony: &Ceremony,
    bodies: &Bodies,
    index: usize,
    size: usize,
    read: impl Fn(&[u8]) -> Option<T>,
) -> Option<BTreeMap<Identifier, T>> {
    let sent = bodies.iter().enumerate().filter_map(|(place, body)| Some((place, body.as_ref()?)));
    sent.map(|(place, body)| Some((ceremony.identifier(place), read(body.chunks_exact(size).nth(index)?)?))).collect()
}

fn commitments(part: &[u8]) -> Option<SigningCommitments> {
    let (hiding, binding) = part.split_at_checked(NONCES_SIZE / 2)?;
    Some(SigningCommitments::new(
        NonceCommitment::deserialize(hiding).ok()?,
        NonceCommitment::deserialize(binding).ok()?,
    ))
}

const NONCES_SIZE: usize = 66;
const SHARE_SIZE: usize = 32;

/// The most items of a round. One call combines and verifies all their signatures.
pub const ITEMS_MAX: usize = 64;

/// How long a round waits for a signer: several elections.
pub const ROUND_TIMEOUT: Duration = Duration::from_secs(10);

encode_fields! {
    Round as "round" { id, needed, excluded: List(NODES_MAX), since, nonces: BODIES, shares: BODIES, signatures: List(ITEMS_MAX) }
}
