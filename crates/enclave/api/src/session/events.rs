//! Server-sent events (HTML standard, section 9.2): a response that stays open.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use h2::server::SendResponse;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};
use tokio::time::timeout;

use crate::governance::watch::Watch;
use crate::session::h2::send_data;

/// Responds with events over HTTP/1.1. The connection closes with the response, so no framing is needed.
///
/// # Errors
/// If the connection breaks, or the client reads too slowly.
pub async fn answer<S: AsyncRead + AsyncWrite>(io: S, mut watch: Watch) -> io::Result<()> {
    let (mut reader, mut writer) = split(io);
    let sent = async {
        let head = format!(
            "HTTP/1.1 200 OK\r\ncontent-type: {CONTENT_TYPE}\r\ncache-control: no-store\r\nsynod-txid: {}\r\n\
             connection: close\r\n\r\n",
            watch.txid()
        );
        write(&mut writer, head.as_bytes()).await?;
        while let Some(events) = watch.next().await {
            write(&mut writer, &events.concat()).await?;
        }
        writer.shutdown().await
    };
    tokio::select! {
        result = sent => result,
        error = wait_for_disconnect(&mut reader) => Err(error),
    }
}

async fn write(writer: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    let written = async {
        writer.write_all(bytes).await?;
        writer.flush().await
    };
    timeout(TAKE_TIME_MAX, written).await?
}

/// Completes when the connection breaks. Discards what the client sends after its request. A client that closes its
/// sending side may still read.
async fn wait_for_disconnect(reader: &mut (impl AsyncRead + Unpin)) -> io::Error {
    let mut unheard = [0; 1 << 10];
    loop {
        match reader.read(&mut unheard).await {
            Ok(1..) => {}
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return error,
            _ => std::future::pending().await,
        }
    }
}

/// Responds with events over HTTP/2, until the client resets the stream.
///
/// # Errors
/// If the stream or the connection ends.
pub async fn answer_h2(mut watch: Watch, respond: &mut SendResponse<Bytes>) -> Result<(), h2::Error> {
    let head = http::Response::builder()
        .header(http::header::CONTENT_TYPE, CONTENT_TYPE)
        .header(http::header::CACHE_CONTROL, "no-store")
        .header("synod-txid", watch.txid().to_string());
    let head = head.body(()).expect("these are headers");
    let mut stream = respond.send_response(head, false)?;
    loop {
        let events = tokio::select! {
            events = watch.next() => events,
            reset = std::future::poll_fn(|cx| stream.poll_reset(cx)) => return reset.map(|_| ()),
        };
        let Some(events) = events else { break };
        let sent = async {
            for event in events {
                send_data(&mut stream, event, false).await?;
            }
            Ok::<_, h2::Error>(())
        };
        match timeout(TAKE_TIME_MAX, sent).await {
            Ok(sent) => sent?,
            Err(_) => break,
        }
    }
    stream.send_data(Bytes::new(), true)
}

const CONTENT_TYPE: &str = "text/event-stream";

/// How long a client may take to read one batch before its stream is closed. It can resume after its last event.
const TAKE_TIME_MAX: Duration = Duration::from_secs(60);

#[cfg(test)]
#[path = "events_tests.rs"]
mod tests;
