//! Names for actors. A protocol has its own names for parties and roles, and members assign them to actors in the adapter's settings.

use std::collections::BTreeSet;

use synod_kv::{Lookup, Map, Tx};
use synod_types::ActorId;

/// The names under which each actor may act. Several actors may share a name.
///
/// ```
/// use synod_kv::{State, Tx};
/// use synod_types::ActorId;
/// use synod_worker::ActorNames;
///
/// static CASHIERS: ActorNames = ActorNames::from_static("shop.cashiers");
///
/// let (state, bank, port) = (State::default(), ActorId([1; 32]), ActorId([2; 32]));
/// let mut tx = Tx::new(&state);
/// CASHIERS.replace(&mut tx, [("London".into(), &[bank.to_hex(), port.to_hex()][..])])?;
/// CASHIERS.replace(&mut tx, [("London".into(), &[bank.to_hex()][..])])?;
/// assert!(CASHIERS.has(&tx, bank, "London") && !CASHIERS.has(&tx, port, "London"));
/// assert_eq!(CASHIERS.of(&tx, bank).collect::<Vec<_>>(), ["London"]);
/// assert!(CASHIERS.replace(&mut tx, [("Paris".into(), &["the bank".to_owned()][..])]).is_err());
/// # Ok::<(), String>(())
/// ```
pub struct ActorNames(Map<(ActorId, String), bool>);

/// The longest name for an actor, in bytes: it is a part of a key.
const NAME_BYTES_MAX: usize = 900;

impl ActorNames {
    /// The names in this map of the adapter.
    ///
    /// # Panics
    /// If the text is not a valid name of a map; for constants, at compile time.
    pub const fn from_static(map: &'static str) -> Self {
        Self(Map::from_static(map))
    }

    /// Replaces all assignments. Each name comes with the IDs of its actors in hexadecimal digits, as settings list them.
    ///
    /// # Errors
    /// The reason for a [`crate::SetupError`], if a name is too long or an ID is malformed.
    pub fn replace<'a>(
        &self,
        tx: &mut Tx<'_>,
        names: impl IntoIterator<Item = (String, &'a [String])>,
    ) -> Result<(), String> {
        let old: Vec<_> = self.0.range(tx, ..).flatten().collect();
        old.iter().for_each(|(key, _)| self.0.remove(tx, key));
        for (name, actors) in names {
            if name.len() > NAME_BYTES_MAX {
                return Err(format!("the name {name:.64}… is longer than {NAME_BYTES_MAX} bytes"));
            }
            for actor in actors {
                let malformed = || format!("{actor:.80} is not the ID of an actor, as `synod identity show` prints it");
                self.0.put(tx, &(ActorId::from_hex(actor).ok_or_else(malformed)?, name.clone()), &true);
            }
        }
        Ok(())
    }

    /// Checks a list of IDs in settings, for [`crate::Adapter::review`]. A repeated ID often stands in place of another.
    ///
    /// # Errors
    /// The reason for a [`crate::SetupError`], if an actor is listed twice.
    pub fn check_distinct(actors: &[String]) -> Result<(), String> {
        let mut seen = BTreeSet::new();
        let repeated = actors.iter().find(|actor| !seen.insert(actor.to_ascii_lowercase()));
        repeated.map_or(Ok(()), |actor| Err(format!("the actor {actor:.80} is listed twice")))
    }

    /// Whether `actor` has this name.
    pub fn has(&self, view: &impl Lookup, actor: ActorId, name: &str) -> bool {
        self.0.has(view, &(actor, name.to_owned()))
    }

    /// The names of `actor`, ascending.
    pub fn of(&self, view: &impl Lookup, actor: ActorId) -> impl Iterator<Item = String> {
        let from_actor = self.0.range(view, (actor, String::new())..).flatten();
        from_actor.map_while(move |((owner, name), _)| (owner == actor).then_some(name))
    }
}
