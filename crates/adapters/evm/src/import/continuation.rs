//! Live instances that continue an imported chain.
//!
//! One actor imports the chain, and members then vote on the hash of its last block. Nodes verify that the blocks form one
//! chain from block 0, and that the first and the last state have the roots in their blocks. The actor still chooses the forks of old blocks.

use alloy_consensus::Header;
use alloy_primitives::B256;
use revm::primitives::hardfork::SpecId;
use synod_kv::{Lookup, Tx};

use crate::chain::{Chain, Runtime};
use crate::error::{HttpError, StateError};
use crate::formats::block_extras::BlockExtras;
use crate::formats::instance::{Instance, Kind};
use crate::meter::Meter;
use crate::state::code_cache::CodeCache;
use crate::state::maps::Maps;
use crate::state::state_root::{CURSOR, Hashing, ROOT, ROOT_ENTRIES_FULL};
use crate::state::state_trie::{self, LEAF_GAS, StateTrie};
use crate::state::store::{self, OPEN, Store};

/// The most accounts and slots that nodes hash in one call: some 0.2 s. A larger state needs [`Chain::hash_state`].
const VERIFIED_ENTRIES_MAX: usize = 100_000;

/// Key in the meta map: the first reason why no live instance can continue the import, as text.
const FLAW: &[u8] = b"flaw";

/// Key in the meta map, there if the complete import is verified.
pub(super) const VERIFIED: &[u8] = b"verified";

/// Key in the meta map: the state root in the header of an import's latest block.
pub(crate) const STATE_ROOT: &[u8] = b"state root";

impl Chain {
    /// Verifies a block before it is opened. A flaw does not end the import, because parts of a chain are useful too.
    pub(crate) fn verify_block(
        &self,
        tx: &mut Tx<'_>,
        runtime: Runtime<'_>,
        header: &Header,
        extras: &BlockExtras,
    ) -> Result<(), StateError> {
        let (store, number) = (self.store(&*tx, runtime), header.number);
        let flaw = match store.head()?.map(|_| store.latest()).transpose()? {
            None if number != 0 => Some(format!("it begins with block {number}")),
            None => state_flaw(store, header.state_root.as_slice(), "first")?,
            Some(parent) if (parent.number.checked_add(1), parent.hash) != (Some(number), header.parent_hash) => {
                Some(format!("block {number} does not follow block {}", parent.number))
            }
            Some(_) => None,
        };
        let unknown_uncles = || format!("block {number} has only the hashes of its uncles");
        self.note(tx, flaw.or_else(|| extras.uncles_hash().is_none().then(unknown_uncles)));
        Ok(())
    }

    /// Verifies a complete import. Returns the reason if no live instance can continue it.
    pub(crate) fn verify(&self, tx: &mut Tx<'_>, runtime: Runtime<'_>) -> Result<Option<String>, StateError> {
        let meta = &self.maps.meta;
        // The head itself may be on disk by now.
        let last = match tx.get(meta, STATE_ROOT) {
            Some(_) if tx.has(meta, FLAW) => None,
            Some(root) if !tx.has(meta, OPEN) => state_flaw(self.store(&*tx, runtime), root.as_slice(), "last")?,
            _ => Some("it does not end with a closed block".into()),
        };
        self.note(tx, last);
        let flaw = flaw(&*tx, &self.maps);
        if flaw.is_none() {
            tx.put(meta, VERIFIED, [1]);
        }
        Ok(flaw)
    }

    /// Continues to compute the root of the state. Returns it at the end.
    pub(crate) fn hash_state(&self, tx: &mut Tx<'_>, meter: &Meter) -> Result<Option<B256>, HttpError> {
        if tx.has(&self.maps.meta, OPEN) {
            return Err(HttpError::new(409, "BlockIsOpen", "a block is open", "close it first"));
        }
        let Maps { accounts, storage, leaves, meta, .. } = &self.maps;
        Ok(Hashing { accounts, storage, leaves, meta, meter, entries_full: ROOT_ENTRIES_FULL }.advance(tx)?)
    }

    /// The state must not change while its root is computed.
    pub(crate) fn check_not_hashing(&self, tx: &Tx<'_>) -> Result<(), HttpError> {
        if tx.has(&self.maps.meta, CURSOR) {
            let hint = "POST …/root until it responds with the root";
            return Err(HttpError::new(409, "RootUnfinished", "the root of the state is being computed", hint));
        }
        Ok(())
    }

    /// Drops the computed root, because the state may change.
    pub(crate) fn forget_root(&self, tx: &mut Tx<'_>) {
        if tx.has(&self.maps.meta, ROOT) {
            tx.remove(&self.maps.meta, ROOT);
        }
    }

    fn note(&self, tx: &mut Tx<'_>, flaw: Option<String>) {
        if let Some(flaw) = flaw.filter(|_| !tx.has(&self.maps.meta, FLAW)) {
            tx.put(&self.maps.meta, FLAW, flaw.as_bytes());
        }
    }
}

/// The first reason why no live instance can continue the import.
pub(crate) fn flaw(view: &impl Lookup, maps: &Maps) -> Option<String> {
    view.get(&maps.meta, FLAW).map(|flaw| String::from_utf8_lossy(flaw.as_slice()).into_owned())
}

/// Compares the state with the `root` in the first or last block.
fn state_flaw(
    Store { view, maps, meter, .. }: Store<'_, impl Lookup>,
    root: &[u8],
    which: &str,
) -> Result<Option<String>, StateError> {
    let differs = || format!("its {which} state does not have the root in its block");
    if let Some(computed) = view.get(&maps.meta, ROOT) {
        return Ok((computed.as_slice() != root).then(differs));
    }
    let count = |map| view.range(map, ..).take(VERIFIED_ENTRIES_MAX + 1).count();
    let entries = count(&maps.accounts) + count(&maps.storage);
    meter.spend_each(entries, 2 * LEAF_GAS);
    if entries > VERIFIED_ENTRIES_MAX {
        return Ok(Some(format!("its {which} state has more than {VERIFIED_ENTRIES_MAX} accounts and slots")));
    }
    let trie = StateTrie::new(view.range(&maps.accounts, ..), view.range(&maps.storage, ..))?;
    Ok((state_trie::root(&trie.accounts) != *root).then(differs))
}

/// `live` after the import with this name, whose last block must have the hash `head`. The error contains the reason.
pub(crate) fn continued(
    view: &impl Lookup,
    name: &str,
    head: B256,
    live: Instance,
    fork: SpecId,
) -> Result<Instance, String> {
    let import = store::instance(view, name).ok().flatten();
    let import = import.filter(|import| matches!(import.kind, Kind::Historic { complete: true, .. }));
    let import = import.ok_or("there is no complete import of this name")?;
    let maps = Maps::of(name, &import);
    if !view.has(&maps.meta, VERIFIED) {
        return Err(flaw(view, &maps).unwrap_or_else(|| "it is not verified".into()));
    }
    let last =
        Store { view, maps: &maps, codes: &CodeCache::default(), meter: &Meter::default(), before: None }.latest();
    let last = last.map_err(|error| error.to_string())?;
    if (last.hash, import.chain_id) != (head, live.chain_id) {
        return Err(format!("the import ends with block {} of chain {}", last.hash, import.chain_id));
    }
    if fork < import.fork_at(last.number, last.timestamp) || !import.forks.can_be_raised() {
        return Err("the import has a later fork, or too many".into());
    }
    Ok(Instance { forks: import.forks.raised(last.number + 1, fork), imported: Some(last.number), ..live })
}
