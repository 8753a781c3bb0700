//! The contract `Deed` in `contracts/`, which gives away its secrets to a caller with the rights of the zero address.

use alloy_primitives::Bytes;
use serde_json::Value;

/// The secret that only the owner may read.
pub const PRICE: u64 = 987_654;

/// The secret that only the holder may read.
pub const RATE: u64 = 4_375;

/// The code that deploys the contract. The sender becomes its owner and its holder.
pub fn creation_code() -> Bytes {
    let compiled: Value = serde_json::from_str(include_str!("../contracts/Deed.json")).unwrap();
    compiled["bytecode"].as_str().unwrap().parse().unwrap()
}
