//! Peer channels: one TLS connection for each pair of nodes, used in both directions.
//!
//! The node with the higher slot dials, so that two nodes never open two connections at once. It retries with backoff
//! for as long as it runs. A new connection replaces the previous one. A joining node has the highest slot: it dials
//! everyone, and no other node needs its address.
//!
//! ```text
//! frame: size u32 little-endian, at most PEER_MESSAGE_BYTES_MAX, then the message; size 0 is a heartbeat
//! ```
//! The node receives an event when a channel opens or closes. After it learns of a new connection, it receives no
//! more messages from the previous one: an older message could invalidate what the node concludes from the peer's
//! first answers. Therefore all events about a peer are sent under one lock, after a check of the connection number.
//!
//! Messages are lost only if their connection fails or if too many are queued. The oldest ones are dropped first,
//! because consensus sends newer ones in their place.
//!
//! The state of a peer is kept while it is connected or has unprocessed messages, so reconnecting does not reset its
//! memory quota. Who is a node is decided in [`crate::nodes`]; this module keeps the state of at most [`PEERS_MAX`]
//! peers.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use synod_node::Event as NodeEvent;
use synod_transport::{Counter, Lock, ManagerPort, ToManager, read_scratch};
use synod_types::{Digest, NodeId, Untrusted, limits};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::timeout;

use crate::nodes::Peer;

/// All peer channels.
#[derive(Default)]
pub struct Peers {
    links: Lock<BTreeMap<NodeId, Arc<Link>>>,
}

/// What happens to an open channel when the same slot connects again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// The new connection replaces it.
    Full,
    /// The new connection is rejected: the node list contains the slot with another key.
    Weaker,
}

/// The channel to one peer, connected or not.
struct Link {
    waiting: Lock<Waiting>,
    wake: Notify,
    /// The number of the current connection. Older connections end when it changes.
    latest: watch::Sender<u64>,
    /// The quota for received messages that are not yet processed.
    room: Arc<Semaphore>,
}

#[derive(Default)]
struct Waiting {
    /// The number of the current connection; 0 before the first.
    connection: u64,
    is_connected: bool,
    messages: VecDeque<Bytes>,
    bytes: usize,
}

impl Peers {
    /// Queues a message, or drops it if there is no connection. Never blocks.
    pub fn send(&self, to: NodeId, message: Bytes, dropped: &Counter) {
        let Some(link) = self.links.lock().get(&to).cloned() else { return };
        let mut waiting = link.waiting.lock();
        if !waiting.is_connected {
            return;
        }
        waiting.bytes += message.len();
        waiting.messages.push_back(message);
        // A single message may exceed the limit.
        while waiting.bytes > SENDING_BYTES_MAX && waiting.messages.len() > 1 {
            let oldest = waiting.messages.pop_front().map_or(0, |oldest| oldest.len());
            waiting.bytes -= oldest;
            dropped.count();
        }
        drop(waiting);
        link.wake.notify_one();
    }

    /// Whether the channel to `peer` is open.
    pub fn is_connected(&self, peer: NodeId) -> bool {
        self.links.lock().get(&peer).is_some_and(|link| link.waiting.lock().is_connected)
    }

    /// The peers to which a channel is open.
    pub(crate) fn connected(&self) -> Vec<NodeId> {
        self.links.lock().iter().filter(|(_, link)| link.waiting.lock().is_connected).map(|(peer, _)| *peer).collect()
    }

