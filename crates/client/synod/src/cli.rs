//! The command line and its help. The commands' modules implement it.

mod accountability;
mod audit;
mod evm;
mod gateway;
mod governance;
mod governance_help;
pub mod misuse;

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

pub use accountability::*;
pub use audit::*;
pub use gateway::*;
pub use governance::*;

use alloy_primitives::B256;
use clap::builder::{PossibleValue, PossibleValuesParser, RangedU64ValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use synod_attest::Assurance;
use synod_client::{ClientError, Network};
use synod_types::Time;

mod image;
mod init;
mod join;
mod log;
mod payload;
mod recover;

pub use evm::*;
pub use image::*;
pub use init::{NetworkNewArgs, NodeInitArgs};
pub use join::{NewNodeArgs, NodeJoinArgs};
pub use log::*;
pub use payload::*;
pub use recover::*;

/// Confidential consortium networks: run one, talk to one, check its ledger.
#[derive(Debug, Parser)]
#[command(name = "synod", version, propagate_version = true, max_term_width = 100, after_help = ENVIRONMENT)]
pub struct Cli {
    /// Print data as JSON, for programs.
    #[arg(long, global = true)]
    pub json: bool,
    /// What to do. Default: `sandbox`.
    #[command(subcommand)]
    pub command: Option<Command>,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Start a whole network on this machine: nodes, keys, accounts, an Ethereum URL.
    Sandbox(SandboxArgs),
    /// Run a node, add one to a network, or show the status of all.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Create a network of several organisations.
    #[command(subcommand)]
    Network(NetworkCommand),
    /// Build and run virtual machines that contain a node and nothing else.
    #[command(subcommand)]
    Image(ImageCommand),
    /// Serve Ethereum's JSON-RPC to the tools and users of one organisation.
    ///
    /// The gateway verifies what a node runs before it sends requests to it. With --json: {"url", "tessera_url"}.
    Gateway(GatewayArgs),
    /// Write and read messages by key, for all actors or for chosen readers.
    #[command(subcommand)]
    Log(LogCommand),
    /// Bring another Ethereum chain into the network.
    #[command(subcommand)]
    Evm(EvmCommand),
    /// Store files on the nodes of chosen organisations only, with their digests in the ledger.
    #[command(subcommand)]
    Payload(PayloadCommand),
    /// Show the constitution, compare it with a file, or check a new one.
    #[command(subcommand)]
    Constitution(ConstitutionCommand),
    /// Propose changes to the constitution, and list proposals.
    #[command(subcommand)]
    Proposal(ProposalCommand),
    /// Vote on a proposal.
    #[command(subcommand)]
    Ballot(BallotCommand),
    /// Vote automatically, within the constitution's limits.
    #[command(subcommand)]
    Rule(RuleCommand),
    /// Register a revocation list. Nodes refuse the certificates in it from then on.
    Revoke(RevokeArgs),
    /// Watch proposals, votes and decisions as they happen.
    #[command(subcommand)]
    Gov(GovCommand),
    /// Create, renew and show certificates and keys of actors.
    #[command(subcommand)]
    Identity(IdentityCommand),
    /// Verify or show the files of a ledger. Needs no running node.
    #[command(subcommand)]
    Ledger(LedgerCommand),
    /// Copy the ledger of a node, which may be running. A later copy to the same directory adds only what is new.
    ///
    /// With --json: {"files", "bytes", "last"}: what was written, and the last transaction in the copy.
    Backup(BackupArgs),
    /// Read the epochs that members granted to an auditor. Needs no running node.
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Create keys with which your organisation can help to recover the network.
    #[command(subcommand)]
    Share(ShareCommand),
    /// Continue a ledger with a new node, after most nodes were lost for good.
    #[command(subcommand)]
    Recover(RecoverCommand),
    /// Fetch the receipt of a transaction, or verify a receipt offline.
    #[command(subcommand)]
    Receipt(ReceiptCommand),
    /// Verify which code nodes run, and who vouches for it.
    #[command(subcommand)]
    Verify(VerifyCommand),
    /// Print the code ID of a program: members approve builds by it.
    ///
    /// With --json: {"platform", "code"}.
    Measure(MeasureArgs),
    /// Generate load and measure the throughput of a network.
    #[command(subcommand)]
    Bench(BenchCommand),
}

impl Command {
    /// `synod sandbox` without options.
    pub fn sandbox() -> Self {
        Cli::parse_from(["synod", "sandbox"]).command.expect("the command line names one")
    }
}

/// What to do with a network.
#[derive(Debug, Subcommand)]
pub enum NetworkCommand {
    /// Create a network from a constitution and the founders' nodes.
    ///
    /// The network's keys are created in your node. Your node hands them to those of the other founders, after these have
    /// proved what they run. Prints the network's ID. With --json: {"network", "slot": that of your node}.
    New(NetworkNewArgs),
}

/// What to verify.
#[derive(Debug, Subcommand)]
pub enum VerifyCommand {
    /// Request fresh evidence from a node, or from all nodes, and verify it.
    ///
    /// The evidence is bound to a random number, to the node's key and to this connection. It is compared with the node list
    /// and the members' rules for code and platforms.
    ///
    /// Exit status 0: all are accepted; 1: one is refused, does not respond or is missing in the network file; 2: the command
    /// line is not valid; 4: one is below --assurance. With --json: {"nodes": [{"id", "url", "accepted", "checked": false if it
    /// is missing, "platform", "assurance", "code", "signed_at": seconds since 1970, null for hardware, "measurements": {name:
    /// hex}, "reasons"}], "accepted": number, "assurance": that of the weakest node, "has_rules"}.
    Node(VerifyNodeArgs),
    /// Verify evidence from a file. Needs no network.
    ///
    /// The evidence may be old: it proves what the nodes ran when they signed it. On the software platform, the holder of
    /// platform.key states this time, and could state another one. Output and exit status are those of `synod verify node`, and
    /// 3 if the file is malformed or its constitution lists no nodes.
    Bundle(VerifyBundleArgs),
    /// Verify a proof of misbehaviour, and print who did what. Needs no network.
    ///
    /// The service's certificate is enough for two signatures that contradict each other. An invalid block is executed again,
    /// which needs --ledger and its keys; for a governance block, those of `synod node auditor-key` are enough.
    ///
    /// Exit status 0: the proof holds; 1: it does not, or cannot be checked; 3: it needs --ledger. With --json: {"proven", "node",
    /// "key", "offence", "view", "digest", "transaction", "reason"}; the last two are null unless a block was executed.
    Proof(VerifyProofArgs),
}

/// The nodes to verify.
#[derive(Debug, Args)]
pub struct VerifyNodeArgs {
    /// The node's URL, as in the network file [default: all nodes].
    pub url: Option<String>,
    #[command(flatten)]
    pub network: NetworkArgs,
    #[command(flatten)]
    pub trust: TrustArgs,
    /// Also write the evidence to this file, for `synod verify bundle`.
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
}

/// The evidence to verify.
#[derive(Debug, Args)]
pub struct VerifyBundleArgs {
    /// The file from `synod verify node --save`.
    pub file: PathBuf,
    /// Verify as of this time: seconds since 1970, or a date such as 2026-12-31T12:00:00Z [default: now].
    ///
    /// Evidence expires with the certificates and lists of its vendor or operator.
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub at: Option<Time>,
    #[command(flatten)]
    pub trust: TrustArgs,
}

/// What the user trusts and requires.
#[derive(Debug, Args)]
pub struct TrustArgs {
    /// A constitution that you trust, such as from `synod ledger audit --at` [default: that of the network].
    ///
    /// All nodes must agree on the default, but they could lie together.
    #[arg(long, value_name = "FILE")]
    pub constitution: Option<PathBuf>,
    /// The lowest assurance to accept.
    #[arg(long, value_name = "LEVEL", value_parser = assurance())]
    pub assurance: Option<Assurance>,
}

fn assurance() -> impl TypedValueParser<Value = Assurance> {
    let levels = [
        (Assurance::None, "It is not proven which code the node runs"),
        (Assurance::OperatorVouched, "The operator vouches for it, and can read all data"),
        (Assurance::Hardware, "The hardware proves it"),
    ];
    let named = |(level, help): (Assurance, &'static str)| PossibleValue::new(level.name()).help(help);
    PossibleValuesParser::new(levels.map(named)).map(move |name| {
        let chosen = levels.into_iter().find(|(level, _)| level.name() == name);
        chosen.expect("the parser accepts only these").0
    })
}

fn time(text: &str) -> Result<Time, String> {
    let since = match text.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => humantime::parse_rfc3339_weak(text)
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok())
            .ok_or("use seconds since 1970, or a date such as 2026-12-31T12:00:00Z")?,
    };
    Ok(Time(u64::try_from(since.as_micros()).unwrap_or(u64::MAX)))
}

