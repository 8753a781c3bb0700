//! Real processes, real tools, real faults.
//!
//! A test starts a [`Sandbox`]: `synod sandbox` in a temporary directory, on free ports. It uses [`Client`], a small
//! blocking client that shares no code with the client library, so that a defect cannot hide in both. Faults are `kill
//! -9`, flipped bytes and invalid input. The tests check the result through the public interfaces: requests, `synod
//! node status`, `synod ledger verify`.
//!
//! Tests run side by side on a machine that may be slow. So they assert order and counts, never a duration, and expect an election at
//! any time. `benches/latencies.py` measures the durations.
//!
//! The tests run the binary in `SYNOD_BIN`, or build it with cargo in their own profile. Tests that need a misbehaving
//! adapter run this crate's program `synod-probe`.

mod binary;
mod client;
mod heavy;
mod liars;
mod load;
mod members;
mod node;
mod object_storage;
mod ports;
mod reach;
mod sandbox;
mod status;
mod storage_proxy;
mod volume;

pub use binary::{Finished, next_build, run, shell, synod};
pub use client::{Client, Identity, Response, Tls};
pub use heavy::lock_heavy_tests;
pub use liars::LiarRole;
pub use load::{Acknowledged, Load};
pub use members::{decide, join_node, join_node_like};
pub use node::{RunningNode, copy_files};
pub use object_storage::ObjectStorage;
pub use ports::{ReservedPort, free_ports};
pub use reach::try_to_reach;
pub use sandbox::{Node, Options, Sandbox, Stopped};
pub use status::{NodeStatus, leader, status, wait_until, wait_within, write_until};
pub use storage_proxy::StorageMode;
pub use volume::Volume;
