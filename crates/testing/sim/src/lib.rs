//! A deterministic simulation of whole clusters: real [`synod_node::Node`]s and workers in a simulated environment.
//!
//! A seed determines the number of nodes, the clients' requests, the behaviour of network and disks, all crashes, and
//! the clocks. Time is virtual, so a run of some ten simulated seconds takes a few milliseconds. The same seed gives
//! the same event log. When the faults end, the cluster must elect a leader, converge and serve all clients. Then the
//! audit compares all promises with all disks. [`check`] lists the properties.
//!
//! ```text
//! cargo run --release -p synod-sim -- --seed 7 --log       replays one seed and prints its events
//! cargo run --release -p synod-sim -- --count 10000        runs many seeds
//! cargo run --release -p synod-sim -- --liars --count 500  runs seeds in which a node lies
//! cargo run --release -p synod-sim -- --product --count 50 runs seeds with all adapters, companions and applications
//! cargo run --release -p synod-sim -- --lifetimes          explores years of operations
//! ```
//!
//! Real: nodes, consensus, ledger, sealing, worker, adapters, companions, chunk files and their scan, the offline verifier,
//! receipts. Modelled: authenticated and encrypted channels between nodes ([`network`]), the host's disk thread
//! ([`disk`]), sessions (a token), clocks, the servers of sources, transfers of payloads, and Bitcoin's miners and relay.
//!
//! The design follows TigerBeetle's VOPR and FoundationDB's simulator. With `--liars`, one node lies; with
//! `--cosigned` and `--tampering`, fewer than a third do. With `--members`, actors cheat.
//! Otherwise, the adversary is only the host, which may roll back a disk, return wrong records, and read everything that it stores. In
//! addition, a block may reach a follower with a changed byte. The channels exclude that, but the follower must reject
//! the block anyway.

mod accountability;
mod actions;
pub mod adapters;
pub mod applications;
pub mod check;
pub mod client;
pub mod clock;
pub mod consortium;
mod copy;
mod corrupt;
pub mod disk;
mod faults;
mod forged_snapshots;
mod fragile;
pub mod governor;
pub mod history;
mod hosted;
mod late_copies;
mod liars;
pub mod lifetimes;
mod lost_nodes;
pub mod machine;
pub mod medium;
pub mod network;
pub mod outages;
pub mod prng;
mod probes;
pub mod queue;
mod recovery;
mod removed_nodes;
pub mod report;
pub mod sabotage;
pub mod scenario;
mod stalls;
pub mod swarm;
pub mod trace;
mod users;
pub mod world;
pub mod wrong_clocks;

pub use probes::Probes;
pub use recovery::RECOVERY_MAX;
pub use report::{
    Failure, Report, simulate, simulate_absences, simulate_cosigned, simulate_hybrid, simulate_liar, simulate_members,
    simulate_product, simulate_quorums, simulate_relays, simulate_swarm, simulate_tampering, simulate_upgrade,
};
pub use swarm::Swarm;
pub use world::World;
