//! Gives an organisation's shares to its voter when that has a new key, as after an upgrade.
//!
//! So the vault keeps its key, and its addresses. Earlier keys are repaired too, because deposits to them may come for years.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_crypto::sha256;
use synod_frost::{Message, Refused, Repair};
use synod_kv::{Lookup, Map, Tx};
use synod_types::codec::field::List;
use synod_types::limits::NODES_MAX;
use synod_types::{ActorId, Digest, Time, encode_fields};
use synod_worker::voters::Voters;

use crate::keys::{self, Key};
use crate::stored::Records as _;
use crate::{addresses, revision, rotation, vault};

/// The repairs for one list of voters. They run one after the other.
pub struct Repairs {
    voters: Voters,
    /// The number of the newest key when these began.
    newest: u32,
    /// How many attempts have failed. It chooses the next helpers.
    pub failures: u32,
    /// The organisations for which those have waited.
    late: BTreeSet<ActorId>,
    since: Time,
    /// With the number of its key. `None` when no share can be repaired.
    pub running: Option<(u32, Repair)>,
}

impl Repairs {
    /// The organisations for which the running repair waits.
    pub fn awaited(&self, view: &impl Lookup) -> Option<Vec<ActorId>> {
        let (number, repair) = self.running.as_ref()?;
        let holders = keys::key(view, *number).voters.0;
        Some(repair.awaited().into_iter().map(|place| holders[place].0).collect())
    }

    /// The order of helpers and recipients, which each failure shuffles. Late ones come last only every other time, because a liar can make
    /// honest helpers look late.
    fn voters_in_turn(&self) -> Vec<(ActorId, [u8; 65])> {
        let mut voters = self.voters.0.clone();
        let comes_last = |owner: &ActorId| self.failures % 2 == 1 && self.late.contains(owner);
        voters.sort_by_cached_key(|(owner, _)| (comes_last(owner), sha256(&[&self.failures.to_be_bytes(), &owner.0])));
        voters
    }
}

pub fn repairs(view: &impl Lookup) -> Option<Repairs> {
    REPAIRS.find(view, &())
}

/// Whether each current voter has all the shares that a repair can give it.
pub fn are_complete(view: &impl Lookup) -> bool {
    if addresses::of_newest_vault(view).is_none() {
        return true;
    }
    repairs(view).is_some_and(|repairs| repairs.voters == keys::voters(view) && repairs.running.is_none())
}

/// Begins after a change of the voters or the keys, and again when an attempt is late.
pub fn advance(tx: &mut Tx<'_>, now: Time, id: Digest) {
    let Some((newest, _)) = addresses::of_newest_vault(tx) else { return };
    let voters = keys::voters(tx);
    let Some(mut repairs) = repairs(tx).filter(|it| it.voters == voters && it.newest == newest) else {
        return begin_next(
            tx,
            id,
            Repairs { voters, newest, failures: 0, late: BTreeSet::new(), since: now, running: None },
        );
    };
    if now.since(repairs.since) >= REPAIR_TIMEOUT * (repairs.failures + 1).min(6)
        && let Some(awaited) = repairs.awaited(tx)
    {
        repairs.late.extend(awaited);
        begin_next(tx, id, Repairs { failures: repairs.failures + 1, since: now, ..repairs });
    }
}

/// Passes a holder's message to the running repair. The last one changes the holders of its key.
pub fn receive(tx: &mut Tx<'_>, now: Time, message: &Message) -> Result<(), Refused> {
    let mut repairs = repairs(tx).ok_or(Refused::NotAwaited)?;
    let (number, repair) = repairs.running.as_mut().ok_or(Refused::NotAwaited)?;
    let mut key = keys::key(tx, *number);
    if repair.receive(&mut key.ceremony, message)? {
        keys::put(tx, *number, &key);
        if revision::is_second(tx) && *number == repairs.newest {
            rotation::note_renewal(tx, now, *number);
        }
        begin_next(tx, message.id, Repairs { since: now, ..repairs });
    } else {
        REPAIRS.put(tx, &(), &repairs);
    }
    Ok(())
}

pub fn clear(tx: &mut Tx<'_>) {
    REPAIRS.clear(tx);
}

fn begin_next(tx: &mut Tx<'_>, salt: Digest, repairs: Repairs) {
    let (newest, voters) = (repairs.newest, repairs.voters_in_turn());
    // The vault may next be under any key after its own.
    let first = vault::vault(tx).map_or(newest, |vault| addresses::at(tx, vault.address).key);
    let mut possible = Vec::new();
    for number in (first..=newest).chain((first.saturating_sub(EARLIER_KEYS_MAX)..first).rev()) {
        let mut key = keys::key(tx, number);
        if restore_first_holders(&mut key, &voters) {
            keys::put(tx, number, &key);
        }
        possible.extend(plan(&key, &voters, salt).map(|(turn, repair)| (turn, (number, repair))));
    }
    let running = possible.into_iter().min_by_key(|(turn, _)| *turn).map(|(_, running)| running);
    REPAIRS.put(tx, &(), &Repairs { running, ..repairs });
}

/// An organisation that returns to its first node needs no helpers. Returns whether one has.
fn restore_first_holders(key: &mut Key, voters: &[(ActorId, [u8; 65])]) -> bool {
    let mut has_changed = false;
    for (place, first) in key.voters.0.iter().enumerate() {
        if voters.contains(first) && !key.ceremony.holders().contains(&first.1) {
            key.ceremony.restore(place, first.1);
            has_changed = true;
        }
    }
    has_changed
}

/// The repair for the first of `voters` that lacks its organisation's share, and the index of that voter.
fn plan(key: &Key, voters: &[(ActorId, [u8; 65])], salt: Digest) -> Option<(usize, Repair)> {
    let place_of = |node: &[u8; 65]| key.ceremony.holders().iter().position(|holder| holder == node);
    let needed = Repair::helpers_needed(&key.ceremony, voters.len());
    let helpers = Vec::from_iter(voters.iter().filter_map(|(_, node)| Some(place_of(node)? as u16)).take(needed));
    // No node gets a second share, and no voter loses its own.
    let is_lost = |place: &usize| voters.iter().all(|(_, node)| place_of(node) != Some(*place));
    let mut without_share = voters.iter().enumerate().filter(|(_, (_, node))| place_of(node).is_none());
    let (turn, place, node) = without_share.find_map(|(turn, (owner, node))| {
        Some((turn, key.voters.0.iter().position(|(dealt_to, _)| dealt_to == owner).filter(is_lost)?, node))
    })?;
    (helpers.len() == needed).then(|| (turn, Repair::new(salt, place as u16, *node, helpers)))
}

encode_fields! {
    #[format(1u8)]
    Repairs { voters, newest, failures, late: List(NODES_MAX), since, running }
}

static REPAIRS: Map<(), Repairs> = Map::from_static("bitcoin.repairs");

/// How many keys before the vault's are repaired too, for late deposits.
const EARLIER_KEYS_MAX: u32 = 32;

/// How long the first attempt to repair a share may take. Each repetition gets that much longer, up to six times.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(10);
