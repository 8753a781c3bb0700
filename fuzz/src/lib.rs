//! What several fuzz targets share: valid inputs, and ways to alter them. `README.md` says how to run the targets.

pub mod adapters;
pub mod consortium;
pub mod network;
pub mod script;
pub mod seeds;
pub mod writes;

/// The helpers of the Ethereum adapter's tests. `workload` expects them under this name.
#[path = "../../crates/adapters/evm/tests/it/common/mod.rs"]
pub mod common;
#[path = "../../crates/adapters/evm/tests/it/flat/workload.rs"]
pub mod workload;

use std::fmt::Debug;

use synod_types::{Decode, Encode};

/// Decodes `bytes`, and checks that they are the only encoding of their value.
pub fn canonical<T: Decode + Encode>(bytes: &[u8]) -> Option<T> {
    let value = T::from_bytes(bytes).ok()?;
    assert_eq!(value.to_bytes(), bytes, "a value has one encoding");
    Some(value)
}

/// Decodes `bytes`, and checks that encoding keeps their value. For formats in which a value may have several encodings.
pub fn round_trip<T: Decode + Encode + PartialEq + Debug>(bytes: &[u8]) -> Option<T> {
    let value = T::from_bytes(bytes).ok()?;
    assert_eq!(T::from_bytes(&value.to_bytes()).as_ref(), Ok(&value), "encoding changes the value");
    Some(value)
}
