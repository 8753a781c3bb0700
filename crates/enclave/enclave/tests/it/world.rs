//! Enclaves on in-memory hosts that record their messages.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use synod_crypto::x509::{Validity, actor_certificate, node_certificate, service_certificate};
use synod_crypto::{ActorKey, Certificate, LedgerKeys, NodeKey, PlatformKey, ServiceKey, SessionKeys};
use synod_enclave::{Enclave, EnclaveError, EnclavePort, SLOT_KEY, Setup, StoredLedger};
use synod_governance::Role;
use synod_ledger::SealedBlock;
use synod_node::{Genesis, KeyRecords};
use synod_tee::{Build, Platform};
use synod_types::boundary::{CONNECTION_WINDOW_BYTES, ConnectionId, EntryKind, Listener, LogRecord, ToEnclave, ToHost};
use synod_types::{Decode, Epoch, GOVERNANCE_NAME, LogIndex, NodeId, Time, Untrusted};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, WriteHalf, duplex, split};
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

const VALIDITY: Validity = Validity { from: Time(0), until: Time(4_000_000_000_000_000) };

/// The platform of all nodes.
pub fn platform() -> Platform {
    Platform::new(PlatformKey::from_seed(&[1; 32]), Vec::new(), Build([1; 48]))
}

/// The keys and the genesis block of a network.
pub struct Network {
    service: ServiceKey,
    session_keys: SessionKeys,
    pub slots: Vec<(NodeId, NodeKey)>,
    pub actor: (Certificate, ActorKey),
    pub genesis: LogRecord,
    hosts: Arc<Mutex<HashMap<NodeId, Arc<MemoryHost>>>>,
    /// How long nodes keep the channels of a removed node.
    pub removed_grace: Option<Duration>,
}

/// A host without sockets and files.
pub struct MemoryHost {
    enclave: Mutex<Option<EnclavePort>>,
    /// Messages that arrived before the enclave was started.
    early: Mutex<Vec<ToEnclave>>,
    /// Messages from peers that are held back.
    held: Mutex<Option<Vec<ToEnclave>>>,
    /// The receiver of each connection's bytes.
    outlets: Mutex<HashMap<ConnectionId, Outlet>>,
    log: Mutex<Vec<LogRecord>>,
    vote: Mutex<Option<Bytes>>,
    pub seen: Mutex<Vec<u8>>,
    pub stopped: Mutex<Option<String>>,
    hosts: Arc<Mutex<HashMap<NodeId, Arc<MemoryHost>>>>,
    last_accepted: Mutex<u64>,
}

enum Outlet {
    /// A client of the test.
    Client(UnboundedSender<Bytes>, Arc<Semaphore>),
    /// A connection of another host.
    Host(Arc<MemoryHost>, ConnectionId),
}

impl Network {
    pub fn new(nodes: u64) -> Self {
        Self::with_actors(nodes, |_| ())
    }

    /// A network with more in its genesis block.
    pub fn with_actors(nodes: u64, add: impl FnOnce(&mut Genesis)) -> Self {
        let (service, session_keys) = (ServiceKey::generate(), SessionKeys::generate(Epoch(1)));
        let slots: Vec<_> = (1..=nodes).map(|id| (NodeId(id), NodeKey::generate())).collect();
        let now = Time(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_micros() as u64);
        let key = ActorKey::generate();
        let actor = (actor_certificate(&key, "the-planted-actor", VALIDITY), key);
        let mut genesis = Genesis::new("network", now).unwrap();
        genesis.add_actor(Role::Member, "the-planted-actor", &actor.0).unwrap();
        for (id, key) in &slots {
            let (name, address) = (format!("node {id}"), format!("127.0.0.1:{}", 7_000 + id.0));
            genesis.add_node(*id, &name, actor.0.actor_id(), key.verifying_key(), &address).unwrap();
        }
        genesis.add_adapter("log", "").unwrap();
        add(&mut genesis);
        let genesis = genesis.seal(&[synod_log::kit()], &service, &session_keys, [7; 32]).unwrap();
        Self { service, session_keys, slots, actor, genesis, hosts: Arc::default(), removed_grace: None }
    }

