//! The input side of an HTTP/1.1 session: reads bytes and parses requests.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::{Buf, BytesMut};
use synod_transport::{Permit, read_scratch};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{INPUT_BYTES_TYPICAL, Session};
use crate::connection::Connection;
use crate::http::error::Failure;
use crate::http::head::{Facts, Head, malformed, parse};
use crate::request::IncomingRequest;

/// The request that is being read.
pub struct Reading {
    /// Parsing needs at least this many bytes of `input`.
    needed: usize,
    /// The quota permit of its body.
    permit: Option<Permit>,
}

impl Reading {
    pub const START: Self = Self { needed: 1, permit: None };
}

/// Whether the session accepts further requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intake {
    /// It does.
    Open,
    /// The client has closed its sending side. Complete requests are still served.
    Ended,
    /// It does not: the client asked to close, or the start of the next request is unknown.
    Stopped,
}

/// The result of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fill {
    /// No bytes are available; the task is woken when some arrive.
    Empty,
    /// Bytes arrived, or reading was deferred.
    Some,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Session<S> {
    /// Reads available bytes, unless a limit is reached.
    pub(super) fn fill(&mut self, cx: &mut Context<'_>) -> io::Result<Fill> {
        while self.intake == Intake::Open {
            if self.is_full() || self.input.len() >= INPUT_BYTES_TYPICAL.max(self.reading.needed) {
                return Ok(Fill::Some);
            }
            match read_scratch(&mut self.io, cx, &mut self.input) {
                Poll::Pending => return Ok(Fill::Empty),
                Poll::Ready(Ok(0)) => self.intake = Intake::Ended,
                // Some clients close without a TLS close_notify alert. An attacker may then have truncated the
                // stream, so only complete requests are served.
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => self.intake = Intake::Ended,
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(error)) => return Err(error),
            }
        }
        Ok(Fill::Empty)
    }

    /// Parses every complete request, as far as the limits allow.
    pub(super) fn take_requests(&mut self) {
        let mut input = std::mem::take(&mut self.input);
        let before = self.in_flight.len();
        while self.intake != Intake::Stopped && !self.is_full() {
            match self.take_request(&mut input) {
                Ok(true) => {}
                Ok(false) => break,
                Err(failure) => self.refuse(&failure),
            }
        }
        self.is_left = self.is_full() && self.intake != Intake::Stopped && !input.is_empty();
        let unfinished = !input.is_empty();
        self.slow.watch(self.in_flight.len() == before, unfinished && !self.is_full() && self.intake == Intake::Open);
        if self.intake != Intake::Stopped && !input.is_empty() {
            self.input = input;
        }
    }

    /// Parses one request; returns false if it is incomplete.
    fn take_request(&mut self, input: &mut BytesMut) -> Result<bool, Failure> {
        if input.len() < self.reading.needed {
            return Ok(false);
        }
        let Some(Head { target, size, facts, refused }) = parse(input)? else { return Ok(false) };
        let mut permit = std::mem::replace(&mut self.reading, Reading::START).permit;
        let body = facts.body_size;
        if input.len() < size + body {
            self.continue_due = facts.expects_continue;
            let Connection { service, client, purpose, .. } = &*self.connection;
            service.admission.charge_body(*purpose, client.actor(), &mut permit, body)?;
            self.reading = Reading { needed: size + body, permit };
            return Ok(false);
        }
        self.request(target, facts, refused, (&input[size..size + body], permit));
        input.advance(size + body);
        if body > INPUT_BYTES_TYPICAL {
            // Later input must not keep the allocation of a large body, which is no longer charged to the quota.
            *input = BytesMut::from(&input[..]);
        }
        Ok(true)
    }

    /// Responds with an error and accepts no more requests. The rest of the input is dropped at once, because the
    /// client may read earlier responses slowly.
    pub(super) fn refuse(&mut self, failure: &Failure) {
        self.intake = Intake::Stopped;
        self.reading = Reading::START;
        self.input = BytesMut::new();
        self.in_flight.refuse(failure, false);
    }

    fn request(&mut self, target: &str, facts: Facts, refused: Option<Failure>, body: (&[u8], Option<Permit>)) {
        self.continue_due = false;
        if !facts.keep_alive {
            self.intake = Intake::Stopped;
        }
        let (Some(method), None) = (facts.method, &refused) else {
            let failure = refused.unwrap_or_else(|| malformed("the request has no method"));
            return self.in_flight.refuse(&failure, facts.keep_alive);
        };
        let incoming = IncomingRequest {
            number: self.in_flight.next_number(),
            method,
            target,
            options: facts.options,
            own_id: self.ids.next_id(),
            body: body.0,
            permit: body.1.map(Arc::new),
            kept: None,
        };
        if let Some(watch) = self.in_flight.begin(incoming, facts.keep_alive) {
            // No request follows an event stream.
            self.watch = Some(watch);
            self.intake = Intake::Stopped;
        }
    }
}
