//! Attestation of peer connections: each node proves to the other what it runs.
//!
//! ```text
//!  evidence  ─▶    bound to this connection (tls-exporter, RFC 9266), to the node's key and to the network
//!  ◀─  evidence
//!  verdict   ─▶    empty, or why the peer is refused
//!  ◀─  verdict
//! ```
//! Each is a frame as in [`crate::peer`]. [`check_peer`] decides. The first frame of a channel follows the verdicts.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_attest::{Binding, Evidence, Purpose, TLS_EXPORTER_LABEL};
use synod_node::{AttestationRefused, check_peer};
use synod_types::{Digest, Encode};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::peer::nodes::Peer;
use crate::peer::provisioning::write_frame;
use crate::sessions::Sessions;
use crate::tasks::HANDSHAKE_TIME_MAX;

/// The peer does not accept this node's evidence.
#[derive(Debug, thiserror::Error)]
#[error("the peer refuses this node: {reason}")]
pub struct RefusedByPeer {
    /// The reason, as the peer states it.
    reason: String,
}

impl RefusedByPeer {
    /// Reads the peer's verdict.
    ///
    /// # Errors
    /// If it refuses this node.
    pub fn check(verdict: &[u8]) -> Result<(), Self> {
        if verdict.is_empty() {
            return Ok(());
        }
        // The peer wrote the text: it must not control a terminal.
        Err(Self { reason: String::from_utf8_lossy(verdict).replace(char::is_control, " ") })
    }
}

/// The `tls-exporter` value of a connection.
///
/// # Errors
/// If the handshake is not complete.
pub fn exporter<T>(connection: &rustls::ConnectionCommon<T>) -> io::Result<[u8; 32]> {
    connection.export_keying_material([0; 32], TLS_EXPORTER_LABEL, None).map_err(io::Error::other)
}

impl Sessions {
    /// Exchanges evidence with `peer` over the TLS connection `tls`, which has this `tls-exporter` value.
    ///
    /// # Errors
    /// If one of the two refuses the other, or the connection fails.
    pub async fn attest<S>(&self, peer: Peer, exporter: [u8; 32], tls: S) -> io::Result<S>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        timeout(HANDSHAKE_TIME_MAX, self.exchange_evidence(peer, exporter, tls)).await?
    }

    async fn exchange_evidence<S>(&self, peer: Peer, exporter: [u8; 32], mut tls: S) -> io::Result<S>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let (service, handshakes) = (Arc::clone(&self.context.service), &self.context.handshakes);
        let expected = binding(exporter, service.attester.network, Digest(peer.key.0));
        let now = service.calendar.now();
        // A processor may take seconds to report.
        let evidence = spawn_blocking(move || service.attester.evidence(exporter, NO_NONCE)).await??;
        let check = |theirs: Vec<u8>| async move {
            // Members may have removed the peer since it connected.
            let tables = self.context.nodes.tables();
            let checking = async move { Ok(check_peer(&tables, peer.node, &theirs, &expected, now)) };
            Ok(handshakes.run(checking).await?.expect("the node has read these tables"))
        };
        exchange(&mut tls, &evidence, check).await.inspect_err(|error| {
            let mut logged = self.refusal_logged.lock();
            // A peer could connect again and again to fill the log.
            let is_due = logged.is_none_or(|at| at.elapsed() >= REFUSAL_LOGGED_EVERY);
            if is_due && error.get_ref().is_some_and(|error| error.is::<AttestationRefused>()) {
                *logged = Some(Instant::now());
                tracing::warn!(peer = %peer.node, reason = %error, "peer refused");
            }
        })?;
        Ok(tls)
    }
}

/// The binding of evidence to a connection. The `tls-exporter` value is new for each one, so it needs no nonce.
pub const fn binding(exporter: [u8; 32], network: Digest, key: Digest) -> Binding {
    Binding { purpose: Purpose::Connection { exporter }, network, key, nonce: NO_NONCE }
}

const NO_NONCE: [u8; 32] = [0; 32];

/// Sends evidence, checks that of the peer, and exchanges the verdicts.
///
/// # Errors
/// If one of the two refuses the other, or the connection fails.
pub async fn exchange<S, F>(tls: &mut S, own: &Evidence, check: impl FnOnce(Vec<u8>) -> F) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
    F: Future<Output = io::Result<Result<(), AttestationRefused>>>,
{
    let theirs = swap(tls, &own.to_bytes(), EVIDENCE_BYTES_MAX).await?;
    let verdict = check(theirs).await?;
    let ours = verdict.as_ref().err().map(ToString::to_string).unwrap_or_default();
    let theirs = swap(tls, ours.as_bytes(), VERDICT_BYTES_MAX).await?;
    verdict.map_err(io::Error::other)?;
    RefusedByPeer::check(&theirs).map_err(io::Error::other)
}

/// Sends a frame and receives one of at most `size_max` bytes. Both at once, because neither side reads before it has
/// written.
async fn swap<S>(io: &mut S, frame: &[u8], size_max: usize) -> io::Result<Vec<u8>>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (mut reader, mut writer) = tokio::io::split(io);
    let read = async {
        let size = reader.read_u32_le().await? as usize;
        if size > size_max {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the peer's evidence is too large"));
        }
        let mut bytes = vec![0; size];
        reader.read_exact(&mut bytes).await?;
        Ok(bytes)
    };
    // After a refusal, the peer closes the connection, so the write fails. Only the read says why.
    let (written, bytes) = tokio::join!(write_frame(&mut writer, frame), read);
    let bytes = bytes?;
    written.map(|()| bytes)
}

/// The shortest time between two refusals in the log.
const REFUSAL_LOGGED_EVERY: Duration = Duration::from_secs(1);

/// The largest evidence, in bytes: as in the proposals that admit nodes.
const EVIDENCE_BYTES_MAX: usize = synod_governance::limits::EVIDENCE_BYTES_MAX;

/// The longest reason for a refusal, in bytes: a few sentences.
const VERDICT_BYTES_MAX: usize = 4 << 10;

#[cfg(test)]
#[path = "attestation_tests.rs"]
mod tests;
