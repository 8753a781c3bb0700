//! The public record of a repair, in which other holders compute a holder's share for its new key (Laing and Stinson, ePrint 2017/1155).
//!
//! Each *helper* splits its part of that share into a *delta* for every helper. Each adds up the deltas that it gets, and sends this *sigma* to the
//! new key. So no helper learns the share, and the new key learns no other.

use synod_crypto::sha256;
use synod_types::codec::field::List;
use synod_types::limits::NODES_MAX;
use synod_types::{Digest, Encode, encode_fields};

use crate::ceremony::KEY_SHARE_SIZE;
use crate::message::{BODIES, Bodies};
use crate::{Ceremony, Message, Refused, Step};

/// An attempt to give one share to a new key. A silent or lying helper makes it fail, and changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repair {
    salt: Digest,
    pub(crate) place: u16,
    pub(crate) recipient: [u8; 65],
    /// Their places among the holders. The bodies, and the deltas in each, are in this order.
    pub(crate) helpers: Vec<u16>,
    pub(crate) deltas: Bodies,
    sigmas: Bodies,
}

/// A share that is encrypted to its holder's new key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Repaired {
    pub id: Digest,
    pub sigmas: Vec<[u8; KEY_SHARE_SIZE]>,
}

impl Repair {
    /// Begins to make `recipient` the holder at `place`. Each attempt needs a `salt` of its own.
    pub fn new(salt: Digest, place: u16, recipient: [u8; 65], helpers: Vec<u16>) -> Self {
        let nothing = vec![None; helpers.len()];
        Self { salt, place, recipient, helpers, deltas: nothing.clone(), sigmas: nothing }
    }

    /// How many helpers a repair needs in a network with this many voters: as many as sign together, and two that are honest.
    pub fn helpers_needed(ceremony: &Ceremony, voters: usize) -> usize {
        usize::from(ceremony.threshold()).max(synod_types::Threshold::RepairHelpers.of(voters))
    }

    /// The places of the holders for which the current step waits.
    pub fn awaited(&self) -> Vec<usize> {
        let bodies = match self.step() {
            Step::Deltas => &self.deltas,
            Step::Sigma => &self.sigmas,
            _ => return vec![self.place.into()],
        };
        self.helpers.iter().zip(bodies).filter(|(_, body)| body.is_none()).map(|(place, _)| (*place).into()).collect()
    }

    /// Adds a message. After the last one, the recipient is a holder in `ceremony`, and the result is `true`.
    ///
    /// # Errors
    /// If it changes nothing.
    pub fn receive(&mut self, ceremony: &mut Ceremony, message: &Message) -> Result<bool, Refused> {
        let is_current = (message.id, message.step) == (self.id(ceremony), self.step());
        if !is_current || !self.awaited().contains(&message.holder.into()) {
            return Err(Refused::NotAwaited);
        }
        let holders = self.holders_afterwards(ceremony);
        let place = message.verify(&holders)?;
        let helper = self.helpers.iter().position(|helper| *helper == message.holder);
        match (message.step, helper, message.body.len()) {
            (Step::Deltas, Some(helper), size) if size == self.helpers.len() * KEY_SHARE_SIZE => {
                self.deltas[helper] = Some(message.body.clone());
            }
            (Step::Sigma, Some(helper), KEY_SHARE_SIZE) => self.sigmas[helper] = Some(message.body.clone()),
            (Step::Confirmation, _, 0) => {
                ceremony.repaired[place] = Some(self.result(ceremony));
                ceremony.holders = holders;
                return Ok(true);
            }
            _ => return Err(Refused::Malformed),
        }
        Ok(false)
    }

    /// What messages and ciphertexts name. Deltas for other helpers must never be added up.
    pub(crate) fn id(&self, ceremony: &Ceremony) -> Digest {
        let places: Vec<u8> = [self.place].iter().chain(&self.helpers).flat_map(Encode::to_bytes).collect();
        sha256(&[b"synod frost repair v1", &ceremony.id.0, &self.salt.0, &self.recipient, &places])
    }

    pub(crate) fn step(&self) -> Step {
        match (self.deltas.contains(&None), self.sigmas.contains(&None)) {
            (true, _) => Step::Deltas,
            (false, true) => Step::Sigma,
            (false, false) => Step::Confirmation,
        }
    }

    pub(crate) fn holders_afterwards(&self, ceremony: &Ceremony) -> Vec<[u8; 65]> {
        let key = |(place, key): (u16, &[u8; 65])| if place == self.place { self.recipient } else { *key };
        (0..).zip(&ceremony.holders).map(key).collect()
    }

    pub(crate) fn result(&self, ceremony: &Ceremony) -> Repaired {
        let sigmas = self.sigmas.iter().flatten().filter_map(|sigma| sigma[..].try_into().ok());
        Repaired { id: self.id(ceremony), sigmas: sigmas.collect() }
    }
}

encode_fields! {
    Repair as "repair" { salt, place, recipient, helpers: List(NODES_MAX), deltas: BODIES, sigmas: BODIES }
    Repaired as "repaired share" { id, sigmas: List(NODES_MAX) }
}