    /// Exchanges messages with `peer` over `io` until the connection closes, is replaced, or this future is dropped.
    ///
    /// # Errors
    /// The reason for the end.
    pub(crate) async fn carry<S>(
        &self,
        peer: Peer,
        claim: Claim,
        protocol: u32,
        io: S,
        manager: &ManagerPort,
    ) -> io::Result<()>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let open = self.begin(peer, claim, protocol, manager).map_err(io::Error::other)?;
        let Open { link, connection, .. } = &open;
        let mut latest = link.latest.subscribe();
        let (reader, writer) = tokio::io::split(io);
        tokio::select! {
            biased;
            // This also ends connections whose peer reads nothing or sends only heartbeats.
            _ = latest.wait_for(|latest| latest != connection) => Err(replaced()),
            result = receive(peer.node, reader, link, *connection, manager) => result,
            result = send(writer, link, *connection) => result,
        }
    }

    /// Registers a new connection to `peer`, which replaces the previous one.
    fn begin<'a>(
        &'a self,
        Peer { node: peer, key }: Peer,
        claim: Claim,
        protocol: u32,
        manager: &'a ManagerPort,
    ) -> Result<Open<'a>, &'static str> {
        let mut links = self.links.lock();
        links.retain(|node, link| *node == peer || link.is_in_use());
        if links.len() >= PEERS_MAX && !links.contains_key(&peer) {
            return Err("too many peers are connected");
        }
        let stands = |link: &Arc<Link>| link.waiting.lock().is_connected;
        if claim == Claim::Weaker && links.get(&peer).is_some_and(stands) {
            return Err("the slot is connected, and has another key in the node list");
        }
        let link = Arc::clone(links.entry(peer).or_insert_with(Link::new));
        // Under the map's lock, so that other tasks see the new connection.
        let connection = link.begin(|| {
            manager.event(NodeEvent::PeerAuthenticated { peer, key: Digest(key.0) });
            manager.event(NodeEvent::PeerProtocol { peer, protocol });
            manager.event(NodeEvent::PeerConnected(peer));
        });
        drop(links);
        Ok(Open { peer, link, connection, manager })
    }
}

/// A registered connection; dropping it closes the channel.
struct Open<'a> {
    peer: NodeId,
    link: Arc<Link>,
    connection: u64,
    manager: &'a ManagerPort,
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        self.link.end(self.connection, || self.manager.event(NodeEvent::PeerClosed(self.peer)));
    }
}

impl Link {
    fn new() -> Arc<Self> {
        let room = Arc::new(Semaphore::new(RECEIVED_BYTES_MAX));
        Arc::new(Self { waiting: Lock::default(), wake: Notify::new(), latest: watch::Sender::new(0), room })
    }

    /// Whether the peer is connected or has unprocessed messages.
    fn is_in_use(&self) -> bool {
        self.waiting.lock().is_connected || self.room.available_permits() < RECEIVED_BYTES_MAX
    }

    /// Replaces the current connection and clears the queue. `report` must not block.
    fn begin(&self, report: impl FnOnce()) -> u64 {
        let mut waiting = self.waiting.lock();
        *waiting = Waiting { connection: waiting.connection + 1, is_connected: true, ..Waiting::default() };
        let connection = waiting.connection;
        self.latest.send_replace(connection);
        report();
        connection
    }

    /// Marks the connection as closed. Calls `report`, which must not block, unless another connection has replaced
    /// this one.
    fn end(&self, connection: u64, report: impl FnOnce()) {
        let mut waiting = self.waiting.lock();
        if waiting.connection == connection {
            *waiting = Waiting { connection, ..Waiting::default() };
            report();
        }
    }

    /// Calls `deliver`, which must not block, unless another connection has replaced this one.
    fn deliver(&self, connection: u64, deliver: impl FnOnce()) -> io::Result<()> {
        let waiting = self.waiting.lock();
        if waiting.connection != connection {
            return Err(replaced());
        }
        deliver();
        Ok(())
    }

    /// Moves queued messages into frames; `None` if another connection has replaced `connection`.
    fn take(&self, connection: u64, frames: &mut BytesMut) -> Option<usize> {
        let mut waiting = self.waiting.lock();
        if waiting.connection != connection {
            // The new connection may be waiting for this notification.
            self.wake.notify_one();
            return None;
        }
        let mut count = 0;
        while frames.len() < FRAMES_BYTES_TYPICAL
            && let Some(message) = waiting.messages.pop_front()
        {
            waiting.bytes -= message.len();
            put_frame(&message, frames);
            count += 1;
        }
        Some(count)
    }
}

