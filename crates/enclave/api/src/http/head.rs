//! Parses HTTP/1.1 request heads (RFC 9112) without copying.
//!
//! If the length of the body is ambiguous, the request is refused and the connection closed, because the start of the
//! next request is unknown (RFC 9112, section 11.2). Other errors are answered, and the connection stays open: see
//! [`Head::refused`].

use std::time::Duration;

use httparse::Status;
use synod_governance::view::EventPlace;
use synod_types::{Expiry, TxId, View, limits};
use synod_worker::Method;

use crate::http::error::Failure;
use crate::http::request_id::RequestIdHeader;
use crate::http::signature::SignatureHeader;

/// The head of one request.
// Only tests may print it: requests are private.
#[derive(PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub struct Head<'a> {
    /// Path and query.
    pub target: &'a str,
    /// The size of the head in bytes.
    pub size: usize,
    /// The other parts of the head.
    pub facts: Facts,
    /// The error to respond with, if the request is not valid.
    pub refused: Option<Failure>,
}

/// Method, framing and options of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Facts {
    /// The method; `None` only if the head is refused.
    pub method: Option<Method>,
    /// The size of the body in bytes.
    pub body_size: usize,
    /// Whether the connection stays open after the response.
    pub keep_alive: bool,
    /// Whether the client waits for `100 Continue` before it sends the body.
    pub expects_continue: bool,
    /// Options from Synod's own headers.
    pub options: ReadOptions,
}

/// Options that a client sends in headers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// `synod-request-id`: identifies retries of the same request.
    pub request_id: Option<RequestIdHeader>,
    /// `synod-expiry`: when no copy of the write may be executed any more, unless its ID says so.
    pub expiry: Option<Expiry>,
    /// `synod-expiry-view`: the view of the transaction in `synod-expiry`.
    pub expiry_view: Option<View>,
    /// `synod-at-least`: respond after this transaction is applied.
    pub at_least: Option<TxId>,
    /// `synod-consistency: linearizable`.
    pub linearizable: bool,
    /// `synod-recent: true`: the state must be recent, although the request names a transaction.
    pub recent: bool,
    /// `last-event-id`: resume the event stream after this event.
    pub last_event: Option<EventId>,
    /// `synod-signature`: the actor's signature of the request.
    pub signature: Option<SignatureHeader>,
}

impl ReadOptions {
    /// Reads one header. Names are case-insensitive.
    ///
    /// # Errors
    /// If it is one of Synod's headers and its value is not valid.
    pub fn read(&mut self, name: &[u8], value: &[u8]) -> Result<(), Failure> {
        let text = std::str::from_utf8(value).unwrap_or("").trim();
        if name.eq_ignore_ascii_case(b"synod-request-id") {
            let refused = || header_refused("synod-request-id is not 32 hexadecimal digits, a hyphen and view.seqno");
            self.request_id = Some(RequestIdHeader::parse(text).ok_or_else(refused)?);
        } else if name.eq_ignore_ascii_case(b"synod-at-least") {
            let txid = text.parse().map_err(|_| header_refused("synod-at-least is not view.seqno, such as 2.14"))?;
            self.at_least = Some(txid);
        } else if name.eq_ignore_ascii_case(b"synod-expiry") {
            let expiry =
                text.parse().map_err(|_| header_refused("synod-expiry is not seqno+seconds, such as 14+60"))?;
            self.expiry = Some(expiry);
        } else if name.eq_ignore_ascii_case(b"synod-expiry-view") {
            let view = text.parse().map_err(|_| header_refused("synod-expiry-view is not a number"))?;
            self.expiry_view = Some(View(view));
        } else if name.eq_ignore_ascii_case(b"synod-consistency") {
            if text != "linearizable" {
                return Err(header_refused("synod-consistency is not `linearizable`"));
            }
            self.linearizable = true;
        } else if name.eq_ignore_ascii_case(b"synod-recent") {
            if text != "true" {
                return Err(header_refused("synod-recent is not `true`"));
            }
            self.recent = true;
        } else if name.eq_ignore_ascii_case(b"synod-signature") {
            let refused = || {
                header_refused(
                    "synod-signature is not microseconds:signature, with 128 or 192 hexadecimal digits: r || s, not DER; in a batch, up to 7 steps of 66 digits follow, each beginning with 00 or 01",
                )
            };
            self.signature = Some(SignatureHeader::parse(text).ok_or_else(refused)?);
        } else if name.eq_ignore_ascii_case(b"last-event-id") {
            let place = event_id(text);
            self.last_event = Some(place.ok_or_else(|| header_refused("last-event-id is not view.seqno/place"))?);
        }
        Ok(())
    }

