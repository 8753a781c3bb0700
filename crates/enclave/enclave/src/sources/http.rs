//! One request and its response in HTTP/1.1 (RFC 9112).

use std::ops::RangeInclusive;
use std::time::{Duration, UNIX_EPOCH};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use synod_node::method_name;
use synod_transport::{HttpResponse, ResponseDecoder, ResponseError, ResponseLimits};
use synod_types::Time;
use synod_worker::Method;
use synod_worker::sources::Failure;
use tokio::io::{AsyncBufRead, AsyncBufReadExt};
use zeroize::Zeroizing;

pub type SecretBytes = Zeroizing<Vec<u8>>;

/// A request whose parts were checked. A question chooses no header.
pub struct Request<'r> {
    method: Method,
    pub origin: &'r str,
    /// Path and query.
    target: &'r str,
    /// Further parameters of the query, with encoded values.
    pub parameters: Vec<(String, SecretBytes)>,
    pub headers: Vec<(String, SecretBytes)>,
    pub content_type: &'r str,
    pub body: SecretBytes,
    /// The dates between which the request may be sent.
    pub period: Option<RangeInclusive<Time>>,
}

impl<'r> Request<'r> {
    pub fn new(method: Method, origin: &'r str, target: &'r str) -> Self {
        let content_type = "application/json";
        Self {
            method,
            origin,
            target,
            parameters: Vec::new(),
            headers: Vec::new(),
            content_type,
            body: Vec::new().into(),
            period: None,
        }
    }

    /// Adds headers that are no secrets.
    pub fn add_plain_headers<'h>(&mut self, headers: impl Iterator<Item = (&'h str, &'h str)>) {
        for (name, value) in headers {
            self.headers.push((name.into(), value.as_bytes().to_vec().into()));
        }
    }

    /// Copies each secret only once, into a buffer that is wiped.
    pub fn to_bytes(&self) -> SecretBytes {
        let host = self.origin.trim_start_matches("https://");
        // With `Connection: close`, some servers would end the body by closing the socket, which the host could do too.
        let mut head = format!(" HTTP/1.1\r\nhost: {host}\r\naccept-encoding: identity\r\n");
        for (name, default) in [("user-agent", "synod"), ("accept", "application/json, */*;q=0.1")] {
            if !self.headers.iter().any(|(chosen, _)| chosen.eq_ignore_ascii_case(name)) {
                head += &format!("{name}: {default}\r\n");
            }
        }
        if matches!(self.method, Method::Post | Method::Put) {
            head += &format!("content-type: {}\r\ncontent-length: {}\r\n", self.content_type, self.body.len());
        }
        let mut parts = vec![method_name(self.method).as_bytes(), b" ", self.target.as_bytes()];
        let mut separator: &[u8] = if self.target.contains('?') { b"&" } else { b"?" };
        for (name, value) in &self.parameters {
            parts.extend([separator, name.as_bytes(), b"=", value]);
            separator = b"&";
        }
        parts.push(head.as_bytes());
        for (name, value) in &self.headers {
            parts.extend([name.as_bytes(), b": ", value, b"\r\n"]);
        }
        parts.extend([&b"\r\n"[..], &self.body]);
        parts.concat().into()
    }
}

/// `value` for a query or a form.
pub fn form_encoded(value: &[u8]) -> SecretBytes {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    Vec::from_iter(percent_encode(value, RESERVED).map(str::as_bytes)).concat().into()
}

/// The least pause before a repetition, if the server has asked for one with an error (RFC 9110, section 10.2.3).
pub fn retry_after(response: &HttpResponse, now: Time) -> Option<Duration> {
    if response.status < 400 {
        return None;
    }
    let Some(value) = response.header("retry-after") else {
        // Adyen and Stripe have their own headers for this.
        let marks = ["transient-error", "stripe-should-retry"].map(|name| response.header(name));
        return marks.contains(&Some("true")).then_some(Duration::ZERO);
    };
    Some(match httpdate::parse_http_date(value) {
        Ok(date) => date.duration_since(UNIX_EPOCH + now.since(Time(0))).unwrap_or_default(),
        // The RFC has only whole seconds, but Shopify sends `2.0`.
        Err(_) => Duration::try_from_secs_f64(value.parse().unwrap_or(0.0)).unwrap_or_default(),
    })
}

/// Reads a response. A body without a length needs the end of TLS, so that the host cannot cut it short.
pub async fn response(mut input: impl AsyncBufRead + Unpin, bytes_max: usize) -> Result<HttpResponse, Failure> {
    let limits = ResponseLimits { headers_max: RESPONSE_HEADERS_MAX, body_bytes_max: bytes_max };
    let mut decoder = ResponseDecoder::new(limits).accepting_gzip();
    while !decoder.is_complete() {
        // If the connection ends without TLS's `close_notify`, the read fails.
        let received = input.fill_buf().await.map_err(|_| Failure::Interrupted)?;
        if received.is_empty() {
            break;
        }
        let size = received.len();
        decoder = decoder.push(received).map_err(recorded_failure)?;
        input.consume(size);
    }
    decoder.finish().map_err(recorded_failure)
}

