//! The enclave of a node: client and peer sessions, the manager loop and the worker loop.
//!
//! ```text
//!  host --ToEnclave--> [sessions: TLS, HTTP]  --requests-->  [manager: Node]  --Execute-->  [worker: Worker]
//!       <--ToHost----         ^  \--reads: committed snapshots----- | --answers-- | <--Executed--/
//!                              \------------------------------------/             |
//!       <--Append, ReadLedger ----------------------------------------------------/
//! ```
//! These three threads do most of the work. Messages between threads carry batches: all requests of a burst, all
//! responses of a block. Responses to writes pass through the worker thread, which first publishes the writes.
//!
//! [`Enclave::start`] replays the ledger and starts the threads. [`Enclave::port`] receives the host's messages. The
//! host learns the sizes and times of what crosses the boundary; DISCLOSURE.md lists them.
//!
//! This crate connects [`synod_api`], which serves clients, and [`synod_peers`], which serves other nodes. Both build on
//! [`synod_transport`], and neither depends on the other. All four log under targets that begin with `synod_enclave`.
//!
//! # Threads
//!
//! | name | work |
//! |---|---|
//! | `manager` | owns the node: passes events to it and executes its actions |
//! | `worker` | owns the adapters and their maps: executes and applies blocks |
//! | `sessions` | client connections after the handshake, with short plans and reads |
//! | `channels` | peer connections, whose heartbeats must not wait for clients |
//! | `handshakes` | TLS handshakes of both listeners, and checks of certificates and evidence |
//! | `transfers` | sends, receives and repairs payloads |
//! | `errands` | slow jobs of the node: opens blocks from disk, and gets evidence for leases |
//! | `reexecution` | executes the blocks of other nodes again |
//! | `snapshots` | seals and writes snapshots |
//! | `history` | moves older entries of append-only maps to disk; only if the node takes snapshots |
//!
//! Temporary threads get evidence for peers, and read or verify a copy of the ledger.
//!
//! # Pools
//!
//! | name | work |
//! |---|---|
//! | `plan` | decodes writes and verifies their signatures |
//! | `read` | long reads of applications |
//! | `background` | reads beyond an actor's allowance, with low priority |
//! | `governance` | plans and reads of governance sessions |
//! | `report` | evidence that clients request |
//! | `hellos` | authenticates encapsulated messages |
//! | `payloads` | reads and writes the files of payloads |

#[cfg(feature = "adversary")]
mod adversary;
mod enclave;
mod history;
mod manager;
mod payloads;
mod publisher;
mod sessions;
mod snapshots;
mod worker;

pub use enclave::{Enclave, EnclaveError, EnclavePort, SLOT_KEY, Setup, redact_panics};
pub use snapshots::SnapshotSettings;
pub use synod_api::StartingNode;
pub use synod_peers::{
    Answer, ContinueError, CopyTarget, LockedError, LockedNode, MissingShares, PeerAddresses, Provision,
    ProvisionError, RecordSource, SlotUnknown, Stored, StoredLedger, StoredSnapshots, seal_auditor_shares, seal_shares,
};
pub use synod_transport::TlsSetupError;
