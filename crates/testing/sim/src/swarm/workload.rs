//! The behaviour of the clients in a run.

use super::Delay;
use crate::prng::Prng;

/// The behaviour of clients.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The number of clients, not counting one unknown actor.
    pub clients: usize,
    /// The number of operations per client before the faults end.
    pub operations: usize,
    /// The pause between a response and the next operation.
    pub think: Delay,
    /// The number of keys.
    pub keys: u64,
    /// The most calls in one request.
    pub calls_max: u64,
    /// How long a client waits for a response before it retries at another node.
    pub patience: Delay,
    /// How often a client sends a request to two nodes.
    pub hedges_ppm: u32,
}

impl Workload {
    pub(super) fn draw(prng: &mut Prng, faults_last: u64) -> Self {
        let operations = prng.between(5, 40);
        // Most clients are active for about as long as the faults last. Short delays are more frequent.
        let spread = Delay { min: 0, max: 3 * faults_last / operations };
        Self {
            clients: prng.between(1, 5) as usize,
            operations: operations as usize,
            think: *prng.pick(&[Delay { min: 0, max: 1_000 }, spread, spread]),
            keys: *prng.pick(&[1, 3, 8]),
            calls_max: *prng.pick(&[1, 4, 12]),
            patience: *prng.pick(&[Delay { min: 100_000, max: 1_000_000 }, Delay { min: 1_000_000, max: 5_000_000 }]),
            hedges_ppm: *prng.pick(&[0, 0, 300_000]),
        }
    }

    /// No operations.
    pub const fn none() -> Self {
        Self {
            clients: 2,
            operations: 0,
            think: Delay { min: 0, max: 0 },
            keys: 3,
            calls_max: 1,
            patience: Delay { min: 1_000_000, max: 1_000_000 },
            hedges_ppm: 0,
        }
    }
}
