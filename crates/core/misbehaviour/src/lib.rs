//! Proofs that a node has broken the protocol, and the signed statements that they consist of.
//!
//! Crash-fault consensus trusts every attested node. If one enclave is broken, its node can lie. But a node signs its blocks,
//! its [acknowledgements](Acknowledgement) and its [votes](VoteStatement), so some lies leave a [`Proof`]:
//!
//! | [`Offence`] | evidence | verified by |
//! |---|---|---|
//! | equivocation | two blocks of one leader at the same place | [`Proof::verify`] |
//! | denial | an acknowledgement, and a later vote that denies it | [`Proof::verify`] |
//! | wrong execution | a block whose calls give other results | executing it again |
//! | wrong governance | a block with a decision that the tables do not allow | executing it again |
//! | wrong admission | such a block, which lists a node against the rules for what nodes run | executing it again |
//!
//! Slowness and silence prove nothing, because the network or a host can cause them.
//!
//! The design follows PeerReview (Haeberlen et al., SOSP 2007) and IA-CCF (Shamis et al., NSDI 2022). Unlike there, statements
//! stay outside the ledger, and commits do not wait for them.

mod evidence;
mod proof;
mod statement;
#[cfg(test)]
mod tests;

pub use evidence::{ATTACHED_BLOCK_BYTES_MAX, Evidence, InvalidBlock, Offence, SignedHeader};
pub use proof::{PROOF_BYTES_MAX, Proof, ProofRefused, Verified};
pub use statement::{Acknowledgement, Computation, EntryRef, Finding, Signed, Statement, VoteStatement};