/// The program to measure.
#[derive(Debug, Args)]
pub struct MeasureArgs {
    /// The program [default: this one].
    #[arg(value_name = "FILE")]
    pub program: Option<PathBuf>,
}

/// The network to connect to.
#[derive(Clone, Debug, Args)]
pub struct NetworkArgs {
    /// The network file, or the directory that holds it as network.json.
    ///
    /// A network file is JSON: {"service_certificate": PATH, "identity": {"certificate": PATH, "key":
    /// PATH}, "nodes": [{"id": 1, "url": "https://127.0.0.1:PORT", "dir": PATH}]}. Paths are relative to
    /// the file; "dir" is set for nodes on this machine. `synod sandbox` writes a network file into its
    /// directory, and sets SYNOD_NODES to it for the command in --exec.
    #[arg(long = "nodes", env = "SYNOD_NODES", value_name = "FILE")]
    pub network: PathBuf,
    /// Authenticate as PATH.crt with the key PATH.key, both PEM [default: the network file's identity].
    ///
    /// In a sandbox, the default is a participant, which cannot vote. To vote, use a member, such as
    /// DIR/members/member-1.
    ///
    /// The .crt may contain a chain: the leaf first, up to the actor's own certificate.
    #[arg(long, env = "SYNOD_IDENTITY", value_name = "PATH")]
    pub identity: Option<PathBuf>,
}

