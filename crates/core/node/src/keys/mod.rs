//! The network's keys as data: those of each epoch, their shares, and the grants for auditors.
//!
//! Blocks are sealed and checked with these. [`crate::key_manager`] decides when a node creates, sends and forgets keys.

pub mod auditors;
pub mod epochs;
pub mod recovery;
