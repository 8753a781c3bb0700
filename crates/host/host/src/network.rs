//! Listeners, dialling, and the table of open connections.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use synod_types::boundary::{ConnectionId, Listener, ToEnclave, ToHost};
use synod_types::{GOVERNANCE_NAME, NodeId};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::time::{sleep, timeout};

use crate::connection::{Activity, Command, Pump, Stage};
use crate::connection_limits::{ConnectionLimits, Permit};
use crate::hello::{HELLO_BYTES_MAX, asks_for};
use crate::kernel_queue;
use crate::lock::Lock;
use crate::outbox::{Outbox, Outboxes};
use crate::peer_addresses::{ChangedFile, PeerAddresses};
use crate::rate_limit::RateLimit;
use crate::{NodeConfig, address};

/// Sends messages to the enclave.
pub type Sink = Arc<dyn Fn(ToEnclave) + Send + Sync>;

/// All connections of a host.
pub struct Network {
    sink: Sink,
    outboxes: Outboxes,
    addresses: Lock<PeerAddresses>,
    /// Notified when the addresses have changed.
    moved: Notify,
    idle_ticks_max: u64,
    connections_per_second_max: u32,
    next_id: AtomicU64,
    tick: Arc<AtomicU64>,
    table: Lock<Table>,
}

struct Table {
    entries: HashMap<ConnectionId, Entry>,
    limits: ConnectionLimits,
}

struct Entry {
    commands: UnboundedSender<Command>,
    activity: Arc<Activity>,
    /// Listener and permit of an accepted connection; `None` for a dialled one.
    arrived: Option<(Listener, Permit)>,
}

impl Network {
    /// Starts without connections.
    pub fn new(config: &NodeConfig, addresses: PeerAddresses, outboxes: Outboxes, sink: Sink) -> Arc<Self> {
        let mut limits = ConnectionLimits::new(config.connections_max, config.connections_per_address_max);
        list(addresses.peers(), &mut limits);
        Arc::new(Self {
            sink,
            outboxes,
            addresses: Lock::new(addresses),
            moved: Notify::new(),
            idle_ticks_max: config.idle_seconds_max / TICK.as_secs(),
            connections_per_second_max: config.connections_per_second_max,
            next_id: AtomicU64::new(2),
            tick: Arc::default(),
            table: Lock::new(Table { entries: HashMap::new(), limits }),
        })
    }

    /// Accepts connections and passes them to the enclave at a limited rate. Never returns.
    pub async fn accept(self: Arc<Self>, socket: TcpListener, listener: Listener) {
        let mut arrived = RateLimit::new(self.connections_per_second_max, Instant::now());
        loop {
            while let Some((permit, stream)) = arrived.pop(Instant::now()) {
                self.admit(stream, permit, listener);
            }
            let next = arrived.wait(Instant::now());
            tokio::select! {
                accepted = socket.accept() => match accepted {
                    Ok((stream, remote)) => {
                        // Without a permit, the stream is dropped, which closes the connection.
                        let permit = self.table.lock().limits.acquire(listener, remote);
                        if let Some(permit) = permit {
                            arrived.push(permit, stream);
                        }
                    }
                    Err(error) => {
                        // Usually the process is out of file descriptors. Connections that close will free some.
                        tracing::warn!(%error, ?listener, "cannot accept a connection");
                        sleep(ACCEPT_AGAIN_AFTER).await;
                    }
                },
                () = sleep(next.unwrap_or_default()), if next.is_some() => {}
            }
        }
    }

    fn admit(self: &Arc<Self>, stream: TcpStream, permit: Permit, listener: Listener) {
        if permit.is_for_governance() {
            tokio::spawn(Arc::clone(self).accepted_for_governance(stream, permit));
        } else {
            self.begin(stream, permit, listener);
        }
    }

    /// Admits a connection with a reserved permit if its ClientHello names the governance server. Closes others.
    async fn accepted_for_governance(self: Arc<Self>, stream: TcpStream, permit: Permit) {
        if timeout(HELLO_TIME_MAX, is_for_governance(&stream)).await.unwrap_or(false) {
            self.begin(stream, permit, Listener::Client);
        } else {
            self.table.lock().limits.reject(permit);
        }
    }

    fn begin(self: &Arc<Self>, stream: TcpStream, permit: Permit, listener: Listener) {
        let connection = ConnectionId(self.next_id.fetch_add(2, Ordering::Relaxed));
        let (commands, activity) = self.enter(connection, Some((listener, permit)));
        let pump = self.pump(connection, stream, commands, activity, listener);
        (self.sink)(ToEnclave::Accepted { connection, listener });
        tokio::spawn(pump);
    }