impl NetworkArgs {
    /// Reads the network file, and the identity if `--identity` is set.
    ///
    /// # Errors
    /// If one of the files is unreadable or invalid.
    pub fn load(&self) -> Result<Network, ClientError> {
        Network::load_as(&self.network, self.identity.as_deref())
    }
}

/// The commands for nodes.
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// Run the node whose directory is DIR until SIGTERM or Ctrl-C.
    ///
    /// Exit status 0: stopped normally; 1: failed, and may be restarted; 74: a sync failed, so the disk is unreliable;
    /// 76: members removed the node, or replaced its key; 77: the disk was rolled back, according to the other nodes or to other files on it. After 74 and 77, find the
    /// cause before you restart the node: ledger/refused contains the reason, and the node does not start until that
    /// file is removed.
    Run(NodeRunArgs),
    /// Create the keys of a new node on its own machine, and print the proposal that adds it.
    ///
    /// Start the node with `synod node run`. It waits until members accept the proposal, gets the network's keys from another
    /// node, and catches up. With --json: {"dir", "key", "proposal"}.
    Init(NodeInitArgs),
    /// Like init, but copy the genesis block and addresses from the directory of another node on this machine.
    ///
    /// You can run the node at once: it waits until members accept the proposal, then catches up. The other nodes need
    /// no new configuration, because each node connects to those with lower slots.
    Join(NodeJoinArgs),
    /// Vouch for the code that the nodes on this machine run, with an organisation's key.
    ///
    /// Writes platform.crt next to the node's directory. Restart the nodes afterwards. `synod verify node` then reports the
    /// assurance operator-vouched. A sandbox without --constitution does this itself.
    Vouch(NodeVouchArgs),
    /// Create a new key for a node, and print the proposal that registers it.
    ///
    /// Use it after a theft. If members have approved code, use it also for each upgrade, with the new version, because the
    /// constitution records the version with the key. The node continues with its old key until members accept the new one. Then it stops; start it
    /// again with the version that created the key. With --json: {"slot", "key", "proposal"}.
    Renew(NodeRenewArgs),
    /// After an upgrade, seal the key of a stopped node for this version.
    ///
    /// A node's key is encrypted, so that only the version that wrote it can read it. This command reads it with the file
    /// platform.key next to the node's directory, and encrypts it for this version. A sandbox does this itself.
    Reseal(NodeResealArgs),
    /// Export the auditor's keys, which decrypt governance data in the ledger.
    ///
    /// Asks the running nodes for them, with the key of a node on this machine. Each epoch has its own key, and the file
    /// contains all that this node's ledger needs. Application data stays encrypted. Hand the file only to auditors whom members have admitted (proposal action
    /// grant_auditor).
    AuditorKey(NodeAuditorKeyArgs),
    /// Show the service's current certificate, verified from the pinned one.
    ///
    /// Members may replace the service's key (proposal action rotate_service_identity). Clients that pin the old
    /// certificate continue to work, because nodes prove that the old key endorses the new one. Receipts of later
    /// transactions, however, need the new certificate. The command asks all nodes, because some may lag, and prints
    /// the latest certificate in PEM, followed by its endorsements and the history of keys. Every option and file that
    /// expects the service's certificate accepts this output. If the pinned key may have been stolen, compare the
    /// digest with the output of synod ledger verify, because the holder of a stolen key can impersonate a node. With
    /// --json: {"service_digest", "pinned_digest", "rotated": true if the two differ, "certificate": PEM,
    /// "endorsements": [PEM], "keys": [{"digest", "after", "until": transactions}], "nodes": [{"id", "service_digest",
    /// "at": transaction}]}.
    Service(NodeServiceArgs),
    /// List the proofs of misbehaviour that the nodes know, and save them.
    ///
    /// With --json: {"proofs": [{"node", "offence", "view", "digest", "consequence": null before a conviction, "file"}]}.
    Proofs(NodeProofsArgs),
    /// Show the role, view, last and committed transaction of every node.
    ///
    /// Below the nodes: the application state that this identity's actor uses, and its quota. Members see all actors.
    ///
    /// Then nodes that are low on disk space or memory, and certificates that expire within 90 days or have expired: those of
    /// actors, and the leaf of this identity.
    ///
    /// Last, the organisations that own nodes. If all nodes stop, enough of these organisations must start theirs:
    /// only together can they decrypt the ledger. A warning appears if too few of them respond.
    ///
    /// With --json: {"nodes": [{"id", "url", "pid", "role", "view", "last", "committed", "disk_low", "memory_low", "growth", "dir", "problem"}],
    /// "state": {"quota", "actors": [{"id", "name", "used"}]}, "certificates": [{"holder": "member", "participant" or "leaf",
    /// "name", "expires": seconds since 1970}], "keys": {"needed", "holders": [{"name", "reachable"}]}}; a node that does not
    /// answer has null for all but id, url, dir and problem, which says why, and "state" and "keys" are null if no node reports
    /// them. "pause": {"after", "root"} appears while the network waits for a vote after a stop of all nodes. Exit status 1 if one did not answer.
    Status(NetworkArgs),
}

