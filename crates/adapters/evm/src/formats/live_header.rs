//! The headers of live blocks, before their transactions run. Calls and rules of contracts run under such a header too.

use alloy_consensus::{EMPTY_OMMER_ROOT_HASH, EMPTY_ROOT_HASH, Header};
use alloy_eips::eip2935::HISTORY_SERVE_WINDOW;
use alloy_primitives::{B256, Bytes, U256};
use revm::primitives::hardfork::SpecId;
use synod_types::{Seqno, Time};

use super::block::{Ancestor, Block};
use super::block_extras::BlockExtras;
use super::instance::Instance;

/// The header of the block after `parent` that begins at `time`.
pub(crate) fn next_header(instance: &Instance, parent: &Ancestor, time: Time, mix_hash: B256) -> Header {
    let number = parent.number + 1;
    let timestamp = time.seconds().max(parent.timestamp);
    Header {
        parent_hash: parent.hash,
        number,
        timestamp,
        gas_limit: instance.limits.block_gas_limit,
        mix_hash,
        ..live_header(instance.fork_at(number, timestamp))
    }
}

/// A live block without transactions, parent and randomness, such as block 0.
pub(crate) fn empty_block(instance: &Instance, number: u64, timestamp: u64) -> Block {
    let header = Header {
        number,
        timestamp,
        gas_limit: instance.limits.block_gas_limit,
        transactions_root: EMPTY_ROOT_HASH,
        receipts_root: EMPTY_ROOT_HASH,
        withdrawals_root: Some(EMPTY_ROOT_HASH),
        ..live_header(instance.fork_at(number, timestamp))
    };
    Block::empty(header, Seqno(0), BlockExtras { withdrawals: Some(Vec::new()), ..BlockExtras::default() })
}

/// The common fields of all headers of live blocks. There is no state root: the ledger's own root and receipts replace
/// it and `eth_getProof`.
pub(crate) fn live_header(fork: SpecId) -> Header {
    let cancun = fork.is_enabled_in(SpecId::CANCUN);
    Header {
        ommers_hash: EMPTY_OMMER_ROOT_HASH,
        state_root: B256::ZERO,
        base_fee_per_gas: Some(0),
        blob_gas_used: cancun.then_some(0),
        excess_blob_gas: cancun.then_some(0),
        parent_beacon_block_root: cancun.then_some(B256::ZERO),
        requests_hash: fork.is_enabled_in(SpecId::PRAGUE).then_some(NO_REQUESTS),
        extra_data: Bytes::new(),
        ..Header::default()
    }
}

/// Where in the storage of the history contract the block with this header keeps its parent's hash.
pub(crate) fn parent_slot(header: &Header) -> U256 {
    U256::from((header.number - 1) % HISTORY_SERVE_WINDOW as u64)
}

/// SHA-256 of nothing: the hash of an empty list of requests (EIP-7685).
const NO_REQUESTS: B256 = alloy_eips::eip7685::EMPTY_REQUESTS_HASH;
