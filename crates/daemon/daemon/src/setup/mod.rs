//! Lets an operator without a shell set up a node that waits for the network's keys.
//!
//! ```text
//! client port ──▶ routes ── public: status, proposal, report of the boot
//!                        ── operator: the encrypted ledger, its snapshots, payloads and the log, also while the node runs
//!                        ── operator ──▶ orders: found, join, store a ledger, recover
//! ```
//! The operator authenticates with `operator.key` in the TLS handshake. The host knows that key too, so it protects no data. It only
//! keeps others from taking over a node. All input is as untrusted as the node's disk.

mod files;
mod messages;
mod orders;
mod routes;
mod uploaded_outline;

pub use self::files::FilesPath;
pub use self::messages::{Awaited, BODY_BYTES_MAX, Found, Join, Joined, Status, path};
pub(crate) use self::orders::Orders;
pub(crate) use self::routes::Routes;
