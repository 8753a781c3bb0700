//! Payloads between nodes, on attested connections of their own, so that large ones do not delay consensus.
//!
//! ```text
//! PUT   ID, content  ──▶   ◀──  true, after the sync
//! GET   ID           ──▶   ◀──  true, content
//! LIST               ──▶   ◀──  true, the IDs of the files that the asking node must store too
//! ```
//! Each is one frame. A node that cannot do it responds `false`.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_payloads::{PAYLOAD_BYTES_MAX, Refusal, held_by};
use synod_types::Seqno;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Mutex;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;

use super::Payloads;
use crate::peer::attestation::exporter;
use crate::peer::nodes::Peer;
use crate::peer::provisioning::{read_frame, write_frame};
use crate::sessions::Guard;
use crate::stream::Stream;
use crate::tls::PAYLOADS_PROTOCOL;

const PUT: u8 = 0;
const GET: u8 = 1;
const LIST: u8 = 2;

/// The connection to one node, if it is open. Requests take turns.
pub type Slot = Arc<Mutex<Option<Connection>>>;

pub struct Connection {
    peer: Peer,
    tls: TlsStream<Stream>,
    _guard: Guard,
}

impl Payloads {
    /// Sends the content to one of `peers`, which belong to a holder.
    pub(super) async fn send_to_one(
        self: Arc<Self>,
        mut peers: Vec<Peer>,
        id: u64,
        content: Bytes,
    ) -> Result<(), Refusal> {
        peers.sort_by_key(|peer| !self.sessions.context.peers.is_connected(peer.node));
        let request = request(PUT, id, &content);
        for peer in peers {
            if self.ask(peer, &request).await.is_some() {
                return Ok(());
            }
        }
        Err(Refusal::ContentNotStored)
    }

    /// The content from `peer`. It is not checked yet.
    pub(super) async fn fetch(&self, peer: Peer, id: u64) -> Option<Bytes> {
        self.ask(peer, &request(GET, id, &[])).await
    }

    /// What `peer` has of the payloads that this node must store.
    pub(super) async fn list_of(&self, peer: Peer) -> BTreeSet<u64> {
        let ids = self.ask(peer, &request(LIST, 0, &[])).await.unwrap_or_default();
        ids.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect()
    }

    async fn ask(&self, peer: Peer, request: &[u8]) -> Option<Bytes> {
        let slot = Arc::clone(self.connections.lock().entry(peer.node).or_default());
        let ask = async {
            let mut slot = slot.lock().await;
            // Taken out, so that no later request gets the response to a cancelled one. The peer may have closed it.
            if let Some(mut connection) = slot.take().filter(|connection| connection.peer == peer)
                && let Ok(response) = connection.ask(request).await
            {
                *slot = Some(connection);
                return Ok(response);
            }
            let mut connection = self.connect(peer).await?;
            let response = connection.ask(request).await?;
            *slot = Some(connection);
            Ok::<_, io::Error>(response)
        };
        let response = timeout(TRANSFER_TIME_MAX, ask).await.ok()?.ok()?;
        (response.first() == Some(&1)).then(|| response.slice(1..))
    }

    async fn connect(&self, peer: Peer) -> io::Result<Connection> {
        let sessions = &self.sessions;
        let (tls, guard) =
            sessions.connect(peer.node, sessions.context.dialler.with_protocol(peer.node, PAYLOADS_PROTOCOL)).await?;
        // TLS also accepts keys that a later node list may contain.
        if sessions.peer(tls.get_ref().1.peer_certificates())? != peer {
            return Err(io::Error::other("the node has another key than in the node list"));
        }
        let exporter = exporter(tls.get_ref().1)?;
        Ok(Connection { peer, tls: sessions.attest(peer, exporter, tls).await?, _guard: guard })
    }

    /// Answers the requests of an attested peer, until the connection closes or the peer is not listed.
    ///
    /// # Errors
    /// In both cases.
    pub async fn serve(self: &Arc<Self>, peer: Peer, mut tls: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
        loop {
            let request = Bytes::from_owner(read_frame(&mut tls, FRAME_BYTES_MAX).await?);
            self.owner(peer).ok_or_else(|| io::Error::other("the peer is not in the node list"))?;
            let response = self.answer(peer, request).await;
            write_frame(&mut tls, &[&[response.is_some().into()], &response.unwrap_or_default()[..]].concat()).await?;
        }
    }

    async fn answer(self: &Arc<Self>, peer: Peer, request: Bytes) -> Option<Bytes> {
        let (&[kind, ref id @ ..], content) = request.split_first_chunk::<HEAD_SIZE>()?;
        let (id, service) = (u64::from_le_bytes(*id), &self.sessions.context.service);
        // The sender may have learned of the commit first.
        service.reached(Seqno(id)).await.ok()?;
        let (owner, state) = (self.owner(peer)?, service.reader.latest().state.clone());
        if kind == LIST {
            let list = move |payloads: &Self| {
                let present = payloads.store.list().ok()?;
                let ids = held_by(&state, owner).filter(|id| present.contains(id));
                Some(ids.flat_map(u64::to_le_bytes).take(PAYLOAD_BYTES_MAX).collect())
            };
            return self.on_disk(peer.key, list).await?;
        }
        let record = self.held(owner, id).ok().filter(|record| record.content.holders.contains(&owner))?;
        match kind {
            PUT => self.write_here(peer.key, id, record, request.slice_ref(content)).await.ok().map(|()| Bytes::new()),
            GET => self.on_disk(peer.key, move |payloads| payloads.read(id, &record)).await?,
            _ => None,
        }
    }
}

impl Connection {
    async fn ask(&mut self, request: &[u8]) -> io::Result<Bytes> {
        write_frame(&mut self.tls, request).await?;
        read_frame(&mut self.tls, FRAME_BYTES_MAX).await.map(Bytes::from_owner)
    }
}

fn request(kind: u8, id: u64, content: &[u8]) -> Vec<u8> {
    [&[kind][..], &id.to_le_bytes(), content].concat()
}

/// The kind and the ID.
const HEAD_SIZE: usize = 9;

/// The largest message about a payload between nodes, in bytes.
const FRAME_BYTES_MAX: usize = HEAD_SIZE + PAYLOAD_BYTES_MAX;

/// How long another node may take for a payload: the largest one at 10 Mbit/s, and less than a client waits.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(8);
