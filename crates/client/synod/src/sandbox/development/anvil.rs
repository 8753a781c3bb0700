//! Runs Foundry's anvil as the development chain.
//!
//! The sandbox accepts the connections. Those of Hardhat go through [`super::hardhat`], all others directly to anvil.

use std::io::{self, Cursor};
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, ChildStdout, Command};
use tokio::task::JoinSet;

use super::ACCOUNTS;
use super::console::Console;
use super::hardhat::Hardhat;
use crate::failure::{Failure, Hint};
use crate::sandbox::create::CHAIN_ID;

/// The options of anvil. Its default accounts are those of a sandbox.
const OPTIONS: &[&str] =
    &["--hardfork=osaka", "--disable-code-size-limit", "--base-fee=0", "--prune-history=64", "--port=0"];

/// The most bytes that are searched for the name of the client.
const HEAD_BYTES_MAX: u64 = 16 << 10;

/// A running anvil, until this is dropped.
pub struct Anvil {
    _process: ProcessGroup,
    _server: JoinSet<()>,
}

impl Anvil {
    /// Starts anvil, and serves it on `listener`.
    ///
    /// # Errors
    /// If anvil is not installed, or ends before it listens.
    pub async fn start(listener: TcpListener) -> Result<Self, Failure> {
        let (process, address) = start_anvil().await?;
        Ok(Self { _process: process, _server: JoinSet::from_iter([serve(listener, address)]) })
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
    // Colours would hide which lines are its own.
    anvil.env("NO_COLOR", "1");
    let started = anvil.stdin(Stdio::null()).stdout(Stdio::piped()).process_group(0).spawn();
    let mut child = started
        .map(ProcessGroup)
        .map_err(|error| format!("cannot start anvil: {error}"))
        .hint("remove --policy transparent for Synod's own chain; or install Foundry; or run npm install @foundry-rs/anvil and add node_modules/.bin to PATH")?;
    let mut lines = BufReader::new(child.0.stdout.take().expect("it is piped")).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if let Some(address) = line.strip_prefix("Listening on ").and_then(|address| address.parse().ok()) {
            tokio::spawn(show_console(lines.into_inner()));
            return Ok((child, address));
        }
    }
    Err(Failure::new("anvil has ended before it listened", "see its message above; Synod is tested with anvil 1.7"))
}

/// Prints the lines of `console.log`. anvil also logs each request, and would block on a full pipe.
async fn show_console(output: BufReader<ChildStdout>) {
    let mut console = Console::default();
    let mut lines = output.split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        for line in console.read(&String::from_utf8_lossy(&line)) {
            eprintln!("{line}");
        }
    }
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
