//! The conversations about blocks.
//!
//! ```text
//! blocks       Hello, Load*, Load::Run, Command*
//! reexecution  after each Command::Reexecute: the worker says whether it has the state, then Reexecute*, Reexecute::End
//! ```

use bytes::Bytes;
use synod_types::codec::field::{List, ListOf, Text};
use synod_types::limits::BLOCK_TRANSACTIONS_MAX;
use synod_types::{ActorId, Digest, Seqno, encode_fields, encode_variants};
use synod_worker::{Apply, BlockEnv, Call, Configure, Execute, Outcome, Provenance, Speculations};

use super::storage::REASON;
use super::{ANY, BYTES};
use crate::confinement::Confinement;

/// The first message. The answer is the [`Confinement`] that the worker has entered, before it sees any data.
pub struct Hello {
    /// The adapters of the network, by ID.
    pub adapters: Vec<String>,
    pub confinement: Confinement,
}

/// Gives a new worker its state.
pub enum Load {
    /// Drops all that was loaded.
    Reset,
    /// Some [entries](synod_kv::Entry::encode) of a snapshot.
    Entries(Bytes),
    /// Ends the entries. The answer is [`Restored`].
    Restore { seqno: Seqno, payers: Vec<ActorId>, history: Option<History> },
    /// A step of the ledger after the snapshot.
    Replay(Command),
    /// The answer is the last transaction that the worker has loaded.
    Report,
    /// The state is complete: the worker begins to answer queries.
    Run,
}

/// What the worker needs for [`synod_lsm::Store::open`].
pub struct History {
    pub manifest: Bytes,
    pub snapshots_kept: u64,
    pub snapshots_older: u64,
    pub snapshots_set_aside: u64,
    pub may_lack_files: bool,
    pub memtable_bytes: u64,
    /// For the keys of new files.
    pub seed: [u8; 32],
}

pub enum Restored {
    /// The digest of the state.
    Done(Digest),
    /// Why the files with history are not usable.
    Refused(String),
}

/// See [`synod_worker::ToWorker`]. The first three are answered with [`Outcomes`] and [`Completed`].
pub enum Command {
    /// With speculations, even with none, the block is packed.
    Execute(Execute, Option<Speculations>, Provenance),
    Configure(Configure),
    /// Records settings as refused, without asking their adapter.
    RefuseSettings(Configure),
    Apply(Apply),
    Truncate(Seqno),
    Commit(Seqno),
    Keep,
    Release(Seqno),
    /// Sends the committed state on the channel for snapshots.
    Snapshot,
    /// Begins a re-execution on the state after this transaction.
    Reexecute(Seqno),
}

pub struct Outcomes(pub Vec<Outcome>);

/// See [`synod_worker::Worker::take_completed`].
pub struct Completed(pub Vec<u32>);

/// See [`synod_worker::Reexecutor`]. The first three are answered with `Result<Outcomes, Inconclusive>`.
pub enum Reexecute {
    Execute {
        is_bounded: bool,
        env: BlockEnv,
        calls: Vec<Call>,
        packed: Option<Speculations>,
    },
    Configure(Configure),
    DryRun(Execute),
    /// The answer is the place of the first doubted request, as `Option<u32>`.
    Verify {
        calls: Vec<Call>,
        requests: Vec<u32>,
        provenance: Provenance,
    },
    Apply(Apply),
    End,
}

encode_fields! {
    Hello { adapters: ListOf(ANY, Text(ANY)), confinement }
    History { manifest: BYTES, snapshots_kept, snapshots_older, snapshots_set_aside, may_lack_files, memtable_bytes, seed }
    Completed as "completed" { 0: List(BLOCK_TRANSACTIONS_MAX) }
    Outcomes as "outcomes" { 0: List(BLOCK_TRANSACTIONS_MAX) }
}

encode_variants! {
    Load {
        0 => Reset,
        1 => Entries(entries: BYTES),
        2 => Restore { seqno, payers: List(ANY), history },
        3 => Replay(command),
        4 => Report,
        5 => Run,
    }
    Restored {
        0 => Done(digest),
        1 => Refused(reason: REASON),
    }
    Command {
        0 => Execute(execute, speculations, provenance),
        1 => Configure(configure),
        2 => RefuseSettings(configure),
        3 => Apply(apply),
        4 => Truncate(to),
        5 => Commit(upto),
        6 => Keep,
        7 => Snapshot,
        8 => Reexecute(base),
        9 => Release(upto),
    }
    Reexecute {
        0 => Execute { env, calls: List(ANY), packed, is_bounded },
        1 => Configure(configure),
        2 => Apply(apply),
        3 => End,
        4 => DryRun(execute),
        5 => Verify { calls: List(ANY), requests: List(ANY), provenance },
    }
}
