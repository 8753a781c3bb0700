//! What all parts of a node work with.

#[cfg(feature = "adversary")]
pub mod adversary;
