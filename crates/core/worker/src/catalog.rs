//! Finds the adapter that has an ID.
//!
//! The genesis block fixes the first IDs. An adapter that members add later gets the next one, and the block with its first
//! settings records that in the state. So truncations, snapshots and validators need no further care.
//!
//! Without co-signatures, a lying leader can change that record. So from protocol 7 on, all later settings repeat the adapter's
//! name, and a vote restores the record.

use std::sync::Arc;

use synod_kv::{Map, State, Tx};
use synod_types::codec::field::Text;
use synod_types::{AdapterId, encode_fields};

use crate::{ActorFacts, Adapter, AdapterKit, CallContext, Frontend, Plan, Reply, Request, SetupError};

/// The adapters of a program.
pub struct Catalog {
    /// Those of the genesis block, by ID.
    founding: Vec<AdapterKit>,
    /// Those that members may add.
    others: Vec<AdapterKit>,
    pending: AdapterKit,
}

/// An adapter that members have added.
#[derive(PartialEq, Eq)]
pub struct Added {
    pub name: String,
    /// False for as long as the adapter has refused all settings.
    pub is_set_up: bool,
}

encode_fields! { Added as "added adapter" { name: Text(NAME_BYTES_MAX), is_set_up } }

/// The added adapters, by ID.
pub const ADDED: Map<u8, Added> = Map::from_static("worker.adapters");

/// The longest name of an added adapter in a worker's state, in bytes. Governance allows only shorter ones.
pub const NAME_BYTES_MAX: usize = 1_024;

impl Catalog {
    /// `program` may contain the `founding` adapters too.
    pub fn new(founding: &[AdapterKit], program: &[AdapterKit]) -> Self {
        let mut others = program.to_vec();
        others.retain(|kit| founding.iter().all(|first| first.name != kit.name));
        let pending = AdapterKit { name: "worker.pending", adapter: || Box::new(Pending), frontend: Arc::new(Pending) };
        Self { founding: founding.to_vec(), others, pending }
    }

    /// The kit with this ID in the genesis block.
    pub fn founding(&self, id: AdapterId) -> Option<&AdapterKit> {
        self.founding.get(usize::from(id.0))
    }

    /// The kit that serves `id` in this state; `None` if the state has no such ID.
    pub fn kit(&self, state: &State, id: AdapterId) -> Option<&AdapterKit> {
        if let Some(kit) = self.founding(id) {
            return Some(kit);
        }
        let added = added(state, id)?;
        Some(if added.is_set_up { self.other(&added.name) } else { &self.pending })
    }

    /// The kits that serve in this state, in the order of their IDs.
    pub fn kits<'c>(&'c self, state: &State) -> impl Iterator<Item = (AdapterId, &'c AdapterKit)> {
        (0..=u8::MAX).map(AdapterId).map_while(|id| Some((id, self.kit(state, id)?)))
    }

    /// The names of the adapters in this state, also of those that have refused their first settings.
    pub fn names(&self, state: &State) -> Vec<(AdapterId, &'static str)> {
        let with_name = |(id, kit): (AdapterId, &AdapterKit)| match added(state, id) {
            Some(added) => (id, self.other(&added.name).name),
            None => (id, kit.name),
        };
        self.kits(state).map(with_name).collect()
    }

    /// The program's kit with this name, whether or not the network has it.
    pub fn named(&self, name: &str) -> Option<&AdapterKit> {
        self.founding.iter().chain(&self.others).find(|kit| kit.name == name)
    }

    /// The kits of all adapters that any state may have.
    pub fn all(&self) -> impl Iterator<Item = &AdapterKit> {
        self.founding.iter().chain(&self.others)
    }

    /// The kit for an added adapter. A node stops if its program lacks one, so only a lying leader's writes name an unknown kit.
    pub fn other(&self, name: &str) -> &AdapterKit {
        self.others.iter().find(|kit| kit.name == name).unwrap_or(&self.pending)
    }

    /// The kit that stands in for an adapter without settings.
    pub const fn pending(&self) -> &AdapterKit {
        &self.pending
    }
}

/// The entry of an added adapter. Only a lying leader writes one that cannot be decoded, and that must not stop the worker.
pub fn added(state: &State, id: AdapterId) -> Option<Added> {
    ADDED.get(state, &id.0).ok().flatten()
}

/// Sets or removes the entry of `id`. Writes nothing if the state is correct already.
pub fn restore_entry(tx: &mut Tx<'_>, id: AdapterId, entry: Option<&Added>) {
    if !ADDED.get(tx, &id.0).is_ok_and(|stored| stored.as_ref() == entry) {
        ADDED.set(tx, &id.0, entry);
    }
}

/// Refuses everything, so that no adapter runs before its [`Adapter::genesis`].
struct Pending;

impl Adapter for Pending {
    fn genesis(&mut self, _tx: &mut Tx<'_>, _settings: &[u8]) -> Result<(), SetupError> {
        Err(SetupError { adapter: "unknown", reason: "this program lacks the adapter".into() })
    }

    fn configure(&mut self, tx: &mut Tx<'_>, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        self.genesis(tx, new)
    }

    fn execute(&mut self, _tx: &mut Tx<'_>, _context: &CallContext<'_>, _input: &[u8]) -> Reply {
        Reply::json(503, NOT_READY)
    }
}

impl Frontend for Pending {
    fn plan(&self, _actor: &ActorFacts, _request: &Request<'_>) -> Plan {
        Plan::Answer(Reply::json(503, NOT_READY))
    }

    fn read(&self, _state: &State, _actor: &ActorFacts, _query: &[u8]) -> Reply {
        Reply::json(503, NOT_READY)
    }

    fn may_read_claims(&self, _state: &State, _actor: &ActorFacts, _input: &[u8]) -> bool {
        false
    }
}

pub const NOT_READY: &str = r#"{"error":{"code":"AdapterNotReady","message":"members have added this adapter, but it has not accepted settings yet","hint":"try again; if the adapter has refused its settings, `synod node status` shows why"}}"#;
