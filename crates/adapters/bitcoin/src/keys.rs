//! The keys of the vault. Other organisations or another council get a new key, because dealing the old one again would revoke no share.
//! [`crate::rotation`] has the other causes.

use std::time::Duration;

use synod_frost::{Ceremony, Message, Refused};
use synod_kv::{Lookup, Map, Tx};
use synod_types::codec::field::Text;
use synod_types::{ActorId, Digest, Time, encode_fields};
use synod_worker::voters::Voters;

use crate::descriptor::{Outputs, descriptor, has_child_keys};
use crate::settings::Settings;
use crate::spend::Spend;
use crate::stored::Records as _;
use crate::{addresses, revision, rotation};

/// A key that all its holders have used once.
pub struct Key {
    pub ceremony: Ceremony,
    /// Those that have generated it, in the order of the holders. A [repair](crate::repairs) does not change them.
    pub voters: Voters,
    council: String,
    pub descriptor: String,
}

impl Key {
    /// Whether enough of its holders still vote. After a recovery, none do.
    pub fn is_held(&self, view: &impl Lookup) -> bool {
        self.voting_holders(view) >= self.ceremony.threshold().into()
    }

    /// Whether it has lost shares, and could not sign after the loss of another one.
    pub fn has_lost_its_margin(&self, view: &impl Lookup) -> bool {
        let left = self.voting_holders(view);
        left == usize::from(self.ceremony.threshold()) && left < self.ceremony.holders().len()
    }

    fn voting_holders(&self, view: &impl Lookup) -> usize {
        voters(view).0.iter().filter(|(_, key)| self.ceremony.holders().contains(key)).count()
    }

    pub fn public_key(&self) -> [u8; 32] {
        self.ceremony.public_key().expect("its ceremony has ended")
    }

    pub fn outputs(&self) -> Outputs {
        Outputs::parse(&self.descriptor).expect("the descriptor was checked")
    }

    /// Whether repairs can give each of these `voters` the share of its organisation, and no other organisation has one.
    fn can_pass_to(&self, view: &impl Lookup, voters: &Voters) -> bool {
        let has_own_share_or_none = |(owner, node): &(ActorId, [u8; 65])| {
            let own = self.voters.0.iter().position(|(dealt_to, _)| dealt_to == owner);
            let held = self.ceremony.holders().iter().position(|holder| holder == node);
            own.is_some() && (held.is_none() || held == own)
        };
        voters.0.len() == self.voters.0.len() && voters.0.iter().all(has_own_share_or_none) && self.is_held(view)
    }
}

/// A key in the making.
pub struct Generation {
    pub ceremony: Ceremony,
    pub voters: Voters,
    council: String,
    began: Time,
    /// How often the same holders have begun before.
    pub attempts: u32,
}

pub fn set_voters(tx: &mut Tx<'_>, new: &Voters) {
    if voters(tx) != *new {
        VOTERS.put(tx, &(), new);
    }
}

pub fn voters(view: &impl Lookup) -> Voters {
    VOTERS.find(view, &()).unwrap_or_default()
}

/// The organisations that pay for what no client has asked for.
pub fn payers(view: &impl Lookup) -> Vec<ActorId> {
    voters(view).0.into_iter().map(|(owner, _)| owner).collect()
}

/// The key for new outputs, and its number.
pub fn newest(view: &impl Lookup) -> Option<(u32, Key)> {
    KEYS.last(view)
}

/// The key for new deposit addresses, and its number, if it can sign.
pub fn for_addresses(view: &impl Lookup) -> Option<(u32, Key)> {
    let (newest, _) = addresses::of_newest_vault(view)?;
    let number = if revision::is_second(view) { rotation::key_for_addresses(view) } else { newest };
    // A recovery may also have forgotten who has the next numbers.
    Some((number, key(view, number))).filter(|(_, key)| key.is_held(view))
}

/// For each input, the number of its address if that uses a child of its key.
pub fn children(view: &impl Lookup, spend: &Spend) -> Vec<Option<u32>> {
    let mut parents = spend.keys();
    parents.retain(|number| has_child_keys(&key(view, *number).descriptor));
    let mut children = Vec::new();
    for coin in &spend.inputs {
        let place = addresses::find(view, &coin.output.script_pubkey).filter(|_| parents.contains(&coin.key));
        children.push(place.map(|place| addresses::at(view, place).number));
    }
    children
}

/// Has the voters generate another key. A thief may also know a share of the key in the making.
pub fn replace_newest(tx: &mut Tx<'_>) {
    end_generation(tx);
    if let Some((newest, _)) = addresses::of_newest_vault(tx) {
        rotation::distrust(tx, newest);
    }
}