    /// Handles a message from the enclave about a connection.
    pub fn handle(self: &Arc<Self>, message: ToHost) {
        match message {
            ToHost::Connect { connection, node } => self.connect(connection, node),
            ToHost::Consumed { connection, size } => self.command(connection, Command::Consumed(size)),
            ToHost::Close { connection } => self.command(connection, Command::Close),
            ToHost::Write { .. } | ToHost::Append(_) | ToHost::ReadLedger { .. } | ToHost::Stopped { .. } => {
                unreachable!("the port and its caller handle these")
            }
        }
    }

    /// Closes idle connections and logs rejected ones, once per tick. Never returns.
    pub async fn sweep(self: Arc<Self>) {
        let mut silent_until = 0;
        loop {
            sleep(TICK).await;
            let tick = self.tick.fetch_add(1, Ordering::Relaxed) + 1;
            let mut table = self.table.lock();
            for entry in table.entries.values() {
                if entry.is_overdue(self.idle_ticks_max) {
                    let _ = entry.commands.send(Command::Kill);
                }
            }
            if tick >= silent_until
                && let Some(refused) = table.limits.take_rejected()
            {
                silent_until = tick + REFUSED_TOLD_EVERY_TICKS;
                let (clients, peers, last) = (refused.clients, refused.peers, refused.last);
                tracing::warn!(
                    clients,
                    peers,
                    last = last.map(tracing::field::display),
                    "connection limit reached: new connections were closed"
                );
            }
        }
    }

    /// Resolves the host names of peers in `node.toml`, periodically and after changes. Never returns.
    pub async fn look_up_peers(self: Arc<Self>) {
        loop {
            let peers = self.addresses.lock().peers().clone();
            let names = peers.into_iter().filter(|(_, address)| address.parse::<SocketAddr>().is_err());
            let mut pause = LOOK_UP_EVERY;
            for (node, name) in names {
                match address::resolve(&name).await {
                    Ok(found) => self.table.lock().limits.set_addresses(node, found.iter().map(SocketAddr::ip)),
                    // Keep the last result and retry soon.
                    Err(_) => pause = LOOK_UP_AGAIN_AFTER,
                }
            }
            tokio::select! {
                () = sleep(pause) => {}
                () = self.moved.notified() => {}
            }
        }
    }

    /// Whether any connection still has to send bytes or to close.
    pub fn is_sending(&self) -> bool {
        self.table.lock().entries.values().any(|entry| entry.activity.stage() == Stage::Waiting)
    }

    fn connect(self: &Arc<Self>, connection: ConnectionId, node: NodeId) {
        let network = Arc::clone(self);
        let (commands, activity) = self.enter(connection, None);
        tokio::spawn(async move {
            match network.reach(node).await {
                Some(stream) => {
                    let pump = network.pump(connection, stream, commands, activity, Listener::Peer);
                    (network.sink)(ToEnclave::Connected { connection });
                    pump.await;
                }
                None => {
                    network.leave(connection);
                    (network.sink)(ToEnclave::Closed { connection });
                }
            }
        });
    }

    /// Connects to `node`; `None` if it is unreachable or has no known address.
    async fn reach(&self, node: NodeId) -> Option<TcpStream> {
        let look = self.addresses.lock().needs_refresh(node);
        if let Some(look) = look {
            // Reading the file may block on the disk, so it runs on another thread.
            let seen = tokio::task::spawn_blocking(move || look.read()).await;
            self.learn(seen.expect("reading a file does not panic"));
        }
        let peer = self.addresses.lock().address(node)?;
        let dialled = address::dial(&peer).await;
        match &dialled {
            Ok(_) => self.addresses.lock().reached(node),
            Err(error) => self.addresses.lock().missed(node, error),
        }
        dialled.ok()
    }

    /// Applies changed peer addresses from `node.toml`.
    fn learn(&self, seen: Option<ChangedFile>) {
        let mut addresses = self.addresses.lock();
        if seen.is_some_and(|seen| addresses.take(seen)) {
            let mut table = self.table.lock();
            table.limits.retain_nodes(|node| addresses.peers().contains_key(&node));
            list(addresses.peers(), &mut table.limits);
            self.moved.notify_one();
        }
    }

