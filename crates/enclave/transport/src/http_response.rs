//! Decodes one response of HTTP/1.1 (RFC 9112) from a server that is not trusted: a source, or the metadata service of a cloud.
//!
//! The decoder does no I/O. It looks at each byte a constant number of times, and keeps only one head or line, and the body. It skips
//! interim responses, ignores trailers, and undoes no content coding. It drops the body of a redirect or an error, which may be a whole
//! page.

use httparse::{EMPTY_HEADER, Header, Status};

/// Decodes one response, however its bytes are split.
///
/// Call [`push`](Self::push) until the response [is complete](Self::is_complete) or the stream has ended, and then
/// [`finish`](Self::finish).
pub struct ResponseDecoder {
    limits: ResponseLimits,
    state: State,
    /// The start of the current head, or of the current line between chunks.
    pending: Vec<u8>,
    /// How many bytes the remaining heads may have.
    head_bytes_left: usize,
    /// Zero until the final head is decoded.
    status: u16,
    headers: Fields,
    accepts_gzip: bool,
    body: Vec<u8>,
}

/// The limits that depend on the kind of server.
#[derive(Clone, Copy, Debug)]
pub struct ResponseLimits {
    /// The most header fields in one head.
    pub headers_max: usize,
    /// The largest body, in bytes.
    pub body_bytes_max: usize,
}

/// A complete response.
#[derive(Debug, PartialEq, Eq)]
pub struct HttpResponse {
    /// The final status.
    pub status: u16,
    /// The body. Empty unless the status is one of success.
    pub body: Vec<u8>,
    headers: Fields,
}

/// The names and values of the final head.
type Fields = Vec<(String, String)>;

impl HttpResponse {
    /// The value of the first header field with this name.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// Whether the body is still [compressed](ResponseDecoder::accepting_gzip).
    pub fn is_gzip(&self) -> bool {
        self.header("content-encoding").is_some_and(|coding| is_gzip(coding.as_bytes()))
    }
}

/// Why a response is refused. The messages quote nothing of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ResponseError {
    /// The stream ended before the response did.
    #[error("the response is incomplete")]
    Incomplete,
    /// All heads together exceed their limit.
    #[error("the head is too large")]
    HeadTooLarge,
    /// The body exceeds [`ResponseLimits::body_bytes_max`].
    #[error("the body is too large")]
    BodyTooLarge,
    /// The status line or a header field is malformed, or there are too many fields.
    #[error("the head is not valid: {0}")]
    HeadInvalid(httparse::Error),
    /// The head consists of empty lines.
    #[error("the status line is missing")]
    StatusLineMissing,
    /// `Content-Length` is not a decimal number of at most 64 bits.
    #[error("the content length is not a number")]
    LengthInvalid,
    /// Two fields `Content-Length` differ.
    #[error("the content lengths differ")]
    LengthsDiffer,
    /// `Transfer-Encoding` is not a single `chunked`.
    #[error("the transfer coding is not supported")]
    TransferCodingUnsupported,
    /// `Content-Encoding` is neither `identity` nor an accepted `gzip`.
    #[error("the content coding is not supported")]
    ContentCodingUnsupported,
    /// A line between chunks exceeds its limit.
    #[error("a line between chunks is too long")]
    ChunkLineTooLong,
    /// A chunk does not begin with its size.
    #[error("the size of a chunk is not valid")]
    ChunkSizeInvalid,
    /// The data of a chunk does not end where its size says.
    #[error("a chunk is longer than its size")]
    ChunkEndMissing,
}

/// What the decoder expects next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Head,
    Body { bytes_left: usize },
    BodyUntilEnd,
    ChunkSize,
    ChunkData { bytes_left: usize },
    ChunkEnd,
    Complete,
}

/// Where a body ends (section 6.3).
enum Framing {
    Length(u64),
    Chunks,
    EndOfStream,
}

impl ResponseDecoder {
    /// A decoder at the start of a stream.
    pub const fn new(limits: ResponseLimits) -> Self {
        Self {
            limits,
            state: State::Head,
            pending: Vec::new(),
            head_bytes_left: RESPONSE_HEAD_BYTES_MAX,
            status: 0,
            headers: Vec::new(),
            accepts_gzip: false,
            body: Vec::new(),
        }
    }

    /// Also accepts the content coding `gzip`. The caller must unpack such a body.
    #[must_use]
    pub const fn accepting_gzip(mut self) -> Self {
        self.accepts_gzip = true;
        self
    }

