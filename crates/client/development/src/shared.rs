//! The chain as all connections share it, with the machine's clock and its standard error.

use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

use serde_json::Value;
use synod_types::Time;
use synod_worker::SetupError;
use tokio::sync::watch;

use crate::chain::{Chain, Client, Options};
use crate::hardhat::Nonces;
use crate::rpc::Answer;

/// A chain that answers one request at a time.
pub(crate) struct SharedChain {
    chain: Mutex<Chain>,
    pub(crate) nonces: Nonces,
    /// Changes after each request of a client, which may have added blocks.
    pub(crate) requests: watch::Sender<()>,
}

impl SharedChain {
    pub(crate) fn new(options: Options) -> Result<Self, SetupError> {
        let chain = Mutex::new(Chain::new(options, wall_time())?);
        Ok(Self { chain, nonces: Nonces::default(), requests: watch::Sender::default() })
    }

    /// Lets the chain answer one method.
    pub(crate) fn ask(&self, client: &Client, method: &str, params: &[Value]) -> Answer {
        // The worker contains the panics of executions, and a read changes nothing.
        let mut chain = self.chain.lock().unwrap_or_else(PoisonError::into_inner);
        let answer = chain.answer(wall_time(), client, method, params);
        for line in chain.take_console() {
            eprintln!("{line}");
        }
        answer
    }
}

fn wall_time() -> Time {
    Time(0).after(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}
