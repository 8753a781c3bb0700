//! `--dev`: anvil serves the Ethereum URL, for test suites that set the time, take snapshots or impersonate accounts.
//!
//! A ledger cannot go back, and nodes must have no way to forge a sender. So this chain is another process, in memory.
//! The sandbox accepts the connections. Those of Hardhat go through [`hardhat`], all others directly to anvil.

mod hardhat;

use std::io::{self, Cursor};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

use super::create::CHAIN_ID;
use crate::failure::{Failure, Hint};
use hardhat::Hardhat;

/// The options of anvil. Its default accounts are those of a sandbox.
const OPTIONS: &[&str] =
    &["--hardfork=osaka", "--disable-code-size-limit", "--base-fee=0", "--prune-history=64", "--port=0"];

/// The number of accounts, as in Hardhat.
const ACCOUNTS: usize = 20;

/// The most bytes that are searched for the name of the client.
const HEAD_BYTES_MAX: u64 = 16 << 10;

/// A running development chain, until this is dropped.
pub struct DevelopmentChain {
    pub url: String,
    _anvil: ProcessGroup,
    _server: JoinSet<()>,
}

impl DevelopmentChain {
    /// Starts anvil, and listens on `port`; 0 selects a free one.
    ///
    /// # Errors
    /// If the port is in use, anvil is not installed, or it ends before it listens.
    pub async fn start(port: u16) -> Result<Self, Failure> {
        let cannot_listen = |error| Failure::new(format!("cannot listen on port {port}: {error}"), "set --rpc-port");
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(cannot_listen)?;
        let url = format!("http://{}", listener.local_addr().map_err(cannot_listen)?);
        let (anvil, address) = start_anvil().await?;
        Ok(Self { url, _anvil: anvil, _server: JoinSet::from_iter([serve(listener, address)]) })
    }
}

/// A process and its children, until this is dropped. npm installs a script in place of anvil, which starts the program.
struct ProcessGroup(Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(leader) = self.0.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
            // They may have ended already.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

async fn start_anvil() -> Result<(ProcessGroup, SocketAddr), Failure> {
    let mut anvil = Command::new("anvil");
    anvil.args(OPTIONS).arg(format!("--chain-id={CHAIN_ID}")).arg(format!("--accounts={ACCOUNTS}"));
    let started = anvil.stdin(Stdio::null()).stdout(Stdio::piped()).process_group(0).spawn();
    let mut child = started
        .map(ProcessGroup)
        .map_err(|error| format!("cannot start anvil: {error}"))
        .hint("install Foundry, or run npm install @foundry-rs/anvil and add node_modules/.bin to PATH")?;
    let mut lines = BufReader::new(child.0.stdout.take().expect("it is piped")).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if let Some(address) = line.strip_prefix("Listening on ").and_then(|address| address.parse().ok()) {
            // anvil logs each request, and would block on a full pipe.
            tokio::spawn(async move { tokio::io::copy(&mut lines.into_inner(), &mut tokio::io::sink()).await });
            return Ok((child, address));
        }
    }
    Err(Failure::new("anvil has ended before it listened", "see its message above; Synod is tested with anvil 1.7"))
}

async fn serve(listener: TcpListener, anvil: SocketAddr) {
    let hardhat = Arc::new(Hardhat::new(anvil));
    loop {
        match listener.accept().await {
            // An error affects only that client.
            Ok((client, _)) => drop(tokio::spawn(route(client, anvil, Arc::clone(&hardhat)))),
            // Probably out of file descriptors: wait until some connections end.
            Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    }
}

/// Serves a connection according to the `User-Agent` of its first request.
async fn route(client: TcpStream, anvil: SocketAddr, hardhat: Arc<Hardhat>) -> io::Result<()> {
    client.set_nodelay(true)?;
    let (input, output) = client.into_split();
    let (mut input, mut head) = (BufReader::new(input).take(HEAD_BYTES_MAX), String::new());
    while !head.ends_with("\r\n\r\n") && input.read_line(&mut head).await? > 0 {}
    let is_hardhat = head.to_ascii_lowercase().contains("\r\nuser-agent: hardhat");
    let mut client = tokio::io::join(Cursor::new(head).chain(input.into_inner()), output);
    if is_hardhat {
        return hardhat.serve(client).await;
    }
    let mut anvil = TcpStream::connect(anvil).await?;
    anvil.set_nodelay(true)?;
    tokio::io::copy_bidirectional(&mut client, &mut anvil).await.map(drop)
}