    /// Decodes the next bytes of the stream. Ignores those after the response.
    ///
    /// # Errors
    /// If the response is malformed or too large. That ends the decoder.
    pub fn push(mut self, mut input: &[u8]) -> Result<Self, ResponseError> {
        while !input.is_empty() && !self.is_complete() {
            let used = self.step(input)?;
            assert!(used > 0, "each step uses input, so the loop ends");
            input = &input[used..];
        }
        assert!(self.body.len() <= self.limits.body_bytes_max, "each size is checked before its bytes are kept");
        Ok(self)
    }

    /// Whether the response has ended. A body without a length ends only with the stream.
    pub fn is_complete(&self) -> bool {
        self.state == State::Complete
    }

    /// Returns the response. Do not call this after a failed read: a body without a length would look complete.
    ///
    /// # Errors
    /// If the response is incomplete.
    pub fn finish(self) -> Result<HttpResponse, ResponseError> {
        match self.state {
            State::Complete | State::BodyUntilEnd => {
                Ok(HttpResponse { status: self.status, body: self.body, headers: self.headers })
            }
            _ => Err(ResponseError::Incomplete),
        }
    }

    /// Decodes the start of `input`, and returns how many bytes it has used.
    fn step(&mut self, input: &[u8]) -> Result<usize, ResponseError> {
        match self.state {
            State::Head => self.read_head(first_line(input)),
            State::Body { bytes_left } => {
                let used = self.read_data(input, bytes_left);
                self.state = State::in_body(bytes_left - used);
                Ok(used)
            }
            State::BodyUntilEnd => {
                let size = self.check_size(input.len() as u64)?;
                Ok(self.read_data(input, size))
            }
            State::ChunkSize | State::ChunkEnd => self.read_chunk_line(first_line(input)),
            State::ChunkData { bytes_left } => {
                let used = self.read_data(input, bytes_left);
                self.state = State::in_chunk(bytes_left - used);
                Ok(used)
            }
            State::Complete => unreachable!("push stops at the end of the response"),
        }
    }

    /// Adds a line, or a part of one, to the head. Parses the head only once, after its empty line.
    fn read_head(&mut self, part: &[u8]) -> Result<usize, ResponseError> {
        if part.len() > self.head_bytes_left {
            return Err(ResponseError::HeadTooLarge);
        }
        self.head_bytes_left -= part.len();
        self.pending.extend_from_slice(part);
        // Section 2.2 lets a recipient accept LF without CR.
        if self.pending.ends_with(b"\n\r\n") || self.pending.ends_with(b"\n\n") {
            let (status, framing, headers) = parse_head(&self.pending, self.limits.headers_max, self.accepts_gzip)?;
            self.headers = headers;
            self.pending.clear();
            self.begin_body(status, framing)?;
        }
        Ok(part.len())
    }

    fn begin_body(&mut self, status: u16, framing: Framing) -> Result<(), ResponseError> {
        // Another head follows an interim response.
        if (100..200).contains(&status) {
            return Ok(());
        }
        self.status = status;
        self.state = match framing {
            _ if status == 204 || status >= 300 => State::Complete,
            Framing::Length(size) => State::in_body(self.check_size(size)?),
            Framing::Chunks => State::ChunkSize,
            Framing::EndOfStream => State::BodyUntilEnd,
        };
        Ok(())
    }

    /// Reads the line before or after the data of a chunk, or a part of that line (section 7.1).
    fn read_chunk_line(&mut self, part: &[u8]) -> Result<usize, ResponseError> {
        if self.pending.len() + part.len() > CHUNK_LINE_BYTES_MAX {
            return Err(ResponseError::ChunkLineTooLong);
        }
        self.pending.extend_from_slice(part);
        if !part.ends_with(b"\n") {
            return Ok(part.len());
        }
        if self.state == State::ChunkSize {
            self.state = match parse_chunk_size(&self.pending)? {
                0 => State::Complete,
                size => State::in_chunk(self.check_size(size)?),
            };
        } else if self.pending == b"\r\n" {
            self.state = State::ChunkSize;
        } else {
            return Err(ResponseError::ChunkEndMissing);
        }
        self.pending.clear();
        Ok(part.len())
    }

    fn read_data(&mut self, input: &[u8], bytes_max: usize) -> usize {
        let used = input.len().min(bytes_max);
        self.body.extend_from_slice(&input[..used]);
        used
    }

    /// Checks that `size` more bytes fit into the body.
    fn check_size(&self, size: u64) -> Result<usize, ResponseError> {
        match usize::try_from(size) {
            Ok(size) if size <= self.limits.body_bytes_max - self.body.len() => Ok(size),
            _ => Err(ResponseError::BodyTooLarge),
        }
    }
}