/// The output of the service's certificate.
#[derive(Debug, Args)]
pub struct NodeServiceArgs {
    #[command(flatten)]
    pub network: NetworkArgs,
    /// Write the certificate to FILE. Use it as `service_certificate` in a network file, or with --service.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

/// The machine to vouch for.
#[derive(Debug, Args)]
pub struct NodeVouchArgs {
    /// The directory of a node on this machine.
    #[arg(long)]
    pub dir: PathBuf,
    /// The organisation: PATH.crt and PATH.key, from `synod identity new --ca`.
    ///
    /// Authorities with other tools issue a certificate with the extended key usage codeSigning for the key platform.key.
    #[arg(long, value_name = "PATH")]
    pub issuer: PathBuf,
}

/// The node that gets a new key.
#[derive(Debug, Args)]
pub struct NodeRenewArgs {
    /// The node's directory.
    #[arg(long)]
    pub dir: PathBuf,
    /// The publisher's signed release of this build (COSE_Sign1), if members accept releases instead of votes.
    #[arg(long, value_name = "FILE")]
    pub release: Option<PathBuf>,
}

/// The file for the auditor's key.
#[derive(Debug, Args)]
pub struct NodeAuditorKeyArgs {
    /// The node's directory.
    #[arg(long)]
    pub dir: PathBuf,
    /// The new file. Keep it outside the node's directory.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
}

/// The node whose keys to seal again.
#[derive(Debug, Args)]
pub struct NodeResealArgs {
    /// The node's directory.
    #[arg(long)]
    pub dir: PathBuf,
}

/// The options of a node.
#[derive(Debug, Args)]
pub struct NodeRunArgs {
    /// The node's directory: node.toml, slot.key, slot.crt, service.crt, ledger/.
    #[arg(long)]
    pub dir: PathBuf,
    /// Stop when standard input closes, which happens when the supervisor exits.
    #[arg(long)]
    pub supervised: bool,
    /// Also store files that the node changes on this disk of a virtual machine, whose directories are in memory.
    #[arg(long, value_name = "FILE", hide = true)]
    pub vm_disk: Option<PathBuf>,
}

/// Who can read governance in the ledger's files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Admin {
    /// Holders of the auditor's keys: see synod node auditor-key.
    #[default]
    Sealed,
    /// Everyone with access to the files.
    Public,
}