/// The ledger's format has only these two causes.
const fn recorded_failure(error: ResponseError) -> Failure {
    match error {
        ResponseError::HeadTooLarge | ResponseError::BodyTooLarge => Failure::TooLarge,
        _ => Failure::Interrupted,
    }
}

/// The most headers of a source's response.
const RESPONSE_HEADERS_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n\r\n";

    async fn response(stream: &[u8], bytes_max: usize) -> Result<(u16, Vec<u8>), Failure> {
        super::response(stream, bytes_max).await.map(|response| (response.status, response.body))
    }

    #[tokio::test]
    async fn each_form_of_a_pause_is_read() {
        for (status, header, seconds) in [
            (429, "Retry-After: 7", Some(7)),
            (429, "Retry-After: 2.0", Some(2)),
            (429, "Retry-After: -1", Some(0)),
            (429, "Retry-After: NaN", Some(0)),
            (503, "retry-after: Thu, 01 Jan 1970 00:01:00 GMT", Some(50)),
            (503, "retry-after: Thu, 01 Jan 1970 00:00:01 GMT", Some(0)),
            (503, "retry-after: soon", Some(0)),
            (422, "Transient-Error: true", Some(0)),
            (422, "transient-error: false", None),
            (202, "retry-after: 7", None),
        ] {
            let text = format!("HTTP/1.1 {status} Busy\r\n{header}\r\n\r\n");
            let response = super::response(text.as_bytes(), 4).await.unwrap();
            assert_eq!(retry_after(&response, Time(10_000_000)), seconds.map(Duration::from_secs), "{header}");
        }
    }

    #[tokio::test]
    async fn each_framing_is_read_within_the_limit() {
        let ok = |status, body: &str| Ok((status, body.as_bytes().to_vec()));
        let rows = [
            ("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nabc".into(), ok(200, "ab")),
            ("HTTP/1.1 103 Hints\r\n\r\nHTTP/1.0 201 Yes\n\nabcd".into(), ok(201, "abcd")),
            ("HTTP/1.1 500 No\r\n\r\na long page".into(), ok(500, "")),
            (format!("{CHUNKED}2\r\n12\r\n\r\n2\r\n34\r\n0\r\n"), Err(Failure::Interrupted)),
            ("HTTP/1.1 200 OK\r\ncontent-encoding: br\r\n\r\nab".into(), Err(Failure::Interrupted)),
            (format!("{CHUNKED}1;a=b\r\na\r\n3\r\nbcd\r\n0\r\ntrailer: 1\r\n\r\n"), ok(200, "abcd")),
            ("HTTP/1.1 302 Found\r\ncontent-length: 99\r\n\r\n".into(), ok(302, "")),
            ("HTTP/1.1 204 None\r\n\r\nabc".into(), ok(204, "")),
            ("HTTP/1.1 200 OK\r\n\r\nabcde".into(), Err(Failure::TooLarge)),
            ("HTTP/1.1 200 OK\r\ncontent-length: 18446744073709551615\r\n\r\n".into(), Err(Failure::TooLarge)),
            (format!("{CHUNKED}4\r\nabcd\r\n1\r\ne\r\n0\r\n\r\n"), Err(Failure::TooLarge)),
            ("HTTP/1.1 100 Continue\r\n\r\n".repeat(2_000), Err(Failure::TooLarge)),
            (format!("{CHUNKED}1\r\nab\r\n0\r\n\r\n"), Err(Failure::Interrupted)),
            ("HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab".into(), Err(Failure::Interrupted)),
            ("HTTP/1.1 200 OK\r\ntransfer-encoding: gzip\r\n\r\nab".into(), Err(Failure::Interrupted)),
            ("SSH-2.0\r\n\r\n".into(), Err(Failure::Interrupted)),
        ];
        for (text, expected) in rows {
            let text: String = text;
            assert_eq!(response(text.as_bytes(), 4).await, expected, "{text:.80}");
        }
    }

    #[tokio::test]
    async fn a_cut_response_is_no_response() {
        for text in [format!("{CHUNKED}2\r\n12\r\n0\r\n"), "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n12".into()] {
            assert_eq!(response(text.as_bytes(), 4).await, Ok((200, b"12".into())));
            for size in 0..text.len() {
                assert_eq!(response(&text.as_bytes()[..size], 4).await, Err(Failure::Interrupted), "{size}");
            }
        }
    }
}