impl State {
    const fn in_body(bytes_left: usize) -> Self {
        if bytes_left == 0 { Self::Complete } else { Self::Body { bytes_left } }
    }

    const fn in_chunk(bytes_left: usize) -> Self {
        if bytes_left == 0 { Self::ChunkEnd } else { Self::ChunkData { bytes_left } }
    }
}

/// `input` up to and including its first LF, or all of it.
fn first_line(input: &[u8]) -> &[u8] {
    match input.iter().position(|byte| *byte == b'\n') {
        Some(end) => &input[..=end],
        None => input,
    }
}

fn parse_head(head: &[u8], headers_max: usize, accepts_gzip: bool) -> Result<(u16, Framing, Fields), ResponseError> {
    let mut headers = vec![EMPTY_HEADER; headers_max];
    let mut response = httparse::Response::new(&mut headers);
    // The head ends with an empty line. So the library waits for more only if it has found nothing else.
    if response.parse(head).map_err(ResponseError::HeadInvalid)?.is_partial() {
        return Err(ResponseError::StatusLineMissing);
    }
    let status = response.code.expect("a complete head has a status");
    let framing = framing(response.headers)?;
    let codings = values(response.headers, "content-encoding");
    let is_plain = codings.iter().all(|coding| coding.eq_ignore_ascii_case(b"identity"));
    let is_accepted = is_plain || accepts_gzip && matches!(codings[..], [only] if is_gzip(only));
    // The coding of a dropped body does not matter.
    if !is_accepted && status < 300 {
        return Err(ResponseError::ContentCodingUnsupported);
    }
    let field = |header: &Header<'_>| (header.name.into(), String::from_utf8_lossy(header.value.trim_ascii()).into());
    Ok((status, framing, response.headers.iter().map(field).collect()))
}

/// RFC 9110, section 8.4.1.3.
fn is_gzip(coding: &[u8]) -> bool {
    coding.eq_ignore_ascii_case(b"gzip") || coding.eq_ignore_ascii_case(b"x-gzip")
}

fn framing(headers: &[Header<'_>]) -> Result<Framing, ResponseError> {
    // A transfer coding overrides any length.
    match values(headers, "transfer-encoding")[..] {
        [] => {}
        [coding] if coding.eq_ignore_ascii_case(b"chunked") => return Ok(Framing::Chunks),
        _ => return Err(ResponseError::TransferCodingUnsupported),
    }
    let lengths = values(headers, "content-length");
    let Some((length, others)) = lengths.split_first() else { return Ok(Framing::EndOfStream) };
    if others.iter().any(|other| other != length) {
        return Err(ResponseError::LengthsDiffer);
    }
    // `parse` would accept a sign.
    if !length.iter().all(u8::is_ascii_digit) {
        return Err(ResponseError::LengthInvalid);
    }
    let digits = std::str::from_utf8(length).expect("digits are ASCII");
    digits.parse().map(Framing::Length).map_err(|_| ResponseError::LengthInvalid)
}

fn values<'h>(headers: &[Header<'h>], name: &str) -> Vec<&'h [u8]> {
    let named = headers.iter().filter(|header| header.name.eq_ignore_ascii_case(name));
    named.map(|header| header.value.trim_ascii()).collect()
}

fn parse_chunk_size(line: &[u8]) -> Result<u64, ResponseError> {
    // The library takes a line without digits for the last chunk.
    if !line.first().is_some_and(u8::is_ascii_hexdigit) {
        return Err(ResponseError::ChunkSizeInvalid);
    }
    match httparse::parse_chunk_size(line) {
        Ok(Status::Complete((_, size))) => Ok(size),
        Ok(Status::Partial) | Err(httparse::InvalidChunkSize) => Err(ResponseError::ChunkSizeInvalid),
    }
}

/// The most bytes in the heads of a response from a source or a metadata service. Security policies and cookies take a few thousand.
const RESPONSE_HEAD_BYTES_MAX: usize = 32 << 10;

