//! The thread pools of a node.
//!
//! Plans and reads have separate pools, so that heavy reads do not delay writes. Governance and evidence have their own.
//! Reads beyond an actor's [allowance](ReadTime) run in a pool with low priority.

use std::{io, thread};

use synod_transport::{Pool, ReadTime};

use crate::purpose::Purpose;

/// The thread pools of a node.
pub struct Pools {
    plans: Pool,
    reads: Pool,
    governance: Pool,
    /// The pool for reads that `read_time` does not allow in `reads`.
    pub(crate) background: Pool,
    /// What each actor may still use of `reads`.
    pub(crate) read_time: ReadTime,
    /// The pool for evidence that clients request. A processor makes one report at a time, which may take seconds, and peers need
    /// reports too. With one thread, clients delay a peer by one report at most.
    pub(crate) reports: Pool,
    /// The thread that authenticates encapsulated messages.
    pub(crate) hellos: Pool,
    /// The thread for the files of payloads.
    pub payloads: Pool,
}

impl Pools {
    /// Starts the threads.
    ///
    /// # Errors
    /// If the system cannot start them.
    pub fn start() -> io::Result<Self> {
        Ok(Self {
            plans: Pool::start("plan", plan_threads())?,
            reads: Pool::start("read", READ_THREADS)?,
            governance: Pool::start("governance", GOVERNANCE_THREADS)?,
            background: Pool::start_background("background", BACKGROUND_THREADS, READ_THREADS - 1)?,
            read_time: ReadTime::default(),
            reports: Pool::start("report", 1)?,
            hellos: Pool::start("hellos", 1)?,
            payloads: Pool::start("payloads", 1)?,
        })
    }

    /// The pool for plans: decoding writes and verifying their signatures.
    pub(crate) const fn plans(&self, purpose: Purpose) -> &Pool {
        match purpose {
            Purpose::Applications => &self.plans,
            Purpose::Governance => &self.governance,
        }
    }

    /// The pool for reads of snapshots, and for responses that combine many replies.
    pub(crate) const fn reads(&self, purpose: Purpose) -> &Pool {
        match purpose {
            Purpose::Applications => &self.reads,
            Purpose::Governance => &self.governance,
        }
    }
}

/// One planning thread per core, and one more that the busiest actor cannot occupy.
fn plan_threads() -> usize {
    thread::available_parallelism().map_or(1, usize::from).min(PLAN_CORES_MAX) + 1
}

/// Threads for background reads. On a busy node, one such read may take many seconds, so three actors must still leave a thread.
const BACKGROUND_THREADS: usize = 7;

/// Cores used for plans: more would verify signatures faster than a leader executes transactions.
const PLAN_CORES_MAX: usize = 16;

/// Reading threads: each may hold several copies of the largest response.
const READ_THREADS: usize = 3;

/// Governance threads: members use them only occasionally.
const GOVERNANCE_THREADS: usize = 1;

/// Plans of one connection in the pool at once. Most take less than a hundred microseconds, and the threads should
/// not run idle before the session sends more.
pub const POOL_PLANS_MAX: usize = 16;

/// Reads of one connection in the pool at once: each may take a second and delays others.
pub const POOL_READS_MAX: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::ACTOR;

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn only_the_background_has_low_priority() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let (pools, normal) = (Pools::start().unwrap(), niceness());
        assert_eq!(pools.background.run(ACTOR, (), niceness).await, Some((normal + Pool::BACKGROUND_NICENESS).min(19)));
        assert_eq!(pools.reads(Purpose::Applications).run(ACTOR, (), niceness).await, Some(normal));
    }
}