    /// Makes the key of the next slot, for a node that is to join, and gives its public half.
    pub fn add_slot(&mut self) -> Vec<u8> {
        let key = NodeKey::generate();
        let public = key.verifying_key().to_spki_der();
        self.slots.push((NodeId(self.slots.len() as u64 + 1), key));
        public
    }

    /// Makes another key for a slot, with which its node is set up from now on, and gives its public half.
    pub fn replace_key(&mut self, id: u64) -> Vec<u8> {
        let key = NodeKey::generate();
        let public = key.verifying_key().to_spki_der();
        self.slots[id as usize - 1].1 = key;
        public
    }

    /// Starts node `id` from what a host of it has on its disk.
    pub fn start_again(&self, id: u64, before: &MemoryHost) -> Arc<MemoryHost> {
        let mut setup = self.setup(id);
        before.put_disk_into(&mut setup);
        setup.keys = self.restored(&before.log.lock().unwrap());
        self.try_start(id, setup).unwrap()
    }

    /// The keys that open a ledger with these records.
    fn restored(&self, log: &[LogRecord]) -> LedgerKeys {
        let blocks = log.iter().filter(|record| record.kind == EntryKind::Block);
        let blocks: Vec<_> = blocks.map(|record| SealedBlock::from_bytes(&record.payload).unwrap()).collect();
        let mut records = KeyRecords::default();
        blocks.iter().for_each(|block| records.note(block).unwrap());
        let keys: Vec<_> = self.slots.iter().map(|(_, key)| key.clone()).collect();
        records.restore(blocks[0].header.network, &keys).unwrap()
    }

    /// What node `id` is started with.
    pub fn setup(&self, id: u64) -> Setup {
        let (id, key) = &self.slots[id as usize - 1];
        let names = ["localhost".to_owned()];
        let certificate = node_certificate(&self.service, *id, key.verifying_key(), &names, VALIDITY).unwrap();
        Setup {
            slot_certificate: certificate.to_pem(),
            slot_key: platform().seal(SLOT_KEY, key.expose_pem().as_bytes()),
            keys: LedgerKeys { service: self.service.clone(), session: vec![self.session_keys.clone()] },
            platform: platform().into(),
            peers: Vec::new(),
            adapters: vec![synod_log::kit()],
            ledger: stored(vec![self.genesis.clone()]),
            snapshots: None,
            payloads: None,
            vote: None,
            times: None,
            removed_grace: self.removed_grace,
        }
    }

    pub fn start(&self, id: u64) -> Arc<MemoryHost> {
        self.try_start(id, self.setup(id)).unwrap()
    }

    pub fn try_start(&self, id: u64, setup: Setup) -> Result<Arc<MemoryHost>, EnclaveError> {
        let host = Arc::new(MemoryHost {
            enclave: Mutex::default(),
            early: Mutex::default(),
            held: Mutex::default(),
            outlets: Mutex::default(),
            log: Mutex::new((setup.ledger.records)(LogIndex(1)).flatten().map(open).collect()),
            vote: Mutex::new(setup.vote.clone().map(open)),
            seen: Mutex::default(),
            stopped: Mutex::default(),
            hosts: Arc::clone(&self.hosts),
            last_accepted: Mutex::default(),
        });
        self.hosts.lock().unwrap().insert(NodeId(id), Arc::clone(&host));
        let sink = Arc::clone(&host);
        let enclave = Enclave::start(setup, move |message| sink.take(message))?;
        assert_eq!(enclave.id(), NodeId(id));
        let mut known = host.enclave.lock().unwrap();
        host.early.lock().unwrap().drain(..).for_each(|message| enclave.port().send(message));
        *known = Some(enclave.port());
        drop(known);
        Ok(host)
    }

