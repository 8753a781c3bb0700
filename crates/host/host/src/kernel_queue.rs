//! Bounds the responses that the kernel holds for clients.
//!
//! A socket accepts megabytes that the client has not read, and keeps them after it is closed. No quota of the enclave
//! counts these, and they use the memory that the kernel has for all TCP connections, including those of peers.

use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::connection::Stage;

/// Lets the socket accept little more than it can send. A slow reader then also makes visible progress: by default, a
/// socket is writable again only after a third of its buffer has drained.
pub fn limit(stream: &TcpStream) {
    // This fails only if the connection is already gone.
    let _ = cfg_select! {
        target_os = "linux" => SockRef::from(stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX),
        _ => SockRef::from(stream).set_send_buffer_size(UNSENT_BYTES_MAX as usize),
    };
}

/// Returns when the caller may drop the stream and its permit, at the latest when it is `evicted`. `stage` is the last one of the
/// connection, and `written` all that it has sent.
pub async fn release(stream: &TcpStream, stage: Stage, written: usize, evicted: impl Future<Output = ()>) {
    let holds_bytes = match stage {
        // It was idle for the whole timeout, or was evicted before it had a session, or the client has reset it.
        Stage::Quiet => false,
        Stage::Waiting => true,
        Stage::Lingering if written <= WRITTEN_BYTES_SMALL => false,
        Stage::Lingering => tokio::select! {
            biased;
            () = ended(stream) => false,
            () = evicted => true,
            () = sleep(DRAIN_TIME_MAX) => true,
        },
    };
    if holds_bytes {
        // Dropping the stream then resets the connection, which frees them.
        let _ = stream.set_zero_linger();
    }
}

/// Completes when the connection has ended in both directions. No event reports this, but the socket then has no peer.
async fn ended(stream: &TcpStream) {
    let mut pause = Duration::from_millis(1);
    while stream.peer_addr().is_ok() {
        sleep(pause).await;
        pause = Duration::from_secs(1).min(2 * pause);
    }
}

/// Bytes of a client connection that the kernel has accepted and not yet sent, plus one segment. It does not limit the bytes in
/// flight, so fast links stay full.
const UNSENT_BYTES_MAX: u32 = 128 << 10;

/// A connection that has sent no more than this releases its permit at once. A TLS handshake and an error take less, so clients without
/// a certificate cannot hold permits longer.
const WRITTEN_BYTES_SMALL: usize = 16 << 10;

/// The time for a client to read the rest of a closed connection: enough at 20 KiB a second.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(10);
