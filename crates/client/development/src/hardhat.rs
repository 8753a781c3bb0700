//! What Hardhat's test suites assume of its own network. The sandbox applies this to anvil too.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio::time::timeout;

/// Estimates up to this size stay exact: tests of plain transfers compute with them.
const EXACT_ESTIMATE_GAS: u64 = 40_000;

/// Other estimates are doubled, and get this much more. Contracts that continue after a failed inner call need it.
const SPARE_GAS: u64 = 200_000;

/// An estimate is not raised above this: the gas limit of Hardhat's own network.
const RAISED_GAS_MAX: u64 = 30_000_000;

/// How long a nonce stays reserved for the client that asked for it.
const NONCE_RESERVED_FOR: Duration = Duration::from_secs(1);

/// The estimate that Hardhat gets in place of `gas`. On its own network, transactions get far more gas than they need.
pub fn raised_estimate(gas: u64) -> u64 {
    if gas <= EXACT_ESTIMATE_GAS || gas >= RAISED_GAS_MAX {
        return gas;
    }
    (2 * gas + SPARE_GAS).min(RAISED_GAS_MAX)
}

/// Hardhat asks for a nonce before it signs. Without a reservation, concurrent sends would all get the same one.
#[derive(Default)]
pub struct Nonces {
    /// Held from a query of the next nonce until the next send begins.
    turn: Arc<Mutex<()>>,
    /// Changes when a send begins.
    sends: watch::Sender<()>,
}

impl Nonces {
    /// Waits until no other client has a reservation.
    pub async fn turn(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.turn).lock_owned().await
    }

    /// Keeps `turn` until the next send begins, or for a moment if none does.
    pub fn reserve(&self, turn: OwnedMutexGuard<()>) {
        let mut sends = self.sends.subscribe();
        tokio::spawn(async move {
            let _ = timeout(NONCE_RESERVED_FOR, sends.changed()).await;
            drop(turn);
        });
    }

    /// Ends the reservation, because a send begins.
    pub fn release(&self) {
        self.sends.send_replace(());
    }
}
