//! `--dev`: a chain in memory serves the Ethereum URL, for test suites that set the time, take snapshots or impersonate accounts.
//!
//! A ledger cannot go back, and nodes must have no way to forge a sender. So the chain runs beside the nodes. It is
//! [`synod_development`] in this process, or [`anvil`] with `--policy transparent`.

mod anvil;
mod console;
mod hardhat;
mod synod;

use std::net::Ipv4Addr;

use synod_client::Network;
use synod_gateway::Access;
use tokio::net::TcpListener;

use self::anvil::Anvil;
use self::synod::SynodChain;
use crate::cli::{ReadPolicy, SandboxArgs};
use crate::failure::Failure;
use crate::local_network::NetworkDir;

/// The number of accounts, as in Hardhat.
const ACCOUNTS: usize = 20;

/// The development chain of a sandbox, until this is dropped.
pub struct DevelopmentChain {
    pub url: String,
    backend: Backend,
}

enum Backend {
    Anvil {
        _running: Anvil,
    },
    /// Synod's chain needs the actors of the network, so it starts later.
    Waiting(TcpListener),
    Synod {
        _running: SynodChain,
    },
}

impl DevelopmentChain {
    /// Listens on `port`; 0 selects a free one. Starts anvil if `args` ask for it.
    ///
    /// # Errors
    /// If the port is in use, or anvil does not start.
    pub async fn open(port: u16, args: &SandboxArgs) -> Result<Self, Failure> {
        let cannot_listen = |error| Failure::new(format!("cannot listen on port {port}: {error}"), "set --rpc-port");
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(cannot_listen)?;
        let url = format!("http://{}", listener.local_addr().map_err(cannot_listen)?);
        let (name, backend) = match args.policy {
            Some(ReadPolicy::Confidential) | None => ("a development chain", Backend::Waiting(listener)),
            Some(ReadPolicy::Transparent) => ("anvil", Backend::Anvil { _running: Anvil::start(listener).await? }),
        };
        eprintln!("warning: with --dev, {name} serves the Ethereum URL from memory; nothing of it is in the ledger");
        Ok(Self { url, backend })
    }

    /// Starts Synod's chain, if that is the one, with the actors of the network in `dir`.
    ///
    /// # Errors
    /// If a certificate is unreadable, or `dir` is not writable.
    pub fn start(self, dir: &NetworkDir, network: &Network, access: Access) -> Result<Self, Failure> {
        let Backend::Waiting(listener) = self.backend else { return Ok(self) };
        let _running = SynodChain::start(listener, &self.url, dir, network, access)?;
        Ok(Self { url: self.url, backend: Backend::Synod { _running } })
    }

    /// The URL for the organisation with this `name`. anvil has no organisations.
    pub fn url_of(&self, name: &str) -> Option<String> {
        matches!(self.backend, Backend::Synod { .. }).then(|| format!("{}/as/{name}", self.url))
    }
}
