//! A model of the rule for locks and elections in `synod-agreement`, under which no single liar can stop the network. It also finds
//! the dead ends of [`rules::PROTOCOL_5`].
//!
//! # The rule
//!
//! A node's *base* is the entry of the highest certificate that it has seen. The base fixes the voters.
//!
//! 1. A voter *prepares* one entry for each view and base. A locked voter prepares only its locked entry.
//! 2. Once a quorum has prepared an entry in the current view, a voter locks it and co-signs it.
//! 3. A voter elects a candidate with the same base whose lock is not older than its own. Votes are signed.
//! 4. A quorum of votes on the voter's own base releases an older lock on another entry. A higher certificate releases any lock.
//! 5. A follower keeps its locked entries. A new leader discards the entries after them.
//! 6. A proposal ends at a *handover*, which changes the voters. A certificate travels with those of earlier handovers.
//!    A removed voter passes certificates on until its successors have certified an entry.
//!
//! Steps 1 and 2 are Tendermint's (Buchman, Kwon and Milosevic, arXiv 1807.04938). Steps 3 and 4 adapt the view change of Jolteon
//! (Gelashvili et al., arXiv 2106.10362).
//!
//! # Method
//!
//! In [`attack`], the liar leads every view, sees every signature, has signed everything, and crashes nodes at will. That includes
//! all that an honest leader or a slow network can do. From each state, [`progress`] continues with a silent liar.
//!
//! - **No fork.** All certificates are for one history.
//! - **No dead end.** Within three won elections, the honest voters certify a new block that records a certificate. Such a
//!   block also makes room in the log.
//! - **No stall.** Some honest voter can be elected at once. Every honest voter that wins, even with the liar's vote, certifies
//!   such a block in its own view. This is checked only for fixed voters, because a handover may remove the winner, and not
//!   with lazy writes, where a crash may cost one view.
//!
//! A check covers every tree of entries of a given size, with every assignment of views, and every order of steps. Siblings may be
//! *twins*: different entries with the same index and view. The search remembers states by 64-bit hashes.
//!
//! # Not modelled
//!
//! Timers, the rotation of leaders and the proofs that raise a view; a second handover, or one that replaces several
//! voters; owners of several voters; execution of blocks; rolled-back disks; and the messages of the `raft` crate. A
//! write of the vote record and the signature after it are one step. A single entry stands for the two with which a
//! leader opens its view. The liar's entries record no certificates.

mod attack;
mod history;
mod progress;
mod rules;
mod search;
mod tests;
mod voter;
