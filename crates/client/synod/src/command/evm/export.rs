//! Another chain's files: `genesis.json`, and blocks in RLP, one after the other.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;

use alloy_consensus::proofs::state_root_ref_unhashed;
use alloy_consensus::{EMPTY_ROOT_HASH, EthereumTxEnvelope, Header, TxEip4844};
use alloy_eips::eip1559::INITIAL_BASE_FEE;
use alloy_eips::eip7685::EMPTY_REQUESTS_HASH;
use alloy_genesis::{ChainConfig, Genesis};
use alloy_primitives::B256;
use serde_json::{Value, json};

use super::authority::Rules;
use crate::failure::{Failure, unreadable};

/// A block with signed transactions.
pub type Block = alloy_consensus::Block<EthereumTxEnvelope<TxEip4844>>;

/// Reads a genesis file.
pub fn genesis(path: &Path) -> Result<(Genesis, Rules), Failure> {
    super::genesis::parse(synod_files::text(path, GENESIS_BYTES_MAX)?.as_bytes(), path)
}

/// The largest genesis file, in bytes: some million accounts, from the state dump of a chain.
const GENESIS_BYTES_MAX: usize = 1 << 30;

/// The blocks in a file, without block 0.
pub fn blocks(path: &Path) -> Result<impl Iterator<Item = Result<Block, Failure>>, Failure> {
    Ok(all_blocks(path)?.filter(|block| !block.as_ref().is_ok_and(|block| block.header.number == 0)))
}

fn all_blocks(path: &Path) -> Result<impl Iterator<Item = Result<Block, Failure>>, Failure> {
    let mut file = BufReader::new(File::open(path).map_err(unreadable(path))?);
    let invalid = |error: io::Error| {
        Failure::new(
            format!("cannot read a block from {}: {error}", path.display()),
            "use a complete, uncompressed file from geth export or besu blocks export",
        )
    };
    Ok(std::iter::from_fn(move || next_block(&mut file).map_err(invalid).transpose()))
}

const GZIP_FIRST_BYTE: u8 = 0x1f;

fn next_block(file: &mut BufReader<File>) -> io::Result<Option<Block>> {
    // A block is a long list: 0xf7 plus the size of its length, then the length.
    let Some(first) = file.fill_buf()?.first().copied() else { return Ok(None) };
    if first == GZIP_FIRST_BYTE {
        return Err(io::Error::other("it is compressed; unpack it with gunzip"));
    }
    let length_bytes = first.checked_sub(0xf7).filter(|size| (1..=4).contains(size));
    let mut bytes = vec![0; 1 + usize::from(length_bytes.ok_or_else(|| io::Error::other("it is not an RLP list"))?)];
    file.read_exact(&mut bytes)?;
    let length = bytes[1..].iter().fold(0, |length, byte| length << 8 | u64::from(*byte));
    file.take(length).read_to_end(&mut bytes)?;
    alloy_rlp::decode_exact(&bytes).map(Some).map_err(io::Error::other)
}

/// Block 0. Clients derive some of its fields differently, so the one in the file of the `chain` counts, if it has the same state.
pub fn genesis_block(genesis: &Genesis, chain: &Path) -> Result<Block, Failure> {
    let derived = derived_block(genesis);
    match all_blocks(chain)?.next().transpose()? {
        Some(own) if own.header.number == 0 && own.header.state_root == derived.header.state_root => Ok(own),
        Some(own) if own.header.number == 0 => {
            Err(Failure::new("block 0 has other accounts than the genesis file", super::ONE_CHAIN))
        }
        _ => Ok(derived),
    }
}

/// Block 0, as geth creates it.
fn derived_block(genesis: &Genesis) -> Block {
    let config = &genesis.config;
    let has = |time: Option<u64>| time.is_some_and(|time| time <= genesis.timestamp);
    let base_fee = genesis.base_fee_per_gas.and_then(|fee| fee.try_into().ok()).unwrap_or(INITIAL_BASE_FEE);
    let header = Header {
        parent_hash: genesis.parent_hash.unwrap_or_default(),
        beneficiary: genesis.coinbase,
        state_root: state_root_ref_unhashed(&genesis.alloc),
        difficulty: genesis.difficulty,
        gas_limit: genesis.gas_limit,
        timestamp: genesis.timestamp,
        extra_data: genesis.extra_data.clone(),
        mix_hash: genesis.mix_hash,
        nonce: genesis.nonce.into(),
        base_fee_per_gas: (config.london_block == Some(0)).then_some(base_fee),
        withdrawals_root: has(config.shanghai_time).then_some(EMPTY_ROOT_HASH),
        blob_gas_used: has(config.cancun_time).then(|| genesis.blob_gas_used.unwrap_or_default()),
        excess_blob_gas: has(config.cancun_time).then(|| genesis.excess_blob_gas.unwrap_or_default()),
        parent_beacon_block_root: has(config.cancun_time).then_some(B256::ZERO),
        requests_hash: has(config.prague_time).then_some(EMPTY_REQUESTS_HASH),
        ..Header::default()
    };
    let withdrawals = header.withdrawals_root.map(|_| Default::default());
    Block::new(header, alloy_consensus::BlockBody { withdrawals, ..Default::default() })
}

/// The forks, as the adapter takes them. `merge` is the first block without difficulty.
pub fn forks(config: &ChainConfig, merge: Option<u64>) -> Vec<Value> {
    let by_block = [
        ("frontier", Some(0)),
        ("homestead", config.homestead_block),
        ("eip150", config.eip150_block),
        ("eip158", config.eip158_block),
        ("byzantium", config.byzantium_block),
        ("petersburg", config.constantinople_block),
        ("istanbul", config.istanbul_block),
        ("berlin", config.berlin_block),
        ("london", config.london_block),
        ("merge", merge),
    ];
    let by_time = [
        ("shanghai", config.shanghai_time),
        ("cancun", config.cancun_time),
        ("prague", config.prague_time),
        ("osaka", config.osaka_time),
    ];
    let entry = |unit: &str, (fork, from): (&str, Option<u64>)| Some(json!({"fork": fork, unit: from?}));
    let by_block = by_block.into_iter().filter_map(|fork| entry("block", fork));
    by_block.chain(by_time.into_iter().filter_map(|fork| entry("timestamp", fork))).collect()
}
