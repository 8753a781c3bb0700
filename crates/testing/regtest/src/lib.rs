//! Bitcoin for tests: a [`Chain`] of valid regtest blocks, a [`World`] with the adapter and its signers around one, and a [simulation](simulate).
//!
//! The world executes calls one after another, as a certified ledger does. That the ledger is one while fewer than a third lie is the claim
//! of `synod-sim`.

mod chain;
mod simulation;
mod world;

pub use chain::Chain;
pub use simulation::{Counts, simulate};
pub use world::{ACTOR, World, council_key, recipient, settings};
