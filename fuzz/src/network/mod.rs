//! Real nodes for the targets that play a lying leader.
//!
//! ```text
//! once         four honest nodes play a scene ──▶ Recording: all that one follower has received
//! each input   a new follower gets the recording again, but the target alters what the leader has sent
//! ```
//! A node is deterministic, so the follower behaves as before until the first lie. That is far cheaper than a whole network.

mod blocks;
mod cluster;
mod machine;
mod scenes;
mod wire;

pub use blocks::{Parts, PlainBlock};
pub use cluster::Cluster;
pub use machine::{Founding, Input, Machine, stored_parts};
pub use scenes::{Recording, Rules, SCENES};
pub use wire::{Append, Entry, kind};