/// The longest line with the size of a chunk and its extensions, in bytes.
const CHUNK_LINE_BYTES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::ResponseError::*;
    use super::*;

    const OK: &str = "HTTP/1.1 200 OK\r\n";
    const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n\r\n";

    /// Decodes `text` whole and in pieces, and checks that the results are equal.
    fn decode(text: &str) -> Result<HttpResponse, ResponseError> {
        let in_pieces = |size| {
            let decoder = ResponseDecoder::new(ResponseLimits { headers_max: 3, body_bytes_max: 4 });
            text.as_bytes().chunks(size).try_fold(decoder, ResponseDecoder::push)?.finish()
        };
        let whole = in_pieces(usize::MAX);
        for size in [1, 2, 3, 7] {
            assert_eq!(in_pieces(size), whole, "pieces of {size} bytes: {text:.80}");
        }
        whole
    }

    #[test]
    fn each_framing_is_decoded() {
        for (text, status, body) in [
            (format!("{OK}content-length: 2\r\n\r\nabc"), 200, "ab"),
            (format!("{OK}content-length: 0\r\n\r\n"), 200, ""),
            (format!("{OK}content-length: 4\r\nContent-Length: 4\r\n\r\nabcd"), 200, "abcd"),
            (format!("{OK}content-encoding: Identity\r\n\r\nabcd"), 200, "abcd"),
            ("HTTP/1.1 103 Hints\r\n\r\nHTTP/1.0 201 Yes\n\nabcd".into(), 201, "abcd"),
            (format!("{CHUNKED}1;a=b\r\na\r\n3\r\nbcd\r\n0\r\ntrailer: 1\r\n\r\n"), 200, "abcd"),
            (format!("{OK}content-length: 9\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n0\r\n"), 200, "a"),
            ("HTTP/1.1 204 None\r\n\r\nabc".into(), 204, ""),
            ("HTTP/1.1 302 Found\r\ncontent-length: 99\r\n\r\n".into(), 302, ""),
            ("HTTP/1.1 500 No\r\ncontent-encoding: br\r\n\r\na long page".into(), 500, ""),
        ] {
            assert_eq!(
                decode(&text).map(|response| (response.status, response.body)),
                Ok((status, body.into())),
                "{text}"
            );
        }
    }

    #[test]
    fn each_refusal_names_its_cause() {
        for (text, cause) in [
            ("SSH-2.0\r\n\r\n".into(), HeadInvalid(httparse::Error::Version)),
            (format!("{OK}{}\r\n", "a: b\r\n".repeat(4)), HeadInvalid(httparse::Error::TooManyHeaders)),
            ("\r\n\r\n".into(), StatusLineMissing),
            ("a".repeat(RESPONSE_HEAD_BYTES_MAX + 1), HeadTooLarge),
            ("HTTP/1.1 100 Continue\r\n\r\n".repeat(2_000), HeadTooLarge),
            (format!("{OK}content-length: -1\r\n\r\n"), LengthInvalid),
            (format!("{OK}content-length: +1\r\n\r\na"), LengthInvalid),
            (format!("{OK}content-length:\r\n\r\n"), LengthInvalid),
            (format!("{OK}content-length: {}0\r\n\r\n", u64::MAX), LengthInvalid),
            (format!("{OK}content-length: 1\r\ncontent-length: 2\r\n\r\nab"), LengthsDiffer),
            (format!("{OK}transfer-encoding: gzip\r\n\r\nab"), TransferCodingUnsupported),
            (format!("{OK}{}\r\n", "transfer-encoding: chunked\r\n".repeat(2)), TransferCodingUnsupported),
            (format!("{OK}content-encoding: br\r\n\r\nab"), ContentCodingUnsupported),
            (format!("{OK}\r\nabcde"), BodyTooLarge),
            (format!("{OK}content-length: {}\r\n\r\n", u64::MAX), BodyTooLarge),
            (format!("{CHUNKED}4\r\nabcd\r\n1\r\ne\r\n0\r\n\r\n"), BodyTooLarge),
            (format!("{CHUNKED}ffffffffffffffff\r\n"), BodyTooLarge),
            (format!("{CHUNKED}2\r\n12\r\n\r\n2\r\n34\r\n0\r\n"), ChunkSizeInvalid),
            (format!("{CHUNKED}1x\r\n"), ChunkSizeInvalid),
            (format!("{CHUNKED}1;{}", "x".repeat(CHUNK_LINE_BYTES_MAX)), ChunkLineTooLong),
            (format!("{CHUNKED}1\r\nab\r\n0\r\n\r\n"), ChunkEndMissing),
        ] {
            assert_eq!(decode(&text), Err(cause), "{text:.80}");
        }
    }

    #[test]
    fn a_cut_response_is_incomplete() {
        for text in [format!("{CHUNKED}1;x\r\na\r\n2\r\nbc\r\n0\r\n"), format!("{OK}content-length: 3\r\n\r\nabc")] {
            assert_eq!(decode(&text).unwrap().body, b"abc");
            for size in 0..text.len() {
                assert_eq!(decode(&text[..size]), Err(Incomplete), "{size}");
            }
        }
    }
}