pub fn key(view: &impl Lookup, number: u32) -> Key {
    KEYS.find(view, &number).expect("records name only keys that exist")
}

pub fn put(tx: &mut Tx<'_>, number: u32, key: &Key) {
    KEYS.put(tx, &number, key);
}

pub fn generation(view: &impl Lookup) -> Option<Generation> {
    GENERATION.find(view, &())
}

/// Begins, repeats or ends the generation of a key. `id` is that of a new ceremony.
pub fn advance(tx: &mut Tx<'_>, now: Time, id: Digest, settings: &Settings) {
    let (voters, council) = (voters(tx), settings.council.script());
    let is_wanted = |its_voters: &Voters, its_council: &str| *its_voters == voters && its_council == council;
    let running = generation(tx);
    let stays = |(number, key): (u32, Key)| {
        if !revision::is_second(tx) {
            return is_wanted(&key.voters, &key.council);
        }
        key.council == council && key.can_pass_to(tx, &voters) && !rotation::is_due(tx, now, number)
    };
    if voters.0.len() < HOLDERS_MIN || newest(tx).is_some_and(stays) {
        return end_generation(tx);
    }
    let attempts = match running.filter(|running| is_wanted(&running.voters, &running.council)) {
        Some(running) if now.since(running.began) < CEREMONY_TIMEOUT * (running.attempts + 1).min(20) => return,
        Some(running) => running.attempts + 1,
        None => 0,
    };
    let ceremony = Ceremony::new(id, voters.0.iter().map(|(_, node)| *node).collect());
    GENERATION.put(tx, &(), &Generation { ceremony, voters, council, began: now, attempts });
}

/// Passes a holder's message to the running ceremony. The last one makes its key the newest.
pub fn receive(tx: &mut Tx<'_>, now: Time, message: &Message) -> Result<(), Refused> {
    let mut running = generation(tx).ok_or(Refused::NotAwaited)?;
    running.ceremony.receive(now, message)?;
    let Some(public_key) = running.ceremony.public_key() else {
        GENERATION.put(tx, &(), &running);
        return Ok(());
    };
    let Generation { ceremony, voters, council, .. } = running;
    let descriptor = descriptor(public_key, &council).expect("the settings had a valid council");
    let (number, key) = (newest(tx).map_or(0, |(number, _)| number + 1), Key { ceremony, voters, council, descriptor });
    end_generation(tx);
    put(tx, number, &key);
    addresses::issue(tx, number, &key.descriptor, None);
    Ok(())
}

/// Records a holder's complaint about the running ceremony. Each organisation has one until the generation ends.
pub fn receive_complaint(tx: &mut Tx<'_>, message: &Message) -> Result<(), Refused> {
    let Generation { ceremony, voters, .. } = generation(tx).ok_or(Refused::NotAwaited)?;
    let (sender, accused) = ceremony.read_complaint(message)?;
    if COMPLAINTS.has(tx, &voters.0[sender].0) {
        return Err(Refused::NotAwaited);
    }
    COMPLAINTS.put(tx, &voters.0[sender].0, &voters.0[accused].0);
    Ok(())
}

/// Each organisation that has complained, with the one that it accuses.
pub fn complaints(view: &impl Lookup) -> Vec<(ActorId, ActorId)> {
    COMPLAINTS.from(view, ActorId([0; 32]), usize::MAX)
}

pub fn clear(tx: &mut Tx<'_>) {
    KEYS.clear(tx);
    end_generation(tx);
}

fn end_generation(tx: &mut Tx<'_>) {
    GENERATION.clear(tx);
    COMPLAINTS.clear(tx);
}

encode_fields! {
    #[format(1u8)]
    Key { ceremony, voters, council: TEXT, descriptor: TEXT }
    #[format(1u8)]
    Generation { ceremony, voters, council: TEXT, began, attempts }
}

const TEXT: Text = Text(synod_types::limits::VALUE_BYTES_MAX);

static VOTERS: Map<(), Voters> = Map::from_static("bitcoin.voters");
static KEYS: Map<u32, Key> = Map::from_static("bitcoin.keys");
static GENERATION: Map<(), Generation> = Map::from_static("bitcoin.generation");
static COMPLAINTS: Map<ActorId, ActorId> = Map::from_static("bitcoin.generation.complaints");

/// The fewest organisations that hold a key. With three, each could block it.
pub const HOLDERS_MIN: usize = synod_types::Threshold::PARTIES_TO_TOLERATE_A_LIAR;

/// How long the first ceremony may take. Each repetition gets that much longer, up to twenty times.
const CEREMONY_TIMEOUT: Duration = Duration::from_secs(30);