/// What organisations can read of each other's Ethereum data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ReadPolicy {
    /// Their own transactions, and what contracts allow.
    Confidential,
    /// Everything.
    Transparent,
}

/// The options of a sandbox.
#[derive(Debug, Args)]
#[command(after_help = SANDBOX_EXAMPLES)]
pub struct SandboxArgs {
    /// The number of nodes. A resumed network keeps its number.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: u64,
    /// The number of further nodes that execute every block again, and never vote.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=3))]
    pub validators: u64,
    /// The number of members that govern the network. Each is a separate organisation, and they own the nodes in turn.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=99))]
    pub members: u64,
    /// The number of participants: organisations that transact but cannot vote. With 0, commands act as member 1.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(0..=99))]
    pub participants: u64,
    /// Who can read governance in the ledger's files. Cannot change after the network is created.
    #[arg(long, value_enum, default_value_t)]
    pub admin: Admin,
    /// What organisations can read of each other's Ethereum data in a new network [default: transparent].
    #[arg(long, value_enum)]
    pub policy: Option<ReadPolicy>,
    /// Create the network with this constitution: TOML, as `synod constitution show` prints it.
    ///
    /// It lists the members and participants. It may list nodes, without their keys; otherwise, --nodes sets their
    /// number. `synod constitution check` reports errors in it.
    #[arg(long, value_name = "FILE", requires = "identity", conflicts_with_all = ["validators", "members", "participants", "admin", "policy"])]
    pub constitution: Option<PathBuf>,
    /// Authenticate the gateway and other commands as PATH.crt with the key PATH.key, of a member or participant. The
    /// network file stores the setting; choose another identity if members remove that actor.
    #[arg(long, value_name = "PATH")]
    pub identity: Option<PathBuf>,
    /// The network's directory: keys, certificates, ledgers. An existing network in it is resumed. By default, a
    /// temporary directory that is removed at the end.
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// Acknowledge transactions before they are synced to disk. A power failure then destroys the network.
    #[arg(long)]
    pub unsafe_no_fsync: bool,
    /// Run this command with sh -c, then stop and exit with its status.
    ///
    /// The environment contains SYNOD_RPC_URL (Ethereum JSON-RPC, if the network has the adapter evm), SYNOD_NODES (the
    /// network file), SYNOD_DIR (the network's directory), SYNOD_CONSOLE_URL, and synod's own directory first in PATH.
    #[arg(long, value_name = "CMD")]
    pub exec: Option<String>,
    /// The port of the Ethereum JSON-RPC URL and of the console; 0 selects a free one [default: 8545; with --exec, or without
    /// the adapter evm: 0].
    #[arg(long, value_name = "PORT")]
    pub rpc_port: Option<u16>,
    /// For test suites of contracts: serve the Ethereum URL with Foundry's anvil, which must be in PATH.
    ///
    /// It has evm_snapshot, evm_mine, time travel, impersonation and unlocked accounts. Its chain is in memory, beside the
    /// ledger, and has no rules for reading.
    #[arg(long, conflicts_with_all = ["policy", "constitution"])]
    pub dev: bool,
    #[command(flatten)]
    pub abis: AbiArgs,
    /// For tests: every node writes all data between its host and its enclave to DIR/node-N/boundary.
    #[arg(long)]
    pub record_boundary: bool,
}

