//! A running host.

use std::io::{ErrorKind, Read};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use socket2::{Domain, Socket, Type};
use synod_host::{Host, HostError, HostPort, NodeConfig};
use synod_types::boundary::{ConnectionId, EntryKind, Listener, LogRecord, Restart, ToEnclave, ToHost};
use synod_types::{LogIndex, Seqno, View};
use tempfile::TempDir;
use tokio::net::TcpSocket;
use tokio::sync::oneshot;

/// A running host.
pub struct World {
    pub directory: TempDir,
    pub port: HostPort,
    pub messages: Receiver<ToEnclave>,
    pub clients: SocketAddr,
    pub peers: SocketAddr,
    pub stop: Option<oneshot::Sender<()>>,
    pub ended: JoinHandle<Result<String, HostError>>,
}

const SETTINGS: &str = "network = '00000000000000000000000000000000000000000000000000000000000000aa'
client_address = '127.0.0.1:0'
peer_address = '127.0.0.1:0'
";

pub fn config(directory: &TempDir, more: &str) -> NodeConfig {
    let directory = directory.path().display();
    NodeConfig::parse(&format!("{SETTINGS}directory = '{directory}/ledger'\n{more}")).unwrap()
}

pub fn start(more: &str) -> World {
    start_in(tempfile::tempdir().unwrap(), more)
}

pub fn start_in(directory: TempDir, more: &str) -> World {
    let host = Host::open(config(&directory, more)).unwrap();
    run(directory, host)
}

/// Starts a host with a settings file in the directory.
pub fn start_from_file(directory: TempDir, more: &str) -> World {
    write_settings(&directory, more);
    let host = Host::open(NodeConfig::load(&directory.path().join("node.toml")).unwrap()).unwrap();
    run(directory, host)
}

/// Rewrites the file.
pub fn write_settings(directory: &TempDir, more: &str) {
    let (file, draft) = (directory.path().join("node.toml"), directory.path().join("draft"));
    std::fs::write(&draft, format!("{SETTINGS}directory = 'ledger'\n{more}")).unwrap();
    std::fs::rename(draft, file).unwrap();
}

fn run(directory: TempDir, host: Host) -> World {
    let (sender, messages) = channel();
    let (stop, asked) = oneshot::channel();
    let (port, clients, peers) = (host.port(), host.client_address().unwrap(), host.peer_address().unwrap());
    let ended = std::thread::spawn(move || {
        let send = move |message| {
            // The free space changes at any time.
            if !matches!(message, ToEnclave::FreeSpace(_)) {
                // Tests that do not stop the host keep the sender until their end.
                drop(sender.send(message));
            }
        };
        host.run(send, async { asked.await.unwrap_or(()) })
    });
    World { directory, port, messages, clients, peers, stop: Some(stop), ended }
}

impl World {
    pub fn next(&self) -> ToEnclave {
        self.messages.recv_timeout(Duration::from_secs(20)).unwrap()
    }

    /// Connects a client, and returns its connection id.
    pub fn connect(&self) -> (TcpStream, ConnectionId) {
        self.accepted(TcpStream::connect(self.clients).unwrap())
    }

    /// Connects a client whose kernel takes only a few KiB that it has not read.
    pub fn connect_with_small_buffer(&self) -> (TcpStream, ConnectionId) {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.set_recv_buffer_size(4 << 10).unwrap();
        socket.connect(&self.clients.into()).unwrap();
        self.accepted(socket.into())
    }

    pub fn connect_from(&self, address: [u8; 4]) -> (TcpStream, ConnectionId) {
        self.accepted(connect_from(address, self.clients))
    }

    fn accepted(&self, stream: TcpStream) -> (TcpStream, ConnectionId) {
        match self.next() {
            ToEnclave::Accepted { connection, listener: Listener::Client } => (stream, connection),
            other => panic!("{other:?}"),
        }
    }

    /// Connects repeatedly until `count` more connections were accepted, and returns them all, or panics.
    pub fn connect_until_accepted(&self, to: SocketAddr, count: usize) -> Vec<TcpStream> {
        let end = Instant::now() + Duration::from_secs(60);
        let (mut streams, mut accepted) = (Vec::new(), 0);
        while accepted < count {
            assert!(Instant::now() < end, "{accepted} of {} were accepted, not {count}", streams.len());
            streams.push(TcpStream::connect(to).unwrap());
            while let Ok(message) = self.messages.recv_timeout(Duration::from_millis(50)) {
                accepted += usize::from(matches!(message, ToEnclave::Accepted { .. }));
            }
        }
        streams
    }

    pub fn write(&self, connection: ConnectionId, bytes: impl Into<Bytes>) {
        self.port.send(ToHost::Write { connection, bytes: bytes.into() });
    }

    /// Returns at least `size` bytes received from `connection`.
    pub fn received(&self, connection: ConnectionId, size: usize) -> Vec<u8> {
        let mut all = Vec::new();
        while all.len() < size {
            match self.next() {
                ToEnclave::Received { connection: from, bytes } if from == connection => {
                    all.extend_from_slice(&bytes.check(Ok::<_, ()>).unwrap());
                }
                ToEnclave::Written { .. } => {}
                other => panic!("{other:?}"),
            }
        }
        all
    }

    pub fn stop(mut self) -> (String, TempDir) {
        let _ = self.stop.take().unwrap().send(());
        while !matches!(self.next(), ToEnclave::Shutdown) {}
        self.port.send(ToHost::Stopped { reason: "as asked".into(), restart: Restart::Allowed });
        (self.ended.join().unwrap().unwrap(), self.directory)
    }
}

/// Connects from a given loopback address.
pub fn connect_from(address: [u8; 4], to: SocketAddr) -> TcpStream {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    let stream = runtime.block_on(async {
        let socket = TcpSocket::new_v4()?;
        socket.bind((Ipv4Addr::from(address), 0).into())?;
        socket.connect(to).await?.into_std()
    });
    let stream = stream.unwrap();
    stream.set_nonblocking(false).unwrap();
    stream
}

/// Whether the other side has closed or reset the connection.
pub fn is_ended(stream: &mut TcpStream) -> bool {
    match stream.read(&mut [0; 16]) {
        Ok(size) => size == 0,
        Err(error) => error.kind() == ErrorKind::ConnectionReset,
    }
}

pub fn record(index: u64) -> LogRecord {
    let payload = Bytes::from(format!("block {index}"));
    LogRecord {
        index: LogIndex(index),
        view: View(1),
        kind: EntryKind::Block,
        first_seqno: Seqno(index),
        count: 1,
        payload,
    }
}
