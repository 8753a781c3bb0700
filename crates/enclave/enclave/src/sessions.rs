//! Accepts connections from the host, and delivers responses to client sessions.

use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use synod_api::{ClientListener, Service, SessionThreads};
use synod_node::{ClientRequest, QueryAnswer, Refusal, Response};
use synod_peers::PeerNetwork;
use synod_transport::{Connections, Incoming, Stream, TaskThread};
use synod_types::boundary::{ConnectionId, Listener, ToEnclave};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{MissedTickBehavior, interval};

use crate::payloads::Payloads;

/// Messages to the sessions thread from the manager.
#[derive(Debug)]
pub enum ToSessions {
    /// From the node: responses to requests.
    Responses(Vec<Response>),
    /// From the node: requests whose clients must reauthenticate.
    Reauthenticate(Vec<ClientRequest>),
    /// From the node: the answer to a query.
    Answer {
        /// The query's token.
        token: u64,
        /// The answer.
        result: Box<Result<QueryAnswer, Refusal>>,
    },
    /// From the node: it has stopped. This is the last message.
    Stop,
}

/// The two listeners, and the threads on which their connections run.
pub struct Sessions {
    /// Shared state of all client sessions.
    pub service: Arc<Service>,
    /// The registry of connections.
    pub connections: Arc<Connections>,
    /// Serves clients.
    pub clients: ClientListener,
    /// Serves peers.
    pub network: Arc<PeerNetwork>,
    /// Serves peers that transfer payloads, if this node stores any.
    pub payloads: Weak<Payloads>,
    /// The threads of client sessions.
    pub client_threads: Arc<SessionThreads>,
    /// The thread of the node, which also receives from peers.
    pub manager_thread: Arc<TaskThread>,
    /// The thread of peer channels.
    pub channels: TaskThread,
    /// The thread of TLS handshakes.
    pub handshakes: Arc<TaskThread>,
    /// The thread that transfers payloads.
    pub transfers: Arc<TaskThread>,
    /// The thread of the companions.
    pub companions: TaskThread,
    /// The thread that asks sources.
    pub fetches: Arc<TaskThread>,
}

impl Sessions {
    /// Delivers responses until [`ToSessions::Stop`].
    pub async fn run(&self, mut messages: UnboundedReceiver<ToSessions>) {
        let mut batch = Vec::new();
        let mut tick = interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                count = messages.recv_many(&mut batch, MESSAGES_AT_ONCE) => {
                    for message in batch.drain(..) {
                        if let ToSessions::Stop = message {
                            return;
                        }
                        self.take(message);
                    }
                    if count == 0 {
                        return;
                    }
                }
                _ = tick.tick() => {
                    self.clients.tick(Instant::now());
                    self.service.telemetry.metrics.peers.set(self.network.connected_count() as u64);
                }
            }
        }
    }

    fn take(&self, message: ToSessions) {
        let service = &self.service;
        match message {
            ToSessions::Responses(responses) => service.node.respond(responses),
            ToSessions::Reauthenticate(requests) => service.node.reauthenticate(requests),
            ToSessions::Answer { token, result } => service.node.answer(token, *result),
            ToSessions::Stop => unreachable!("handled by the caller"),
        }
    }

    /// Lets sessions write their last responses and channels their last messages, then ends all threads. That drops the sessions, and
    /// closes their connections. Jobs in the thread pools finish without a receiver.
    pub fn finish(&self) {
        let writing = || self.client_threads.all().iter().chain([&self.channels]);
        for thread in writing() {
            let _ = synod_jail::block_on(thread.run(async {
                for _ in 0..FINISH_ROUNDS {
                    tokio::task::yield_now().await;
                }
                Ok(())
            }));
        }
        writing().for_each(TaskThread::stop);
        self.manager_thread.stop();
        self.companions.stop();
        self.transfers.stop();
        self.fetches.stop();
        self.handshakes.stop();
    }

    /// Handles a message from the host about a connection. Never blocks.
    pub fn from_host(self: &Arc<Self>, message: ToEnclave) {
        let Some(Incoming { listener, stream, registration }) = self.connections.handle(message) else { return };
        let shared = Arc::clone(self);
        let task = async move {
            let result = match listener {
                Listener::Client => shared.clients.serve(registration.id(), stream).await,
                Listener::Peer => shared.serve_peer(registration.id(), stream).await,
            };
            // The host can turn these lines on, and the error of a client may quote what it has sent.
            if let Err(error) = result
                && listener == Listener::Peer
            {
                tracing::debug!(%error, "a peer's connection ended");
            }
        };
        match listener {
            Listener::Client => self.client_threads.first().spawn(task),
            Listener::Peer => self.channels.spawn(task),
        }
    }

    async fn serve_peer(&self, id: ConnectionId, stream: Stream) -> io::Result<()> {
        let Some(accepted) = self.network.accept(id, stream).await? else { return Ok(()) };
        if !accepted.is_for_payloads() {
            return self.network.serve(accepted).await;
        }
        let payloads = self.payloads.upgrade().ok_or_else(|| io::Error::other("this node stores no payloads"))?;
        self.transfers.run_to_end(payloads.serve(accepted)).await
    }
}

/// Messages taken from the queue at once.
const MESSAGES_AT_ONCE: usize = 1_024;

/// The interval between checks for expired waits.
const TICK: Duration = Duration::from_secs(1);

/// How often each task may run after the node has stopped: a response needs two steps to reach the host.
const FINISH_ROUNDS: usize = 16;
