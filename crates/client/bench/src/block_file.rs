//! Files with Ethereum mainnet blocks: header, transactions, and the accessed state.
//!
//! A file is gzipped JSON `{block, alloc, blockHashes}`, with the block in the form of `eth_getBlockByNumber(N, true)`.
//! The signed bytes of each transaction are reconstructed, and checked against the hash in the file.

use std::io::Read;
use std::path::{Path, PathBuf};

use alloy_consensus::{EthereumTxEnvelope, TxEip4844};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{B256, keccak256};
use serde::Deserialize;
use serde_json::Value;

/// A block with the state before it.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct BlockFile {
    /// The header fields and the complete transactions.
    pub block: Value,
    /// The state of every account that the block accesses.
    pub alloc: Value,
    /// Block hashes by number, for the BLOCKHASH instruction.
    #[serde(rename = "blockHashes")]
    pub block_hashes: Value,
}

/// The reason why a block file is unusable.
#[derive(Debug, thiserror::Error)]
pub enum BlockFileError {
    /// The file is unreadable.
    #[error("cannot read {}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The error of the operating system or the decompressor.
        source: std::io::Error,
    },
    /// The file contains no block with its state.
    #[error("{} contains no block with its state", path.display())]
    NotABlock {
        /// The file.
        path: PathBuf,
        /// The parse error.
        source: serde_json::Error,
    },
    /// A field of the block is missing or malformed.
    #[error("the block has no valid {field}")]
    FieldNotValid {
        /// The field.
        field: &'static str,
    },
    /// A transaction has an unknown type, or lacks a field.
    #[error("transaction {index} of the block is not a signed transaction")]
    TransactionNotValid {
        /// The index in the block.
        index: usize,
        /// The parse error.
        source: serde_json::Error,
    },
    /// The hash of a transaction does not match.
    #[error("transaction {index} of the block does not have the hash {hash}")]
    HashDiffers {
        /// The index in the block.
        index: usize,
        /// The expected hash.
        hash: B256,
    },
}

impl BlockFile {
    /// Reads the file at `path`, gzipped or plain.
    ///
    /// # Errors
    /// If the file is unreadable or contains no block.
    pub(crate) fn load(path: &Path) -> Result<Self, BlockFileError> {
        let unreadable = |source| BlockFileError::Unreadable { path: path.into(), source };
        let bytes = std::fs::read(path).map_err(unreadable)?;
        let mut text = Vec::new();
        if bytes.starts_with(GZIP_MAGIC) {
            flate2::read::GzDecoder::new(&bytes[..]).read_to_end(&mut text).map_err(unreadable)?;
        } else {
            text = bytes;
        }
        serde_json::from_slice(&text).map_err(|source| BlockFileError::NotABlock { path: path.into(), source })
    }

    /// The block's number.
    ///
    /// # Errors
    /// If the file contains no number.
    pub(crate) fn number(&self) -> Result<u64, BlockFileError> {
        let not_valid = BlockFileError::FieldNotValid { field: "number" };
        let digits = self.block["number"].as_str().and_then(|text| text.strip_prefix("0x")).ok_or(not_valid)?;
        u64::from_str_radix(digits, 16).map_err(|_| BlockFileError::FieldNotValid { field: "number" })
    }

    /// The signed bytes of the transactions, in order.
    ///
    /// # Errors
    /// If a transaction is malformed or does not match its hash.
    pub(crate) fn raw_transactions(&self) -> Result<Vec<Vec<u8>>, BlockFileError> {
        let not_valid = BlockFileError::FieldNotValid { field: "transactions" };
        let transactions = self.block["transactions"].as_array().ok_or(not_valid)?;
        transactions.iter().enumerate().map(|(index, transaction)| raw(index, transaction)).collect()
    }

    /// The block's header fields without its transactions.
    pub(crate) fn header(&self) -> Value {
        let mut header = self.block.clone();
        if let Some(fields) = header.as_object_mut() {
            fields.remove("transactions");
        }
        header
    }
}

/// The signed bytes of the transaction at `index`, without blobs. `json` is its JSON-RPC form.
fn raw(index: usize, json: &Value) -> Result<Vec<u8>, BlockFileError> {
    let not_valid = |source| BlockFileError::TransactionNotValid { index, source };
    let hash = B256::deserialize(&json["hash"]).map_err(not_valid)?;
    let transaction = EthereumTxEnvelope::<TxEip4844>::deserialize(json).map_err(not_valid)?;
    let raw = transaction.encoded_2718();
    if keccak256(&raw) == hash { Ok(raw) } else { Err(BlockFileError::HashDiffers { index, hash }) }
}

const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signed_bytes_are_restored_for_each_transaction_type() {
        // Mainnet transactions, and transactions of types 3 and 4 from a test chain. Their hashes match only if all
        // bytes are correct.
        let block = include_str!("../tests/data/transactions.json");
        let file =
            BlockFile { block: serde_json::from_str(block).unwrap(), alloc: Value::Null, block_hashes: Value::Null };
        assert_eq!(file.raw_transactions().unwrap().len(), 6);
        assert_eq!(file.number().unwrap(), 15_538_827);
        assert!(file.header().get("transactions").is_none());
    }

    #[test]
    fn altered_transactions_are_refused() {
        let block = include_str!("../tests/data/transactions.json");
        let mut block: Value = serde_json::from_str(block).unwrap();
        block["transactions"][1]["value"] = "0x1".into();
        let file = BlockFile { block, alloc: Value::Null, block_hashes: Value::Null };
        assert!(matches!(file.raw_transactions(), Err(BlockFileError::HashDiffers { index: 1, .. })));
    }

    #[test]
    fn invalid_block_files_are_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x.json");
        assert!(BlockFile::load(&path).unwrap_err().to_string().starts_with("cannot read"));
        std::fs::write(&path, "{}").unwrap();
        assert!(BlockFile::load(&path).unwrap_err().to_string().ends_with("contains no block with its state"));
    }
}
