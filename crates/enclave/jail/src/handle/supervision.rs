//! The life of one worker: from its loaded state to its end.

use std::sync::Arc;
use std::{io, thread};

use synod_node::CommitPoint;
use synod_types::Decode;
use tokio::runtime::Handle;
use tokio::time::sleep;

use super::WorkerHandle;
use super::files::FileServer;
use super::handovers::SideChannels;
use super::link::Link;
use super::loader::Loader;
use super::queries::block_on;
use super::watchdog::CHECK_INTERVAL;
use crate::pipes::{AsyncReceiver, Receiver, violation};
use crate::protocol::blocks::{Completed, Outcomes};

/// A worker that serves. Some thread must call [`Self::supervise`].
pub struct Attached {
    results: Results,
    pipe: Receiver,
    channels: Arc<SideChannels>,
    _files: Option<FileServer>,
}

/// Takes the results of one worker.
struct Results {
    handle: WorkerHandle,
    link: Arc<Link>,
    /// The state that the worker has loaded, until it gets queries.
    unopened: Option<CommitPoint>,
}

impl WorkerHandle {
    /// Sets the commit after which a starting node sends its first work.
    pub fn begin_after(&self, committed: CommitPoint) {
        let commands = &mut *self.0.commands.lock();
        commands.committed = committed;
        self.0.published.set_committed(committed.seqno);
        self.rebase(commands);
    }

    /// Lets a new worker serve. `load` brings it to the state after a commit, and is called again if that has taken so long that the
    /// waiting blocks were dropped. `runtime` is that of the sessions, with I/O and time.
    ///
    /// # Errors
    /// Those of `load`, or if the worker or the node has ended.
    pub fn attach(
        &self,
        mut loader: Loader,
        runtime: &Handle,
        mut load: impl FnMut(&mut Loader, CommitPoint) -> io::Result<()>,
    ) -> io::Result<Attached> {
        let commands = loop {
            let base = self.0.commands.lock().base;
            load(&mut loader, base)?;
            loader.wait_for(base.seqno)?;
            let commands = self.0.commands.lock();
            if commands.is_stopped {
                return Err(io::Error::other("the node is stopping"));
            }
            if commands.base == base {
                break commands;
            }
        };
        let Loader { process, blocks, side_channels, queries, answers, files, .. } = loader;
        let link = Link::new(Arc::clone(&process), Arc::clone(&self.0.published));
        let outlet = Arc::clone(&commands.outlet);
        thread::Builder::new().name("commands".into()).spawn(move || process.guard(outlet.run(blocks.sender)))?;
        let channels = Arc::new(side_channels);
        commands.channels.get_or_init(|| Some(Arc::clone(&channels)));
        link.connect(runtime, queries, answers);
        link.spawn(runtime, self.clone().watch(Arc::clone(&link)));
        let mut results = Results { handle: self.clone(), link, unopened: Some(commands.base) };
        // A waiting block runs before any query. So a crash is then its fault, and a fatal query cannot hold up the ledger.
        if !commands.journal.is_executing() {
            results.open();
        }
        Ok(Attached { results, pipe: blocks.receiver, channels, _files: files })
    }

    /// Ends the worker for good.
    pub fn stop(&self) {
        let mut commands = self.0.commands.lock();
        commands.is_stopped = true;
        commands.outlet.close();
        let channels = commands.channels.get_or_init(|| None).clone();
        drop(commands);
        self.0.link.lock().close();
        if let Some(channels) = channels {
            channels.process.end();
        }
    }

    /// Whether [`Self::stop`] was called.
    pub fn is_stopped(&self) -> bool {
        self.0.commands.lock().is_stopped
    }

    /// Fails if the worker hangs.
    async fn watch(self, link: Arc<Link>) -> io::Result<()> {
        let watchdog = &link.process.watchdog;
        let ping = async {
            while link.is_open() {
                sleep(CHECK_INTERVAL).await;
                let _ = self.ping().await;
            }
        };
        let check = async {
            let mut before = None;
            let mut _executor = None;
            while !watchdog.check() {
                if std::mem::replace(&mut before, self.progress()) != before {
                    _executor = before.map(|_| watchdog.begin_wait());
                }
                sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            () = ping => Ok(()),
            () = check => Err(io::Error::other("it has stopped responding")),
        }
    }
}

impl Attached {
    /// Passes the worker's results to the node, until the worker ends. Returns the cause; `None` if the node has stopped it.
    ///
    /// `runtime` reads the results. That of the node's thread saves a wake-up for each.
    pub fn supervise(self, runtime: &Handle) -> Option<String> {
        let handle = self.results.handle.clone();
        let link = Arc::clone(&self.results.link);
        match block_on(runtime.spawn(self.results.receive(self.pipe))) {
            Ok(received) => drop(link.process.guard(received)),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime has ended with the node.
            Err(_) => {}
        }
        link.close();
        let cause = link.process.end();
        self.channels.end_snapshots();
        let commands = &mut *handle.0.commands.lock();
        if commands.is_stopped {
            return None;
        }
        commands.journal.crashed(link.process.was_killed());
        handle.rebase(commands);
        Some(cause)
    }
}

impl Results {
    async fn receive(mut self, pipe: Receiver) -> io::Result<()> {
        let mut pipe = AsyncReceiver::new(pipe.into_pipe()?)?;
        loop {
            let frame = pipe.receive().await?;
            let (Outcomes(outcomes), Completed(completed)) = Decode::from_shared(&frame).map_err(violation)?;
            let mut commands = self.handle.0.commands.lock();
            let executed = commands.journal.receive(outcomes).map_err(violation)?;
            commands.results += 1;
            drop(commands);
            self.open();
            (self.handle.0.on_executed)(executed, completed);
        }
    }

    /// Lets queries reach this worker.
    fn open(&mut self) {
        if let Some(base) = self.unopened.take() {
            *self.handle.0.link.lock() = Arc::clone(&self.link);
            let published = &self.handle.0.published;
            published.advance(base.seqno).expect("the base is committed");
            // Companions may sleep because of a wrong answer of the last worker.
            published.notify(published.get());
        }
    }
}