/// The commands for ledgers.
#[derive(Debug, Subcommand)]
pub enum LedgerCommand {
    /// Verify every byte: framing, chain, roots, signatures. Exit status 1, with the position, if one is wrong.
    ///
    /// A torn tail after a crash is not tampering. Prints the last signed and the last known committed transaction
    /// separately.
    Verify(LedgerArgs),
    /// Print one line per log entry, with the data that is visible without keys.
    ///
    /// Application and governance transactions appear in their common order. Governance events are included if they are
    /// public, or if --key opens them.
    Show(ShowArgs),
    /// Execute every governance transaction again, and report proposals, votes and policies.
    ///
    /// Verifies the files like `verify`, opens the administrative parts, and executes each recorded request again. Exit
    /// status 1 if a block contains other changes than the members decided. Needs no running node, and no key if the
    /// network's governance is public.
    ///
    /// With --json: {"ok", "governance_transactions", "last", "last_is_known_committed", "tables_digest",
    /// "transactions": [{"txid", "time", "actor", "request", "proposal", "status", "events": [{"event",
    /// "data"}]}], "constitution"}, events as in GET /gov/events.
    Audit(AuditArgs),
    /// Execute every transaction again, and compare the results with the recorded ones.
    ///
    /// Verifies the files like `verify`. Needs the keys of all epochs, and memory for the whole state. Exit status 1 if a block
    /// has other results; the replay then continues with the recorded ones, like the nodes.
    ///
    /// With --json: {"ok", "transactions", "confirmed", "not_repeatable": those that adapters cannot repeat, "invalid":
    /// [{"txid", "node", "offence", "reason"}]}.
    Replay(ReplayArgs),
}

/// The ledger to show.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// A node's directory, or its ledger directory, or a directory of chunk files.
    pub dir: PathBuf,
    /// The auditor's key.
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
}

/// The ledger to audit.
#[derive(Debug, Args)]
pub struct AuditArgs {
    /// A node's directory, or its ledger directory, or a directory of chunk files.
    pub dir: PathBuf,
    /// The auditor's key. Not needed if governance is public.
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// Print the constitution after this transaction, of any kind, instead of the report.
    #[arg(long, value_name = "TXID")]
    pub at: Option<synod_types::TxId>,
    /// Write the report and the constitution to this file, as one web page that needs nothing else. It contains the names and
    /// votes of members in plaintext.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
}

/// The ledger to copy.
#[derive(Debug, Args)]
pub struct BackupArgs {
    /// The directory for the copy. Use another one for each node.
    pub dir: PathBuf,
    /// The directory of the node [default: the first node in the network file that is on this machine].
    #[arg(long, value_name = "DIR")]
    pub node: Option<PathBuf>,
    /// The network file.
    #[arg(long = "nodes", env = "SYNOD_NODES", value_name = "FILE")]
    pub network: Option<PathBuf>,
}

/// The ledger to verify.
#[derive(Debug, Args)]
pub struct LedgerArgs {
    /// A node's directory, or its ledger directory, or a directory of chunk files.
    pub dir: PathBuf,
    /// Continue after the part that an earlier call has verified, and note the new end in this file. The first call creates it.
    #[arg(long = "continue", value_name = "FILE")]
    pub verified: Option<PathBuf>,
}

/// The commands for receipts.
#[derive(Debug, Subcommand)]
pub enum ReceiptCommand {
    /// Fetch the receipt of a committed transaction (COSE, RFC 9942).
    Get(ReceiptGetArgs),
    /// Verify a receipt with only the service's certificate.
    ///
    /// A receipt contains digests, no content. To check whether the receipt proves a message, a
    /// transaction or a batch, pass it as an option: if not, the exit status is 1. With --json: {"txid", "write_set", "claims":
    /// digest or null, "root",
    /// "service_digest", "key_until": transaction or null, "proves": null, {"key", "message"}, {"instance",
    /// "transaction", "succeeded", "imported"}, {"batch"} or {"notary", "group", "transaction", "result"}}.
    ///
    /// A file from synod node service --out also lists earlier keys, which are accepted for the transactions of their
    /// term only. A single certificate does not contain the term of its key.
    Verify(Box<ReceiptVerifyArgs>),
}

/// The receipt to fetch.
#[derive(Debug, Args)]
pub struct ReceiptGetArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The transaction, as in 2.14.
    pub txid: synod_types::TxId,
    /// Write the receipt to this file instead of printing it in hexadecimal.
    #[arg(long)]
    pub out: Option<PathBuf>,
}

