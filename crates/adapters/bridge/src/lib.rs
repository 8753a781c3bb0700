//! What the adapters `bitcoin` and `evm` exchange about the token. Each writes only its own maps, and reads those of the other.
//!
//! Mints and burns have consecutive numbers from 0. Their reader records a result under the same number, so it takes each one once.

use bytes::Bytes;
use synod_kv::{Lookup, Map, ValueCodec};
use synod_types::codec::field::{Blob, List, Text};
use synod_types::limits::NODES_MAX;
use synod_types::{ActorId, Time, encode_fields};

/// The contract that stands for the bitcoin in the vault.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    /// Its Ethereum instance.
    pub instance: String,
    /// Its address.
    pub address: [u8; 20],
    /// Whether mints must wait.
    pub is_paused: bool,
    /// The organisations that hold the key. They pay for a mint if its own actor cannot.
    pub payers: Vec<ActorId>,
}

/// Tokens that an account is owed.
#[derive(Clone, PartialEq, Eq)]
pub struct Mint {
    /// The actor that pays for the transaction, and can read it.
    pub actor: ActorId,
    /// The recipient.
    pub account: [u8; 20],
    /// In satoshis.
    pub amount: u64,
    /// When it was ordered.
    pub since: Time,
}

/// Tokens that an account has given up for bitcoin.
#[derive(Clone, PartialEq, Eq)]
pub struct Burn {
    /// The actor that has submitted the transaction.
    pub actor: ActorId,
    /// The hash of that transaction.
    pub transaction: [u8; 32],
    /// The former owner.
    pub account: [u8; 20],
    /// The output script to pay.
    pub script: Bytes,
    /// In satoshis, including the fee.
    pub amount: u64,
    /// The highest fee that the owner accepts, in satoshis.
    pub fee_max: u64,
}

/// A read of the adapter `evm`: can this contract be the token? Any other status than 200 comes with the reason as text.
pub struct Probe {
    /// Its Ethereum instance.
    pub instance: String,
    /// Its address.
    pub address: [u8; 20],
}

/// The first byte of an encoded [`Probe`]. No request of a client becomes such a read.
pub const PROBE: u8 = 0xff;

/// The adapter that has the token.
pub const TOKEN_ADAPTER: &str = "evm";

/// The longest standard output script, in bytes.
pub const SCRIPT_BYTES_MAX: usize = 34;

/// Absent until members have configured custody.
pub static TOKEN: Map<(), Token> = Map::from_static("bitcoin.token");

/// The mints that `bitcoin` has ordered.
pub static MINTS: Map<u64, Mint> = Map::from_static("bitcoin.mints");

/// Whether the token has accepted each mint.
pub static MINTED: Map<u64, bool> = Map::from_static("evm.bridge.minted");

/// The burns that `evm` has seen.
pub static BURNS: Map<u64, Burn> = Map::from_static("evm.bridge.burns");

/// The number after the last one in `map`.
pub fn next_number<V: ValueCodec>(map: &Map<u64, V>, view: &impl Lookup) -> u64 {
    let last = map.range_back(view, ..).next();
    last.map_or(0, |entry| {
        entry.expect("a gap in the numbers would pay twice, so a damaged entry fails the call").0 + 1
    })
}

encode_fields! {
    #[format(PROBE)]
    Probe { instance: Text(64), address }
    #[format(1u8)]
    Token { instance: Text(64), address, is_paused, payers: List(NODES_MAX) }
    #[format(1u8)]
    Mint { actor, account, amount, since }
    #[format(1u8)]
    Burn { actor, transaction, account, script: Blob(SCRIPT_BYTES_MAX), amount, fee_max }
}
