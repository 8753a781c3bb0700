//! The keys of organisations, and the sessions that they open.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use synod_crypto::x509::{Validity, actor_certificate};
use synod_crypto::{ActorKey, Certificate};
use synod_explorer::{Actor, Checked, violated};
use synod_governance::{Role, identify};
use synod_worker::{ActorFacts, ActorKind};

use super::Simulation;
use crate::check::secrecy::MARKER;
use crate::clock::EPOCH;
use crate::consortium::{ACTORS, Organisation, seed};
use crate::governor::READABLE;
use crate::users::User;

impl<'t> Simulation<'t> {
    /// The key with this number, and its certificate.
    pub(super) fn identity(&self, key: usize) -> Organisation {
        let consortium = self.task.world().consortium.clone();
        let mut founders = consortium.members.iter().chain(&consortium.others).take(ACTORS);
        founders.nth(key).cloned().unwrap_or_else(|| new_identity(key))
    }

    /// Opens a session as a node would, and lets the actor's requests be signed with its key. No certificate expires during a lifetime.
    pub(super) fn session(&self, actor: Actor) -> Option<User<'t>> {
        let identity = self.identity(actor.key);
        let mut world = self.task.world();
        let caller = identify(world.tables(), &[identity.certificate.der().to_vec()], EPOCH).expect(READABLE).ok()?;
        let kind = if caller.role == Role::Member { ActorKind::Member } else { ActorKind::Participant };
        world.signers.insert(caller.actor, identity);
        Some(User { task: self.task, actor: ActorFacts { id: caller.actor, kind } })
    }

    /// The session of a current actor.
    pub fn user(&self, actor: Actor) -> Checked<User<'t>> {
        match self.session(actor) {
            Some(user) if user.actor.id == actor.id => Ok(user),
            _ => violated("an actor's current key opens a session under its ID", format!("{actor:?}")),
        }
    }
}

/// The key that opens an organisation's share of the network's keys without a node.
pub fn share_key(actor: Actor) -> ActorKey {
    ActorKey::from_seed(&seed(b'h', actor.organisation as u64))
}

/// The key and the certificate with this number. Created on first use.
fn new_identity(number: usize) -> Organisation {
    static MADE: Mutex<BTreeMap<usize, Organisation>> = Mutex::new(BTreeMap::new());
    let make = || {
        let name = format!("{MARKER} later actor {number}");
        let key = ActorKey::from_seed(&seed(b'l', number as u64));
        let mut certificates = std::iter::repeat_with(|| actor_certificate(&key, &name, Validity::days(EPOCH, 3_650)));
        let certificate = certificates.find(has_longest_signature).expect("the iterator is endless");
        Organisation { name, key, certificate }
    };
    MADE.lock().unwrap_or_else(PoisonError::into_inner).entry(number).or_insert_with(make).clone()
}

/// Signatures are random, and so is their size in DER. Runs would differ with the sizes of blocks.
fn has_longest_signature(certificate: &Certificate) -> bool {
    // A bit string of 73 bytes, with a sequence of 70 bytes.
    certificate.der().last_chunk::<75>().is_some_and(|end| end.starts_with(&[0x03, 73, 0, 0x30, 70]))
}
