//! A running host.

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use socket2::{Domain, Socket, Type};
use synod_host::{Host, HostError, HostPort, NodeConfig};
use synod_types::boundary::{ConnectionId, EntryKind, LogRecord, Restart, ToEnclave, ToHost};
use synod_types::{LogIndex, NodeId, Seqno, View};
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

    /// Sends a first byte, and consumes it as the enclave.
    pub fn accepted(&self, mut stream: TcpStream) -> (TcpStream, ConnectionId) {
        stream.write_all(b"!").unwrap();
        let connection = match self.next() {
            ToEnclave::Accepted { connection, .. } => connection,
            other => panic!("{other:?}"),
        };
        assert!(matches!(self.next(), ToEnclave::Located { .. }));
        assert_eq!(self.received(connection, 1), b"!");
        self.port.send(ToHost::Consumed { connection, size: 1 });
        (stream, connection)
    }

    /// Like [`Self::accepted`], and authenticates the connection.
    pub fn authenticated(&self, stream: TcpStream) -> (TcpStream, ConnectionId) {
        let (stream, connection) = self.accepted(stream);
        self.port.send(ToHost::Authenticated { connection });
        self.settle();
        (stream, connection)
    }

    /// Waits until the host has handled all earlier messages: it answers a dial of an unknown node after them.
    pub fn settle(&self) {
        let dialled = ConnectionId(1);
        self.port.send(ToHost::Connect { connection: dialled, node: NodeId(99) });
        while !matches!(self.next(), ToEnclave::Closed { connection } if connection == dialled) {}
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

/// Whether the connection is open, without waiting.
pub fn is_open(mut stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).unwrap();
    let read = stream.read(&mut [0; 16]);
    stream.set_nonblocking(false).unwrap();
    read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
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
