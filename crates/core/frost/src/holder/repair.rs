//! A holder's part in a [`Repair`]. It keeps no secret between the steps, because a helper also encrypts a delta to itself.

use std::collections::BTreeSet;

use frost_secp256k1_tr::Secp256K1Sha256TR;
use frost_secp256k1_tr::keys::KeyPackage;
use frost_secp256k1_tr::keys::repairable::{Delta, Sigma, repair_share_part1, repair_share_part2, repair_share_part3};
use synod_threshold::PrivateKey;
use zeroize::Zeroizing;

use super::{Fault, Holder, Rng, open, seal};
use crate::ceremony::KEY_SHARE_SIZE;
use crate::ceremony::repair::Repaired;
use crate::{Ceremony, Message, Repair, Step};

impl Holder {
    /// This node's next message in a repair, as a helper or as the recipient, if it has one.
    ///
    /// The caller must know the keys of the `voters` from another source than the record. Then one delta goes to another honest voter, so
    /// an attacker who forges only this node's record learns nothing of its share.
    ///
    /// # Errors
    /// If it cannot continue with this repair.
    pub fn repair(
        &mut self,
        ceremony: &Ceremony,
        repair: &Repair,
        voters: &[[u8; 65]],
        entropy: &[u8; 32],
    ) -> Result<Option<Message>, Fault> {
        let (id, holders) = (repair.id(ceremony), repair.holders_afterwards(ceremony));
        let key_of = |place: &u16| holders.get(usize::from(*place)).filter(|key| voters.contains(key));
        let own = holders.iter().position(|holder| holder == self.key.verifying_key().point());
        let (Some(own), Some(recipient), Some(helper_keys)) = (
            own.filter(|own| repair.awaited().contains(own)),
            key_of(&repair.place),
            repair.helpers.iter().map(key_of).collect::<Option<Vec<_>>>(),
        ) else {
            return Ok(None);
        };
        if BTreeSet::from_iter(&helper_keys).len() < Repair::helpers_needed(ceremony, voters.len()) {
            return Ok(None);
        }
        let (key, mut rng) = (PrivateKey::from(&self.key), Rng::new(entropy));
        let helper = repair.helpers.iter().position(|helper| usize::from(*helper) == own);
        let body = match (repair.step(), helper) {
            (Step::Deltas, Some(helper)) => {
                let helpers = Vec::from_iter(repair.helpers.iter().map(|place| ceremony.identifier((*place).into())));
                let (share, lost) = (self.share(ceremony, own)?, ceremony.identifier(repair.place.into()));
                let deltas = repair_share_part1::<Secp256K1Sha256TR, _>(&helpers, share, &mut rng, lost);
                let deltas = deltas.map_err(|_| Fault::Outdated)?;
                let sealed = helper_keys.iter().enumerate().map(|(to, key)| {
                    seal(key, (id, helper, to), &Zeroizing::new(deltas[&helpers[to]].serialize()), &mut rng)
                });
                sealed.collect::<Option<Vec<_>>>().ok_or(Fault::Outdated)?.concat()
            }
            (Step::Sigma, Some(helper)) => {
                let delta = |(from, (place, body)): (usize, (&u16, &Option<Vec<u8>>))| {
                    let sealed = body.as_ref().and_then(|body| body.chunks(KEY_SHARE_SIZE).nth(helper));
                    let value = sealed.and_then(|sealed| open(&key, (id, from, helper), sealed));
                    value.and_then(|value| Delta::deserialize(&*value).ok()).ok_or(Fault::Cheated((*place).into()))
                };
                let deltas = repair.helpers.iter().zip(&repair.deltas).enumerate().map(delta);
                let sigma = Zeroizing::new(repair_share_part2(&deltas.collect::<Result<Vec<_>, _>>()?).serialize());
                seal(recipient, (id, helper, helper_keys.len()), &sigma, &mut rng).ok_or(Fault::Outdated)?
            }
            _ => open_repaired(ceremony, own, &repair.result(ceremony), &key).map(|_| Vec::new())?,
        };
        Ok(Some(Message::new(id, own as u16, repair.step(), body, &self.key)))
    }
}

/// Adds up the sigmas. The library does not check the result.
pub(super) fn open_repaired(
    ceremony: &Ceremony,
    own: usize,
    Repaired { id, sigmas }: &Repaired,
    key: &PrivateKey,
) -> Result<KeyPackage, Fault> {
    let (identifier, keys) = (ceremony.identifier(own), ceremony.public_keys().ok_or(Fault::Outdated)?);
    let sigma = |(from, sealed): (usize, &[u8; KEY_SHARE_SIZE])| {
        Sigma::deserialize(&*open(key, (*id, from, sigmas.len()), sealed)?).ok()
    };
    let sigmas = sigmas.iter().enumerate().map(sigma).collect::<Option<Vec<_>>>();
    let share = sigmas.and_then(|sigmas| repair_share_part3(&sigmas, identifier, &keys).ok());
    share.filter(|it| keys.verifying_shares().get(&identifier) == Some(it.verifying_share())).ok_or(Fault::WrongRepair)
}
