//! An HTTP proxy in front of an S3 server, which fails in the way that a test chooses. Each connection carries one request.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use rustls_pki_types::PrivateKeyDer;

/// How the storage behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageMode {
    /// It works.
    Healthy,
    /// It closes each connection at once.
    Down,
    /// It reads requests, and answers none. They fail when the mode changes.
    Hanging,
    /// Each request waits half a second, and moves a MiB a second. They speed up when the mode changes.
    Slow,
    /// It refuses each PUT with the status 507.
    Full,
    /// Each read of an object has one wrong bit.
    WrongBytes,
    /// Each read of an object returns the first half, with headers that claim that the object ends there.
    ShortBytes,
}

pub(crate) struct Proxy {
    port: u16,
    root_certificate: String,
    shared: Arc<Shared>,
}

struct Shared {
    server_port: u16,
    tls: Arc<ServerConfig>,
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    mode: StorageMode,
    requests: u64,
    is_stopped: bool,
}

impl Proxy {
    pub(crate) fn start(server_port: u16) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
        let port = listener.local_addr().expect("a listener has an address").port();
        let (root_certificate, tls) = certify().expect("certificates can be created");
        let state = Mutex::new(State { mode: StorageMode::Healthy, requests: 0, is_stopped: false });
        let shared = Arc::new(Shared { server_port, tls: Arc::new(tls), state, changed: Condvar::new() });
        let accepting = Arc::clone(&shared);
        thread::spawn(move || {
            for client in listener.incoming().flatten().take_while(|_| !accepting.lock().is_stopped) {
                let shared = Arc::clone(&accepting);
                thread::spawn(move || shared.serve(client));
            }
        });
        Self { port, root_certificate, shared }
    }

    pub(crate) const fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn root_certificate(&self) -> &str {
        &self.root_certificate
    }

    pub(crate) fn set_mode(&self, mode: StorageMode) {
        self.shared.lock().mode = mode;
        self.shared.changed.notify_all();
    }

    pub(crate) fn requests(&self) -> u64 {
        self.shared.lock().requests
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.lock().is_stopped = true;
        self.set_mode(StorageMode::Down);
        // This wakes the thread that accepts connections.
        let _ = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port));
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn serve(&self, client: TcpStream) -> io::Result<()> {
        let mode = {
            let mut state = self.lock();
            state.requests += 1;
            state.mode
        };
        if mode == StorageMode::Down {
            return Ok(());
        }
        client.set_nodelay(true)?;
        let mut first = [0];
        client.peek(&mut first)?;
        if first != [TLS_HANDSHAKE] {
            return self.exchange(mode, &mut &client);
        }
        let connection = ServerConnection::new(Arc::clone(&self.tls)).map_err(io::Error::other)?;
        let mut client = StreamOwned::new(connection, client);
        self.exchange(mode, &mut client)?;
        client.conn.send_close_notify();
        client.flush()
    }

    fn exchange(&self, mode: StorageMode, client: &mut (impl Read + Write)) -> io::Result<()> {
        let request = Message::read(&mut *client, true)?;
        if mode == StorageMode::Hanging {
            drop(self.changed.wait_while(self.lock(), |state| state.mode == StorageMode::Hanging));
            return Ok(());
        }
        if mode == StorageMode::Full && request.first_line.starts_with("PUT ") {
            let body = b"<Error><Code>QuotaExceeded</Code></Error>".to_vec();
            let headers = vec![("content-length".to_owned(), body.len().to_string())];
            return Message { first_line: "HTTP/1.1 507 Insufficient Storage".into(), headers, body }.write(client);
        }
        self.delay_if_slow(request.body.len());
        let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, self.server_port))?;
        request.write(&mut server)?;
        let mut response = Message::read(server, !request.first_line.starts_with("HEAD "))?;
        self.delay_if_slow(response.body.len());

        let has_object = response.first_line.contains(" 206 ") && !response.body.is_empty();
        match mode {
            StorageMode::WrongBytes if has_object => {
                let middle = response.body.len() / 2;
                response.body[middle] ^= 1;
            }
            StorageMode::ShortBytes if has_object => response.halve(),
            _ => {}
        }
        response.write(client)
    }

    fn delay_if_slow(&self, bytes: usize) {
        let delay = Duration::from_secs_f64(0.25 + bytes as f64 / f64::from(1 << 20));
        drop(self.changed.wait_timeout_while(self.lock(), delay, |state| state.mode == StorageMode::Slow));
    }
}