/// The receipt to verify.
#[derive(Debug, Args)]
pub struct ReceiptVerifyArgs {
    /// The receipt: COSE bytes, or their hexadecimal form.
    pub file: PathBuf,
    /// The service's certificate [default: the one that the network file names].
    #[arg(long, value_name = "FILE")]
    pub service: Option<PathBuf>,
    /// The network file that names the service's certificate.
    #[arg(long = "nodes", env = "SYNOD_NODES", value_name = "FILE")]
    pub network: Option<PathBuf>,
    /// Check that the transaction wrote a message at this key.
    #[arg(long, requires = "message")]
    pub key: Option<u64>,
    /// The message.
    #[arg(long, requires = "key", value_name = "TEXT")]
    pub message: Option<String>,
    /// The ID of the actor that has written the message, if it is private.
    #[arg(long, requires = "key", value_name = "ID")]
    pub author: Option<B256>,
    /// Check that the transaction was the Ethereum transaction with this hash.
    #[arg(long, value_name = "HASH", conflicts_with = "key")]
    pub transaction: Option<B256>,
    /// The Ethereum transaction's instance.
    #[arg(long, value_name = "NAME", default_value = "main", requires = "transaction")]
    pub instance: String,
    /// Check that the transaction has committed the Sawtooth batch with this ID.
    #[arg(long, value_name = "ID", conflicts_with_all = ["key", "transaction"])]
    pub batch: Option<String>,
    /// Check that the transaction has decided on the Corda transaction with this ID, such as SHA-256D:4F….
    #[arg(long, value_name = "ID", conflicts_with_all = ["key", "transaction", "batch"], requires_all = ["notary", "group"])]
    pub corda_transaction: Option<String>,
    /// The X.500 name of the Corda notary.
    #[arg(long, value_name = "NAME", requires = "corda_transaction")]
    pub notary: Option<String>,
    /// The ID of the notary's group.
    #[arg(long, value_name = "ID", requires = "corda_transaction")]
    pub group: Option<String>,
}

/// The workloads.
#[derive(Debug, Subcommand)]
#[command(after_help = BENCH_NOTES)]
pub enum BenchCommand {
    /// Messages by key.
    Log(BenchLogArgs),
    /// Transfers of Ether between a thousand accounts.
    Transfer(BenchEvmArgs),
    /// Transfers of an ERC-20 token between a thousand accounts.
    Erc20(BenchEvmArgs),
    /// Reads of ERC-20 balances with eth_call; with a login if the network is confidential.
    Call(BenchEvmArgs),
    /// Reads of random Ethereum blocks, receipts and logs.
    History(BenchEvmArgs),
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
    /// The number of requests in flight per connection [default: log and history 1, transfer, erc20 and call 200, replay 2].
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
    /// The duration in seconds.
    #[arg(long, default_value_t = 10.0)]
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

/// The options of `bench transfer`, `bench erc20` and `bench history`.
#[derive(Debug, Args)]
pub struct BenchEvmArgs {
    /// The common options.
    #[command(flatten)]
    pub load: LoadArgs,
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

const ENVIRONMENT: &str = "\
Without a command: `synod sandbox`, a network of three nodes on this machine.

Environment:
  SYNOD_NODES     the default of --nodes
  SYNOD_IDENTITY  the default of --identity
  SYNOD_LOG       the log level of a node, such as `info` or `synod_enclave=debug`

Data goes to standard output, everything else to standard error.
Exit status 0: success; 1: failure, or a wrong response; 2: invalid command line.";

const SANDBOX_EXAMPLES: &str = "\
Examples:
  synod                                  # three nodes, until Ctrl-C
  synod sandbox --dir net                # the same, kept in net/; run it again to continue
  synod sandbox --members 5 --participants 0 --dir net      # a network of members only
  synod sandbox --exec 'synod bench log --connections 1 --depth 1000'
  synod sandbox --exec 'cast block-number --rpc-url $SYNOD_RPC_URL'";

const BENCH_NOTES: &str = "\
With --json, prints one object: {workload, transactions, errors, committed_per_s, quorum_commit_ms: {p50, p99, max}, \
all_commit_ms: {p50, p99, max}, cpu_s: {nodes: [..], client}}; for replay also blocks: [{number, transactions, \
gas_used_ok, logs_bloom_ok, receipts_root_ok, committed_per_s}].

The latency of a transaction is that of its request. all_commit_ms is sampled: every node is probed for the transaction. \
cpu_s covers the measurement only; null for remote nodes. The measurement excludes connecting, signing, deployment, and \
the state before a replayed block.

transfer and erc20 send from a thousand accounts that every sandbox funds (key N is keccak256 of `synod bench account \
N`), so run only one of them at a time.

Exit status 1 if any response was wrong or lost.";

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn parse(line: &str) -> Result<Cli, clap::Error> {
        Cli::try_parse_from(line.split(' '))
    }

