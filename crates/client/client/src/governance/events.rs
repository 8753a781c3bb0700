//! Governance events as a stream (server-sent events).
//!
//! A broken stream resumes at another node after the last event, or after the transaction at which it started. Each
//! event therefore arrives exactly once, in order.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use super::sse::{Parser, ServerEvent};
use super::{GovernanceError, Refusal};
use crate::response::{Head, read_head};
use crate::{Client, LinkError, Purpose, Response, Transport};

/// An endless stream of governance events.
#[derive(Debug)]
pub struct EventStream {
    client: Client,
    after: Option<String>,
    place: usize,
    open: Option<OpenStream>,
}

impl EventStream {
    pub(super) fn new(client: Client, after: Option<String>) -> Self {
        // The id becomes a header value, so it must not contain line breaks.
        let after = after.map(|id| id.chars().filter(char::is_ascii_graphic).collect());
        Self { client, after, place: 0, open: None }
    }

    /// Where to resume: the id of the last event, or the transaction at which the stream started.
    pub fn last_id(&self) -> Option<&str> {
        self.after.as_deref()
    }

    /// Waits for the next event.
    ///
    /// # Errors
    /// If no node serves the stream for a while, or a node refuses it.
    pub async fn next(&mut self) -> Result<ServerEvent, GovernanceError> {
        let mut silent_since = Instant::now();
        loop {
            let error = match self.take().await {
                Ok(event) => return Ok(event),
                Err(GovernanceError::Events(error)) => error,
                Err(other) => return Err(other),
            };
            if self.open.take().is_some() {
                silent_since = Instant::now();
            }
            if silent_since.elapsed() > GIVE_UP_AFTER {
                return Err(GovernanceError::Events(error));
            }
            self.place += 1;
            sleep(PAUSE).await;
        }
    }

    async fn take(&mut self) -> Result<ServerEvent, GovernanceError> {
        let stream = match &mut self.open {
            Some(open) => open,
            None => {
                let nodes = self.client.nodes();
                let begin = async {
                    let link = self.client.connect(&nodes[self.place % nodes.len()], Purpose::Governance).await;
                    OpenStream::begin(link.map_err(GovernanceError::Events)?.into_stream(), self.after.as_deref()).await
                };
                let silent = |_| GovernanceError::Events(LinkError::TimedOut);
                let mut open = timeout(BEGUN_WITHIN, begin).await.map_err(silent)??;
                // The start of a stream without `after`: if it breaks before the first event, it resumes from here.
                self.after = self.after.take().or(open.began.take());
                self.open.insert(open)
            }
        };
        let event = stream.next().await?;
        if !event.id.is_empty() {
            self.after = Some(event.id.clone());
        }
        Ok(event)
    }
}

/// A streaming response.
#[derive(Debug)]
struct OpenStream {
    stream: Box<dyn Transport>,
    /// The transaction at which the stream started.
    began: Option<String>,
    input: BytesMut,
    parser: Parser,
}

impl OpenStream {
    async fn begin(mut stream: Box<dyn Transport>, after: Option<&str>) -> Result<Self, GovernanceError> {
        let last = after.map(|id| format!("last-event-id: {id}\r\n")).unwrap_or_default();
        let request = format!("GET /gov/events HTTP/1.1\r\nhost: synod\r\naccept: text/event-stream\r\n{last}\r\n");
        stream.write_all(request.as_bytes()).await.map_err(broken)?;
        stream.flush().await.map_err(broken)?;
        let mut input = BytesMut::new();
        loop {
            if let Some(head) = read_head(&input).map_err(malformed_response)? {
                input.advance(head.size);
                return Self::begun(stream, input, head).await;
            }
            read(&mut stream, &mut input).await?;
        }
    }

    async fn begun(mut stream: Box<dyn Transport>, mut input: BytesMut, head: Head) -> Result<Self, GovernanceError> {
        if head.status == 200 {
            return Ok(Self {
                stream,
                began: head.txid.map(|txid| txid.to_string()),
                input,
                parser: Parser::default(),
            });
        }
        let size = head.body_size.filter(|size| *size <= REFUSAL_BYTES_MAX).unwrap_or(0);
        while input.len() < size {
            read(&mut stream, &mut input).await?;
        }
        let response = Response { status: head.status, txid: None, body: input.split_to(size).freeze() };
        match head.status {
            429 | 503 => Err(GovernanceError::Events(LinkError::unavailable(&response))),
            _ => Err(Refusal::of(&response).into()),
        }
    }

    async fn next(&mut self) -> Result<ServerEvent, GovernanceError> {
        loop {
            if let Some(event) = self.parser.events.pop_front() {
                return Ok(event);
            }
            self.parser.push(&self.input.split()).map_err(malformed_response)?;
            if self.parser.events.is_empty() {
                read(&mut self.stream, &mut self.input).await?;
            }
        }
    }
}

async fn read(stream: &mut Box<dyn Transport>, input: &mut BytesMut) -> Result<(), GovernanceError> {
    // Nodes send at least a comment every fifteen seconds.
    match timeout(SILENCE_MAX, stream.read_buf(input)).await {
        Err(_) => Err(GovernanceError::Events(LinkError::TimedOut)),
        Ok(Err(error)) => Err(broken(error)),
        Ok(Ok(0)) => Err(GovernanceError::Events(LinkError::Closed)),
        Ok(Ok(_)) => Ok(()),
    }
}

fn broken(error: std::io::Error) -> GovernanceError {
    GovernanceError::Events(LinkError::Broken(Arc::new(error)))
}

fn malformed_response(what: &'static str) -> GovernanceError {
    GovernanceError::Events(LinkError::MalformedResponse(what))
}

/// The largest error response, in bytes.
const REFUSAL_BYTES_MAX: usize = 1 << 20;

/// How long a node may take to start a stream: a healthy node starts it at once.
const BEGUN_WITHIN: Duration = Duration::from_secs(2);

/// Four of the comments with which nodes keep a stream alive.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// How long to retry without any serving node: longer than an election and the restart of a node.
const GIVE_UP_AFTER: Duration = Duration::from_secs(60);

/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(200);
