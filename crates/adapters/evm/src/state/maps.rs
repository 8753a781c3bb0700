//! The maps of one instance.

use std::borrow::Cow;
use std::cell::RefCell;

use synod_kv::{AppendOnly, MapName};
use synod_types::Digest;

use crate::formats::instance::{Instance, is_name};

/// The names of an instance's maps: `evm.<instance>.<thing>`, or `evm.import.<instance>.<thing>` for imports by actors,
/// so that members can add an instance with the name of an import. The state keeps earlier accounts and storage: see
/// [`crate::state::store::Store::after`].
#[derive(Clone, Debug)]
pub(crate) struct Maps {
    /// See [`Self::of_group`].
    prefix: Option<Digest>,
    /// Whether the names are those of an import.
    pub(crate) is_imported: bool,
    /// Address to [`crate::formats::account::Account`].
    pub(crate) accounts: MapName,
    /// Address and slot to the word, without leading zeros; a slot that holds zero is absent.
    pub(crate) storage: MapName,
    /// Whether new words keep their leading zeros. On a confidential instance, the state usage of a writer would
    /// otherwise reveal their size.
    pub(crate) has_full_words: bool,
    /// Keccak-256 to code.
    pub(crate) code: MapName,
    /// Access rules: see [`crate::access_rules::records`].
    pub(crate) access: MapName,
    /// Number (big-endian) to [`crate::formats::block::Block`].
    pub(crate) blocks: AppendOnly,
    /// Block hash to number.
    pub(crate) numbers: AppendOnly,
    /// Number to [`crate::formats::block::Ancestor`] of the last 256 blocks. So transactions need no older entries,
    /// which may be on disk.
    pub(crate) ancestors: MapName,
    /// Block number to the hashes of its transactions; absent if it has none.
    pub(crate) contents: AppendOnly,
    /// Position to sender and signed bytes.
    pub(crate) transactions: AppendOnly,
    /// Position to [`crate::formats::receipt::Receipt`].
    pub(crate) receipts: AppendOnly,
    /// Transaction hash to position.
    pub(crate) positions: AppendOnly,
    /// The index over logs: see [`crate::state::log_index`].
    pub(crate) logs: AppendOnly,
    /// The tree over restricted events: see [`crate::access::event_tree`].
    pub(crate) events: AppendOnly,
    /// The head, and the progress of an import: see [`crate::state::store`].
    pub(crate) meta: MapName,
    /// Empty, except while the [root of an import's state](crate::state::state_root) is computed.
    pub(crate) leaves: MapName,
}

impl Maps {
    /// The maps of the instance with this name, which [`crate::formats::instance::is_name`] accepted.
    pub(crate) fn of(name: &str, instance: &Instance) -> Self {
        let maps = Self::in_space(!instance.is_live_at(0), name).expect("the name was accepted");
        Self { has_full_words: instance.is_confidential(), ..maps }
    }

    /// Only the names of an instance's maps. `None` if no instance can have this name.
    pub(crate) fn in_space(is_imported: bool, name: &str) -> Option<Self> {
        thread_local! {
            /// The instance of this thread's last request. Making the names takes a twentieth of an `eth_call`.
            static LAST: RefCell<Option<(String, Maps)>> = const { RefCell::new(None) };
        }
        is_name(name).then(|| {
            LAST.with_borrow_mut(|last| {
                last.take_if(|(known, maps)| (maps.is_imported, known.as_str()) != (is_imported, name));
                last.get_or_insert_with(|| (name.into(), Self::named(is_imported, name))).1.clone()
            })
        })
    }

    fn named(is_imported: bool, name: &str) -> Self {
        let space = if is_imported { "evm.import" } else { "evm" };
        let map = |thing: &str| {
            MapName::new(&format!("{space}.{name}.{thing}")).expect("instance names have at most 32 allowed characters")
        };
        Self {
            prefix: None,
            is_imported,
            accounts: map("accounts_"),
            storage: map("storage_"),
            has_full_words: false,
            code: map("code"),
            access: map("access_"),
            blocks: AppendOnly::new(map("_blocks")),
            numbers: AppendOnly::new(map("_numbers")),
            ancestors: map("ancestors_"),
            contents: AppendOnly::new(map("_contents")),
            transactions: AppendOnly::new(map("_transactions")),
            receipts: AppendOnly::new(map("_receipts")),
            positions: AppendOnly::new(map("_positions")),
            logs: AppendOnly::new(map("_logs")),
            events: AppendOnly::new(map("_events")),
            meta: map("meta"),
            leaves: map("leaves"),
        }
    }

    /// The maps of a privacy group: state, transactions and receipts of its own, in the blocks of this instance.
    ///
    /// All groups share these maps, and each has a `prefix`: a map takes memory that no quota counts. `None` gives maps that are
    /// never written.
    pub(crate) fn of_group(&self, prefix: Option<Digest>) -> Self {
        let space = if prefix.is_some() { "all" } else { "none" };
        let map = |thing: &str| MapName::new(&format!("evm.groups.{space}.{thing}")).expect("the name is valid");
        Self {
            prefix,
            accounts: map("accounts_"),
            storage: map("storage_"),
            // The state usage of a writer would reveal the size of other members' words.
            has_full_words: true,
            code: map("code"),
            transactions: AppendOnly::new(map("_transactions")),
            receipts: AppendOnly::new(map("_receipts")),
            ..self.clone()
        }
    }

    /// Whether `map` is [`Self::events`] of an instance.
    pub(crate) fn is_event_tree(map: &str) -> bool {
        map.ends_with("._events")
    }

    /// The stored key in one of the maps that [`Self::of_group`] replaces.
    pub(crate) fn key<'k>(&self, key: &'k [u8]) -> Cow<'k, [u8]> {
        self.prefix.as_ref().map_or(key.into(), |prefix| [&prefix.0, key].concat().into())
    }
}

/// Settings that belong to no instance: see [`crate::settings`].
pub(crate) const SETTINGS: MapName = MapName::from_static("evm.settings");

/// Instance name to [`Instance`].
pub(crate) const INSTANCES: MapName = MapName::from_static("evm.instances");

/// Under the empty key: the name of the instance that holds the bonds of nodes.
pub(crate) const BONDS_INSTANCE: MapName = MapName::from_static("evm.bonds");