/// A request or a response. The names of its headers are in lower case.
struct Message {
    first_line: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

impl Message {
    /// Reads a message up to the end that its headers announce. SeaweedFS may keep a connection open although it was asked to close it.
    fn read(input: impl Read, has_body: bool) -> io::Result<Self> {
        let mut input = BufReader::new(input);
        let mut message = Self::read_head(&mut input)?;
        if !has_body {
            return Ok(message);
        }
        if message.header("transfer-encoding").is_some() {
            message.body = read_chunks(&mut input)?;
            return Ok(message);
        }
        let length = message.header("content-length").map_or(Ok(0), str::parse).map_err(io::Error::other)?;
        message.body = vec![0; length];
        input.read_exact(&mut message.body)?;
        Ok(message)
    }

    fn read_head(input: &mut impl BufRead) -> io::Result<Self> {
        let mut lines = input.lines();
        let first_line = lines.next().ok_or(io::ErrorKind::UnexpectedEof)??;
        let mut headers = Vec::new();
        for line in lines {
            let line = line?;
            let Some((name, value)) = line.split_once(':') else { break };
            headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
        Ok(Self { first_line, headers, body: Vec::new() })
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// Cuts a partial response in half. A single byte stays, because a range cannot be empty.
    fn halve(&mut self) {
        let range = self.header("content-range").and_then(|range| range.strip_prefix("bytes ")?.split_once('-'));
        let start: usize = range.and_then(|(start, _)| start.parse().ok()).expect("a partial response has a range");
        self.body.truncate(self.body.len().div_ceil(2));
        let end = start + self.body.len();
        self.headers.retain(|(name, _)| name != "content-range" && name != "content-length");
        self.headers.push(("content-range".into(), format!("bytes {start}-{}/{end}", end - 1)));
        self.headers.push(("content-length".into(), self.body.len().to_string()));
    }

    fn write(&self, output: &mut impl Write) -> io::Result<()> {
        let mut head = format!("{}\r\n", self.first_line);
        for (name, value) in self.headers.iter().filter(|(name, _)| name != "connection") {
            head += &format!("{name}: {value}\r\n");
        }
        head += "connection: close\r\n\r\n";
        output.write_all(head.as_bytes())?;
        output.write_all(&self.body)
    }
}

/// Reads a body in chunks, and keeps that encoding. RFC 9112, section 7.1.
fn read_chunks(input: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let mut line = String::new();
        input.read_line(&mut line)?;
        let size = usize::from_str_radix(line.trim(), 16).map_err(io::Error::other)?;
        let mut chunk = vec![0; size + "\r\n".len()];
        input.read_exact(&mut chunk)?;
        body.extend_from_slice(line.as_bytes());
        body.extend_from_slice(&chunk);
        if size == 0 {
            return Ok(body);
        }
    }
}

/// A new root certificate in PEM, and the settings of a server with a certificate from that root.
fn certify() -> Result<(String, ServerConfig), Box<dyn std::error::Error>> {
    let mut root = CertificateParams::default();
    root.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    root.distinguished_name.push(DnType::CommonName, "storage root");
    let root = CertifiedIssuer::self_signed(root, KeyPair::generate()?)?;
    let key = KeyPair::generate()?;
    let names = ["localhost", "127.0.0.1", "10.0.2.2"].map(String::from);
    let certificate = CertificateParams::new(names)?.signed_by(&key, &root)?;
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let config = builder
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key)?;
    Ok((root.pem(), config))
}

/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 22;
