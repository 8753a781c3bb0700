//! What the explorer needs of a network and its machines.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use serde_json::Value;
use synod_types::{ActorId, Digest, NodeId, Seqno, TxId};

use crate::consortium::{Action, Actor, Node};
use crate::record::Record;
use crate::violation::Checked;

/// A founded network. Each method is one step of an operator, a member or a client.
///
/// A method repeats its request while the manual says to try again. It returns a violation if the network misbehaves in a way that
/// only this back end can see.
#[expect(async_fn_in_trait, reason = "each future stays on the thread that has made it")]
pub trait Backend {
    /// How long a claim may take to hold.
    const PATIENCE: Duration;

    /// The pause between two writes of the application, in milliseconds.
    const WRITE_PAUSE_MS: Range<usize>;

    /// The size from which on a file of the ledger is closed, in bytes.
    const LEDGER_FILE_BYTES: usize;

    /// Whether nodes take snapshots. Otherwise they neither archive nor delete.
    fn takes_snapshots(&self) -> bool;

    /// The time since the start.
    fn now(&self) -> Duration;

    /// The time of a correct clock.
    fn date(&self) -> synod_types::Time;

    /// Lets time pass.
    async fn sleep(&self, time: Duration);

    /// Creates the key with this number and its certificate for an organisation. Returns the ID that the key has as a new actor.
    fn create_key(&self, organisation: usize, key: usize) -> Checked<ActorId>;

    /// Sets up a machine for a slot that has none.
    fn create_node(&self, slot: NodeId, owner: Actor, node: Node) -> Checked;

    /// Gives a node the addresses of the listed nodes, and starts it unless it runs.
    fn start(&self, node: NodeId) -> Checked;

    /// Stops a node, unless it has stopped.
    async fn stop(&self, node: NodeId, how: Stop) -> Checked;

    /// Asks a node once for its status.
    async fn status(&self, node: NodeId) -> Checked<Status>;

    /// The payloads whose files are on a node's disk.
    fn payloads(&self, node: NodeId) -> BTreeSet<u64>;

    /// Damages the newest snapshot of a stopped node, and its file of a payload.
    fn damage(&self, node: NodeId, payload: Option<u64>) -> Checked;

    /// Gives a stopped node an archive for all files that it can spare.
    fn give_archive(&self, node: NodeId);

    /// How far the deletion of old data has come, according to all that is committed.
    async fn deletion(&self) -> Checked<Deletion>;

    /// Submits a proposal, and returns its ID.
    async fn propose(&self, member: Actor, actions: &[Action]) -> Checked<Result<u64, Refusal>>;

    /// Votes for a proposal.
    async fn accept(&self, member: Actor, proposal: u64) -> Checked<Ballot>;

    /// Withdraws an open proposal.
    async fn withdraw(&self, proposer: Actor, proposal: u64) -> Checked;

    /// Sends a request to any node. A read sees all that is committed. Status 503 says that a write may or may not have been executed.
    async fn send(&self, actor: Actor, request: &Request) -> Checked<Response>;

    /// Sends the content of a payload to a node once, and returns whether the node acknowledges it.
    async fn upload(&self, author: Actor, node: NodeId, record: &Record, id: u64) -> Checked<bool>;

    /// The content of a payload, if the node gives it to this actor.
    async fn download(&self, reader: Actor, node: NodeId, id: u64) -> Checked<Option<Vec<u8>>>;

    /// Whether the ledger has a committed transaction with this ID.
    async fn is_committed(&self, txid: TxId) -> Checked<bool>;

    /// Fetches the receipt of a record as its author, and verifies it. Before the horizon, the explicit error counts too.
    async fn verify_receipt(&self, author: Actor, record: &Record) -> Checked;

    /// Copies the ledger of a node, up to the `last` record and its certificate.
    async fn back_up(&self, node: NodeId, last: &Record) -> Checked;

