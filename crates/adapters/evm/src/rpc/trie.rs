//! State roots and proofs for small imported chains, from a [trie](crate::state::state_trie) that is computed for each request.

use std::collections::BTreeMap;

use alloy_primitives::{B256, U256, keccak256};
use alloy_trie::proof::ProofRetainer;
use alloy_trie::{HashBuilder, Nibbles, TrieAccount};
use revm::primitives::hardfork::SpecId;
use synod_types::Seqno;

use super::error::RpcError;
use super::json::Json;
use super::params::{AddressParam, Params, SLOTS_MAX, tag};
use super::reader::Reader;
use super::scratch::Scratch;
use super::simulation::check_gas;
use crate::error::StateError;
use crate::formats::block::Block;
use crate::formats::hex;
use crate::formats::receipt::Receipt;
use crate::import::continuation;
use crate::state::state_trie::{self, LEAF_GAS, StateTrie};

/// The most accounts and slots of a state with a trie: some 50 ms of work.
const TRIE_ENTRIES_MAX: usize = 20_000;

/// The most accounts and slots that are read for the roots in the receipts of one block.
const RECEIPT_ENTRIES_MAX: usize = 50_000;

impl StateTrie {
    /// The state before the ledger transaction `before`, or the latest one. `None` if the instance is live or too large.
    pub(super) fn load(reader: &Reader<'_>, before: Option<Seqno>) -> Result<Option<Self>, RpcError> {
        if !is_available(reader) {
            return Ok(None);
        }
        let (maps, before) = (reader.store.maps, before.unwrap_or(Seqno(u64::MAX)));
        let read = |map| -> Result<_, RpcError> {
            let entries = reader.store.view.entries_before(map, before).map_err(StateError::from)?;
            spend(reader, entries.len())?;
            Ok(entries)
        };
        let (accounts, storage) = (read(&maps.accounts)?, read(&maps.storage)?);
        spend(reader, storage.len())?;
        let [accounts, storage] =
            [&accounts, &storage].map(|map| map.iter().map(|(key, value)| (key.as_slice(), value)));
        Ok(Some(Self::new(accounts, storage)?))
    }

    /// Applies all changes in `scratch`, which began with this state, and returns the root.
    pub(super) fn update(&mut self, reader: &Reader<'_>, scratch: &Scratch<'_>) -> Result<B256, RpcError> {
        for (address, changed) in &scratch.accounts {
            spend(reader, 1 + changed.as_ref().map_or(0, |changed| changed.slots.len() / 2))?;
            let Some(changed) = changed else {
                self.accounts.remove(&keccak256(address));
                continue;
            };
            let (account, slots) =
                (self.accounts.entry(keccak256(address)).or_default(), self.storage.entry(*address).or_default());
            if !changed.keeps_storage {
                slots.clear();
            }
            if !changed.keeps_storage || !changed.slots.is_empty() {
                slots.extend(changed.slots.iter().map(|(slot, word)| (keccak256(B256::from(*slot)), *word)));
                slots.retain(|_, word| !word.is_zero());
                account.storage_root = root(reader, slots)?;
            }
            let info = &changed.info;
            (account.nonce, account.balance, account.code_hash) = (info.nonce, info.balance, info.code_hash);
        }
        root(reader, &self.accounts)
    }
}

/// Whether nodes compute tries for this instance.
pub(super) fn is_available(reader: &Reader<'_>) -> bool {
    !reader.instance.is_live() && entries(reader) <= TRIE_ENTRIES_MAX
}

/// The state root in a receipt from before Byzantium. `None` for later ones, and if it is too much work or the import has only
/// a part of the state.
pub(super) fn receipt_root(reader: &Reader<'_>, block: &Block, receipt: &Receipt) -> Result<Option<B256>, RpcError> {
    let has_status =
        reader.instance.fork_at(block.header.number, block.header.timestamp).is_enabled_in(SpecId::BYZANTIUM);
    if has_status
        || entries(reader).saturating_mul(block.transactions as usize) > RECEIPT_ENTRIES_MAX
        || !begins_with_block_zero(reader)?
    {
        return Ok(None);
    }
    let Some(seqno) = receipt.seqno else { return Ok(None) };
    StateTrie::load(reader, Some(seqno.next()))?.map(|trie| root(reader, &trie.accounts)).transpose()
}

fn begins_with_block_zero(reader: &Reader<'_>) -> Result<bool, RpcError> {
    match reader.block_at(0) {
        // An import that begins with a later block has a flaw.
        Err(error) if error.is_pruned() => Ok(continuation::flaw(reader.store.view, reader.store.maps).is_none()),
        found => Ok(found?.is_some()),
    }
}

