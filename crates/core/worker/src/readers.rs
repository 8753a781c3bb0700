//! Reader sets: who may read a record.
//!
//! An adapter names the [`Readers`] of each record, and asks [`may_read`] before it shows one. A hidden record must look like
//! an absent one. That takes three things:
//!
//! 1. **The same response.** Turn a hidden record into `None` where it is loaded, so that the code above cannot distinguish them.
//! 2. **The same time.** Checking readers takes longer than finding nothing: use [`synod_kv::ReadBudget::padded`].
//! 3. **No receipt for others.** Its digests would confirm a guess of the content: use [`crate::Reply::private`].

use synod_kv::{Key, Lookup, MapName, Tx};
use synod_types::ActorId;

/// One part of a reader set. `R` describes a rule that the adapter evaluates.
#[derive(Clone)]
pub enum Readers<R> {
    /// All members and participants.
    Everyone,
    /// One actor.
    Actor(ActorId),
    /// The actors that are in a group at the time of the read.
    Group(Group),
    /// The readers that a rule allows.
    Rule(R),
}

/// Whether `actor` is in `reader_set`. Stops at the first part that includes it, so list expensive rules last.
///
/// ```
/// use synod_kv::State;
/// use synod_types::ActorId;
/// use synod_worker::{Readers, may_read};
///
/// let (bidder, rival) = (ActorId([1; 32]), ActorId([2; 32]));
/// // Others may read a bid after the auction has ended, at 12 o'clock.
/// let reader_set = || [Readers::Actor(bidder), Readers::Rule(12)];
/// let check = |actor, hour| may_read(&State::default(), actor, reader_set(), |end| Ok::<_, ()>(hour >= end));
/// assert_eq!([check(bidder, 9), check(rival, 9), check(rival, 13)], [Ok(true), Ok(false), Ok(true)]);
/// ```
///
/// # Errors
/// The first error of `evaluate`.
pub fn may_read<R, E>(
    view: &impl Lookup,
    actor: ActorId,
    reader_set: impl IntoIterator<Item = Readers<R>>,
    mut evaluate: impl FnMut(R) -> Result<bool, E>,
) -> Result<bool, E> {
    for readers in reader_set {
        let is_included = match readers {
            Readers::Everyone => true,
            Readers::Actor(reader) => reader == actor,
            Readers::Group(group) => group.contains(view, actor),
            Readers::Rule(rule) => evaluate(rule)?,
        };
        if is_included {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A set of actors that can change after records have named it. It is empty until it is set.
#[derive(Clone)]
pub struct Group {
    map: MapName,
    key: Key,
}

impl Group {
    /// The group of `owner` with this name, in one of the adapter's maps. Each owner has its own names, so no actor can
    /// find out which names others use.
    ///
    /// # Panics
    /// If the name is too long for a key.
    pub fn new(map: MapName, owner: ActorId, name: &str) -> Self {
        Self { map, key: Key::new(&[&owner.0, name.as_bytes()].concat()) }
    }

    /// Replaces the actors of the group.
    pub fn set(&self, tx: &mut Tx<'_>, actors: &[ActorId]) {
        if actors.is_empty() {
            tx.remove(&self.map, self.key.clone());
        } else {
            tx.put(&self.map, self.key.clone(), actors.iter().flat_map(|actor| actor.0).collect::<Vec<u8>>());
        }
    }

    /// Whether `actor` is in the group.
    pub fn contains(&self, view: &impl Lookup, actor: ActorId) -> bool {
        let actors = view.get(&self.map, self.key.as_slice());
        actors.is_some_and(|actors| actors.as_slice().as_chunks().0.contains(&actor.0))
    }
}
