//! `synod`: runs nodes and sandboxes, connects to networks, and verifies ledgers.
//!
//! [`cli`] is the command line. [`command`] has a module for each command, and [`sandbox`] runs whole networks. Other
//! crates do the work: `synod-enclave` and `synod-host` implement nodes, `synod-client` clients, `synod-gateway` the
//! Ethereum gateway, and `synod-bench` the benchmarks.

/// Replaces the standard macro, which panics if the reader of standard error has gone, as in `2>&1 | head`.
macro_rules! eprint {
    ($($arguments:tt)*) => {
        drop(std::io::Write::write_fmt(&mut std::io::stderr(), format_args!($($arguments)*)))
    };
}

/// See [`eprint`].
macro_rules! eprintln {
    ($($arguments:tt)+) => {
        eprint!("{}\n", format_args!($($arguments)+))
    };
}

mod adapters;
mod cli;
mod command;
mod failure;
mod hsm;
mod image;
mod node_dir;
mod output;
mod platform;
mod provision;
mod sandbox;
mod signals;

use std::process::ExitCode;

use clap::Parser;
use tokio::runtime::Builder;
use tokio::task::LocalSet;

use command::governance;

use cli::{Cli, Command, NetworkCommand, NodeCommand, VerifyCommand, misuse};
use failure::{Failure, Hint};

/// Most memory of a node is freed by another thread than the one that has allocated it, which is slow with glibc's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    if image::init::is_init() {
        image::init::init();
    }
    let arguments: Vec<_> = std::env::args_os().collect();
    let Cli { json, command } = match Cli::try_parse_from(&arguments) {
        Ok(cli) => cli,
        Err(error) => return misuse::report(&error, &arguments),
    };
    // Many commands read or create private keys.
    let hidden = synod_tee::hide_memory().hint("synod needs Linux");
    match hidden.and_then(|()| run(command.unwrap_or_else(Command::sandbox), json)) {
        Ok(status) => status,
        Err(failure) => failure.report(),
    }
}

fn run(command: Command, json: bool) -> Result<ExitCode, Failure> {
    match command {
        // A node has its own runtimes and threads.
        Command::Node(NodeCommand::Run(args)) => command::run_node::run(&args),
        Command::Node(NodeCommand::Init(args)) => command::init::init(&args, json).map(|()| ExitCode::SUCCESS),
        Command::Network(NetworkCommand::New(args)) => command::network::new(&args, json).map(|()| ExitCode::SUCCESS),
        Command::Node(NodeCommand::Join(args)) => command::join::join(&args, json).map(|()| ExitCode::SUCCESS),
        Command::Node(NodeCommand::Vouch(args)) => command::identity::vouch(&args).map(|()| ExitCode::SUCCESS),
        Command::Node(NodeCommand::Renew(args)) => command::renew::renew(&args, json).map(|()| ExitCode::SUCCESS),
        Command::Node(NodeCommand::Reseal(args)) => command::run_node::reseal(&args).map(|()| ExitCode::SUCCESS),
        Command::Measure(args) => command::verify::measure(&args, json).map(|()| ExitCode::SUCCESS),
        Command::Release(command) => command::release::release(&command, json).map(|()| ExitCode::SUCCESS),
        Command::Verify(VerifyCommand::Bundle(args)) => command::verify::bundle(&args, json),
        Command::Verify(VerifyCommand::Proof(args)) => command::proof::verify(&args, json),
        Command::Ledger(command) => command::ledger::ledger(&command, json),
        Command::Identity(command) => command::identity::identity(&command, json).map(|()| ExitCode::SUCCESS),
        Command::Backup(args) => command::backup::backup(&args, json).map(|()| ExitCode::SUCCESS),
        Command::Audit(command) => command::decrypt::audit(&command, json),
        Command::Share(command) => command::share::share(&command, json).map(|()| ExitCode::SUCCESS),
        Command::Recover(command) => command::recover::recover(&command, json).map(|()| ExitCode::SUCCESS),
        other => wait_for(dispatch(other, json)),
    }
}

async fn dispatch(command: Command, json: bool) -> Result<ExitCode, Failure> {
    let done = |()| ExitCode::SUCCESS;
    match command {
        Command::Sandbox(args) => sandbox::sandbox(args, json).await,
        Command::Node(NodeCommand::Status(args)) => command::node::status(args, json).await,
        Command::Node(NodeCommand::Service(args)) => command::service::service(args, json).await.map(done),
        Command::Node(NodeCommand::AuditorKey(args)) => platform::export_auditor_key(&args).await.map(done),
        Command::Node(NodeCommand::Proofs(args)) => command::proof::list(args, json).await.map(done),
        Command::Image(command) => image::image(command, json).await,
        Command::Gateway(args) => command::gateway::gateway(args, json).await.map(done),
        Command::Log(command) => command::log::log(command, json).await.map(done),
        Command::Evm(command) => command::evm::evm(command, json).await.map(done),
        Command::Payload(command) => command::payload::payload(command, json).await.map(done),
        Command::Receipt(command) => command::receipt::receipt(command, json).await.map(done),
        Command::Constitution(command) => governance::constitution(command, json).await.map(done),
        Command::Proposal(command) => governance::proposal(command, json).await.map(done),
        Command::Ballot(command) => governance::ballot(command, json).await.map(done),
        Command::Rule(command) => governance::rule(command, json).await.map(done),
        Command::Revoke(args) => governance::revoke(args, json).await.map(done),
        Command::Gov(command) => governance::gov(command, json).await.map(done),
        Command::Verify(VerifyCommand::Node(args)) => command::verify::node(args, json).await,
        Command::Bench(command) => command::bench::bench(command, json).await,
        Command::Network(_)
        | Command::Node(
            NodeCommand::Init(_)
            | NodeCommand::Run(_)
            | NodeCommand::Join(_)
            | NodeCommand::Vouch(_)
            | NodeCommand::Renew(_)
            | NodeCommand::Reseal(_),
        )
        | Command::Measure(_)
        | Command::Release(_)
        | Command::Verify(VerifyCommand::Bundle(_) | VerifyCommand::Proof(_))
        | Command::Ledger(_)
        | Command::Identity(_)
        | Command::Audit(_)
        | Command::Backup(_)
        | Command::Share(_)
        | Command::Recover(_) => unreachable!("run takes these"),
    }
}

/// Runs a client command on one thread, to leave the other cores to local nodes.
fn wait_for<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = Builder::new_current_thread().enable_all().build().hint("let the process open files and sockets")?;
    LocalSet::new().block_on(&runtime, work)
}
