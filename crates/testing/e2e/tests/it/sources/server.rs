//! The outside world on loopback: an HTTPS server, and a proxy that plays a node's host.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};

pub type Tls = StreamOwned<ServerConnection, TcpStream>;

/// What is unusual about a server's TLS.
#[derive(Clone, Copy, PartialEq)]
pub enum Flaw {
    None,
    OtherName,
    Expired,
    OnlyTls12,
}

pub struct Server {
    pub origin: String,
    /// The certificate of its own authority.
    pub root: String,
    /// The head and the body of each request.
    pub requests: Arc<Mutex<Vec<String>>>,
}

impl Server {
    /// `respond` gets the request's target. TLS ends properly unless it fails.
    pub fn start(flaw: Flaw, respond: impl Fn(&str, &mut Tls) -> io::Result<()> + Send + Sync + 'static) -> Self {
        let name = if flaw == Flaw::OtherName { "other.example.org" } else { "127.0.0.1" };
        Self::serve(tls(flaw, name, KeyPair::generate().unwrap(), None), move |request, tls| {
            respond(target(request), tls)
        })
    }

    /// `respond` gets the whole request. With `client`, the server demands that certificate.
    pub fn reading(
        client: Option<&CertificateDer<'_>>,
        respond: impl Fn(&str, &mut Tls) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        Self::serve(tls(Flaw::None, "127.0.0.1", KeyPair::generate().unwrap(), client), respond)
    }

    /// A server with a certificate for `host`, to which only a [proxy] leads. With the same `authority_key`, the root of an
    /// earlier run accepts it too.
    pub fn named(
        host: &str,
        authority_key: KeyPair,
        respond: impl Fn(&str, &mut Tls) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        Self::serve(tls(Flaw::None, host, authority_key, None), move |request, tls| respond(target(request), tls))
    }

    fn serve(
        (config, root): (Arc<ServerConfig>, String),
        respond: impl Fn(&str, &mut Tls) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let seen = Arc::clone(&requests);
        let address = listen(move |socket| {
            let mut tls = StreamOwned::new(ServerConnection::new(Arc::clone(&config)).unwrap(), socket);
            let request = read_request(&mut tls)?;
            seen.lock().unwrap().push(request.clone());
            respond(&request, &mut tls)?;
            tls.conn.send_close_notify();
            tls.flush()
        });
        Self { origin: format!("https://{address}"), root, requests }
    }

    /// Always responds with `body`.
    pub fn of(flaw: Flaw, body: &'static str) -> Self {
        Self::start(flaw, move |_, tls| ok(tls, body))
    }

    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }

    pub fn address(&self) -> &str {
        self.origin.trim_start_matches("https://")
    }
}

pub fn ok(tls: &mut Tls, body: &str) -> io::Result<()> {
    tls.write_all(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes())
}

/// The value of a header; empty if `request` lacks it.
pub fn header<'r>(request: &'r str, name: &str) -> &'r str {
    request.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
}

fn target(request: &str) -> &str {
    request.split(' ').nth(1).unwrap()
}

fn tls(
    flaw: Flaw,
    name: &str,
    authority_key: KeyPair,
    client: Option<&CertificateDer<'_>>,
) -> (Arc<ServerConfig>, String) {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // The networks in `releases` have approved a root with this name.
    authority.distinguished_name = DistinguishedName::new();
    authority.distinguished_name.push(DnType::CommonName, "Test authority");
    let authority = CertifiedIssuer::self_signed(authority, authority_key).unwrap();
    let (mut own, key) = (CertificateParams::new([name.to_owned()]).unwrap(), KeyPair::generate().unwrap());
    if flaw == Flaw::Expired {
        own.not_after = rcgen::date_time_ymd(2020, 1, 1);
    }
    let chain = vec![own.signed_by(&key, &authority).unwrap().der().clone()];
    let version = if flaw == Flaw::OnlyTls12 { &rustls::version::TLS12 } else { &rustls::version::TLS13 };
    let builder = ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into());
    let verifier = client.map_or_else(WebPkiClientVerifier::no_client_auth, |client| {
        let mut roots = RootCertStore::empty();
        roots.add(client.clone()).unwrap();
        WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(builder.crypto_provider()))
            .build()
            .unwrap()
    });
    let builder = builder.with_protocol_versions(&[version]).unwrap().with_client_cert_verifier(verifier);
    let config = builder.with_single_cert(chain, PrivateKeyDer::try_from(key.serialize_der()).unwrap()).unwrap();
    (config.into(), authority.pem())
}

