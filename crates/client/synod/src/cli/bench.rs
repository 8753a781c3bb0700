//! The command line of `synod bench`.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use clap::builder::RangedU64ValueParser;
use clap::{Args, Subcommand};

use super::NetworkArgs;
use super::times::duration;

/// The workloads.
#[derive(Debug, Subcommand)]
#[command(after_help = BENCH_NOTES)]
pub enum BenchCommand {
    /// Messages by key.
    Log(BenchLogArgs),
    /// Transfers of Ether between a thousand accounts.
    Transfer(LoadArgs),
    /// Transfers of an ERC-20 token between a thousand accounts.
    Erc20(LoadArgs),
    /// Contract calls of a million gas from a thousand accounts.
    Compute(BenchComputeArgs),
    /// Reads of ERC-20 balances with eth_call; with a login if the network is confidential.
    Call(LoadArgs),
    /// Reads of random Ethereum blocks, receipts and logs.
    History(LoadArgs),
    /// Blocks of Ethereum's main network, each checked against its header.
    Replay(BenchReplayArgs),
}

/// The options of all benchmarks.
#[derive(Clone, Debug, Args)]
pub struct LoadArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The number of connections.
    #[arg(long, default_value_t = 1, value_parser = count(1..=1_024))]
    pub connections: usize,
    /// The number of requests in flight per connection [default: log and history 1, transfer, erc20, compute and call 200, replay 2].
    #[arg(long, value_parser = count(1..=100_000))]
    pub depth: Option<usize>,
    /// The number of transactions per request.
    #[arg(long, default_value_t = 1, value_parser = count(1..=1_000))]
    pub batch: usize,
    /// The number of transactions per second over all connections [default: as many as the network accepts].
    ///
    /// Latency then counts from the scheduled time of a transaction, even if it had to wait.
    #[arg(long)]
    pub rate: Option<f64>,
    /// The duration: a number of seconds, or a time with units such as 1m30s.
    #[arg(long, default_value_t = 10.0, value_parser = seconds)]
    pub duration: f64,
    /// Stop after this many transactions [default: when the time is up].
    #[arg(long, value_name = "N")]
    pub transactions: Option<u64>,
    /// Send to this node [default: the leader; reads alone: all nodes in turn].
    #[arg(long, value_name = "ID")]
    pub node: Option<u64>,
    /// Show the current rate and latency on standard error.
    #[arg(long)]
    pub live: bool,
}

/// The options of `bench log`.
#[derive(Debug, Args)]
pub struct BenchLogArgs {
    /// The common options.
    #[command(flatten)]
    pub load: LoadArgs,
    /// The percentage of reads; 100 for reads only.
    #[arg(long, default_value_t = 0, value_name = "PERCENT", value_parser = clap::value_parser!(u64).range(0..=100))]
    pub reads: u64,
    /// The size of a message, in bytes.
    #[arg(long, default_value_t = 100, value_parser = count(32..=65_536))]
    pub size: usize,
    /// The number of different keys.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub keys: u64,
}

/// The options of `bench compute`.
#[derive(Debug, Args)]
pub struct BenchComputeArgs {
    /// The common options.
    #[command(flatten)]
    pub load: LoadArgs,
    /// Let all calls change the same word of storage, instead of one for each account.
    #[arg(long)]
    pub conflict: bool,
}

/// The options of `bench replay`.
#[derive(Debug, Args)]
pub struct BenchReplayArgs {
    /// The common options. Each connection replays one block at a time; --rate, --duration, --transactions do not
    /// apply.
    #[command(flatten)]
    pub load: LoadArgs,
    /// Blocks: gzipped JSON {block, alloc, blockHashes}.
    #[arg(required = true)]
    pub files: Vec<PathBuf>,
}

fn count(range: RangeInclusive<u64>) -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(range)
}

fn seconds(text: &str) -> Result<f64, String> {
    text.parse().or_else(|_| duration(text).map(|duration| duration.as_secs_f64()))
}

const BENCH_NOTES: &str = "\
With --json, prints one object: {workload, transactions, errors, committed_per_s, quorum_commit_ms: {p50, p99, max}, \
all_commit_ms: {p50, p99, max}, cpu_s: {nodes: [..], client}}; for replay also blocks: [{number, transactions, \
gas_used_ok, logs_bloom_ok, receipts_root_ok, committed_per_s}].

The latency of a transaction is that of its request. all_commit_ms is sampled: every node is probed for the transaction. \
cpu_s covers the measurement only; null for remote nodes. The measurement excludes connecting, signing, deployment, and \
the state before a replayed block.

transfer, erc20 and compute send from a thousand accounts that every sandbox funds (key N is keccak256 of `synod bench account \
N`), so run only one of them at a time.

Exit status 1 if any response was wrong or lost.";
