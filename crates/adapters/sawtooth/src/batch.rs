//! Signed batches, and their validation (Sawtooth 1.2, "Transactions and Batches"). Signatures cover the headers as they were received.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use secp256k1::ecdsa::Signature;
use secp256k1::{Message, PublicKey, Secp256k1, VerifyOnly};
use synod_crypto::{sha256, sha512};
use synod_types::encode_fields;

use crate::codec::{BYTES, LIST, TEXT};
use crate::{Id, Prefix};

/// The largest Sawtooth batch, in bytes of headers and payloads: half of an execution.
pub const BATCH_BYTES_MAX: usize = 2 << 20;

/// The most transactions and dependencies of a Sawtooth batch together. Each may take a read from disk.
pub const BATCH_IDS_MAX: usize = 1_000;

/// The most inputs and outputs of a Sawtooth transaction together. Each address is compared with all of them.
const PREFIXES_MAX: usize = 500;

/// The largest header of a Sawtooth batch or transaction, in bytes: it fits the most IDs. Parsed, it may take twelve times as much.
const HEADER_BYTES_MAX: usize = 192 << 10;

/// Transactions that are committed together, or not at all.
#[derive(Clone, PartialEq, Eq)]
pub struct Batch {
    /// An encoded [`BatchHeader`].
    pub header: Bytes,
    /// The signature of the header.
    pub id: Id,
    /// In the order of their execution.
    pub transactions: Vec<Transaction>,
}

/// A request to a transaction processor.
#[derive(Clone, PartialEq, Eq)]
pub struct Transaction {
    /// An encoded [`TransactionHeader`].
    pub header: Bytes,
    /// The signature of the header.
    pub id: Id,
    /// In the format of the family.
    pub payload: Bytes,
}

/// `BatchHeader` of `batch.proto`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[prost(skip_debug)]
pub struct BatchHeader {
    /// A secp256k1 key in hexadecimal digits.
    #[prost(string, tag = "1")]
    pub signer_public_key: String,
    /// In the order of the batch.
    #[prost(string, repeated, tag = "2")]
    pub transaction_ids: Vec<String>,
}

/// `TransactionHeader` of `transaction.proto`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[prost(skip_debug)]
pub struct TransactionHeader {
    /// The key that must sign the batch.
    #[prost(string, tag = "1")]
    pub batcher_public_key: String,
    /// The IDs of transactions that must be committed first.
    #[prost(string, repeated, tag = "2")]
    pub dependencies: Vec<String>,
    /// With the version, it selects the processor.
    #[prost(string, tag = "3")]
    pub family_name: String,
    /// Such as `1.0`.
    #[prost(string, tag = "4")]
    pub family_version: String,
    /// Prefixes of the addresses that it may read.
    #[prost(string, repeated, tag = "5")]
    pub inputs: Vec<String>,
    /// Any text that makes the transaction unique.
    #[prost(string, tag = "6")]
    pub nonce: String,
    /// Prefixes of the addresses that it may write.
    #[prost(string, repeated, tag = "7")]
    pub outputs: Vec<String>,
    /// In hexadecimal digits.
    #[prost(string, tag = "9")]
    pub payload_sha512: String,
    /// A secp256k1 key in hexadecimal digits.
    #[prost(string, tag = "10")]
    pub signer_public_key: String,
}

/// What the header of a transaction declares.
pub struct ParsedHeader {
    /// The header.
    pub header: TransactionHeader,
    /// Those that are not earlier in the batch.
    pub dependencies: Vec<Id>,
    /// Where it may read.
    pub inputs: Vec<Prefix>,
    /// Where it may write.
    pub outputs: Vec<Prefix>,
}

/// Why a batch cannot be committed.
#[derive(Clone, PartialEq, Eq)]
pub struct InvalidBatch {
    /// The transaction at fault, if it is a single one.
    pub transaction: Option<Id>,
    /// For the batch's submitter.
    pub message: String,
}

encode_fields! {
    Batch { header: BYTES, id, transactions: LIST }
    Transaction { header: BYTES, id, payload: BYTES }
    InvalidBatch { transaction, message: TEXT }
}

impl Batch {
    /// Checks the structure and the signatures. Takes some 50 µs for each transaction.
    ///
    /// # Errors
    /// If one is not valid, or above a limit.
    pub fn verify(&self) -> Result<Vec<ParsedHeader>, InvalidBatch> {
        let declared = self.parse_headers()?;
        let header: BatchHeader = parse(&self.header).map_err(InvalidBatch::batch)?;
        // The first fields of a transaction's header have the same numbers and types. Its signature must not pass for that of a batch
        // of its dependencies.
        if prost::Message::encoded_len(&header) != self.header.len() {
            return Err(InvalidBatch::batch("the header has fields that a BatchHeader does not have"));
        }
        if !header.transaction_ids.iter().map(|id| Id::parse(id)).eq(self.transactions.iter().map(|it| Some(it.id))) {
            return Err(InvalidBatch::batch("the header does not list the transactions in their order"));
        }
        verify(&self.header, self.id, &header.signer_public_key).map_err(InvalidBatch::batch)?;
        for (transaction, declared) in self.transactions.iter().zip(&declared) {
            let verified = transaction.verify(&declared.header, &header.signer_public_key);
            verified.map_err(|message| InvalidBatch::transaction(transaction.id, message))?;
        }
        Ok(declared)
    }

