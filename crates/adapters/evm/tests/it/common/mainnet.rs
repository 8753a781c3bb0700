//! Blocks of Ethereum mainnet from files, with their transactions as they were signed.

#![allow(dead_code, reason = "each test binary uses a part of this")]
#![allow(clippy::unwrap_used, reason = "a failing helper is a failing test")]

use std::io::Read;
use std::path::{Path, PathBuf};

use alloy_consensus::{EthereumTxEnvelope, TxEip4844};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{B256, Bytes, keccak256};
use flate2::read::GzDecoder;
use serde::Deserialize;
use serde_json::{Value, json};

/// One block's file.
pub struct BlockFile {
    pub block: Value,
    pub alloc: Value,
    pub block_hashes: Value,
}

/// The directory with the files, unless the machine has no data.
pub fn directory() -> Option<PathBuf> {
    synod_tools::data("mainnet")
}

impl BlockFile {
    /// Reads the file of block `number`.
    pub fn read(directory: &Path, number: u64) -> Self {
        let file = std::fs::File::open(directory.join(format!("{number}.json.gz"))).unwrap();
        let mut text = String::new();
        GzDecoder::new(file).read_to_string(&mut text).unwrap();
        let mut json: Value = serde_json::from_str(&text).unwrap();
        Self { block: json["block"].take(), alloc: json["alloc"].take(), block_hashes: json["blockHashes"].take() }
    }

    /// The block's transactions, as they were signed.
    pub fn raw_transactions(&self) -> Vec<Vec<u8>> {
        let raw = |json: &Value| {
            let raw = EthereumTxEnvelope::<TxEip4844>::deserialize(json).unwrap().encoded_2718();
            assert_eq!(keccak256(&raw), B256::deserialize(&json["hash"]).unwrap());
            raw
        };
        self.block["transactions"].as_array().unwrap().iter().map(raw).collect()
    }

    /// The block's header: what opens it.
    pub fn header(&self) -> Value {
        let mut header = self.block.clone();
        header.as_object_mut().unwrap().remove("transactions");
        header
    }

    /// The request body that creates an instance with the state before the block.
    pub fn create(&self) -> String {
        json!({"chain_id": 1, "alloc": self.alloc, "blockHashes": self.block_hashes}).to_string()
    }
}

/// Byte strings as one RLP list.
pub fn rlp_list(items: &[Vec<u8>]) -> Vec<u8> {
    let items: Vec<Bytes> = items.iter().map(|item| Bytes::copy_from_slice(item)).collect();
    alloy_rlp::encode(&items)
}
