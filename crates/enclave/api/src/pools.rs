//! The thread pools of the manager's process. Plans and reads of applications run in those of the worker.

use std::io;

use synod_transport::Pool;

/// The thread pools of the manager's process.
pub struct Pools {
    /// The pool for proposals and reads of governance.
    pub(crate) governance: Pool,
    /// The pool for fresh reports that clients request. A processor makes one report at a time, which may take seconds, and peers need
    /// reports too. With one thread, clients delay a peer by one report at most.
    pub(crate) reports: Pool,
    /// The thread that authenticates encapsulated messages, and signs evidence with a shared report.
    pub(crate) hellos: Pool,
    /// The thread for the files of payloads.
    pub payloads: Pool,
    /// The thread that completes pages of the change feed. Subscribers poll all day, and must not delay votes.
    pub(crate) feed: Pool,
}

impl Pools {
    /// Starts the threads.
    ///
    /// # Errors
    /// If the system cannot start them.
    pub fn start() -> io::Result<Self> {
        Ok(Self {
            governance: Pool::start("governance", GOVERNANCE_THREADS)?,
            reports: Pool::start("report", 1)?,
            hellos: Pool::start("hellos", 1)?,
            payloads: Pool::start("payloads", 1)?,
            feed: Pool::start("feed", 1)?,
        })
    }
}

/// Governance threads: members use them only occasionally.
const GOVERNANCE_THREADS: usize = 1;

/// Plans of one connection in the pool at once. Most take less than a hundred microseconds, and the threads should
/// not run idle before the session sends more.
pub const POOL_PLANS_MAX: usize = 32;

/// Brief reads of one connection in the pool at once: enough that they cross to the worker and back in batches.
pub const POOL_BRIEF_READS_MAX: usize = 32;

/// Reads of one connection in the pool at once: each may take a second and delays others.
pub const POOL_READS_MAX: usize = 4;