    /// The size of its headers and payloads in bytes.
    pub fn size(&self) -> usize {
        self.header.len() + self.transactions.iter().map(|it| it.header.len() + it.payload.len()).sum::<usize>()
    }

    /// Parses the headers of the transactions, and checks the limits.
    ///
    /// # Errors
    /// If one is malformed, or the batch is above a limit.
    pub fn parse_headers(&self) -> Result<Vec<ParsedHeader>, InvalidBatch> {
        if self.transactions.is_empty() || self.size() > BATCH_BYTES_MAX {
            return Err(InvalidBatch::batch(format!(
                "a batch has at least one transaction, and at most {BATCH_BYTES_MAX} bytes"
            )));
        }
        let (mut all, mut earlier, mut ids) = (Vec::new(), BTreeSet::new(), 0);
        for Transaction { header, id, .. } in &self.transactions {
            let declared =
                ParsedHeader::parse(header, &earlier).map_err(|message| InvalidBatch::transaction(*id, message))?;
            if !earlier.insert(*id) {
                return Err(InvalidBatch::transaction(*id, "the batch contains the transaction twice"));
            }
            ids += 1 + declared.dependencies.len();
            if ids > BATCH_IDS_MAX {
                return Err(InvalidBatch::batch(format!(
                    "a batch has at most {BATCH_IDS_MAX} transactions and dependencies"
                )));
            }
            all.push(declared);
        }
        Ok(all)
    }
}

impl Transaction {
    fn verify(&self, header: &TransactionHeader, batcher: &str) -> Result<(), String> {
        if header.batcher_public_key != batcher {
            return Err("batcher_public_key is not the signer of the batch".into());
        }
        if header.payload_sha512 != HEXLOWER.encode(&sha512(&self.payload)) {
            return Err("payload_sha512 is not the digest of the payload".into());
        }
        verify(&self.header, self.id, &header.signer_public_key)
    }
}

impl ParsedHeader {
    fn parse(header: &[u8], earlier: &BTreeSet<Id>) -> Result<Self, String> {
        let header: TransactionHeader = parse(header)?;
        if header.inputs.len() + header.outputs.len() > PREFIXES_MAX {
            return Err(format!("a transaction has at most {PREFIXES_MAX} inputs and outputs"));
        }
        let prefixes = |texts: &[String]| {
            let prefixes: Option<_> = texts.iter().map(|text| Prefix::parse(text)).collect();
            prefixes.ok_or("inputs and outputs have an even number of lower-case hexadecimal digits, at most 70")
        };
        let dependencies: Option<Vec<_>> = header.dependencies.iter().map(|id| Id::parse(id)).collect();
        let mut dependencies = dependencies.ok_or("a dependency is not the ID of a transaction")?;
        dependencies.retain(|id| !earlier.contains(id));
        Ok(Self { dependencies, inputs: prefixes(&header.inputs)?, outputs: prefixes(&header.outputs)?, header })
    }
}

impl InvalidBatch {
    /// A fault of the whole batch.
    pub fn batch(message: impl Into<String>) -> Self {
        Self { transaction: None, message: message.into() }
    }

    /// A fault of one transaction.
    pub fn transaction(id: Id, message: impl Into<String>) -> Self {
        Self { transaction: Some(id), message: message.into() }
    }
}

fn parse<H: prost::Message + Default>(header: &[u8]) -> Result<H, String> {
    let parsed = (header.len() <= HEADER_BYTES_MAX).then(|| H::decode(header).ok()).flatten();
    parsed.ok_or_else(|| format!("the header is malformed, or larger than {HEADER_BYTES_MAX} bytes"))
}

/// The library refuses signatures with a high `s`. Otherwise anybody could give a transaction a second ID, and replay it.
fn verify(header: &[u8], signature: Id, key: &str) -> Result<(), String> {
    static CURVE: LazyLock<Secp256k1<VerifyOnly>> = LazyLock::new(Secp256k1::verification_only);
    let key = HEXLOWER.decode(key.as_bytes()).ok().and_then(|key| PublicKey::from_slice(&key).ok());
    let key = key.ok_or("signer_public_key is not a secp256k1 key in lower-case hexadecimal digits")?;
    Signature::from_compact(&signature.0)
        .and_then(|signature| CURVE.verify_ecdsa(Message::from_digest(sha256(&[header]).0), &signature, &key))
        .map_err(|_| "the signature does not match the header".into())
}
