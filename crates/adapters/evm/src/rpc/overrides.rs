//! State and block overrides of `eth_call`.

use std::collections::BTreeMap;

use alloy_consensus::Header;
use alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS;
use alloy_primitives::{Address, B256, KECCAK256_EMPTY, U256};
use revm::Database;
use revm::context::BlockEnv;
use revm::context_interface::block::BlobExcessGasAndPrice;
use revm::primitives::hardfork::SpecId;
use revm::state::{AccountInfo, Bytecode};
use serde::Deserialize;
use synod_kv::Lookup;

use super::error::RpcError;
use super::params::{AddressParam, Quantity, Quantity64, Quantity128, Word};
use super::viewer::Viewer;
use crate::code_cache::analysed;
use crate::error::StateError;
use crate::hex;
use crate::live::parent_slot;
use crate::precompiles::Precompiles;
use crate::store::Store;

/// Overridden accounts.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct StateOverrides(BTreeMap<hex::Key<Address>, AccountOverride>);

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct AccountOverride {
    balance: Option<Quantity>,
    nonce: Option<Quantity64>,
    code: Option<Code>,
    /// Replaces the whole storage.
    state: Option<BTreeMap<hex::Key<U256>, Word>>,
    /// Replaces some slots.
    state_diff: Option<BTreeMap<hex::Key<U256>, Word>>,
    /// The new address of the precompiled contract at this address.
    move_precompile_to_address: Option<AddressParam>,
}

/// Code, analysed once for all runs of a call.
#[derive(Clone, Debug, Deserialize)]
#[serde(from = "hex::Data")]
struct Code(Bytecode);

impl From<hex::Data> for Code {
    fn from(hex::Data(code): hex::Data) -> Self {
        Self(analysed(code))
    }
}

/// An overridden block. Fields have the names of `eth_simulateV1`, or the older ones of geth and Foundry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct BlockOverrides {
    number: Option<Quantity>,
    difficulty: Option<Quantity>,
    #[serde(alias = "timestamp")]
    time: Option<Quantity64>,
    gas_limit: Option<Quantity64>,
    #[serde(alias = "coinbase")]
    fee_recipient: Option<AddressParam>,
    #[serde(alias = "random")]
    prev_randao: Option<Word>,
    #[serde(alias = "baseFee")]
    base_fee_per_gas: Option<Quantity64>,
    blob_base_fee: Option<Quantity128>,
}

impl BlockOverrides {
    /// Applies the overrides to `block`.
    pub(crate) fn apply(&self, block: &mut BlockEnv) {
        if let Some(Quantity(number)) = self.number {
            block.number = number;
        }
        if let Some(Quantity(difficulty)) = self.difficulty {
            block.difficulty = difficulty;
        }
        if let Some(Quantity64(time)) = self.time {
            block.timestamp = U256::from(time);
        }
        if let Some(Quantity64(gas_limit)) = self.gas_limit {
            block.gas_limit = gas_limit;
        }
        if let Some(AddressParam(recipient)) = self.fee_recipient {
            block.beneficiary = recipient;
        }
        if let Some(Word(randao)) = self.prev_randao {
            block.prevrandao = Some(randao);
        }
        if let Some(Quantity64(base_fee)) = self.base_fee_per_gas {
            block.basefee = base_fee;
        }
        if let Some(Quantity128(blob_gasprice)) = self.blob_base_fee {
            let excess_blob_gas = block.blob_excess_gas_and_price.map_or(0, |blob| blob.excess_blob_gas);
            block.blob_excess_gas_and_price = Some(BlobExcessGasAndPrice { excess_blob_gas, blob_gasprice });
        }
    }
}

impl StateOverrides {
    /// The precompiled contracts under these overrides. As in geth, overridden addresses contain none.
    pub(crate) fn precompiles(&self, fork: SpecId) -> Result<Precompiles, RpcError> {
        let mut moved = BTreeMap::new();
        for (hex::Key(address), account) in &self.0 {
            if account.state.is_some() && account.state_diff.is_some() {
                return Err(RpcError::server(format!("account {address} has both 'state' and 'stateDiff'")));
            }
            if Precompiles::has(fork, *address) {
                moved.insert(*address, None);
            } else if account.move_precompile_to_address.is_some() {
                return Err(RpcError::server(format!("account {address} is not a precompile")));
            }
        }
        for (hex::Key(address), account) in &self.0 {
            let Some(AddressParam(to)) = account.move_precompile_to_address else { continue };
            if self.contains(to) || moved.insert(to, Some(*address)).is_some() {
                return Err(RpcError::server(format!("account {to} is already overridden")));
            }
        }
        Ok(Precompiles::moved(fork, moved))
    }

    /// Whether nothing is overridden.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the account at `address` is overridden.
    pub(crate) fn contains(&self, address: Address) -> bool {
        self.get(address).is_some()
    }

    /// Adds the parent's hash of the block with this header to the history contract (EIP-2935), unless its storage is
    /// overridden.
    #[must_use]
    pub(crate) fn with_parent(mut self, header: &Header) -> Self {
        let history = self.0.entry(hex::Key(HISTORY_STORAGE_ADDRESS)).or_default();
        if history.state.is_none() {
            let slots = history.state_diff.get_or_insert_default();
            slots.entry(hex::Key(parent_slot(header))).or_insert(Word(header.parent_hash));
        }
        self
    }

    fn get(&self, address: Address) -> Option<&AccountOverride> {
        self.0.get(&hex::Key(address))
    }
}

/// The committed state with the overrides, and without the balances that are hidden from the viewer.
pub(crate) struct Overlay<'a, L> {
    pub(crate) store: &'a Store<'a, L>,
    pub(crate) overrides: &'a StateOverrides,
    pub(crate) viewer: Viewer,
}

impl<L: Lookup> Database for Overlay<'_, L> {
    type Error = StateError;

    fn basic(&mut self, address: Address) -> Result<Option<AccountInfo>, StateError> {
        let info = self.viewer.info(self.store, address)?;
        let Some(changed) = self.overrides.get(address) else { return Ok(info) };
        let mut info = info.unwrap_or_default();
        if let Some(Quantity(balance)) = changed.balance {
            info.balance = balance;
        }
        if let Some(Quantity64(nonce)) = changed.nonce {
            info.nonce = nonce;
        }
        if let Some(Code(code)) = &changed.code {
            info.code_hash = if code.is_empty() { KECCAK256_EMPTY } else { code.hash_slow() };
            info.code = Some(code.clone());
        }
        Ok(Some(info))
    }

    fn code_by_hash(&mut self, code_hash: B256) -> Result<Bytecode, StateError> {
        self.store.code(code_hash)
    }

    fn storage(&mut self, address: Address, index: U256) -> Result<U256, StateError> {
        let slot = hex::Key(index);
        if let Some(changed) = self.overrides.get(address) {
            if let Some(all) = &changed.state {
                return Ok(all.get(&slot).map_or(U256::ZERO, |Word(word)| (*word).into()));
            }
            if let Some(Word(word)) = changed.state_diff.as_ref().and_then(|diff| diff.get(&slot)) {
                return Ok((*word).into());
            }
        }
        self.store.slot(address, index)
    }

    fn block_hash(&mut self, number: u64) -> Result<B256, StateError> {
        Ok(self.store.ancestor(number)?.map_or(B256::ZERO, |ancestor| ancestor.hash))
    }
}
