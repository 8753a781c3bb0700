//! `synod`: runs nodes and sandboxes, connects to networks, and verifies ledgers.
//!
//! [`cli`] is the command line. [`command`] has a module for each command, and [`sandbox`] runs whole networks. Other
//! crates do the work: `synod-enclave` and `synod-host` implement nodes, `synod-client` clients, `synod-gateway` the
//! Ethereum gateway, and `synod-bench` the benchmarks.

/// Replaces the standard macro, which panics if the reader of standard error has gone, as in `2>&1 | head`. Messages quote files, nodes
/// and other users, so none may control the terminal.
macro_rules! eprint {
    ($($arguments:tt)*) => {
        drop(std::io::Write::write_all(&mut std::io::stderr(), $crate::output::printable(&format!($($arguments)*)).as_bytes()))
    };
}

/// See [`eprint`].
macro_rules! eprintln {
    ($($arguments:tt)+) => {
        eprint!("{}\n", format_args!($($arguments)+))
    };
}

mod adapters;
mod authority;
mod cli;
mod command;
mod failure;
mod formats;
mod hsm;
mod image;
mod node_dir;
mod output;
mod overwrite;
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
    synod_files::ask_for_passphrases(output::ask_for_passphrase);
    // Many commands read or create private keys.
    let hidden = synod_tee::hide_memory().hint("synod needs Linux");
    let status = hidden.and_then(|()| run(command.unwrap_or_else(Command::sandbox), json));
    status.unwrap_or_else(|failure| failure.report())
}

fn run(command: Command, json: bool) -> Result<ExitCode, Failure> {
    formats::check(&command, json)?;
    match command {
        // These commands choose their exit status.
        Command::Sandbox(args) => return wait_for(sandbox::sandbox(args, json)),
        Command::Node(NodeCommand::Status(args)) => return wait_for(command::node::status(args, json)),
        Command::Verify(VerifyCommand::Node(args)) => return wait_for(command::verify::node(args, json)),
        Command::Verify(VerifyCommand::Bundle(args)) => return command::verify::bundle(&args, json),
        Command::Verify(VerifyCommand::Proof(args)) => return command::proof::verify(&args, json),
        Command::Ledger(command) => return command::ledger::ledger(&command, json),
        Command::Bench(command) => return wait_for(command::bench::bench(command, json)),

        // A node has its own runtimes and threads.
        Command::Node(NodeCommand::Run(args)) => command::run_node::run(&args)?,
        Command::Node(NodeCommand::Init(args)) => command::init::init(&args, json)?,
        Command::Node(NodeCommand::Join(args)) => command::join::join(&args, json)?,
        Command::Node(NodeCommand::Vouch(args)) => command::vouch::vouch(&args)?,
        Command::Node(NodeCommand::Renew(args)) => command::renew::renew(&args, json)?,
        Command::Node(NodeCommand::Reseal(args)) => command::run_node::reseal(&args)?,
        Command::Node(NodeCommand::Service(args)) => wait_for(command::service::service(args, json))?,
        Command::Node(NodeCommand::AuditorKey(args)) => wait_for(platform::export_auditor_key(&args))?,
        Command::Node(NodeCommand::Proofs(args)) => wait_for(command::proof::list(args, json))?,
        Command::Network(NetworkCommand::New(args)) => command::network::new(&args, json)?,
        Command::Measure(args) => command::verify::measure(&args, json)?,
        Command::Release(command) => command::release::release(&command, json)?,
        Command::Identity(command) => command::identity::identity(&command, json)?,
        Command::Backup(args) => command::backup::backup(&args, json)?,
        Command::Audit(command) => command::decrypt::audit(&command, json)?,
        Command::Share(command) => command::share::share(&command, json)?,
        Command::Recover(command) => command::recover::recover(&command, json)?,
        Command::Migrate(args) => command::migrate::migrate(&args, json)?,
        Command::Image(command) => wait_for(image::image(command, json))?,
        Command::Gateway(args) => wait_for(command::gateway::gateway(args, json))?,
        Command::Log(command) => wait_for(command::log::log(command, json))?,
        Command::Evm(command) => wait_for(command::evm::evm(command, json))?,
        Command::Payload(command) => wait_for(command::payload::payload(command, json))?,
        Command::Receipt(command) => wait_for(command::receipt::receipt(command, json))?,
        Command::Constitution(command) => wait_for(governance::constitution(command, json))?,
        Command::Proposal(command) => wait_for(governance::proposal(command, json))?,
        Command::Ballot(command) => wait_for(governance::ballot(command, json))?,
        Command::Rule(command) => wait_for(governance::rule(command, json))?,
        Command::Revoke(args) => wait_for(governance::revoke(args, json))?,
        Command::Gov(command) => wait_for(governance::gov(command, json))?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs a client command on one thread, to leave the other cores to local nodes.
fn wait_for<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = Builder::new_current_thread().enable_all().build().hint("let the process open files and sockets")?;
    LocalSet::new().block_on(&runtime, work)
}
