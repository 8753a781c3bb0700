//! The sessions thread: it accepts connections from the host, and delivers responses to client sessions.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use synod_crypto::chain::is_monitor;
use synod_governance::Monitor;
use synod_node::{ClientRequest, QueryAnswer, Refusal, Response};
use synod_types::boundary::{ConnectionId, Listener, Origin, SessionLimits, ToEnclave, ToHost};
use synod_types::limits;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{MissedTickBehavior, interval};
use tokio_rustls::TlsAcceptor;

use crate::client::calls::Submitted;
use crate::client::encapsulated::{self, Encapsulation};
use crate::client::http::error::Failure;
use crate::client::identity::Identity;
use crate::client::purpose::Purpose;
use crate::client::service::Service;
use crate::client::session_table::{Holder, Kind, SessionTable};
use crate::client::{self, Handshake, Protocol, monitor, probes};
use crate::clock::Clock;
use crate::lock::Lock;
use crate::peer::attestation::exporter;
use crate::peer::dial::{dial_all, probe_isolated_peers};
use crate::peer::nodes::{NodeKeys, Peer, PeerStatus};
use crate::peer::provisioning::KeyProvider;
use crate::peer::{Claim, Peers};
use crate::slot::log_join_status;
use crate::stream::{Feed, HostSink, Stream, stream};
use crate::tasks::TaskThread;
use crate::tls::{Dialler, KEYS_PROTOCOL, PAYLOADS_PROTOCOL};
use crate::upkeep;

/// Messages to the sessions thread from the manager and the worker.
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
        result: Result<QueryAnswer, Refusal>,
    },
    /// From the worker: a snapshot that a request waits for is published.
    Published,
    /// From the node: it has stopped. This is the last message.
    Stop,
}

/// What the sessions thread is started with.
pub struct Context {
    /// Shared state of all client sessions.
    pub service: Arc<Service>,
    /// Sends messages to the host.
    pub host: HostSink,
    /// The channels to other nodes.
    pub peers: Arc<Peers>,
    /// The keys of the nodes.
    pub nodes: Arc<NodeKeys>,
    /// The runtime of client sessions.
    pub client_runtime: Handle,
    /// The thread of peer channels.
    pub channels: TaskThread,
    /// The thread of TLS handshakes.
    pub handshakes: TaskThread,
    /// The thread that transfers payloads.
    pub payloads: TaskThread,
    /// TLS settings of the client listener.
    pub client_tls: Arc<ServerConfig>,
    /// TLS settings of the peer listener.
    pub peer_tls: Arc<ServerConfig>,
    /// TLS settings for dialling peers.
    pub dialler: Dialler,
    /// What other nodes need to start.
    pub keys: Arc<KeyProvider>,
    /// The keys for requests that arrive through a proxy.
    pub encapsulation: Encapsulation,
    /// The limits on authenticated client connections.
    pub session_limits: SessionLimits,
    /// This node.
    pub own: Peer,
    /// This node's clock.
    pub clock: Clock,
}

struct Entry {
    feed: Feed,
    origin: Origin,
    /// Completes when a dialled connection is established.
    connected: Option<oneshot::Sender<()>>,
}

/// Shared state of the sessions thread and its tasks.
pub struct Sessions {
    /// What the thread was started with.
    pub context: Context,
    /// All open connections, and those being established.
    connections: Lock<HashMap<ConnectionId, Entry>>,
    /// The client connections among them that belong to actors.
    table: Lock<SessionTable>,
    /// The number of the last connection that the enclave dialled.
    pub last_dialled: AtomicU64,
    /// Limits the channels to unlisted peers.
    unlisted: Semaphore,
    /// The number of open peer channels.
    pub open_channels: AtomicUsize,
    /// When the last refusal of a peer's evidence was logged.
    pub refusal_logged: Lock<Option<Instant>>,
}

