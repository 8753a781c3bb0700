//! Long conversations about one version of the state: a snapshot, a re-execution, a copy of history. Each blocks its own thread.

use std::io;
use std::sync::{Arc, OnceLock};

use synod_kv::Entry;
use synod_lsm::CopyPart;
use synod_node::{BlockExecutor, Event, MapsEnd, MapsSource, Reexecution};
use synod_transport::Lock;
use synod_types::ActorId;
use synod_worker::{Apply, BlockEnv, Call, Configure, Inconclusive, Outcome};

use super::process::{Process, lost};
use crate::pipes::{Channel, violation};
use crate::protocol::blocks::{Outcomes, Reexecute};
use crate::protocol::storage::{CopyBatch, Payers, SnapshotPart};

/// The channels of one worker for these conversations.
pub struct SideChannels {
    pub process: Arc<Process>,
    snapshots: Lock<Option<Channel>>,
    reexecution: Lock<Channel>,
    /// `None` during a copy.
    copies: Lock<Option<Channel>>,
}

/// The channels of the worker that gets the current commands: set once it runs, and `None` if it never will.
pub type FutureChannels = Arc<OnceLock<Option<Arc<SideChannels>>>>;

impl SideChannels {
    pub fn new(process: &Arc<Process>, snapshots: Channel, reexecution: Channel, copies: Channel) -> Self {
        Self {
            process: Arc::clone(process),
            snapshots: Lock::new(Some(snapshots)),
            reexecution: Lock::new(reexecution),
            copies: Lock::new(Some(copies)),
        }
    }

    /// Waits for the snapshot that is being written, and allows no other. The next worker removes the files that no snapshot lists.
    pub fn end_snapshots(&self) {
        self.snapshots.lock().take();
    }
}

/// The worker's part of a snapshot.
#[must_use = "the worker sends no other snapshot before this one"]
pub struct PendingSnapshot(pub(super) FutureChannels);

impl PendingSnapshot {
    /// Lets `write` put the snapshot on disk. Waits for a worker that is starting.
    ///
    /// # Errors
    /// Those of `write`, or if the worker ends.
    pub fn write<T>(self, write: impl FnOnce(&mut dyn MapsSource<io::Error>) -> io::Result<T>) -> io::Result<T> {
        let SideChannels { process, snapshots, .. } = self.0.wait().as_deref().ok_or_else(lost)?;
        let mut channel = snapshots.lock();
        let worker = channel.as_mut().ok_or_else(lost)?;
        let Payers(payers) = process.guard(worker.receive())?;
        let mut maps = ReceivedMaps { process, worker, payers, has_ended: false };
        let written = write(&mut maps);
        // If the worker ends now, the snapshot is still what `written` says.
        if maps.has_ended || maps.for_each(&mut |_| Ok(())).is_ok() {
            let _ = process.guard(maps.worker.send(&written.is_ok()));
        }
        written
    }
}

struct ReceivedMaps<'a> {
    process: &'a Process,
    worker: &'a mut Channel,
    payers: Vec<ActorId>,
    has_ended: bool,
}

impl MapsSource<io::Error> for ReceivedMaps<'_> {
    fn payers(&self) -> &[ActorId] {
        &self.payers
    }

    fn for_each(&mut self, write: &mut dyn FnMut(Entry<'_>) -> io::Result<()>) -> io::Result<MapsEnd> {
        loop {
            let batch = match self.process.guard(self.worker.receive())? {
                SnapshotPart::Entries(batch) => batch,
                SnapshotPart::End { digest, manifest } => {
                    self.has_ended = true;
                    return Ok(MapsEnd { digest, manifest: manifest.into() });
                }
            };
            for entry in Entry::decode_all(&batch) {
                write(
                    self.process
                        .guard(entry.map_err(violation).and_then(|entry| check_entry(entry, self.payers.len())))?,
                )?;
            }
        }
    }
}

