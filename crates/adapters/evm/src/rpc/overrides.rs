//! State and block overrides of calls and simulations.

use std::collections::BTreeMap;

use alloy_primitives::{Address, U256, keccak256};
use revm::context::BlockEnv;
use revm::context_interface::block::BlobExcessGasAndPrice;
use revm::primitives::hardfork::SpecId;
use serde::Deserialize;

use super::error::RpcError;
use super::params::{AddressParam, Quantity, Quantity64, Quantity128};
use super::scratch::Scratch;
use crate::error::StateError;
use crate::execution::precompiles::Precompiles;
use crate::formats::hex::{self, Word};
use crate::formats::json_keys::{Distinct, distinct};
use crate::import::requests::WithdrawalObject;
use crate::state::code_cache::analysed;

/// The overrides of a call. In JSON, these are the options of `debug_traceCall` in addition to those of the tracer.
#[derive(Default, Deserialize)]
pub(crate) struct Overrides {
    #[serde(rename = "stateOverrides")]
    pub(super) state: Option<StateOverrides>,
    #[serde(rename = "blockOverrides")]
    pub(super) block: Option<BlockOverrides>,
}

/// Overridden accounts.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct StateOverrides(#[serde(deserialize_with = "distinct")] BTreeMap<hex::Key<Address>, AccountOverride>);

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct AccountOverride {
    balance: Option<Quantity>,
    nonce: Option<Quantity64>,
    code: Option<hex::Data>,
    /// Replaces the whole storage.
    state: Option<Distinct<hex::Key<U256>, Word>>,
    /// Replaces some slots.
    state_diff: Option<Distinct<hex::Key<U256>, Word>>,
    /// The new address of the precompiled contract at this address.
    move_precompile_to_address: Option<AddressParam>,
}

/// An overridden block. Fields have the names of `eth_simulateV1`, or the older ones of geth and Foundry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct BlockOverrides {
    pub(super) number: Option<Quantity>,
    pub(super) difficulty: Option<Quantity>,
    #[serde(alias = "timestamp")]
    pub(super) time: Option<Quantity64>,
    pub(super) gas_limit: Option<Quantity64>,
    #[serde(alias = "coinbase")]
    pub(super) fee_recipient: Option<AddressParam>,
    #[serde(alias = "random")]
    pub(super) prev_randao: Option<Word>,
    #[serde(alias = "baseFee")]
    pub(super) base_fee_per_gas: Option<Quantity64>,
    pub(super) blob_base_fee: Option<Quantity128>,
    /// Only for `eth_simulateV1`.
    pub(super) withdrawals: Option<Vec<WithdrawalObject>>,
}

impl Overrides {
    /// Whether nothing is overridden.
    pub(super) fn is_empty(&self) -> bool {
        self.state.as_ref().is_none_or(|state| state.0.is_empty())
            && self.block.as_ref().is_none_or(|block| *block == BlockOverrides::default())
    }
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

    /// Whether the account at `address` is overridden.
    fn contains(&self, address: Address) -> bool {
        self.0.contains_key(&hex::Key(address))
    }

    /// Applies the overrides to `scratch`.
    pub(super) fn apply(self, scratch: &mut Scratch<'_>) -> Result<(), StateError> {
        for (hex::Key(address), account) in self.0 {
            if let Some(Quantity(balance)) = account.balance {
                scratch.change(address)?.info.balance = balance;
                scratch.known_balances.insert(address);
            }
            if let Some(Quantity64(nonce)) = account.nonce {
                scratch.change(address)?.info.nonce = nonce;
            }
            if let Some(hex::Data(code)) = account.code {
                let info = &mut scratch.change(address)?.info;
                (info.code_hash, info.code) = (keccak256(&code), Some(analysed(code)));
            }
            if account.state.is_some() {
                let changed = scratch.change(address)?;
                (changed.slots, changed.keeps_storage) = (BTreeMap::new(), false);
            }
            for (hex::Key(slot), Word(word)) in
                account.state.or(account.state_diff).into_iter().flat_map(|slots| slots.0)
            {
                scratch.change(address)?.slots.insert(slot, word.into());
            }
        }
        Ok(())
    }
}
