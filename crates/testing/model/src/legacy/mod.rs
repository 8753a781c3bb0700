//! A model of protocol 5's single phase of co-signatures, for the model checker `stateright`. That rule is frozen, and the
//! model restates it: no code of a node runs here.
//!
//! ```text
//! cargo test -p synod-model --features check legacy -- --nocapture     # prints sizes and counterexamples
//! cargo test -p synod-model --features check legacy -- --ignored       # larger bounds
//! ```
//!
//! # What is modelled
//!
//! `tree` has the entries that a lying leader offers. `cosigning` has the rules by which honest nodes co-sign and
//! commit them, and those of an offline verifier. Each `Variant` changes one rule, to show what depends on it.
//! `properties` states what must hold, and what must be reachable. `acknowledging` is a network without co-signatures.
//!
//! # What is abstracted away
//!
//! - **Raft, views and logs.** A liar can claim any later view, and replace any uncommitted entries. So at each step, a
//!   node's log is any history that contains its last committed entry. This includes all that an honest leader can do.
//! - **Messages.** Any node can receive any certificate, at any later time or never.
//! - **The liars' steps.** They have co-signed everything from the start. They stay the same nodes: the model does not
//!   cover keys that leak after their node has left.
//! - **Cryptography.** Signatures cannot be forged, and hashes do not collide. Each entry has one statement, because a
//!   certificate needs an honest voter, which derives both sets of voters from the entry's history.
//! - **Crashes.** The lock and the last committed entry are on disk, so a crash changes nothing. Safety depends on
//!   both, as the variants `VolatileLock` and `VolatileCommit` show.
//! - **Turning co-signatures on or off, and recovery by members.** The protocol applies from genesis.
//! - **Progress.** The model shows that states are reachable, not that a network reaches them.
//!
//! # Bounds
//!
//! Nodes 1 to 4 are the voters of genesis, and node 5 can join them. Node 1 lies. A check covers every tree of four
//! entries after genesis, and every order of steps, of any length. The ignored test covers five entries.

mod acknowledging;
mod cosigning;
mod properties;
mod search;
mod set;
mod tests;
mod tree;