    fn tls(&self, chain: Vec<CertificateDer<'static>>, key: &ActorKey, protocol: &str) -> Arc<ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add(service_certificate(&self.service, VALIDITY).to_pki()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let key = PrivateKeyDer::from_pem_slice(key.expose_pem().as_bytes()).unwrap();
        let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[&rustls::version::TLS13]);
        let builder = builder.unwrap().with_root_certificates(roots);
        let mut config = builder.with_client_auth_cert(chain, key).unwrap();
        config.alpn_protocols = vec![protocol.into()];
        Arc::new(config)
    }

    /// A client of this host, over TLS.
    pub async fn connect(&self, host: &Arc<MemoryHost>) -> Client {
        self.connect_as(&self.actor, host).await
    }

    /// Connects with a self-signed certificate that no actor has.
    pub async fn connect_unauthenticated(&self, host: &Arc<MemoryHost>) -> Client {
        let key = ActorKey::generate();
        self.connect_as(&(actor_certificate(&key, "unauthenticated", VALIDITY), key), host).await
    }

    async fn connect_as(&self, actor: &(Certificate, ActorKey), host: &Arc<MemoryHost>) -> Client {
        self.connect_with(vec![actor.0.der().to_vec()], &actor.1, host).await
    }

    /// Connects with this certificate chain, leaf first, and the leaf's key.
    pub async fn connect_with(&self, chain: Vec<Vec<u8>>, key: &ActorKey, host: &Arc<MemoryHost>) -> Client {
        Client { tls: self.dial(chain, key, host, ("localhost", "http/1.1")).await, received: Vec::new() }
    }

    /// The same, for governance.
    pub async fn connect_to_govern(&self, chain: Vec<Vec<u8>>, key: &ActorKey, host: &Arc<MemoryHost>) -> Client {
        Client { tls: self.dial(chain, key, host, (GOVERNANCE_NAME, "http/1.1")).await, received: Vec::new() }
    }

    /// A connection under a server name, to speak this protocol.
    pub async fn dial(
        &self,
        chain: Vec<Vec<u8>>,
        key: &ActorKey,
        host: &Arc<MemoryHost>,
        (name, protocol): (&'static str, &str),
    ) -> TlsStream<DuplexStream> {
        let (near, far) = duplex(1 << 20);
        host.accept(far);
        let tls = self.tls(chain.into_iter().map(CertificateDer::from).collect(), key, protocol);
        TlsConnector::from(tls).connect(ServerName::try_from(name).unwrap(), near).await.unwrap()
    }
}

/// A ledger with these records.
pub fn stored(records: Vec<LogRecord>) -> StoredLedger {
    StoredLedger::of(move || records.clone().into_iter().map(Ok))
}

impl MemoryHost {
    pub fn send(&self, message: ToEnclave) {
        match &*self.enclave.lock().unwrap() {
            Some(port) => port.send(message),
            None => self.early.lock().unwrap().push(message),
        }
    }

    /// Holds back messages from peers. Messages to peers and clients are not affected.
    pub fn hold_back(&self) {
        *self.held.lock().unwrap() = Some(Vec::new());
    }

    /// Delivers the messages that were held back, in order.
    pub fn let_go(&self) {
        let mut held = self.held.lock().unwrap();
        held.take().into_iter().flatten().for_each(|message| self.send(message));
    }

    /// From another node.
    fn receive(&self, message: ToEnclave) {
        match &mut *self.held.lock().unwrap() {
            Some(held) => held.push(message),
            None => self.send(message),
        }
    }

    fn next_accepted(&self) -> ConnectionId {
        let mut last = self.last_accepted.lock().unwrap();
        *last += 2;
        ConnectionId(*last)
    }

    /// Connects a test stream to the client listener.
    pub fn accept(self: &Arc<Self>, stream: DuplexStream) -> ConnectionId {
        self.accept_at(Listener::Client, stream)
    }

    pub fn accept_at(self: &Arc<Self>, listener: Listener, stream: DuplexStream) -> ConnectionId {
        let connection = self.next_accepted();
        let (sender, mut queue) = unbounded_channel::<Bytes>();
        let credit = Arc::new(Semaphore::new(CONNECTION_WINDOW_BYTES));
        self.outlets.lock().unwrap().insert(connection, Outlet::Client(sender, Arc::clone(&credit)));
        self.send(ToEnclave::Accepted { connection, listener });
        let (mut reader, mut writer): (_, WriteHalf<DuplexStream>) = split(stream);
        let host = Arc::clone(self);
        tokio::spawn(async move {
            // Far below the window: the enclave says only in large steps what it has consumed.
            let mut part = vec![0; 1 << 12];
            loop {
                match reader.read(&mut part).await {
                    Ok(0) => return host.send(ToEnclave::Ended { connection }),
                    Ok(size) => {
                        credit.acquire_many(size as u32).await.unwrap().forget();
                        let bytes = Untrusted::new(Bytes::copy_from_slice(&part[..size]));
                        host.send(ToEnclave::Received { connection, bytes });
                    }
                    Err(_) => return host.send(ToEnclave::Closed { connection }),
                }
            }
        });
        tokio::spawn(async move {
            while let Some(bytes) = queue.recv().await {
                if writer.write_all(&bytes).await.is_err() {
                    return;
                }
            }
            let _ = writer.shutdown().await;
        });
        connection
    }