    /// The expiry that the client has given to a write. No header overrides the one in the request ID.
    pub fn given_expiry(&self) -> Option<Expiry> {
        let beside = self.expiry.map(|expiry| Expiry { view: self.expiry_view, ..expiry });
        self.request_id.and_then(|id| id.expiry).or(beside)
    }

    /// Whether a read must check that the state is [recent](crate::recency). A linearizable read does more, and `synod-at-least` alone
    /// accepts any state with its transaction.
    pub const fn needs_recent_state(&self) -> bool {
        if self.linearizable {
            return false;
        }
        self.recent || self.at_least.is_none()
    }
}

/// Parses a head at the front of `input`; `None` if it is incomplete.
///
/// # Errors
/// If the next request cannot be located: respond, then close.
pub fn parse(input: &[u8]) -> Result<Option<Head<'_>>, Failure> {
    match parse_any_size(input)? {
        Some(head) if head.facts.body_size > limits::REQUEST_BODY_BYTES_MAX => Err(body_too_large()),
        head => Ok(head),
    }
}

/// Like [`parse`], for a body that is never in memory as a whole.
///
/// # Errors
/// As [`parse`].
#[inline]
pub fn parse_any_size(input: &[u8]) -> Result<Option<Head<'_>>, Failure> {
    let mut headers = [const { std::mem::MaybeUninit::uninit() }; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut []);
    let size = match request.parse_with_uninit_headers(input, &mut headers) {
        Ok(Status::Complete(size)) if size <= HEAD_BYTES_MAX => size,
        Ok(Status::Partial) if input.len() <= HEAD_BYTES_MAX => return Ok(None),
        Ok(_) => return Err(too_large("the request head is larger than 16 KiB")),
        Err(httparse::Error::TooManyHeaders) => return Err(too_large("the request has more than 64 headers")),
        Err(error) => return Err(malformed(format!("not an HTTP/1.1 request: {error}"))),
    };
    let http11 = request.version == Some(1);
    let framing = read_framing(http11, request.headers)?;
    let (options, refused) = read_options(request.headers);
    let method = method(request.method.unwrap_or(""));
    let target = origin_form(request.path.unwrap_or(""));
    let facts = Facts {
        method: method.as_ref().ok().copied(),
        body_size: framing.body_size,
        keep_alive: framing.keep_alive.unwrap_or(http11),
        expects_continue: framing.expects_continue && http11,
        options,
    };
    let refused = method.err().or(target.as_ref().err().cloned()).or(refused);
    Ok(Some(Head { target: target.unwrap_or("/"), size, facts, refused }))
}

/// Parses the method.
///
/// # Errors
/// If it is not supported.
pub fn method(name: &str) -> Result<Method, Failure> {
    match name {
        "GET" => Ok(Method::Get),
        "PUT" => Ok(Method::Put),
        "POST" => Ok(Method::Post),
        "DELETE" => Ok(Method::Delete),
        _ => Err(Failure::new(405, "MethodNotAllowed", "the method is not supported", "use GET, PUT, POST or DELETE")),
    }
}

struct ReadFraming {
    body_size: usize,
    keep_alive: Option<bool>,
    expects_continue: bool,
}

