//! The body of a request or a message of a WebSocket, while it arrives within its [budget](crate::budget).

use std::pin::pin;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::StatusCode;
use hyper::body::{Body as _, Incoming};
use tokio::time::{Instant, timeout, timeout_at};

use crate::answer::BODY_TIME_MAX;
use crate::budget::Lease;
use crate::listener::Overloaded;
use crate::pace::{Pace, TooSlow};

/// What has arrived so far.
pub(crate) struct Upload {
    bytes: Vec<u8>,
    bytes_max: usize,
    lease: Lease,
    pace: Pace,
    deadline: Instant,
}

/// Why the gateway has not read a body. A close frame has room for 123 bytes.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum Unread {
    #[error("the request is larger than {0} bytes")]
    TooLarge(usize),
    #[error("the request is incomplete")]
    Incomplete,
    #[error("the request arrives too slowly while others wait; send it again")]
    TooSlow,
    #[error("the gateway has no room for a large request now; send it again")]
    NoRoom,
}

impl Unread {
    pub(crate) const fn status(self) -> StatusCode {
        match self {
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Incomplete => StatusCode::BAD_REQUEST,
            Self::TooSlow => StatusCode::REQUEST_TIMEOUT,
            Self::NoRoom => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl Upload {
    pub(crate) fn new(lease: Lease, bytes_max: usize) -> Self {
        Self { bytes: Vec::new(), bytes_max, lease, pace: Pace::start(), deadline: Instant::now() + BODY_TIME_MAX }
    }

    /// Reads the body of an HTTP request, and calls `note_progress` for each of its parts.
    pub(crate) async fn read(mut self, mut body: Incoming, note_progress: impl Fn()) -> Result<Bytes, Unread> {
        match self.read_parts(&mut body, note_progress).await {
            Ok(()) => Ok(self.finish()),
            Err(Unread::Incomplete) => Err(Unread::Incomplete),
            Err(unread) => {
                // Most clients read no response before they have sent all. To close now would show them a reset instead (RFC 9112, section 9.6).
                tokio::spawn(timeout(BODY_TIME_MAX, async move { while let Some(Ok(_)) = body.frame().await {} }));
                Err(unread)
            }
        }
    }

    async fn read_parts(&mut self, body: &mut Incoming, note_progress: impl Fn()) -> Result<(), Unread> {
        self.announce(body.size_hint().lower())?;
        while let Some(frame) = self.wait(body.frame()).await? {
            note_progress();
            if let Some(part) = frame.map_err(|_| Unread::Incomplete)?.data_ref() {
                self.append(part).await?;
            }
        }
        Ok(())
    }

    /// Checks that `more` bytes may follow, and returns their number.
    pub(crate) fn announce(&self, more: u64) -> Result<usize, Unread> {
        let more = usize::try_from(more).unwrap_or(usize::MAX);
        self.lease.announce(self.size_with(more)?);
        Ok(more)
    }

    /// Waits for the client, as long as it is quick enough.
    pub(crate) async fn wait<T>(&self, arrival: impl Future<Output = T>) -> Result<T, Unread> {
        let mut arrival = pin!(arrival);
        while Instant::now() < self.deadline {
            let checked = self.pace.check(&self.lease.budget, self.lease.weight());
            let next_check = checked.map_err(|TooSlow| Unread::TooSlow)?;
            if let Ok(arrived) = timeout_at(next_check.min(self.deadline), &mut arrival).await {
                return Ok(arrived);
            }
        }
        Err(Unread::Incomplete)
    }

    /// Adds a part, once there is room for it. Meanwhile, the further parts wait in the socket.
    pub(crate) async fn append(&mut self, part: &[u8]) -> Result<(), Unread> {
        let size = self.size_with(part.len())?;
        let weight_before = self.lease.weight();
        let must_wait = !self.lease.try_grow(size);
        if must_wait {
            self.lease.grow(size).await.map_err(|Overloaded| Unread::NoRoom)?;
        }
        // The client is not to blame for the wait, and gets a whole period for the weight of the reserve.
        if must_wait || self.lease.weight() > size.max(weight_before) {
            self.pace = Pace::start();
        }
        self.pace.note(part.len());
        self.bytes.extend_from_slice(part);
        Ok(())
    }

    /// The last `count` bytes.
    pub(crate) fn tail(&mut self, count: usize) -> &mut [u8] {
        let start = self.bytes.len() - count;
        &mut self.bytes[start..]
    }

    /// The whole body. It keeps its room as long as any clone exists.
    pub(crate) fn finish(self) -> Bytes {
        Bytes::from_owner(self)
    }

    fn size_with(&self, more: usize) -> Result<usize, Unread> {
        let size = self.bytes.len().saturating_add(more);
        if size > self.bytes_max { Err(Unread::TooLarge(self.bytes_max)) } else { Ok(size) }
    }
}

impl AsRef<[u8]> for Upload {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
