//! A host in memory, which connects its enclave to clients and other hosts.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use synod_enclave::{EnclavePort, Setup};
use synod_types::boundary::{CONNECTION_WINDOW_BYTES, ConnectionId, Listener, LogRecord, ToEnclave, ToHost};
use synod_types::{NodeId, Untrusted};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, WriteHalf, split};
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::stored;

/// A host without sockets and files.
pub struct MemoryHost {
    pub(super) enclave: Mutex<Option<EnclavePort>>,
    /// Messages that arrived before the enclave was started.
    pub(super) early: Mutex<Vec<ToEnclave>>,
    /// Messages from peers that are held back.
    pub(super) held: Mutex<Option<Vec<ToEnclave>>>,
    /// While the disk hangs: the appends and reads that wait for it.
    pub(super) stalled: Mutex<Option<Vec<ToHost>>>,
    /// The receiver of each connection's bytes.
    pub(super) outlets: Mutex<HashMap<ConnectionId, Outlet>>,
    pub(super) log: Mutex<Vec<LogRecord>>,
    pub(super) vote: Mutex<Option<Bytes>>,
    pub seen: Mutex<Vec<u8>>,
    /// The connections that the enclave has reported as authenticated.
    pub authenticated: Mutex<Vec<ConnectionId>>,
    pub stopped: Mutex<Option<String>>,
    pub(super) hosts: Arc<Mutex<HashMap<NodeId, Arc<MemoryHost>>>>,
    pub(super) last_accepted: Mutex<u64>,
}

pub(super) enum Outlet {
    /// A client of the test.
    Client(UnboundedSender<Bytes>, Arc<Semaphore>),
    /// A connection of another host.
    Host(Arc<MemoryHost>, ConnectionId),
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

    /// Lets the disk hang.
    pub fn stall_disk(&self) {
        *self.stalled.lock().unwrap() = Some(Vec::new());
    }

    /// Lets the disk do what has waited for it, in order.
    pub fn resume_disk(self: &Arc<Self>) {
        let mut stalled = self.stalled.lock().unwrap();
        stalled.take().into_iter().flatten().for_each(|job| self.perform(job));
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

    pub(super) fn take(self: &Arc<Self>, message: ToHost) {
        if matches!(message, ToHost::Append(_) | ToHost::ReadLedger { .. })
            && let Some(waiting) = &mut *self.stalled.lock().unwrap()
        {
            return waiting.push(message);
        }
        self.perform(message);
    }

    fn perform(self: &Arc<Self>, message: ToHost) {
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
            ToHost::Authenticated { connection } => self.authenticated.lock().unwrap().push(connection),
            ToHost::Connect { connection, node } => self.dial(connection, node),
            ToHost::ConnectSource { connection, .. } => self.send(ToEnclave::Closed { connection }),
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
