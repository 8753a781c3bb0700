//! What Ethereum does in a block besides its transactions. Imported and simulated blocks follow these steps.

use alloy_consensus::Header;
use alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS;
use alloy_eips::eip4788::BEACON_ROOTS_ADDRESS;
use alloy_eips::eip7002::{WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS, WITHDRAWAL_REQUEST_TYPE};
use alloy_eips::eip7251::{CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS, CONSOLIDATION_REQUEST_TYPE};
use alloy_primitives::{Address, B256, Bytes, U256};
use revm::primitives::hardfork::SpecId;

use crate::formats::block_extras::BlockExtras;
use crate::formats::fork::block_reward;

/// A call that the protocol itself makes.
pub(crate) struct SystemCall {
    pub(crate) contract: Address,
    pub(crate) input: Bytes,
}

/// The calls before the first transaction (EIP-4788, EIP-2935).
pub(crate) fn opening_calls(header: &Header, fork: SpecId) -> impl Iterator<Item = SystemCall> + use<> {
    let call = |contract, word: B256| SystemCall { contract, input: word.into() };
    let root = header.parent_beacon_block_root.filter(|_| fork.is_enabled_in(SpecId::CANCUN));
    let parent = fork.is_enabled_in(SpecId::PRAGUE).then(|| call(HISTORY_STORAGE_ADDRESS, header.parent_hash));
    root.map(|root| call(BEACON_ROOTS_ADDRESS, root)).into_iter().chain(parent)
}

/// Ethereum's contracts for requests of withdrawals and of consolidations.
pub(crate) const REQUEST_CONTRACTS: [Address; 2] =
    [WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS, CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS];

/// The calls after the last transaction, each with the type of the requests that it returns (EIP-7002, EIP-7251).
pub(crate) fn closing_calls(
    fork: SpecId,
    [withdrawals, consolidations]: [Address; 2],
) -> impl Iterator<Item = (u8, SystemCall)> {
    [(WITHDRAWAL_REQUEST_TYPE, withdrawals), (CONSOLIDATION_REQUEST_TYPE, consolidations)]
        .into_iter()
        .filter(move |_| fork.is_enabled_in(SpecId::PRAGUE))
        .map(|(kind, contract)| (kind, SystemCall { contract, input: Bytes::new() }))
}

/// The rewards for the block and its uncles, and the withdrawals, in wei.
pub(crate) fn payouts(header: &Header, extras: &BlockExtras, fork: SpecId) -> Vec<(Address, U256)> {
    // The genesis block was not mined.
    if header.number == 0 {
        return Vec::new();
    }
    let mined = (header.beneficiary, block_reward(fork));
    let (miner, reward) = extras.authority.map_or(mined, |authority| (authority.beneficiary, authority.reward));
    let withdrawals =
        extras.withdrawals.iter().flatten().map(|withdrawal| (withdrawal.address, withdrawal.amount_wei()));
    [(miner, reward)].into_iter().chain(extras.uncle_rewards(header.number, miner, reward)).chain(withdrawals).collect()
}
