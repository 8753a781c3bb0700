//! The worker thread: it owns the adapters and their maps.

use std::sync::mpsc::{Receiver, Sender};

use synod_api::{Contents, QuotaWatch, Service};
use synod_node::{Event, Reexecution, Response, Snapshot};
use synod_worker::{Reexecutor, ToWorker, Worker, WorkerSnapshot};
use tokio::sync::mpsc::UnboundedSender;

use crate::history::Flusher;
use crate::sessions::ToSessions;
use crate::snapshots::FullSnapshot;

/// What the manager sends to this thread.
pub struct Work {
    /// Messages for the worker.
    pub messages: Vec<ToWorker>,
    /// What needs the worker's state after these messages.
    pub handover: Option<Handover>,
    /// Responses for the sessions, to pass on afterwards: clients can then read what the messages committed.
    pub responses: Vec<Response>,
}

/// Work for another thread, which still lacks the worker's state.
pub enum Handover {
    /// A snapshot of the node, and the governance events so far.
    Snapshot(Box<Snapshot>, Contents),
    /// Blocks to execute again.
    Reexecution(Reexecution),
}

/// The threads that get the worker's state. They end only after the worker's.
pub struct Successors {
    pub snapshots: Sender<FullSnapshot>,
    pub reexecutions: Sender<(Reexecution, Option<WorkerSnapshot>)>,
}

/// Runs until the manager has ended.
pub fn run(
    mut worker: Worker,
    inbox: &Receiver<Work>,
    successors: &Successors,
    service: &Service,
    sessions: &UnboundedSender<ToSessions>,
    mut flusher: Option<Flusher>,
) {
    let mut quotas = QuotaWatch::new();
    while let Ok(Work { messages, handover, responses }) = inbox.recv() {
        if let Some(flusher) = &mut flusher {
            flusher.update(&mut worker);
        }
        for message in messages {
            let commits = matches!(message, ToWorker::Commit { .. });
            let settings = match &message {
                ToWorker::Configure(configure) => Some((configure.decided.adapter, configure.decided.at)),
                _ => None,
            };
            if let Some(executed) = worker.handle(message) {
                if let Some((adapter, decided)) = settings.filter(|_| executed.outcomes[0].reply.status != 200) {
                    // The reason is private: authorized clients find it in the node's status.
                    tracing::warn!(adapter = adapter.0, %decided, "an adapter refused settings that the members accepted");
                }
                service.node.manager.event(Event::Executed(executed));
            }
            if commits && service.committed.waits.any_reached(service.committed.reader.latest().seqno) {
                // The sessions thread ends after this one.
                let _ = sessions.send(ToSessions::Published);
            }
        }
        match handover {
            Some(Handover::Snapshot(node, events)) => {
                let _ = successors.snapshots.send(FullSnapshot { node, events, worker: worker.snapshot() });
            }
            Some(Handover::Reexecution(blocks)) => {
                let base = worker.snapshot_at(blocks.base());
                let _ = successors.reexecutions.send((blocks, base));
            }
            None => {}
        }
        if !responses.is_empty() {
            let _ = sessions.send(ToSessions::Responses(responses));
        }
        quotas.look(service);
    }
}

/// Executes blocks again, until the worker has ended.
pub fn reexecute(
    mut reexecutor: Reexecutor,
    inbox: Receiver<(Reexecution, Option<WorkerSnapshot>)>,
    service: &Service,
) {
    for (blocks, base) in inbox {
        let event = blocks.run(&mut reexecutor, base);
        if let Event::Reexecuted(result) = &event {
            service.telemetry.metrics.reexecuted.add(result.confirmed);
        }
        service.node.manager.event(event);
    }
}