impl Sessions {
    /// Starts dialling peers.
    pub fn start(context: Context) -> Arc<Self> {
        let unlisted = Semaphore::new(UNLISTED_MAX);
        let table = Lock::new(SessionTable::new(context.session_limits));
        let shared = Arc::new(Self {
            context,
            connections: Lock::default(),
            table,
            last_dialled: AtomicU64::new(0),
            unlisted,
            open_channels: AtomicUsize::new(0),
            refusal_logged: Lock::default(),
        });
        shared.context.client_runtime.spawn(crate::client::growth::sample(Arc::clone(&shared.context.service)));
        shared.context.client_runtime.spawn(upkeep::run(Arc::clone(&shared.context.service)));
        shared.context.client_runtime.spawn(probes::check_readiness(Arc::clone(&shared.context.service)));
        let channels = &shared.context.channels;
        channels.spawn(dial_all(Arc::clone(&shared)));
        channels.spawn(probe_isolated_peers(Arc::clone(&shared)));
        let place = Arc::clone(&shared);
        channels.spawn(async move { log_join_status(place.context.own, &place.context.nodes).await });
        shared
    }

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
                            return self.finish().await;
                        }
                        self.take(message);
                    }
                    if count == 0 {
                        return;
                    }
                }
                _ = tick.tick() => {
                    let Context { service, nodes, peers, .. } = &self.context;
                    service.waits.expire(Instant::now());
                    service.metrics.peers.set(peers.connected().into_iter().filter(|peer| nodes.is_listed(*peer)).count() as u64);
                    service.metrics.sessions.set(self.table.lock().count() as u64);
                    self.context.encapsulation.keys.expire(Instant::now());
                }
            }
        }
    }

    fn take(&self, message: ToSessions) {
        let service = &self.context.service;
        match message {
            ToSessions::Responses(responses) => {
                let answered = |Response { token, result }| (token, Submitted::Answered(result));
                service.submissions.finish(responses.into_iter().map(answered));
            }
            ToSessions::Reauthenticate(requests) => {
                let again = |request: ClientRequest| (request.token, Submitted::Reauthenticate(Box::new(request)));
                service.submissions.finish(requests.into_iter().map(again));
            }
            ToSessions::Answer { token, result } => service.answer(token, result),
            ToSessions::Published => service.waits.publish(service.reader.latest().seqno),
            ToSessions::Stop => unreachable!("handled by the caller"),
        }
    }

    /// Lets sessions write their last responses and channels their last messages, then ends the channels.
    async fn finish(&self) {
        let rounds = async || {
            for _ in 0..FINISH_ROUNDS {
                tokio::task::yield_now().await;
            }
        };
        rounds().await;
        let written = async move {
            rounds().await;
            Ok(())
        };
        let _ = self.context.channels.run(written).await;
        self.context.channels.stop();
        self.context.payloads.stop();
        self.context.handshakes.stop();
    }

    /// Handles a message from the host about a connection. Never blocks.
    pub fn from_host(self: &Arc<Self>, message: ToEnclave) {
        match message {
            ToEnclave::Accepted { connection, listener } => self.accepted(connection, listener),
            ToEnclave::Located { connection, origin } => {
                if let Some(entry) = self.connections.lock().get_mut(&connection) {
                    entry.origin = origin;
                }
            }
            ToEnclave::Connected { connection } => {
                let mut entries = self.connections.lock();
                if let Some(connected) = entries.get_mut(&connection).and_then(|entry| entry.connected.take()) {
                    // If the dialler has given up, it has closed the connection.
                    let _ = connected.send(());
                }
            }
            ToEnclave::Received { connection, bytes } => {
                // TLS validates the bytes.
                let Ok(bytes) = bytes.check(Ok::<Bytes, std::convert::Infallible>);
                self.feed(connection, |feed| feed.received(bytes));
            }
            ToEnclave::Written { connection, size } => self.feed(connection, |feed| feed.written(size)),
            ToEnclave::Ended { connection } => self.feed(connection, Feed::ended),
            ToEnclave::Closed { connection } => {
                if let Some(entry) = self.connections.lock().remove(&connection) {
                    entry.feed.closed();
                }
            }
            ToEnclave::Persisted { .. }
            | ToEnclave::LedgerRead { .. }
            | ToEnclave::FreeSpace(_)
            | ToEnclave::Shutdown => unreachable!("the port sends these to other threads"),
        }
    }

    fn feed(&self, connection: ConnectionId, feed: impl FnOnce(&Feed)) {
        // The host may still send messages for a connection that the enclave has closed.
        if let Some(entry) = self.connections.lock().get(&connection) {
            feed(&entry.feed);
        }
    }

    fn accepted(self: &Arc<Self>, connection: ConnectionId, listener: Listener) {
        let is_new = connection.0.is_multiple_of(2) && !self.connections.lock().contains_key(&connection);
        if !is_new {
            // The host reused a number or took one of the enclave's: ignore the connection.
            return;
        }
        let (stream, guard) = self.open(connection, None);
        let shared = Arc::clone(self);
        let task = async move {
            let _guard = guard;
            let result = match listener {
                Listener::Client => shared.serve_client(connection, stream).await,
                Listener::Peer => shared.serve_peer(connection, stream).await,
            };
            if let Err(error) = result {
                tracing::debug!(%error, ?listener, "connection ended");
            }
        };
        match listener {
            Listener::Client => drop(self.context.client_runtime.spawn(task)),
            Listener::Peer => self.context.channels.spawn(task),
        }
    }

    /// Registers a connection until the guard is dropped.
    pub fn open(self: &Arc<Self>, id: ConnectionId, connected: Option<oneshot::Sender<()>>) -> (Stream, Guard) {
        let (stream, feed) = stream(id, Arc::clone(&self.context.host));
        self.connections.lock().insert(id, Entry { feed, origin: Origin::default(), connected });
        (stream, Guard { shared: Arc::clone(self), id })
    }

    async fn serve_client(&self, id: ConnectionId, stream: Stream) -> io::Result<()> {
        let (service, closed) = (Arc::clone(&self.context.service), stream.closed());
        let accepting = TlsAcceptor::from(Arc::clone(&self.context.client_tls)).accept(stream);
        let accepted = self.context.handshakes.run(async move {
            let tls = accepting.await?;
            let connection = tls.get_ref().1;
            let protocol = Protocol::of(connection.alpn_protocol());
            let purpose = Purpose::of(connection.server_name());
            let presented: Vec<_> =
                connection.peer_certificates().into_iter().flatten().map(|der| der.to_vec()).collect();
            let actor = |identity| ClientKind::Actor(Handshake { identity, purpose, protocol });
            let kind = match presented.first() {
                Some(leaf) if is_monitor(leaf) => match monitor::authenticate(&service, &presented) {
                    Ok(monitor) => ClientKind::Monitor(monitor, protocol),
                    Err(failure) => actor(Err(failure)),
                },
                Some(_) => actor(Identity::authenticate(&service, presented, exporter(connection)?)),
                None if protocol == Protocol::Http2 => actor(Err(encapsulated::certificate_required())),
                None => ClientKind::Proxy,
            };
            Ok((tls, kind))
        });
        let metrics = &self.context.service.metrics;
        let (tls, kind) = accepted.await.inspect_err(|_| metrics.handshakes_failed.count())?;
        metrics.connections.count();
        let serve = async {
            let service = &self.context.service;
            match kind {
                ClientKind::Actor(handshake) => {
                    client::serve(tls, Arc::clone(service), self.admitted(id, handshake)).await
                }
                // Other connections need not reserve the memory of these.
                ClientKind::Monitor(monitor, protocol) => {
                    match self.admit(id, Holder { actor: monitor.actor, kind: Kind::Monitoring }) {
                        Ok(()) => Box::pin(monitor::serve(tls, service, monitor, protocol)).await,
                        Err(failure) => Box::pin(client::reject(tls, service, failure, protocol)).await,
                    }
                }
                ClientKind::Proxy => Box::pin(encapsulated::serve(tls, self, id)).await,
            }
        };
        tokio::select! {
            biased;
            result = serve => result,
            // Its reads must not delay those of others.
            () = closed => Err(io::ErrorKind::ConnectionReset.into()),
        }
    }

    /// Counts a connection towards the share of its actor. The handshake has an error if the actor's share is used up.
    pub fn admitted(&self, id: ConnectionId, handshake: Handshake) -> Handshake {
        let Handshake { identity, purpose, protocol } = handshake;
        let identity = identity.and_then(|identity| {
            let holder = Holder { actor: identity.client().actor(), kind: purpose.into() };
            self.admit(id, holder).map(|()| identity)
        });
        Handshake { identity, purpose, protocol }
    }

    fn admit(&self, id: ConnectionId, holder: Holder) -> Result<(), Failure> {
        let metrics = &self.context.service.metrics;
        // A connection that has closed displaces no other.
        let Some(origin) = self.connections.lock().get(&id).map(|entry| entry.origin) else { return Ok(()) };
        let evicted = self.table.lock().admit(id, origin, holder).inspect_err(|_| metrics.sessions_refused.count())?;
        if let Some(evicted) = evicted {
            metrics.sessions_evicted.count();
            self.feed(evicted, Feed::closed);
        }
        (self.context.host)(ToHost::Authenticated { connection: id });
        Ok(())
    }

    async fn serve_peer(&self, id: ConnectionId, stream: Stream) -> io::Result<()> {
        let accepting = TlsAcceptor::from(Arc::clone(&self.context.peer_tls)).accept(stream);
        let tls = self.context.handshakes.run(accepting).await?;
        let peer = self.peer(tls.get_ref().1.peer_certificates())?;
        (self.context.host)(ToHost::Authenticated { connection: id });
        let exporter = exporter(tls.get_ref().1)?;
        if tls.get_ref().1.alpn_protocol() == Some(PAYLOADS_PROTOCOL) {
            let payloads =
                self.context.service.payloads().ok_or_else(|| io::Error::other("this node stores no payloads"))?;
            return self.context.payloads.run_to_end(payloads.serve(peer, exporter, tls)).await;
        }
        // A removed node learns of its removal when it connects again: see [`NodeKeys`].
        let status = self.context.nodes.begin(peer, self.context.clock.now());
        if tls.get_ref().1.alpn_protocol() == Some(KEYS_PROTOCOL) {
            return self.provide_keys(peer, exporter, tls).await;
        }
        // The node with the higher slot dials. Exceptions: a removed peer may connect in either direction, because no
        // listed node dials it; and if this node was removed, it dials no peer and accepts every one.
        let own = self.context.own.node;
        if peer.node <= own && status != PeerStatus::Removed && !self.context.nodes.has_left(own) {
            return Err(io::Error::other("this node dials the peer, not the reverse"));
        }
        let protocol = crate::tls::common_protocol(tls.get_ref().1);
        self.carry(peer, status, protocol, self.attest(peer, exporter, tls).await?).await
    }

    /// Authenticates the peer with these certificates, against the node list in force.
    pub fn peer(&self, certificates: Option<&[CertificateDer<'_>]>) -> io::Result<Peer> {
        self.context.nodes.authenticate(certificates.unwrap_or_default(), self.context.service.calendar.now())
    }

    /// Exchanges messages with `peer` until the channel closes or the peer is no longer a node.
    pub async fn carry<S>(&self, peer: Peer, status: PeerStatus, protocol: u32, tls: S) -> io::Result<()>
    where
        S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
    {
        let _permit = match status {
            PeerStatus::Listed => None,
            PeerStatus::Joining | PeerStatus::Removed => {
                let permit = self.unlisted.try_acquire();
                Some(permit.map_err(|_| io::Error::other("too many unlisted peers are connected"))?)
            }
        };
        let node = peer.node;
        let claim = if self.context.nodes.slot_has_other_key(peer) { Claim::Weaker } else { Claim::Full };
        tracing::info!(peer = %node, ?status, protocol, "connected");
        self.open_channels.fetch_add(1, Ordering::Relaxed);
        let result = tokio::select! {
            result = self.context.peers.carry(peer, claim, protocol, tls, &self.context.service.manager) => result,
            () = self.context.nodes.removal_grace_elapsed(peer) => Err(io::Error::other("the peer was removed from the node list")),
        };
        self.open_channels.fetch_sub(1, Ordering::Relaxed);
        match &result {
            // A process that exits closes its connections without a TLS close_notify alert.
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => {
                tracing::info!(peer = %node, %error, "peer connection failed");
            }
            _ => tracing::info!(peer = %node, "peer closed the connection"),
        }
        result
    }
}

/// The other side of a connection to the client port.
enum ClientKind {
    /// An actor, or a client that gets the reason why it is not one.
    Actor(Handshake),
    Monitor(Monitor, Protocol),
    /// It has no certificate.
    Proxy,
}

/// Removes a connection when its task ends.
pub struct Guard {
    shared: Arc<Sessions>,
    id: ConnectionId,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.shared.connections.lock().remove(&self.id);
        self.shared.table.lock().remove(self.id);
    }
}

/// Messages taken from the queue at once.
const MESSAGES_AT_ONCE: usize = 1_024;

/// The interval between checks for expired waits.
const TICK: Duration = Duration::from_secs(1);

/// Open channels to unlisted peers: a whole network that this node lags behind.
const UNLISTED_MAX: usize = limits::NODES_MAX;

/// How often each task may run after the node has stopped: a response needs two steps to reach the host.
const FINISH_ROUNDS: usize = 16;
