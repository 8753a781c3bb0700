//! The requests below `/app/bitcoin/`, and their JSON. Amounts are in satoshis. Hashes are written as Bitcoin Core shows them.
//!
//! | request | body | answer |
//! |---|---|---|
//! | `GET status` | | [`Status`] |
//! | `POST addresses` | `{"account"}` | [`DepositAddress`] |
//! | `GET deposits?before=N`, `GET withdrawals?before=N` | | the latest 100 of [`Deposit`] or [`Withdrawal`] that the actor may read |
//! | `POST reserves` | | [`Reserves`] |
//! | `GET watched?from=N` | | [`Watched`] |
//! | `POST headers` | 80 bytes for each | `{}` |
//! | `POST proofs` | an encoded [`Proof`](crate::Proof) | `{}` |
//! | `POST relay` | [`RelayReport`] | `{}` |
#![expect(missing_docs, reason = "the names of most fields say what they are")]

use serde::{Deserialize, Serialize};
use synod_crypto::sha256;
use synod_types::Digest;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    /// `main` or `regtest`.
    pub network: String,
    pub tip: Tip,
    /// Oldest first.
    pub keys: Vec<Key>,
    /// While a key is generated, the IDs of the organisations whose nodes it waits for.
    pub key_awaits: Option<Vec<String>>,
    /// The same, while a node with a new key gets the shares of its organisation.
    pub repair_awaits: Option<Vec<String>>,
    /// No deposit address has this number or a higher one.
    pub addresses: u32,
    pub instance: String,
    pub token: String,
    pub vault: Option<Vault>,
    pub supply: u64,
    pub unpaid: u64,
    pub fee_rate: u64,
    pub transaction: Option<InFlight>,
    pub paused: bool,
    /// What needs attention, as sentences.
    pub alerts: Vec<String>,
    /// The height after which this actor's relay should begin to search.
    pub scanned: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tip {
    pub height: u32,
    pub hash: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Key {
    pub descriptor: String,
    /// Payments to it go to the reserve.
    pub vault_address: String,
    pub holders: usize,
    pub threshold: u16,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Vault {
    pub outpoint: String,
    pub address: String,
    pub value: u64,
    pub reserve: u64,
    pub age_seconds: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InFlight {
    /// That of the version that is mined, or else of the latest.
    pub txid: String,
    pub fee_rate: u64,
    pub confirmations: u32,
    /// The last version that is signed, in hexadecimal digits.
    pub signed: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DepositAddress {
    pub address: String,
    pub account: String,
    /// The address has this number in the descriptor.
    pub number: u32,
    pub descriptor: String,
    pub deposit_min: u64,
    /// The cap of a day.
    pub deposit_max: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Deposit {
    pub number: u64,
    pub outpoint: String,
    /// `None` for a payment to the reserve.
    pub account: Option<String>,
    pub value: u64,
    /// `confirming`, `waiting`, `sweeping`, `minting`, `minted`, `reserve`, `too_small`, `too_large`, `taken` or `refused`.
    pub status: String,
    /// The status as a sentence.
    pub detail: String,
    /// The tokens that it gives, once that is final.
    pub credit: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Withdrawal {
    pub number: u64,
    /// The hash of the Ethereum transaction.
    pub transaction: String,
    pub account: String,
    /// `None` if the script has no address.
    pub address: Option<String>,
    pub amount: u64,
    /// `waiting`, `paying`, `paid`, `returned` or `unbacked`.
    pub status: String,
    /// The status as a sentence.
    pub detail: String,
    /// What the recipient has got, once that is final.
    pub paid: Option<u64>,
}

/// The vault and its debts, as of a block of Bitcoin.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reserves {
    pub network: String,
    pub block: String,
    pub height: u32,
    /// The ledger's time, in seconds since 1970.
    pub time: u64,
    pub vault: String,
    pub value: u64,
    /// The transaction that spends the vault, and is not final yet.
    pub spent_by: Option<String>,
    pub supply: u64,
    pub unpaid: u64,
}

/// What a relay looks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Watched {
    /// The next scripts, in hexadecimal digits.
    pub scripts: Vec<String>,
    pub outpoints: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RelayReport {
    /// Its bitcoind's estimate.
    pub fee_rate: Option<u64>,
    /// The height up to which it has searched.
    pub scanned: u32,
}

impl DepositAddress {
    /// The digest in its receipt: SHA-256 of `synod bitcoin address v1 ADDRESS ACCOUNT`.
    pub fn claims(&self) -> Digest {
        sha256(&[format!("synod bitcoin address v1 {} {}", self.address, self.account).as_bytes()])
    }
}

impl Reserves {
    /// The digest in its receipt: SHA-256 of `synod bitcoin reserves v1` and the fields in their order, with spaces between them and `-` for none.
    pub fn claims(&self) -> Digest {
        let Self { network, block, height, time, vault, value, spent_by, supply, unpaid } = self;
        let spent_by = spent_by.as_deref().unwrap_or("-");
        let fields = format!("{network} {block} {height} {time} {vault} {value} {spent_by} {supply} {unpaid}");
        sha256(&[b"synod bitcoin reserves v1 ", fields.as_bytes()])
    }
}

/// Satoshis as bitcoin, with all eight decimals.
pub fn btc(satoshis: u64) -> String {
    format!("{}.{:08} BTC", satoshis / 100_000_000, satoshis % 100_000_000)
}
