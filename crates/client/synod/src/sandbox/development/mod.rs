//! `--dev`: anvil serves the Ethereum URL, for test suites that set the time, take snapshots or impersonate accounts.
//!
//! A ledger cannot go back, and nodes must have no way to forge a sender. So this chain is another process, in memory.

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::create::CHAIN_ID;
use crate::failure::{Failure, Hint};

/// The options of anvil. Its default accounts are those of a sandbox.
const OPTIONS: &[&str] = &[
    "--accounts=20",
    "--hardfork=osaka",
    "--disable-code-size-limit",
    "--gas-limit=100000000",
    "--base-fee=0",
    "--prune-history=64",
];

/// A running anvil, until this is dropped.
pub struct Anvil {
    pub url: String,
    _child: Child,
}

impl Anvil {
    /// Starts anvil on `port`; 0 selects a free one.
    ///
    /// # Errors
    /// If it is not installed, or ends before it listens.
    pub async fn start(port: u16) -> Result<Self, Failure> {
        let mut anvil = Command::new("anvil");
        anvil.args(OPTIONS).args(["--chain-id", &CHAIN_ID.to_string(), "--port", &port.to_string()]);
        let started = anvil.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn();
        let mut child = started
            .map_err(|error| format!("cannot start anvil: {error}"))
            .hint("install Foundry, or run npm install @foundry-rs/anvil and add node_modules/.bin to PATH")?;
        let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            if let Some(address) = line.strip_prefix("Listening on ") {
                // anvil logs each request, and would block on a full pipe.
                tokio::spawn(async move { tokio::io::copy(&mut lines.into_inner(), &mut tokio::io::sink()).await });
                return Ok(Self { url: format!("http://{address}"), _child: child });
            }
        }
        Err(Failure::new(
            "anvil has ended before it listened",
            "see its message above; if the port is in use, set --rpc-port",
        ))
    }
}
