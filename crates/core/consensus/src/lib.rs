//! Consensus: the trait [`Consensus`], and [`Raft`], which implements it with TiKV's `raft`.
//!
//! An engine replicates one log on one node. It is deterministic: it takes calls and times and returns
//! [`Effect`]s, and uses no clock, random number generator, socket or file. The entries of the log are sealed blocks
//! ([`LogRecord`]s), which this crate never decodes, configuration changes, and an empty entry of the engine at each
//! change of leader.
//!
//! # Usage
//!
//! ```text
//!  handle_timeout(now)   first in every event: advances the clock, may start an election
//!  next_block, propose   leader: get the position of the next block, seal the block for it, then propose it
//!  admit, step           validate a peer's message, verify its new entries, then apply it
//!  persisted(number)     the host has synced an append; acknowledgements and commits follow
//!  poll_effect           until `None` after each of these, before the next `admit` or `next_block`
//!  poll_timeout          when to call handle_timeout if no other event comes first
//! ```
//!
//! A single node, from its genesis block to its first committed block:
//!
//! ```
//! use synod_consensus::{Config, Effect, EntryKind, LogRecord, Restored};
//! use synod_types::{LogIndex, NodeId, Seqno, Time, View};
//!
//! let genesis = LogRecord {
//!     index: LogIndex(1),
//!     view: View(1),
//!     kind: EntryKind::Block,
//!     first_seqno: Seqno(1),
//!     count: 1,
//!     payload: "genesis".into(),
//! };
//! let config = Config::new(NodeId(1), [NodeId(1)], 42);
//! let mut node = synod_consensus::start(&config, Restored::new(&genesis)?, Time(0))?;
//!
//! // Without a leader, the node starts an election at its timeout. As the only voter, it wins.
//! node.handle_timeout(node.poll_timeout().expect("there is always one"));
//! let next = node.next_block()?;
//! assert_eq!((next.index, next.view, next.first_seqno), (LogIndex(3), View(2), Seqno(2)));
//! let block = LogRecord { index: next.index, view: next.view, first_seqno: next.first_seqno, ..genesis };
//! node.propose(&block)?;
//!
//! let mut committed = vec![];
//! while let Some(effect) = node.poll_effect() {
//!     match effect {
//!         Effect::Append(append) => node.persisted(append.number), // after writing and syncing it
//!         Effect::Committed { records } => committed.extend(records),
//!         _ => {}
//!     }
//! }
//! assert_eq!(committed.last(), Some(&block));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Differences from plain `raft`
//!
//! - **Group commit** (Raft dissertation, section 10.2.1): a leader sends its messages immediately, in parallel with its
//!   own sync. A follower sends a message after [`Consensus::persisted`] has confirmed the state behind it. Only
//!   heartbeat responses need no sync. [`Effect::Committed`] follows this node's own sync.
//! - **Truncation** is explicit: [`Effect::Truncated`] names the first entry that a new leader has replaced. Otherwise, only
//!   [`Consensus::discard_after`] removes entries. So an entry of a deposed leader stays until then, and may still commit.
//! - **Peer input** is decoded by a bounded codec and validated by [`Consensus::admit`] before the engine sees it. The
//!   engine panics on many malformed messages, and its protobuf parser is not made for untrusted input. `MsgPropose` and
//!   snapshots have no encoding.
//! - **Elections** use PreVote and CheckQuorum. The engine draws random election timeouts; this crate replaces them with
//!   timeouts that derive from [`Config::seed`], so that runs can be replayed.
//! - **Flow control** counts bytes, not messages, and never repeats large entries on a guess.
//! - **Quorums** need not be majorities: see [`Consensus::set_quorum_rules`].
//! - **Reads** use ReadIndex with the confirmation of a quorum. Safety never depends on clocks.
//!
//! The engine is `raft` 0.7.0. Comments name its functions where they describe its behaviour.

mod acks;
mod admit;
mod admitted;
mod clock;
mod config;
mod consensus;
mod effect;
mod engine;
mod errors;
mod flow;
mod format;
mod log;
mod misbehaviour;
mod prefix;
mod promise;
mod reads;
mod ready;
mod restored;
mod status;
mod storage;
mod summary;
mod sync_gate;
mod translate;

pub use admit::SKIPPED_VIEW_MAX;
pub use admitted::{Admitted, NewEntries};
pub use config::{Config, ConfigError, RETAINED_BYTES_MAX};
pub use consensus::Consensus;
pub use effect::{Append, Appointment, Effect, Role, Vote};
pub use engine::Raft;
pub use errors::{ChangeError, NextBlock, ProposeError, StaleAdmission, TooManyReads, TransferError};
pub use log::RecordsRefused;
pub use misbehaviour::PeerMisbehaved;
pub use prefix::LogPrefix;
pub use promise::{BrokenPromise, Promise};
pub use restored::{RestoreError, Restored};
pub use status::{PeerProgress, Status};
pub use summary::Summary;
pub use synod_types::boundary::{EntryKind, LogRecord};

/// Starts the network's engine as a follower with the log in `restored`.
///
/// # Errors
/// If `config` contradicts itself.
pub fn start(config: &Config, restored: Restored, now: synod_types::Time) -> Result<Box<dyn Consensus>, ConfigError> {
    Ok(Box::new(Raft::new(config, restored, now)?))
}

#[cfg(test)]
mod tests;
