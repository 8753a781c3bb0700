//! The body of an HTTP response, which counts for its [budget](crate::budget) until the client has read it.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::answer::BODY_TIME_MAX;
use crate::budget::{Lease, SMALL_BYTES_MAX};
use crate::listener::Place;
use crate::pace::{PIECE_BYTES, Pace};
use crate::quota::Permit;

/// What hyper has not taken yet.
pub(crate) struct Download {
    rest: Bytes,
    /// `None` for a body that a socket takes at once.
    pace: Option<Arc<Pace>>,
}

/// The owner of all pieces of a body.
struct Unwritten {
    body: Bytes,
    _permit: Option<Permit>,
    _lease: Option<Lease>,
    _written: Option<oneshot::Sender<()>>,
}

impl Download {
    /// Keeps `permit` and `lease` as long as the body. Closes the connection if a large one is not read in time.
    pub(crate) fn track(body: Bytes, permit: Option<Permit>, lease: Option<Lease>, place: &Place) -> Self {
        let Some(lease) = lease.filter(|_| body.len() > SMALL_BYTES_MAX) else {
            return Bytes::from_owner(Unwritten { body, _permit: permit, _lease: None, _written: None }).into();
        };
        let pace = Arc::new(Pace::start());
        let (written, done) = oneshot::channel();
        let watched = Arc::clone(&pace);
        let budget = Arc::clone(&lease.budget);
        let weight = lease.weight();
        let close = place.closer();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = done => {}
                () = sleep(BODY_TIME_MAX) => close.notify_one(),
                () = watched.too_slow(&budget, || weight) => close.notify_one(),
            }
        });
        let unwritten = Unwritten { body, _permit: permit, _lease: Some(lease), _written: Some(written) };
        Self { rest: Bytes::from_owner(unwritten), pace: Some(pace) }
    }
}

impl From<Bytes> for Download {
    fn from(body: Bytes) -> Self {
        Self { rest: body, pace: None }
    }
}

impl Body for Download {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if self.rest.is_empty() {
            return Poll::Ready(None);
        }
        let size = self.rest.len().min(PIECE_BYTES);
        if let Some(pace) = &self.pace {
            pace.note(size);
        }
        Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(size)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.len() as u64)
    }
}

impl AsRef<[u8]> for Unwritten {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}