/// The node takes its members and rules from the same snapshot when it starts again.
fn check_entry(entry: Entry<'_>, payers: usize) -> io::Result<Entry<'_>> {
    let is_allowed = !entry.map.starts_with("gov.") && entry.payer.0 as usize <= payers;
    if is_allowed { Ok(entry) } else { Err(violation("a snapshot has an entry of governance, or of an unknown payer")) }
}

/// Blocks that the worker is about to execute again.
#[must_use = "the worker begins no other re-execution before this one"]
pub struct PendingReexecution {
    pub(super) channels: FutureChannels,
    pub(super) blocks: Reexecution,
}

impl PendingReexecution {
    /// Returns the result for the node. Waits for a worker that is starting. If the worker ends, no leader is accused.
    pub fn run(self) -> Event {
        let Some(channels) = self.channels.wait() else { return self.blocks.skip() };
        let mut worker = RemoteReexecutor { process: &channels.process, channel: &mut channels.reexecution.lock() };
        let has_base = worker.process.guard(worker.channel.receive()).unwrap_or(false);
        let event = if has_base { self.blocks.run_on(&mut worker) } else { self.blocks.skip() };
        if worker.process.guard(worker.channel.send(&Reexecute::End)).is_err() {
            tracing::warn!(target: "synod_enclave::worker", "some blocks are not checked, because the worker has ended");
        }
        event
    }
}

struct RemoteReexecutor<'a> {
    process: &'a Process,
    channel: &'a mut Channel,
}

impl RemoteReexecutor<'_> {
    fn ask(&mut self, step: &Reexecute) -> Result<Vec<Outcome>, Inconclusive> {
        let answer = self.process.guard(self.channel.ask(step)).unwrap_or(Err(Inconclusive::NotRepeatable));
        answer.map(|Outcomes(outcomes)| outcomes)
    }
}

impl BlockExecutor for RemoteReexecutor<'_> {
    fn execute(&mut self, env: BlockEnv, calls: Vec<Call>) -> Result<Vec<Outcome>, Inconclusive> {
        self.ask(&Reexecute::Execute { env, calls })
    }

    fn configure(&mut self, configure: Configure) -> Result<Vec<Outcome>, Inconclusive> {
        self.ask(&Reexecute::Configure(configure))
    }

    fn apply(&mut self, apply: &Apply) {
        // The next step fails too.
        let _ = self.process.guard(self.channel.send(&Reexecute::Apply(apply.clone())));
    }
}

/// The parts of the files with history, as they were when the copy began.
pub struct HistoryCopy {
    channels: Arc<SideChannels>,
    /// Returned to `channels` in the end.
    worker: Option<Channel>,
    batch: std::vec::IntoIter<CopyPart>,
}

impl HistoryCopy {
    pub(super) fn begin(channels: Arc<SideChannels>) -> io::Result<Self> {
        let mut worker = channels.copies.lock().take().ok_or_else(|| io::Error::other("another copy has not ended"))?;
        let has_files = channels.process.guard(worker.ask(&true))?;
        let copy = Self { channels, worker: Some(worker), batch: Vec::new().into_iter() };
        if has_files { Ok(copy) } else { Err(io::Error::other("this node keeps history in memory")) }
    }
}

impl Iterator for HistoryCopy {
    type Item = io::Result<CopyPart>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.batch.len() == 0 {
            match self.channels.process.guard(self.worker.as_mut()?.ask(&true)) {
                Ok(CopyBatch::Parts(parts)) => self.batch = parts.into_iter(),
                Ok(CopyBatch::End) => {}
                Ok(CopyBatch::Unreadable) => return Some(Err(io::Error::other(synod_kv::HistoryError::Unreadable))),
                Err(error) => return Some(Err(error)),
            }
        }
        self.batch.next().map(Ok)
    }
}

impl Drop for HistoryCopy {
    fn drop(&mut self) {
        *self.channels.copies.lock() =
            self.worker.take_if(|worker| self.channels.process.guard(worker.send(&false)).is_ok());
    }
}