    /// Returns the task of a connection. The enclave can write as soon as this returns, before the task runs.
    fn pump(
        self: &Arc<Self>,
        id: ConnectionId,
        stream: TcpStream,
        commands: UnboundedReceiver<Command>,
        activity: Arc<Activity>,
        kind: Listener,
    ) -> impl Future<Output = ()> + use<> {
        // Disable Nagle's algorithm: responses are already written in batches.
        let _ = stream.set_nodelay(true);
        if kind == Listener::Client {
            kernel_queue::limit(&stream);
        }
        let (stream, writer) = stream.into_split();
        let (network, sink) = (Arc::clone(self), Arc::clone(&self.sink));
        let outbox = Arc::new(Outbox::new(id, writer, Arc::clone(&sink), Arc::clone(&activity)));
        self.outboxes.insert(&outbox);
        async move {
            let Pump { stream, outbox, activity, .. } =
                Pump { id, stream, outbox, commands, sink, activity }.run().await;
            let written = outbox.written();
            // This closes the sending direction.
            drop(outbox);
            if kind == Listener::Client {
                kernel_queue::release(stream.as_ref(), activity.stage(), written).await;
            }
            network.leave(id);
        }
    }

    fn command(&self, connection: ConnectionId, command: Command) {
        if let Some(entry) = self.table.lock().entries.get(&connection) {
            if matches!(command, Command::Close) && entry.activity.stage() == Stage::Quiet {
                // A stopping host waits for the task to execute this.
                entry.activity.set_stage(Stage::Waiting);
            }
            // A closing connection ignores commands. The enclave is notified when it has closed.
            let _ = entry.commands.send(command);
        }
    }

    fn enter(
        &self,
        connection: ConnectionId,
        arrived: Option<(Listener, Permit)>,
    ) -> (UnboundedReceiver<Command>, Arc<Activity>) {
        let (commands, receiver) = mpsc::unbounded_channel();
        let activity = Arc::new(Activity::new(Arc::clone(&self.tick)));
        self.table.lock().entries.insert(connection, Entry { commands, activity: Arc::clone(&activity), arrived });
        (receiver, activity)
    }

    fn leave(&self, connection: ConnectionId) {
        self.outboxes.remove(connection);
        let mut table = self.table.lock();
        if let Some((_, permit)) = table.entries.remove(&connection).and_then(|entry| entry.arrived) {
            table.limits.release(permit);
        }
    }
}

/// Passes IP addresses in `node.toml` to the connection limits. Host names are resolved later.
fn list(peers: &BTreeMap<NodeId, String>, limits: &mut ConnectionLimits) {
    for (node, address) in peers {
        if let Ok(address) = address.parse::<SocketAddr>() {
            limits.set_addresses(*node, [address.ip()]);
        }
    }
}

impl Entry {
    /// Whether the connection was idle for longer than allowed.
    fn is_overdue(&self, idle_ticks_max: u64) -> bool {
        let allowed = match (self.activity.stage(), &self.arrived) {
            (Stage::Quiet, Some((Listener::Client, _))) => idle_ticks_max,
            // Peers exchange heartbeats, and the enclave closes silent channels itself.
            (Stage::Quiet, _) => return false,
            (Stage::Waiting, _) => STALL_TICKS_MAX,
            (Stage::Lingering, _) => LINGER_TICKS_MAX,
        };
        self.activity.idle_ticks() > allowed
    }
}

/// Whether the ClientHello names the governance server. The bytes stay in the socket.
async fn is_for_governance(stream: &TcpStream) -> bool {
    let mut hello = vec![0; HELLO_BYTES_MAX];
    while let Ok(size @ 1..) = stream.peek(&mut hello).await {
        if let Some(asks) = asks_for(&hello[..size], GOVERNANCE_NAME) {
            return asks;
        }
        // Peeked bytes stay readable, so only waiting for more is possible.
        sleep(PEEK_AGAIN_AFTER).await;
    }
    false
}

/// The interval between checks for idle connections.
const TICK: Duration = Duration::from_secs(1);

/// Seconds in which a connection may accept none of the bytes queued for it, or may wait for a response after the
/// other side has closed its sending direction: longer than any request takes.
const STALL_TICKS_MAX: u64 = 30;

/// Seconds that the other side may take to close a connection after everything is sent. Unauthenticated connections
/// hold a permit in this time.
const LINGER_TICKS_MAX: u64 = 5;

/// The timeout for a ClientHello on a reserved permit: TLS clients send first.
const HELLO_TIME_MAX: Duration = Duration::from_secs(2);

/// The delay before peeking again at an incomplete ClientHello.
const PEEK_AGAIN_AFTER: Duration = Duration::from_millis(20);

/// The minimum interval between log lines about rejected connections.
const REFUSED_TOLD_EVERY_TICKS: u64 = 60;

/// The interval between lookups of peer host names: nodes seldom move.
const LOOK_UP_EVERY: Duration = Duration::from_secs(60);

/// The delay before a failed lookup is retried: DNS may start later than the node.
const LOOK_UP_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// The delay after a failed accept.
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_millis(100);