    fn take(self: &Arc<Self>, message: ToHost) {
        match message {
            ToHost::Write { connection, bytes } => {
                self.seen.lock().unwrap().extend_from_slice(&bytes);
                let size = bytes.len();
                match self.outlets.lock().unwrap().get(&connection) {
                    Some(Outlet::Client(queue, _)) => {
                        let _ = queue.send(bytes);
                        self.send(ToEnclave::Written { connection, size });
                    }
                    // It counts as written once the other side has consumed it, so that neither is sent too much.
                    Some(Outlet::Host(host, connection)) => {
                        host.receive(ToEnclave::Received { connection: *connection, bytes: Untrusted::new(bytes) });
                    }
                    None => {}
                }
            }
            ToHost::Consumed { connection, size } => match self.outlets.lock().unwrap().get(&connection) {
                Some(Outlet::Client(_, credit)) => credit.add_permits(size),
                Some(Outlet::Host(host, connection)) => {
                    host.send(ToEnclave::Written { connection: *connection, size });
                }
                None => {}
            },
            ToHost::Close { connection } => {
                if let Some(Outlet::Host(host, far)) = self.outlets.lock().unwrap().remove(&connection) {
                    host.send(ToEnclave::Closed { connection: far });
                }
            }
            ToHost::Connect { connection, node } => self.dial(connection, node),
            ToHost::Append(append) => {
                let mut log = self.log.lock().unwrap();
                if let Some(from) = append.truncate_from {
                    log.retain(|record| record.index < from);
                }
                if append.vote.is_some() {
                    self.vote.lock().unwrap().clone_from(&append.vote);
                }
                let mut seen = self.seen.lock().unwrap();
                append.vote.iter().for_each(|vote| seen.extend_from_slice(vote));
                append.records.iter().for_each(|record| seen.extend_from_slice(&record.payload));
                log.extend(append.records);
                self.send(ToEnclave::Persisted { ticket: append.ticket });
            }
            ToHost::ReadLedger { ticket, range } => {
                use synod_types::boundary::LedgerRange;
                let wanted = |record: &&LogRecord| match range {
                    LedgerRange::Indexes { from, to, .. } => (from..=to).contains(&record.index),
                    LedgerRange::Covering(seqno) => {
                        record.first_seqno <= seqno && seqno < record.first_seqno.plus(record.count.into())
                    }
                };
                let log = self.log.lock().unwrap();
                let records = Ok(log.iter().filter(wanted).cloned().map(Untrusted::new).collect());
                self.send(ToEnclave::LedgerRead { ticket, records });
            }
            ToHost::Stopped { reason, .. } => *self.stopped.lock().unwrap() = Some(reason),
        }
    }

    fn dial(self: &Arc<Self>, connection: ConnectionId, node: NodeId) {
        let far = self.hosts.lock().unwrap().get(&node).cloned();
        let Some(far) = far.filter(|far| far.enclave.lock().unwrap().is_some()) else {
            return self.send(ToEnclave::Closed { connection });
        };
        let accepted = far.next_accepted();
        self.outlets.lock().unwrap().insert(connection, Outlet::Host(Arc::clone(&far), accepted));
        far.outlets.lock().unwrap().insert(accepted, Outlet::Host(Arc::clone(self), connection));
        far.send(ToEnclave::Accepted { connection: accepted, listener: Listener::Peer });
        self.send(ToEnclave::Connected { connection });
    }

    /// Stops the enclave and returns its reason.
    pub async fn stop(&self) -> String {
        self.send(ToEnclave::Shutdown);
        self.until_stopped().await
    }

