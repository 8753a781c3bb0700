//! The pools to which the node hands hashes and signatures.

use std::io;

use synod_ledger::JobPool;
use synod_node::Node;
use synod_transport::{Length, Pool};
use synod_types::ActorId;

/// The most cores for the leaves of a block. With more, the rest of sealing would take most of the time.
const HASHING_CORES_MAX: usize = 8;

/// The most cores for the signatures of requests: more would verify them faster than a leader orders requests.
const SIGNATURE_CORES_MAX: usize = 16;

/// Gives `node` its pools, for a machine with so many `cores`. They are separate, so that no block waits behind signatures.
pub fn start(node: &mut Node, cores: usize) -> io::Result<()> {
    let hashing = start_pool("hashing", cores.min(HASHING_CORES_MAX))?;
    let signatures = start_pool("signatures", cores.min(SIGNATURE_CORES_MAX))?;
    node.set_pools(hashing, signatures);
    Ok(())
}

fn start_pool(name: &str, cores: usize) -> io::Result<JobPool> {
    // All jobs count as those of one actor, to which a pool does not give its last thread.
    let pool = Pool::start(name, cores + 1)?;
    Ok(JobPool::new(move |job| {
        pool.spawn(ActorId::default(), Length::Unknown, move || {
            job();
            Box::new(|| ())
        });
    }))
}
