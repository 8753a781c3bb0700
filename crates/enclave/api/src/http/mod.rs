//! The messages of HTTP: request heads, responses and errors.

pub mod error;
pub mod head;
pub mod long_errors;
pub mod request_id;
pub mod response;
pub mod signature;
pub mod slow;

/// The protocol that a client negotiated (ALPN, RFC 7301).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1.
    Http1,
    /// HTTP/2.
    Http2,
}

impl Protocol {
    /// The protocol with this ALPN identifier. HTTP/1.1 needs none.
    pub fn of(negotiated: Option<&[u8]>) -> Self {
        if negotiated == Some(b"h2") { Self::Http2 } else { Self::Http1 }
    }
}