    /// Checks that the ledger has a share for each of the `holders`, and that a recovery would not need the `lost` one.
    async fn verify_shares(&self, holders: &[Actor], lost: Option<Actor>) -> Checked;

    /// Lets a new node continue the last backup, with the share keys of `holders`. The inner error is the refusal.
    fn recover(&self, node: NodeId, approvals: &[Approval], holders: &[Actor]) -> Checked<Result<(), String>>;

    /// Whether the loss of these nodes' keys would lock a vault that holds bitcoin.
    fn locks_vault(&self, _lost: &BTreeSet<NodeId>) -> bool {
        false
    }
}

/// How a node stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// Its operator ends it.
    Shutdown,
    /// It crashes.
    Crash,
    /// It stops by itself, because members have replaced its key.
    NewKey,
    /// It crashes, and its machine is gone. The slot is then free for another machine.
    ForGood,
}

/// The status of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// It does not run.
    Stopped,
    /// It does not run, and its lease has ended.
    Suspended,
    /// It runs, but has no leader or lacks committed transactions.
    Behind,
    /// It knows that members have removed it.
    Removed,
    /// It serves all that is committed.
    Current(Survey),
}

/// What a current node says about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    /// The voters in consensus.
    pub voters: BTreeSet<NodeId>,
    /// The digest of the current co-signers.
    pub cosigners: Option<Digest>,
    /// Whether it has the records from before the state that it has copied.
    pub has_older_records: bool,
    /// Whether it serves each adapter of the consortium, with the settings that members have decided.
    pub serves_adapters: bool,
}

/// How far the deletion of old data has come.
#[derive(Clone, Copy, Debug, Default)]
pub struct Deletion {
    /// The first transaction that nodes must keep; 0 until they may delete any.
    pub horizon: Seqno,
    /// Whether all listed nodes have confirmed their deletion up to there.
    pub is_confirmed: bool,
}

/// The result of a ballot.
#[derive(Clone, Debug)]
pub enum Ballot {
    /// It is counted, and the proposal is still open.
    Counted,
    /// The proposal is accepted.
    Accepted,
    /// The network refuses the ballot, and the proposal is still open.
    Refused(Refusal),
    /// The proposal has closed in another way.
    Failed(String),
}

/// Why the network refuses a proposal or a ballot.
#[derive(Clone, Debug)]
pub struct Refusal {
    /// The error code of each reason.
    pub codes: Vec<String>,
    /// The whole message.
    pub text: String,
}

/// A request to an adapter.
#[derive(Clone, Debug)]
pub struct Request {
    /// Its method.
    pub method: Method,
    /// The name of the adapter.
    pub adapter: &'static str,
    /// What follows `/app/ADAPTER/`, with any query.
    pub target: String,
    /// Its body.
    pub body: Vec<u8>,
}

/// The method of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "these are the methods of HTTP")]
pub enum Method {
    Get,
    Post,
    Put,
    Delete,
}

/// The response of an adapter, or of a node in its place.
#[derive(Clone, Debug)]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// The body. All that a lifetime reads is text.
    pub body: String,
    /// The transaction, after a successful write.
    pub txid: TxId,
}

/// A signature for a recovery.
#[derive(Clone, Copy, Debug)]
pub struct Approval {
    /// The key that signs.
    pub signer: Actor,
    /// What it signs.
    pub subject: Subject,
}

/// What an approval is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The new node continues the backup.
    Plan,
    /// The new node continues the ledger of the lost nodes, which is longer.
    OtherHistory,
    /// Another node continues the backup.
    OtherNode,
}

impl Request {
    /// A request with a body.
    pub fn new(method: Method, adapter: &'static str, target: impl Into<String>, body: impl Into<Vec<u8>>) -> Self {
        Self { method, adapter, target: target.into(), body: body.into() }
    }

    /// A `GET`.
    pub fn get(adapter: &'static str, target: impl Into<String>) -> Self {
        Self::new(Method::Get, adapter, target, Vec::new())
    }
}

impl Response {
    /// The body as JSON, or null.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }
}