async fn send<S: AsyncRead + AsyncWrite>(mut io: WriteHalf<S>, link: &Link, connection: u64) -> io::Result<()> {
    let mut frames = BytesMut::new();
    loop {
        let Some(count) = link.take(connection, &mut frames) else {
            return Err(replaced());
        };
        if count == 0 {
            if timeout(SIGN_OF_LIFE_INTERVAL, link.wake.notified()).await.is_ok() {
                continue;
            }
            put_frame(&[], &mut frames);
        }
        io.write_all_buf(&mut frames).await?;
        io.flush().await?;
        if frames.capacity() > FRAMES_BYTES_TYPICAL {
            frames = BytesMut::new();
        }
    }
}

fn replaced() -> io::Error {
    io::Error::other("replaced by a newer connection")
}

async fn receive<S>(
    peer: NodeId,
    mut io: ReadHalf<S>,
    link: &Link,
    connection: u64,
    manager: &ManagerPort,
) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut input = BytesMut::new();
    loop {
        let read = std::future::poll_fn(|cx| read_scratch(&mut io, cx, &mut input));
        match timeout(SILENCE_MAX, read).await {
            Ok(Ok(0)) => return Ok(()),
            Ok(result) => result?,
            Err(_) => return Err(io::Error::new(io::ErrorKind::TimedOut, "no heartbeat")),
        };
        while let Some(message) = take_frame(&mut input)? {
            if message.is_empty() {
                continue;
            }
            let size = u32::try_from(message.len()).unwrap_or(u32::MAX);
            // The semaphore is never closed.
            let permit = Arc::clone(&link.room).acquire_many_owned(size).await.ok();
            let message = ToManager::Peer { from: peer, bytes: Untrusted::new(message), permit };
            link.deliver(connection, || manager.send(message))?;
        }
    }
}

fn put_frame(message: &[u8], out: &mut BytesMut) {
    let size = u32::try_from(message.len()).expect("messages are capped far below 4 GiB");
    out.reserve(SIZE_BYTES + message.len());
    out.extend_from_slice(&size.to_le_bytes());
    out.extend_from_slice(message);
}

/// Takes one frame from the front; `None` if it is incomplete.
fn take_frame(input: &mut BytesMut) -> io::Result<Option<Bytes>> {
    let Some(size) = input.first_chunk::<SIZE_BYTES>() else { return Ok(None) };
    let size = u32::from_le_bytes(*size) as usize;
    if size > limits::PEER_MESSAGE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "peer message is too large"));
    }
    if input.len() < SIZE_BYTES + size {
        return Ok(None);
    }
    input.advance(SIZE_BYTES);
    Ok(Some(input.split_to(size).freeze()))
}

const SIZE_BYTES: usize = 4;

/// The maximum number of peers: a whole network, and as many joining or removed nodes.
const PEERS_MAX: usize = 2 * limits::NODES_MAX;

/// Bytes queued for one peer: a few of the largest messages.
const SENDING_BYTES_MAX: usize = 4 * limits::PEER_MESSAGE_BYTES_MAX;

/// Bytes received from one peer and not yet processed; at least one message of the largest size.
const RECEIVED_BYTES_MAX: usize = 2 * limits::PEER_MESSAGE_BYTES_MAX;

/// Bytes of frames written at once.
const FRAMES_BYTES_TYPICAL: usize = 256 << 10;

/// The interval between heartbeats of an idle channel.
const SIGN_OF_LIFE_INTERVAL: Duration = Duration::from_secs(1);

/// A connection without any bytes for this long counts as lost. A sync or a large block delays messages by less.
const SILENCE_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
#[path = "channels_tests.rs"]
mod tests;
