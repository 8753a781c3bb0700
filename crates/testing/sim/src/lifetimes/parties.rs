//! The organisations of a lifetime. They keep their numbers, whatever happens to their keys.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use synod_crypto::x509::{Validity, actor_certificate};
use synod_crypto::{ActorKey, Certificate};
use synod_governance::{Role, Tables, identify};
use synod_worker::{ActorFacts, ActorKind};

use crate::check::secrecy::MARKER;
use crate::check::{Checked, violated};
use crate::clock::EPOCH;
use crate::consortium::{ACTORS, Consortium, Organisation, seed};
use crate::governor::READABLE;
use crate::users::{Task, User};
use crate::world::World;

/// The members and participants, by their numbers.
#[derive(Clone)]
pub struct Parties {
    pub current: BTreeMap<usize, Party>,
    /// The certificates that members have replaced or removed.
    pub former: Vec<Certificate>,
}

#[derive(Clone)]
pub struct Party {
    pub identity: Organisation,
    pub role: Role,
    /// Opens its share of the network's keys without a node.
    pub share_key: ActorKey,
}

impl Parties {
    /// The founders.
    pub fn of(consortium: &Consortium) -> Self {
        let members = consortium.members.iter().map(|identity| (identity, Role::Member));
        let participants = consortium.others.iter().map(|identity| (identity, Role::Participant));
        let founders = members.chain(participants).take(ACTORS).enumerate();
        let current = founders.map(|(number, (identity, role))| (number, Party::new(number, identity.clone(), role)));
        Self { current: current.collect(), former: Vec::new() }
    }

    pub fn numbers(&self) -> Vec<usize> {
        self.current.keys().copied().collect()
    }

    pub fn members(&self) -> Vec<usize> {
        self.current.iter().filter(|(_, party)| party.role == Role::Member).map(|(number, _)| *number).collect()
    }

    /// Removes an organisation, and notes its certificate as a former one.
    pub fn remove(&mut self, number: usize) {
        self.former.extend(self.current.remove(&number).map(|party| party.identity.certificate));
    }

    /// Checks that no former key opens a session.
    pub fn check_former_keys(&self, world: &World) -> Checked {
        match self.former.iter().find_map(|certificate| authenticate(world.tables(), certificate)) {
            Some(actor) => violated("a replaced or removed key has no rights", format!("one acts as {}", actor.id)),
            None => Ok(()),
        }
    }
}

impl Party {
    pub fn new(number: usize, identity: Organisation, role: Role) -> Self {
        Self { identity, role, share_key: ActorKey::from_seed(&seed(b'h', number as u64)) }
    }

    /// What a node with these tables takes this party for.
    pub fn actor_under(&self, tables: Tables<'_>) -> Option<ActorFacts> {
        authenticate(tables, &self.identity.certificate)
    }

    /// Opens a session as a node would, and lets this party's requests be signed with its key.
    pub fn user<'t>(&self, task: &'t Task<'t>) -> Checked<User<'t>> {
        let mut world = task.world();
        let Some(actor) = self.actor_under(world.tables()) else {
            return violated("an actor's current key opens a session", format!("{} has none", self.identity.name));
        };
        world.signers.insert(actor.id, self.identity.clone());
        Ok(User { task, actor })
    }
}

/// The actor that presents `certificate`. No certificate expires during a lifetime.
fn authenticate(tables: Tables<'_>, certificate: &Certificate) -> Option<ActorFacts> {
    let caller = identify(tables, &[certificate.der().to_vec()], EPOCH).expect(READABLE).ok()?;
    let kind = if caller.role == Role::Member { ActorKind::Member } else { ActorKind::Participant };
    Some(ActorFacts { id: caller.actor, kind })
}

/// The `number`th key and certificate that a lifetime makes. Created on first use.
pub fn new_identity(number: usize) -> Organisation {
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
