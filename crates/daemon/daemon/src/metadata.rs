//! An HTTP client for the metadata services of clouds.
//!
//! The host controls these services, so each exchange is bounded in size and time. The client speaks plain HTTP/1.1 to one
//! address, with one request for each connection. It follows no redirects.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use synod_transport::{HttpResponse, ResponseDecoder, ResponseError, ResponseLimits};

/// A blocking client of one service. Its methods return the body of a successful response.
#[derive(Clone, Copy, Debug)]
pub struct Client {
    address: SocketAddr,
    timeout: Duration,
}

/// Why a request failed. The messages quote nothing of the response.
#[derive(Debug, thiserror::Error)]
pub enum MetadataError {
    /// The connection failed, ended early, or took too long.
    #[error("no complete answer from the metadata service: {0}")]
    Io(#[from] io::Error),
    /// The status is not one of success.
    #[error("the metadata service answered with status {0}")]
    Status(u16),
    /// The response exceeds [`RESPONSE_BYTES_MAX`], or its head is too large.
    #[error("the answer of the metadata service is too large")]
    TooLarge,
    /// The response is not valid HTTP.
    #[error("the answer of the metadata service is malformed: {0}")]
    NotHttp(ResponseError),
    /// The body has an unexpected form.
    #[error("the answer of the metadata service is malformed")]
    Malformed,
}

impl From<ResponseError> for MetadataError {
    fn from(error: ResponseError) -> Self {
        match error {
            ResponseError::Incomplete => Self::Io(ErrorKind::UnexpectedEof.into()),
            ResponseError::HeadTooLarge | ResponseError::BodyTooLarge => Self::TooLarge,
            other => Self::NotHttp(other),
        }
    }
}

/// Names and values of header fields. They must not contain line breaks.
type Headers<'a> = &'a [(&'a str, &'a str)];

impl Client {
    /// A client of the service at `address`.
    pub const fn new(address: SocketAddr) -> Self {
        Self { address, timeout: EXCHANGE_TIME_MAX }
    }

    /// Sends a GET request.
    pub fn get(&self, path: &str, headers: Headers<'_>) -> Result<Vec<u8>, MetadataError> {
        self.exchange("GET", path, headers, None)
    }

    /// Sends a PUT request with an empty body.
    pub fn put(&self, path: &str, headers: Headers<'_>) -> Result<Vec<u8>, MetadataError> {
        self.exchange("PUT", path, headers, Some(&[]))
    }

    /// Sends a POST request.
    pub fn post(&self, path: &str, headers: Headers<'_>, body: &[u8]) -> Result<Vec<u8>, MetadataError> {
        self.exchange("POST", path, headers, Some(body))
    }

    fn exchange(
        &self,
        method: &str,
        path: &str,
        headers: Headers<'_>,
        body: Option<&[u8]>,
    ) -> Result<Vec<u8>, MetadataError> {
        let address = self.address.to_string();
        let host = address.strip_suffix(":80").unwrap_or(&address);
        let mut head = format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n");
        head.extend(headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
        head.extend(body.map(|body| format!("Content-Length: {}\r\n", body.len())));

        let deadline = Instant::now() + self.timeout;
        let mut stream = TcpStream::connect_timeout(&self.address, self.timeout)?;
        // Requests fit into the socket's buffer, so this does not wait for the service.
        stream.set_write_timeout(Some(self.timeout))?;
        stream.write_all(&[head.as_bytes(), b"\r\n", body.unwrap_or_default()].concat())?;
        let mut response = BufReader::new(TimedStream { stream, deadline }).take(RESPONSE_BYTES_MAX + 1);
        let body = read_response(&mut response);
        if response.limit() == 0 { Err(MetadataError::TooLarge) } else { body }
    }
}

/// A stream whose reads fail after a deadline, however steadily the bytes arrive.
struct TimedStream {
    stream: TcpStream,
    deadline: Instant,
}

impl Read for TimedStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.deadline.checked_duration_since(Instant::now()).filter(|left| !left.is_zero());
        self.stream.set_read_timeout(Some(left.ok_or(ErrorKind::TimedOut)?))?;
        match self.stream.read(buffer) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Err(ErrorKind::TimedOut.into()),
            result => result,
        }
    }
}

/// Reads a response, and returns its body.
fn read_response(input: &mut impl BufRead) -> Result<Vec<u8>, MetadataError> {
    let limits = ResponseLimits { headers_max: HEADERS_MAX, body_bytes_max: RESPONSE_BYTES_MAX as usize };
    let mut decoder = ResponseDecoder::new(limits);
    while !decoder.is_complete() {
        let received = match input.fill_buf() {
            Ok([]) => break,
            Ok(received) => received,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(error.into()),
        };
        let size = received.len();
        decoder = decoder.push(received)?;
        input.consume(size);
    }
    let HttpResponse { status, body, .. } = decoder.finish()?;
    if !(200..300).contains(&status) {
        return Err(MetadataError::Status(status));
    }
    Ok(body)
}

/// The largest response of a metadata service, with its head: twice the largest value that a cloud stores.
const RESPONSE_BYTES_MAX: u64 = 512 << 10;