    /// Waits until the enclave has stopped, and returns its reason.
    pub async fn until_stopped(&self) -> String {
        loop {
            if let Some(reason) = self.stopped.lock().unwrap().clone() {
                return reason;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    /// Starts the next enclave from the content of this disk.
    pub fn put_disk_into(&self, setup: &mut Setup) {
        setup.ledger = stored(self.log.lock().unwrap().clone());
        setup.vote = self.vote.lock().unwrap().clone().map(Untrusted::new);
    }

    /// The ledger on this disk.
    pub fn log(&self) -> Vec<LogRecord> {
        self.log.lock().unwrap().clone()
    }

    /// Whether the host has seen these bytes.
    pub fn saw(&self, bytes: &[u8]) -> bool {
        self.seen.lock().unwrap().windows(bytes.len()).any(|window| window == bytes)
    }
}

/// A client with one connection.
pub struct Client {
    tls: TlsStream<DuplexStream>,
    received: Vec<u8>,
}

impl Client {
    pub async fn send(&mut self, text: &str) {
        self.tls.write_all(text.as_bytes()).await.unwrap();
        self.tls.flush().await.unwrap();
    }

    /// The next response: status, head and body.
    pub async fn answer(&mut self) -> (u16, String, String) {
        loop {
            let mut headers = [httparse::EMPTY_HEADER; 8];
            let mut head = httparse::Response::new(&mut headers);
            if let Ok(httparse::Status::Complete(size)) = head.parse(&self.received) {
                let status = head.code.unwrap();
                let length = head.headers.iter().find(|header| header.name == "content-length").unwrap();
                let length: usize = str::from_utf8(length.value).unwrap().parse().unwrap();
                if self.received.len() >= size + length {
                    let text = String::from_utf8(self.received.drain(..size + length).collect()).unwrap();
                    let (head, body) = text.split_at(size);
                    return (status, head.to_owned(), body.to_owned());
                }
            }
            let mut part = vec![0; 1 << 16];
            let size = self.tls.read(&mut part).await.unwrap();
            assert_ne!(size, 0, "the node ended the connection");
            self.received.extend_from_slice(&part[..size]);
        }
    }

    /// Requests an event stream, and returns its status.
    pub async fn begin_stream(&mut self, path: &str) -> u16 {
        self.send(&format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n")).await;
        let mut part = [0; 12];
        self.tls.read_exact(&mut part).await.unwrap();
        str::from_utf8(&part[9..]).unwrap().parse().unwrap()
    }

    pub async fn post(&mut self, path: &str, body: &[u8]) -> (u16, String, String) {
        self.send(&format!("POST {path} HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n", body.len())).await;
        self.tls.write_all(body).await.unwrap();
        self.tls.flush().await.unwrap();
        self.answer().await
    }

    /// Waits until the node has closed the connection, and ignores what it sends.
    pub async fn ended(&mut self) {
        while matches!(self.tls.read(&mut [0; 1 << 10]).await, Ok(1..)) {}
    }

    /// Reads until this text has arrived, and returns everything read.
    pub async fn read_until(&mut self, end: &str) -> String {
        while !self.received.windows(end.len()).any(|window| window == end.as_bytes()) {
            let mut part = vec![0; 1 << 16];
            let size = self.tls.read(&mut part).await.unwrap();
            assert_ne!(size, 0, "the node ended the connection: {}", String::from_utf8_lossy(&self.received));
            self.received.extend_from_slice(&part[..size]);
        }
        String::from_utf8(std::mem::take(&mut self.received)).unwrap()
    }

    pub async fn put(&mut self, key: u64, body: &str) -> (u16, String, String) {
        self.send(&put(key, body)).await;
        self.answer().await
    }

    pub async fn get(&mut self, path: &str, headers: &str) -> (u16, String, String) {
        self.send(&format!("GET {path} HTTP/1.1\r\nhost: a\r\n{headers}\r\n")).await;
        self.answer().await
    }

    /// Closes the sending direction, with or without a TLS close_notify alert.
    pub async fn say_last(&mut self, goodbye: bool) {
        match goodbye {
            true => self.tls.shutdown().await.unwrap(),
            false => self.tls.get_mut().0.shutdown().await.unwrap(),
        }
    }

    pub async fn is_ended(&mut self) -> bool {
        !matches!(self.tls.read(&mut [0; 16]).await, Ok(1..))
    }
}

pub fn put(key: u64, body: &str) -> String {
    format!("PUT /app/log/{key} HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

fn open<T>(bytes: Untrusted<T>) -> T {
    bytes.check(Ok::<T, std::convert::Infallible>).unwrap()
}
