//! Bitcoin for tests: a [`Chain`] of valid regtest blocks, the [`checks`] of custody, and a [`World`] with the adapter and its signers.
//!
//! `synod-sim` runs the chain and the checks with real nodes. The world has no consensus: it executes calls one after another, as a
//! certified ledger does. So its [simulation](simulate) can cover days, and hosts that show their nodes a fork.

mod chain;
pub mod checks;
mod council;
mod simulation;
mod world;

pub use chain::Chain;
pub use council::council_sweeps;
pub use simulation::{Counts, simulate};
pub use world::{ACTOR, World, council_key, hardware_council, recipient, script, settings};
