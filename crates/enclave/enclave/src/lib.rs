//! The enclave of a node: client and peer sessions, the manager loop and the worker loop.
//!
//! ```text
//!  host --ToEnclave--> [sessions: TLS, HTTP]  --requests-->  [manager: Node]  --Execute-->  [worker: Worker]
//!       <--ToHost----         ^  \--reads: committed snapshots----- | --answers-- | <--Executed--/
//!                              \------------------------------------/             |
//!       <--Append, ReadLedger ----------------------------------------------------/
//! ```
//! These three threads do most of the work. Another thread opens blocks that are read back from disk, and small
//! thread pools run long plans and reads. Messages between threads carry batches: all requests of a burst, all
//! responses of a block. Responses to writes pass through the worker thread, which first publishes the writes.
//!
//! [`Enclave::start`] replays the ledger and starts the threads. [`Enclave::port`] receives the host's messages. The
//! host learns the sizes and times of what crosses the boundary; DISCLOSURE.md lists them.

#[cfg(feature = "adversary")]
mod adversary;
mod client;
mod clock;
mod enclave;
mod fair_queue;
mod history;
mod lock;
mod manager;
mod manager_port;
mod payloads;
mod peer;
mod pool;
mod read_time;
mod scratch;
mod serving;
mod sessions;
mod slot;
mod snapshots;
mod stored;
mod stream;
mod tasks;
#[cfg(test)]
mod testing;
mod tls;
mod upkeep;
mod worker;

pub use client::probes::StartingNode;
pub use enclave::{Enclave, EnclaveError, EnclavePort, SLOT_KEY, Setup, redact_panics};
pub use peer::copy::CopyTarget;
pub use peer::locked::{LockedError, LockedNode, MissingShares};
pub use peer::provisioning::{Answer, PeerAddresses, Provision, ProvisionError};
pub use peer::recover::{ContinueError, seal_auditor_shares, seal_shares};
pub use slot::SlotUnknown;
pub use snapshots::SnapshotSettings;
pub use stored::{RecordSource, Stored, StoredLedger, StoredSnapshots};
pub use tls::TlsSetupError;