/// The time for a whole exchange with a metadata service. The slowest one, a quote of TDX, takes a few seconds.
const EXCHANGE_TIME_MAX: Duration = Duration::from_secs(10);

/// The most header fields in a response. Metadata services send about ten.
const HEADERS_MAX: usize = 64;

/// Services for tests, on loopback.
#[cfg(test)]
pub mod mock {
    use std::net::TcpListener;
    use std::thread;

    use super::*;

    /// Answers each request, which `respond` gets with its head and its body.
    pub fn serve(mut respond: impl FnMut(&str) -> Vec<u8> + Send + 'static) -> SocketAddr {
        serve_stream(move |request, stream| stream.write_all(&respond(request)))
    }

    /// Like [`serve`], but `respond` writes to the connection.
    pub fn serve_stream(
        mut respond: impl FnMut(&str, &mut TcpStream) -> io::Result<()> + Send + 'static,
    ) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let _ = read_request(&stream).and_then(|request| respond(&request, &mut stream));
            }
        });
        address
    }

    /// A successful response.
    pub fn ok(body: impl AsRef<[u8]>) -> Vec<u8> {
        let body = body.as_ref();
        [format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len()).as_bytes(), body].concat()
    }

    fn read_request(stream: &TcpStream) -> io::Result<String> {
        let (mut input, mut request) = (BufReader::new(stream), String::new());
        while !request.ends_with("\r\n\r\n") && input.read_line(&mut request)? > 0 {}
        let size = request.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
        input.take(size.unwrap_or(0)).read_to_string(&mut request)?;
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use std::thread::sleep;

    use super::mock::{ok, serve, serve_stream};
    use super::*;

    const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

    fn get(response: String) -> Result<Vec<u8>, MetadataError> {
        Client::new(serve(move |_| response.clone().into())).get("/", &[])
    }

    #[test]
    fn requests_carry_their_headers_and_body() {
        let address = serve(|request| ok(request));
        let echo = Client::new(address).post("/a?b", &[("Metadata", "true")], b"{}").unwrap();
        let rest = "Connection: close\r\nMetadata: true\r\nContent-Length: 2\r\n\r\n{}";
        assert_eq!(echo, format!("POST /a?b HTTP/1.1\r\nHost: {address}\r\n{rest}").as_bytes());
    }

    #[test]
    fn bodies_are_read_whole_or_refused() {
        assert_eq!(get("HTTP/1.0 201 Created\r\n\r\nabc".into()).unwrap(), b"abc");
        for response in [ok("abc"), format!("{CHUNKED}1;x\r\na\r\n2\r\nbc\r\n0\r\n").into()] {
            assert_eq!(read_response(&mut &response[..]).unwrap(), b"abc");
            assert!((0..response.len()).all(|end| read_response(&mut &response[..end]).is_err()));
        }
    }

    #[test]
    fn malformed_and_huge_responses_are_refused() {
        for (response, expected) in [
            ("SSH-2.0\r\n\r\n".into(), "malformed"),
            ("\r\n\r\n".into(), "malformed"),
            ("HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n".into(), "malformed"),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n".into(), "malformed"),
            (format!("HTTP/1.1 200 OK\r\n{}\r\n", "a: b\r\n".repeat(HEADERS_MAX + 1)), "malformed"),
            (format!("{CHUNKED}1\r\nab\r\n"), "malformed"),
            (format!("{CHUNKED}ffffffffffffffff\r\n"), "too large"),
            (format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", u64::MAX), "too large"),
        ] {
            assert!(get(response.clone()).unwrap_err().to_string().contains(expected), "{response}");
        }
    }

    #[test]
    fn redirects_are_not_followed() {
        let other = serve(|_| ok("followed"));
        let result = get(format!("HTTP/1.1 302 Found\r\nLocation: http://{other}/\r\n\r\n"));
        assert!(matches!(result, Err(MetadataError::Status(302))), "{result:?}");
    }

    #[test]
    fn endless_responses_are_cut_off() {
        for (start, part) in [("", "a"), ("HTTP/1.1 200 OK\r\n\r\n", "a"), (CHUNKED, "8\r\n12345678\r\n")] {
            let address = serve_stream(move |_, stream| {
                stream.write_all(start.as_bytes())?;
                loop {
                    stream.write_all(part.repeat(4_096).as_bytes())?;
                }
            });
            assert!(matches!(Client::new(address).get("/", &[]), Err(MetadataError::TooLarge)), "{start}");
        }
    }

    #[test]
    fn slow_and_silent_services_time_out() {
        let silent = serve_stream(|_, stream| stream.read_exact(&mut [0]));
        let slow = serve_stream(|_, stream| {
            loop {
                stream.write_all(b"H")?;
                sleep(Duration::from_millis(5));
            }
        });
        for address in [silent, slow] {
            let result = Client { address, timeout: Duration::from_millis(100) }.get("/", &[]);
            assert!(matches!(result, Err(MetadataError::Io(error)) if error.kind() == ErrorKind::TimedOut));
        }
    }
}