fn read_framing(http11: bool, headers: &[httparse::Header<'_>]) -> Result<ReadFraming, Failure> {
    let (mut body_size, mut lengths, mut hosts) = (0, 0, 0);
    let (mut keep_alive, mut expects_continue) = (None, false);
    for header in headers {
        // Compare lengths first: most headers match none of these names.
        match header.name.len() {
            14 if header.name.eq_ignore_ascii_case("content-length") => {
                lengths += 1;
                body_size = read_length(header.value)?;
            }
            17 if header.name.eq_ignore_ascii_case("transfer-encoding") => {
                return Err(Failure::new(
                    411,
                    "LengthRequired",
                    "transfer-encoding is not supported",
                    "send a content-length, or use HTTP/2",
                ));
            }
            10 if header.name.eq_ignore_ascii_case("connection") => {
                for option in header.value.split(|byte| *byte == b',') {
                    if option.trim_ascii().eq_ignore_ascii_case(b"close") {
                        keep_alive = Some(false);
                    } else if option.trim_ascii().eq_ignore_ascii_case(b"keep-alive") {
                        keep_alive = keep_alive.or(Some(true));
                    }
                }
            }
            6 if header.name.eq_ignore_ascii_case("expect") => {
                if !header.value.eq_ignore_ascii_case(b"100-continue") {
                    return Err(Failure::new(
                        417,
                        "ExpectationFailed",
                        "the expectation is not supported",
                        "send no expect header",
                    ));
                }
                expects_continue = true;
            }
            4 if header.name.eq_ignore_ascii_case("host") => hosts += 1,
            _ => {}
        }
    }
    if lengths > 1 {
        return Err(malformed("the request has two content-length headers"));
    }
    if hosts > 1 || (http11 && hosts == 0) {
        return Err(malformed("the request has no host header, or two"));
    }
    Ok(ReadFraming { body_size, keep_alive, expects_continue })
}

fn read_length(value: &[u8]) -> Result<usize, Failure> {
    let refused = || malformed("content-length is not a number");
    if value.is_empty() || !value.iter().all(u8::is_ascii_digit) {
        return Err(refused());
    }
    // A number that needs more than 64 bits exceeds the limit too.
    Ok(std::str::from_utf8(value).ok().and_then(|digits| digits.parse().ok()).unwrap_or(usize::MAX))
}

fn read_options(headers: &[httparse::Header<'_>]) -> (ReadOptions, Option<Failure>) {
    let mut options = ReadOptions::default();
    // All headers read here have a hyphen at one of two positions, and few others do.
    let may_be_ours = |name: &[u8]| name.get(5) == Some(&b'-') || name.get(4) == Some(&b'-');
    let ours = headers.iter().filter(|header| may_be_ours(header.name.as_bytes()));
    let refused = ours.map(|header| options.read(header.name.as_bytes(), header.value)).find_map(Result::err);
    (options, refused)
}

/// The event after which a stream continues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventId {
    /// The view of its transaction; 0 if that is unknown.
    pub view: View,
    /// Its position.
    pub place: EventPlace,
}

/// Parses the ID of an event: `view.seqno/place`, `view.seqno` for a transaction's last event, or `0` for the
/// beginning.
pub fn event_id(text: &str) -> Option<EventId> {
    if text == "0" {
        return Some(EventId::default());
    }
    let (txid, place) = text.split_once('/').map_or((text, None), |(txid, place)| (txid, Some(place)));
    let TxId { view, seqno } = txid.parse().ok()?;
    let place = match place {
        None => EventPlace::end_of(seqno),
        Some(place) => EventPlace { seqno, place: place.parse().ok()? },
    };
    Some(EventId { view, place })
}

/// Strips scheme and authority from an absolute target (RFC 9112, section 3.2.2).
fn origin_form(target: &str) -> Result<&str, Failure> {
    let refused = || malformed("the request target does not begin with a slash");
    if target.starts_with('/') {
        return Ok(target);
    }
    let rest = target.strip_prefix("https://").or(target.strip_prefix("http://")).ok_or_else(refused)?;
    rest.find('/').map(|slash| &rest[slash..]).ok_or_else(refused)
}

/// The error for a body above the limit.
pub fn body_too_large() -> Failure {
    let message = format!("the request body is larger than {} bytes", limits::REQUEST_BODY_BYTES_MAX);
    Failure::new(413, "BodyTooLarge", message, "split the request")
}

/// The error for a request that arrives too slowly.
pub fn too_slow() -> Failure {
    Failure::new(408, "RequestTimeout", "the request took too long to arrive", "retry over a faster connection")
}

/// The error for bytes that are not a valid request.
pub fn malformed(message: impl Into<String>) -> Failure {
    Failure::new(400, "MalformedRequest", message, "see RFC 9112 for the form of requests")
}

fn header_refused(message: &str) -> Failure {
    Failure::new(400, "HeaderNotValid", message, "correct or omit the header")
}

fn too_large(message: &str) -> Failure {
    Failure::new(431, "HeadTooLarge", message, "send fewer or shorter headers")
}

/// How long one request may take to arrive: the largest request over a slow line.
pub const REQUEST_TIME_MAX: Duration = Duration::from_secs(60);

/// The maximum number of headers: browsers send about twenty.
const HEADERS_MAX: usize = 64;

/// The maximum size of a request head, in bytes: common servers use the same.
pub const HEAD_BYTES_MAX: usize = 16 << 10;

#[cfg(test)]
mod tests {
    use synod_types::Seqno;

    use super::*;

    fn parse_ok(text: &str) -> Head<'_> {
        parse(text.as_bytes()).unwrap().unwrap()
    }

    fn refused(text: &str) -> (u16, &'static str) {
        parse(text.as_bytes()).map_err(|failure| (failure.status, failure.code)).unwrap_err()
    }

    #[test]
    fn a_head_is_parsed_with_all_its_options() {
        let text = "PUT /app/log/7?x=1 HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nsynod-At-Least: 2.14\r\n\
                    Synod-Request-Id: a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5\r\nsynod-consistency: linearizable\r\n\
                    Last-Event-ID: 2.14/3\r\nSynod-Recent: true\r\nSynod-Expiry: 14+60\r\n\
                    Expect: 100-continue\r\nConnection: foo, Close\r\n\r\nhello";
        let head = parse_ok(text);
        assert_eq!((head.target, head.size, head.refused), ("/app/log/7?x=1", text.len() - 5, None));
        let options = ReadOptions {
            request_id: Some(RequestIdHeader { digits: synod_types::RequestId([0xa5; 16]), expiry: None }),
            expiry: Some(Expiry { after: Seqno(14), seconds: 60, view: None }),
            expiry_view: None,
            at_least: Some("2.14".parse().unwrap()),
            linearizable: true,
            recent: true,
            last_event: Some(EventId { view: View(2), place: EventPlace { seqno: Seqno(14), place: 3 } }),
            signature: None,
        };
        let facts =
            Facts { method: Some(Method::Put), body_size: 5, keep_alive: false, expects_continue: true, options };
        assert_eq!(head.facts, facts);
    }

    #[test]
    fn an_incomplete_head_is_not_an_error() {
        let whole = "GET / HTTP/1.1\r\nhost: a\r\n\r\n";
        for size in 0..whole.len() {
            assert_eq!(parse(&whole.as_bytes()[..size]), Ok(None), "{size}");
        }
    }

    #[test]
    fn ambiguous_body_lengths_are_refused() {
        for (headers, expected) in [
            ("content-length: 1\r\ncontent-length: 1\r\n", (400, "MalformedRequest")),
            ("content-length: 1, 1\r\n", (400, "MalformedRequest")),
            ("content-length: +1\r\n", (400, "MalformedRequest")),
            ("content-length: \r\n", (400, "MalformedRequest")),
            ("content-length: 1\r\ntransfer-encoding: chunked\r\n", (411, "LengthRequired")),
            ("transfer-encoding: chunked\r\ncontent-length: 1\r\n", (411, "LengthRequired")),
            ("transfer-encoding: gzip, chunked\r\n", (411, "LengthRequired")),
            ("content-length: 8388609\r\n", (413, "BodyTooLarge")),
            ("content-length: 99999999999999999999999999\r\n", (413, "BodyTooLarge")),
            ("content-length : 1\r\n", (400, "MalformedRequest")),
            ("expect: 200-maybe\r\n", (417, "ExpectationFailed")),
            ("host: b\r\n", (400, "MalformedRequest")),
            (" folded\r\n", (400, "MalformedRequest")),
        ] {
            assert_eq!(refused(&format!("PUT /x HTTP/1.1\r\nhost: a\r\n{headers}\r\n")), expected, "{headers}");
        }
        assert_eq!(refused("PUT /x HTTP/1.1\r\n\r\n"), (400, "MalformedRequest"));
        assert_eq!(refused("PUT /x HTTP/1.0\r\ntransfer-encoding: chunked\r\n\r\n"), (411, "LengthRequired"));
        assert_eq!(refused("\x16\x03\x01\x02\x00"), (400, "MalformedRequest"));
        assert_eq!(refused("PRI * HTTP/2.0\r\n\r\n"), (400, "MalformedRequest"));
    }

    #[test]
    fn oversized_heads_are_refused_even_if_incomplete() {
        let long = format!("GET /{} HTTP/1.1\r\n", "a".repeat(HEAD_BYTES_MAX));
        assert_eq!(refused(&long), (431, "HeadTooLarge"));
        assert_eq!(refused(&format!("{long}host: a\r\n\r\n")), (431, "HeadTooLarge"));
        let many = format!("GET / HTTP/1.1\r\nhost: a\r\n{}\r\n", "a: b\r\n".repeat(HEADERS_MAX));
        assert_eq!(refused(&many), (431, "HeadTooLarge"));
    }

    #[test]
    fn after_an_invalid_request_the_next_one_is_found() {
        for (text, status) in [
            ("BREW / HTTP/1.1\r\nhost: a\r\n\r\n", 405),
            ("HEAD / HTTP/1.1\r\nhost: a\r\n\r\n", 405),
            ("GET * HTTP/1.1\r\nhost: a\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nhost: a\r\nsynod-at-least: 2\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nhost: a\r\nsynod-request-id: 00\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nhost: a\r\nsynod-consistency: eventual\r\n\r\n", 400),
            ("PUT / HTTP/1.1\r\nhost: a\r\nsynod-expiry: 60\r\n\r\n", 400),
            ("PUT / HTTP/1.1\r\nhost: a\r\nsynod-expiry-view: 2.14\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nhost: a\r\nsynod-recent: maybe\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nhost: a\r\nlast-event-id: yesterday\r\n\r\n", 400),
        ] {
            let head = parse_ok(text);
            assert_eq!((head.refused.map(|failure| failure.status), head.size), (Some(status), text.len()), "{text}");
        }
    }

    #[test]
    fn absolute_targets_are_reduced_to_their_path() {
        assert_eq!(parse_ok("GET http://a:1/b/c HTTP/1.1\r\nhost: a\r\n\r\n").target, "/b/c");
    }

    #[test]
    fn http_1_0_connections_close_unless_keep_alive_is_sent() {
        assert!(!parse_ok("GET / HTTP/1.0\r\n\r\n").facts.keep_alive);
        assert!(parse_ok("GET / HTTP/1.0\r\nconnection: Keep-Alive\r\n\r\n").facts.keep_alive);
        assert!(parse_ok("GET / HTTP/1.1\r\nhost: a\r\n\r\n").facts.keep_alive);
    }
}
