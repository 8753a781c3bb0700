//! The checked properties and their checkers.
//!
//! | checker | input | properties |
//! |---|---|---|
//! | [`truth`] | every append, role and commit of every node | one leader per view; one content per entry; only entries on a quorum's disks commit, and commits are final |
//! | [`history`] | every request, response and read of every client | responses only after the commit, one response per request, real-time order |
//! | [`audit`] | all disks, at the end | no acknowledged request is lost or executed twice; states equal a replay; files, receipts and reads verify |
//! | [`voters`] | every message of an honest co-signer | its proofs have a quorum; it keeps its lock in rounds, elections and reads |
//! | [`constitution`] | each governance transaction, at the end | an independent count allows each decision; nothing changes without one |
//! | [`margins`] | each accepted decision, at the end | it keeps the key shares and the tolerance for liars |
//! | [`grants`] | the keys for auditors in the ledger, at the end | each gets exactly its epochs and its part |
//! | [`accusations`] | all statements of honest nodes, at the end | no two of them prove a lie |
//! | [`membership`] | the committed entries, at the end | all participants and signers of a transaction are listed |
//! | [`epochs`] | the session keys that nodes send, at the end | a removal begins an epoch, and removed nodes get no later keys |
//! | [`services`] | the keys that sign blocks, at the end | nodes have reported each key |
//! | [`questions`] | every request to a source | all copies have one idempotency key; none comes from an old disk |
//! | [`secrecy`] | every byte that a host sees | no planted private data |
//! | [`oracle`] | the same, at the end of a run with hybrid keys | discrete logarithms reveal nothing from after the vote |
//!
//! Each [application](crate::applications) also checks what its own users see.

pub mod accusations;
pub mod audit;
pub mod constitution;
pub mod epochs;
pub mod grants;
pub mod history;
pub mod margins;
pub mod membership;
pub mod oracle;
pub mod questions;
pub mod secrecy;
pub mod services;
pub mod truth;
mod violation;
pub mod voters;

pub use violation::{Checked, Violation, violated};
