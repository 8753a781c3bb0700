//! Bounds the responses that the kernel holds for clients.
//!
//! A socket accepts megabytes that the client has not read, and keeps them after it is closed. No quota of the enclave
//! counts these, and they use the memory that the kernel has for all TCP connections, including those of peers.

use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// Lets the socket accept little more than it can send. A slow reader then also makes visible progress: by default, a
/// socket is writable again only after a third of its buffer has drained.
pub fn limit(stream: &TcpStream) {
    // This fails only if the connection is already gone.
    let _ = SockRef::from(stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
}

/// Waits until the connection has ended in both directions, so that the caller keeps its permit while the kernel may
/// hold bytes. If that takes too long, dropping the stream resets the connection, which frees them.
pub async fn drain(stream: &TcpStream, written: usize) {
    let ended = async {
        let mut pause = Duration::from_millis(1);
        // No event reports the end, but the socket then has no peer.
        while stream.peer_addr().is_ok() {
            sleep(pause).await;
            pause = Duration::from_secs(1).min(2 * pause);
        }
    };
    if written > WRITTEN_BYTES_SMALL && timeout(DRAIN_TIME_MAX, ended).await.is_err() {
        let _ = stream.set_zero_linger();
    }
}

/// Bytes of a client connection that the kernel has accepted and not yet sent, plus one segment. It does not limit the bytes in
/// flight, so fast links stay full.
const UNSENT_BYTES_MAX: u32 = 128 << 10;

/// A connection that has sent no more than this releases its permit at once. A TLS handshake and an error take less, so clients without
/// a certificate cannot hold permits longer.
const WRITTEN_BYTES_SMALL: usize = 16 << 10;

/// The time for a client to read the rest of a closed connection.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(30);