/// `eth_getProof` (EIP-1186).
pub(super) fn get_proof(reader: &Reader<'_>, params: &Params<'_>, json: &mut Json) -> Result<(), RpcError> {
    let (AddressParam(address), keys, id) = (params.required(0)?, params.required::<Vec<&str>>(1)?, tag(params, 2)?);
    let slots: Option<Vec<U256>> = keys.iter().map(|key| hex::quantity(key)).collect();
    let slots = slots.filter(|slots| slots.len() <= SLOTS_MAX);
    let slots =
        slots.ok_or_else(|| RpcError::invalid_params(format!("expected at most {SLOTS_MAX} slots in hexadecimal")))?;
    if reader.instance.is_live() {
        return Err(RpcError::server(
            "live instances have no state trie; a receipt of the ledger proves a transaction",
        ));
    }
    let too_large = || RpcError::limit(format!("proofs need a state of at most {TRIE_ENTRIES_MAX} accounts and slots"));
    let mut trie = StateTrie::load(reader, reader.state(id)?.before)?.ok_or_else(too_large)?;
    let (state_root, account_proof) = prove(reader, &trie.accounts, &[keccak256(address)])?;
    if reader.block(id)?.is_none_or(|block| block.header.state_root != state_root) {
        return Err(RpcError::server(
            "the state does not match the block's root; the import may have only a part of it",
        ));
    }
    let hashes: Vec<_> = slots.iter().map(|slot| keccak256(B256::from(*slot))).collect();
    let storage = trie.storage.remove(&address).unwrap_or_default();
    let (_, slot_proofs) = prove(reader, &storage, &hashes)?;
    // geth shows zeros for the hashes of a missing account.
    let missing = TrieAccount { storage_root: B256::ZERO, code_hash: B256::ZERO, ..TrieAccount::default() };
    let account = trie.accounts.get(&keccak256(address)).unwrap_or(&missing);
    json.object(|json| {
        json.name("address").data(address.as_slice());
        json.name("accountProof").array(account_proof.iter().flatten(), |json, node| json.data(node));
        json.name("balance").quantity256(account.balance);
        json.name("codeHash").data(account.code_hash.as_slice());
        json.name("nonce").quantity(account.nonce);
        json.name("storageHash").data(account.storage_root.as_slice());
        json.name("storageProof").array(0..slots.len(), |json, at| {
            json.object(|json| {
                // A key keeps its form: a word, or a quantity.
                let (is_word, key) = (keys[at].len() == 66, json.name("key"));
                if is_word {
                    key.data(&slots[at].to_be_bytes::<32>())
                } else {
                    key.quantity256(slots[at])
                }
                json.name("value").quantity256(storage.get(&hashes[at]).copied().unwrap_or_default());
                json.name("proof").array(&slot_proofs[at], |json, node| json.data(node));
            });
        });
    });
    Ok(())
}

fn root(reader: &Reader<'_>, leaves: &BTreeMap<B256, impl alloy_rlp::Encodable>) -> Result<B256, RpcError> {
    spend(reader, leaves.len())?;
    Ok(state_trie::root(leaves))
}

/// The nodes on the path to a key.
type Proof = Vec<alloy_primitives::Bytes>;

/// The root, and the proof of each key.
fn prove(
    reader: &Reader<'_>,
    leaves: &BTreeMap<B256, impl alloy_rlp::Encodable>,
    keys: &[B256],
) -> Result<(B256, Vec<Proof>), RpcError> {
    // Each node is compared with each key.
    spend(reader, leaves.len() + leaves.len() * keys.len() / 50)?;
    let paths: Vec<_> = keys.iter().map(Nibbles::unpack).collect();
    let retainer = ProofRetainer::new(paths.clone());
    let mut builder = state_trie::with_leaves(HashBuilder::default().with_proof_retainer(retainer), leaves);
    let (root, nodes) = (builder.root(), builder.take_proof_nodes());
    // A node that is shorter than a hash is part of its parent.
    let proof = |path| {
        let nodes = nodes.matching_nodes_sorted(path).into_iter();
        nodes.map(|(_, node)| node).filter(|node| node.len() >= size_of::<B256>()).collect()
    };
    Ok((root, paths.iter().map(proof).collect()))
}

/// The number of accounts and slots in the latest state.
fn entries(reader: &Reader<'_>) -> usize {
    let (state, maps) = (reader.store.view, reader.store.maps);
    state.len(&maps.accounts) + state.len(&maps.storage)
}

fn spend(reader: &Reader<'_>, leaves: usize) -> Result<(), RpcError> {
    reader.spend_gas(leaves as u64 * LEAF_GAS);
    check_gas(reader)
}