/// Serves each connection on a thread of its own, until the process ends.
fn listen(serve: impl Fn(TcpStream) -> io::Result<()> + Send + Sync + 'static) -> String {
    let (listener, serve) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(serve));
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let serve = Arc::clone(&serve);
            thread::spawn(move || serve(socket));
        }
    });
    address
}

fn read_request(stream: &mut impl Read) -> io::Result<String> {
    let (mut input, mut request) = (BufReader::new(stream), String::new());
    while !request.ends_with("\r\n\r\n") {
        if input.read_line(&mut request)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let size = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    input.take(size.unwrap_or(0)).read_to_string(&mut request)?;
    Ok(request)
}

/// What a host does with a connection.
#[derive(Clone, Debug, Default)]
pub enum Trick {
    #[default]
    None,
    /// It refuses to connect.
    Refuse,
    /// It connects to this server instead.
    Divert(String),
    /// It sends what the server has sent on the last honest connection.
    Replay,
    /// After the request, it sends the response of the last honest connection.
    Swap,
    /// After the request, it sends nothing.
    Drop,
    /// It changes the last byte of the response.
    Flip,
    /// It leaves out the last two TLS records.
    Cut,
}

#[derive(Default)]
pub struct Tunnels {
    pub trick: Trick,
    /// Where the node wanted to connect.
    pub targets: Vec<String>,
    /// The server's handshake on the last honest connection, and the rest.
    recorded: (Vec<u8>, Vec<u8>),
}

/// Starts a proxy, and returns its address. It connects only to this machine.
pub fn proxy(tunnels: &Arc<Mutex<Tunnels>>) -> String {
    let tunnels = Arc::clone(tunnels);
    listen(move |mut node| {
        let request = read_request(&mut node)?;
        let target = request.strip_prefix("CONNECT ").unwrap().split(' ').next().unwrap().to_owned();
        let (trick, recorded) = {
            let mut tunnels = tunnels.lock().unwrap();
            tunnels.targets.push(target.clone());
            (tunnels.trick.clone(), tunnels.recorded.clone())
        };
        let destination = if let Trick::Divert(other) = &trick { other } else { &target };
        if matches!(trick, Trick::Refuse) || !destination.starts_with("127.0.0.1:") {
            return node.write_all(b"HTTP/1.1 403 Forbidden\r\n\r\n");
        }
        node.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")?;
        let mut server = TcpStream::connect(destination)?;
        server.write_all(&read_record(&mut node)?)?;
        let mut handshake = vec![0; 1 << 16];
        let size = server.read(&mut handshake)?;
        handshake.truncate(size);
        node.write_all(if matches!(trick, Trick::Replay) { &recorded.0 } else { &handshake })?;
        let (mut from, mut to) = (node.try_clone()?, server.try_clone()?);
        let upstream = thread::spawn(move || io::copy(&mut from, &mut to).and(to.shutdown(Shutdown::Write)));
        let mut records: Vec<_> = std::iter::from_fn(|| read_record(&mut server).ok()).collect();
        match trick {
            Trick::None => tunnels.lock().unwrap().recorded = (handshake, records.concat()),
            Trick::Replay | Trick::Swap => records = vec![recorded.1],
            Trick::Drop => return upstream.join().unwrap(),
            Trick::Flip => *records.iter_mut().nth_back(1).unwrap().last_mut().unwrap() ^= 1,
            Trick::Cut => records.truncate(records.len() - 2),
            Trick::Refuse | Trick::Divert(_) => {}
        }
        node.write_all(&records.concat())?;
        node.shutdown(Shutdown::Write)
    })
}

fn read_record(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut record = vec![0; 5];
    stream.read_exact(&mut record)?;
    record.resize(5 + usize::from(u16::from_be_bytes([record[3], record[4]])), 0);
    stream.read_exact(&mut record[5..]).map(|()| record)
}