    #[test]
    fn the_cli_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn documented_command_lines_parse() {
        for line in [
            "synod sandbox",
            "synod sandbox --nodes 3 --members 3 --dir d --unsafe-no-fsync --exec x",
            "synod sandbox --members 5 --participants 0 --admin public",
            "synod node run --dir d",
            "synod node join --dir d --like e --id 4 --name n --owner o --address a:1 --client-address b:2 --peer-address c:3",
            "synod image build --out i --kernel k.deb",
            "synod image disk --dir d --out o --address 10.0.0.7 --prefix 24 --gateway 10.0.0.1",
            "synod image run --dir d --image i --accelerator tcg",
            "synod node status --nodes n --json",
            "synod --json node status --nodes n",
            "synod gateway --nodes n --rpc-port 0",
            "synod log put --key 7 --message hello --nodes n",
            "synod log get --key 7 --nodes n --at-least 2.14",
            "synod constitution show --nodes n",
            "synod constitution show --adapter evm --nodes n",
            "synod log put --key 7 --message hello --nodes n --identity members/member-1",
            "synod ballot submit 7 accept --yes --nodes n",
            "synod proposal submit f.toml --nodes n --identity i --expires 7d --note why",
            "synod proposal submit f.toml --dry-run --nodes n",
            "synod proposal submit --prepared p.json --signature p.sig --nodes n",
            "synod proposal prepare f.toml --out p.tbs --expires 7d --nodes n",
            "synod proposal list --mine --nodes n",
            "synod proposal show 7 --json --nodes n",
            "synod proposal withdraw 7 --nodes n",
            "synod ballot submit 7 accept --nodes n",
            "synod ballot submit --prepared b.json --signature b.sig --nodes n",
            "synod ballot prepare 7 reject --out b.tbs --signer hsm.crt --nodes n",
            "synod rule set r.toml --nodes n",
            "synod rule list --nodes n",
            "synod rule remove d --nodes n",
            "synod revoke c.der --nodes n",
            "synod gov watch --after 2.14 --once 3 --nodes n",
            "synod identity new --name A --out a --ca",
            "synod identity show a",
            "synod identity renew a --participant --days 30",
            "synod ledger verify d",
            "synod ledger show d --json",
            "synod audit decrypt d --key e.key --share a.json --share b.json",
            "synod audit share d --epoch 3 --to e.crt --share-key a.share --out a.json",
            "synod share new --owner a.crt --out a.share",
            "synod share show a.share --ledger d",
            "synod recover plan --ledger d --ledger e --node n.toml --out r.json",
            "synod recover approve r.json --identity a --share-key a.share --out a.json",
            "synod recover finish r.json --ledger d --dir n a.json b.json",
            "synod receipt get 2.14 --nodes n",
            "synod receipt verify r --service s",
            "synod receipt verify r --service s --key 7 --message hello",
            "synod receipt verify r --transaction 0x0707070707070707070707070707070707070707070707070707070707070707",
            "synod bench log --connections 1 --depth 1000 --nodes n",
            "synod bench log --reads 100 --live --nodes n",
            "synod bench transfer --batch 10 --rate 100 --duration 5 --nodes n",
            "synod bench erc20 --json --nodes n",
            "synod bench replay a.json.gz b.json.gz --batch 100 --nodes n",
        ] {
            assert!(parse(line).is_ok(), "{line}: {}", parse(line).unwrap_err());
        }
    }

    #[test]
    fn invalid_command_lines_are_refused() {
        for line in [
            "synod sandbox --nodes 0",
            "synod sandbox --durability disk",
            "synod bench log --depth 0 --nodes n",
            "synod bench log --batch 1001 --nodes n",
            "synod bench log --reads 101 --nodes n",
            "synod bench replay --nodes n",
            "synod receipt get 2 --nodes n",
            "synod proposal submit --nodes n",
            "synod proposal submit f.toml --prepared p --signature s --nodes n",
            "synod proposal submit --prepared p --nodes n",
            "synod proposal submit f.toml --expires 7w --nodes n",
            "synod proposal list --mine --all --nodes n",
            "synod ballot submit --nodes n",
            "synod ballot submit 7 --nodes n",
            "synod ballot submit 7 maybe --nodes n",
            "synod ballot submit 7 accept --prepared p --signature s --nodes n",
            "synod identity new --name A --out a --ca --issuer b",
            "synod log put --key x --message y --nodes n",
            "synod receipt verify r --service s --key 7",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
