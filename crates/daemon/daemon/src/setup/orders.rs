//! Executes the operator's orders. Each one interrupts the node's requests for the network's keys, which then begin again.

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Value, json};
use synod_crypto::LedgerKeys;
use synod_host::{FilePart, Host, SealedKind};
use synod_tee::Platform;
use synod_types::boundary::{LogRecord, SealedFiles};
use synod_types::chunk::{FileHeader, Scan};
use synod_types::limits::NODES_MAX;
use synod_types::{Digest, LogIndex, NodeId};
use synod_worker::AdapterKit;
use tokio::runtime::Builder;
use tokio::sync::{mpsc, oneshot, watch};

use super::files::Upload;
use super::messages::{Awaited, Found, Join, Joined, Status};
use super::uploaded_outline::UploadedOutline;
use crate::admission::host_of;
use crate::failure::{Failure, Hint};
use crate::founder::Founder;
use crate::node_dir::{NEXT_SLOT_KEY_FILE, NO_NETWORK, NodeDir, OPERATOR_KEY, SLOT_KEY_FILE};
use crate::provision::approvals::{self, Approvals};
use crate::provision::{self, SlotKey, stored_ledger};
use crate::recovery::{Continued, check_stored_payloads, snapshot_needed};
use crate::{log, platform, vm};

/// A request of the operator that changes the node.
pub enum Order {
    Found(Found),
    Join(Join),
    /// A part of the ledger that a new node will continue.
    Store(FileHeader, Vec<LogRecord>),
    /// A part of a snapshot, of history, of a payload or of the outline for that ledger, with the number of its file.
    StoreFile(SealedKind, u64, FilePart),
    Recover {
        approvals: Approvals,
        /// Whether to continue although a payload is lost.
        accepts_losses: bool,
    },
}

impl Order {
    /// The order to store this chunk file.
    pub fn store(file: Bytes) -> Result<Self, Failure> {
        let hint = "synod ledger verify checks the copy";
        let scan = Scan::new(file).hint(hint)?;
        let header = *scan.header().ok_or("the file ends within its header").hint(hint)?;
        let records = scan.map(|placed| placed.map(|placed| placed.record)).collect::<Result<_, _>>();
        Ok(Self::Store(header, records.hint(hint)?))
    }
}

/// Sends orders to the thread that owns the host.
#[derive(Clone)]
pub struct OrderPort {
    orders: mpsc::Sender<Pending>,
    status: watch::Receiver<Status>,
}

type Pending = (Order, oneshot::Sender<Result<Value, Failure>>);

impl OrderPort {
    /// The node's status, without a signature.
    pub fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    /// Waits until the order is executed or refused.
    pub async fn send(&self, order: Order) -> Result<Value, Failure> {
        let (respond, response) = oneshot::channel();
        // A failed send drops `respond`.
        let _ = self.orders.send((order, respond)).await;
        response
            .await
            .map_err(|_| Failure::new("the node no longer waits", "see synod node status, or the node's log"))?
    }
}

/// The orders for one node.
pub struct Orders<'a> {
    dir: &'a NodeDir,
    vm_disk: Option<&'a Path>,
    platform: &'a Arc<Platform>,
    kits: &'a [AdapterKit],
    pending: mpsc::Receiver<Pending>,
    status: watch::Sender<Status>,
    /// The constitution of the network that this node has created, and the response, in case that was lost.
    founded: Option<(String, Value)>,
    /// Whether the ledger is an upload, which may be incomplete or invalid.
    has_upload: bool,
    file_upload: Upload,
    outline: UploadedOutline,
    /// Opened for the first uploaded payload. The node opens them again when it runs, after the last order.
    payloads: Option<Arc<dyn SealedFiles>>,
    /// Whether the node has started without a network. A network in the operator's settings would count again at the next boot.
    may_choose_network: bool,
}

/// Why an order was not executed.
enum Failed {
    /// The node continues to wait.
    Refused(Failure),
    /// A write to the ledger has failed, so the node must stop.
    Disk(Failure),
}

impl From<Failure> for Failed {
    fn from(failure: Failure) -> Self {
        Self::Refused(failure)
    }
}

impl<'a> Orders<'a> {
    /// For the node in `dir`.
    pub fn new(
        dir: &'a NodeDir,
        vm_disk: Option<&'a Path>,
        platform: &'a Arc<Platform>,
        kits: &'a [AdapterKit],
    ) -> (Self, OrderPort) {
        let (orders, pending) = mpsc::channel(1);
        let status = watch::Sender::new(Status { waits_for: Awaited::Keys, network: None, operator_signature: None });
        let port = OrderPort { orders, status: status.subscribe() };
        let may_choose_network = dir.config().is_ok_and(|config| config.network == NO_NETWORK);
        (
            Self {
                dir,
                vm_disk,
                platform,
                kits,
                pending,
                status,
                founded: None,
                has_upload: false,
                file_upload: Upload::default(),
                outline: UploadedOutline::default(),
                payloads: None,
                may_choose_network,
            },
            port,
        )
    }

    /// Like [`provision::unlock`], and executes orders meanwhile.
    ///
    /// # Errors
    /// As [`provision::unlock`].
    pub fn unlock(
        mut self,
        host: &mut Host,
        stop: impl Future<Output = ()>,
    ) -> Result<Option<(LedgerKeys, provision::AcceptedKey)>, Failure> {
        let mut stop = pin!(stop);
        loop {
            let is_idle = self.publish_status(host)? == Awaited::Network || self.has_upload;
            let mut next = None;
            let interruption = async {
                tokio::select! {
                    Some(order) = self.pending.recv() => next = Some(order),
                    () = &mut stop => {}
                }
            };
            if is_idle {
                Builder::new_current_thread().build().hint("let the process open files")?.block_on(interruption);
            } else if let Some(unlocked) =
                provision::unlock(self.dir, self.vm_disk, host, self.platform, provision::Need::Keys, interruption)?
            {
                self.status.send_modify(|status| status.waits_for = Awaited::Nothing);
                return Ok(Some(unlocked));
            }
            let Some((order, respond)) = next else { return Ok(None) };
            // The order may have interrupted a copy from a peer.
            host.sync().hint(DISK_SPACE)?;
            let result = match self.execute(order, host) {
                Ok(result) => Ok(result),
                Err(Failed::Refused(failure)) => Err(failure),
                Err(Failed::Disk(failure)) => return Err(failure),
            };
            // The operator may have closed the connection.
            let _ = respond.send(result);
        }
    }

    fn publish_status(&self, host: &Host) -> Result<Awaited, Failure> {
        let config = self.dir.config().hint("correct node.toml")?;
        let network = Some(config.network).filter(|network| *network != NO_NETWORK);
        let is_alone = network.is_none() || config.peers.is_empty();
        let waits_for = match (self.dir.creates_keys_at_start(), host.next_index()) {
            (true, None) if is_alone && self.dir.join(OPERATOR_KEY).exists() => Awaited::Network,
            (true, Some(_)) if is_alone || self.has_upload => Awaited::Recovery,
            (true, _) => Awaited::Admission,
            (false, _) if self.dir.join(NEXT_SLOT_KEY_FILE.0).exists() => Awaited::Renewal,
            (false, _) => Awaited::Keys,
        };
        let before = self.status.send_replace(Status { waits_for, network, operator_signature: None });
        if waits_for == Awaited::Network && before.waits_for != waits_for {
            tracing::info!(target: log::SETUP, "waiting for {waits_for}");
        }
        Ok(waits_for)
    }

    fn execute(&mut self, order: Order, host: &mut Host) -> Result<Value, Failed> {
        match order {
            Order::Found(found) => self.found(found, host),
            Order::Join(Join { network, peers }) => {
                let joined = self.configure(network, peers, host)?;
                tracing::info!(target: log::SETUP, %network, "the operator has set the network and the peers");
                Ok(json!(joined))
            }
            Order::Store(header, records) => self.store(header, records, host),
            Order::StoreFile(kind, number, part) => Ok(self.store_file(kind, number, &part, host)?),
            Order::Recover { approvals, accepts_losses } => self.recover(&approvals, accepts_losses, host),
        }
    }

    fn found(&mut self, Found { constitution, peers }: Found, host: &mut Host) -> Result<Value, Failed> {
        if let Some((_, response)) = self.founded.as_ref().filter(|(earlier, _)| *earlier == constitution) {
            return Ok(response.clone());
        }
        if host.next_index().is_some() || !self.dir.creates_keys_at_start() {
            return Err(Failure::new("the node already belongs to a network", BLANK_DISK).into());
        }
        let has_peers = !peers.is_empty() || !self.dir.config().hint("correct node.toml")?.peers.is_empty();
        let (founded, genesis) = Founder::open(self.dir.clone())?.found_signed(&constitution, self.kits)?;
        if founded.nodes > 1 && !has_peers {
            return Err(Failure::new("the node knows no address of another founder", "list them with --peer").into());
        }
        // The settings come first: a node cannot open a ledger without the ID of its network.
        self.configure(founded.network, peers, host)?;
        host.begin(&genesis).hint(DISK_SPACE).map_err(Failed::Disk)?;
        tracing::info!(target: log::SETUP, network = %founded.network, "created the network");
        self.founded = Some((constitution, json!(founded)));
        Ok(json!(founded))
    }

    /// Stores a part of a copy. It replaces the records from its start on, so an upload can be repeated.
    fn store(&mut self, header: FileHeader, records: Vec<LogRecord>, host: &mut Host) -> Result<Value, Failed> {
        if !self.dir.creates_keys_at_start() || host.vote().hint(DISK_SPACE)?.is_some() {
            let hint = "leave out --ledger; to continue another copy, use a node with a blank disk";
            return Err(Failure::new("this node continues the ledger on its own disk", hint).into());
        }
        let first = header.first_index;
        if first == LogIndex(1) {
            self.outline.begin_upload();
        }
        if host.deleted_end().is_some_and(|end| Some(end) != self.outline.end()) {
            return Err(Failure::new("the node has a part of another copy", "start it with a blank disk").into());
        }
        let next = host.next_index().unwrap_or(LogIndex(1));
        let follows_outline = host.is_new() && Some(first) == self.outline.end();
        if !(LogIndex(1)..=next).contains(&first) && !follows_outline {
            let what = format!("the file begins with record {first}, but the node needs record {next}");
            return Err(Failure::new(what, "synod ledger verify checks the copy").into());
        }
        self.configure(header.network, Vec::new(), host)?;
        self.outline.store(first, records, host).hint(DISK_SPACE).map_err(Failed::Disk)?;
        self.has_upload = host.next_index().is_some();
        Ok(json!({}))
    }

    fn store_file(&mut self, kind: SealedKind, number: u64, part: &FilePart, host: &Host) -> Result<Value, Failure> {
        if kind == SealedKind::Outline {
            return self.outline.add(LogIndex(number), part).map(|()| json!({}));
        }
        if !self.has_upload {
            return Err(Failure::new("the node has no uploaded ledger", "send the ledger first"));
        }
        let files = match kind {
            SealedKind::Payloads => Arc::clone(self.payloads.get_or_insert_with(|| host.payloads())),
            _ => host.sealed_files(kind).expect("a path names only payloads, or a kind in a ledger's directory"),
        };
        self.file_upload.store(files, kind, number, part).hint(DISK_SPACE)?;
        Ok(json!({}))
    }

    fn recover(&mut self, approvals: &Approvals, accepts_losses: bool, host: &mut Host) -> Result<Value, Failed> {
        let network = self.status.borrow().network.filter(|_| host.next_index().is_some());
        let network = network.ok_or("the node has no ledger").hint("set --ledger to the copy that the plan names")?;
        self.file_upload.abandon();
        // The proposal is for the newest key.
        let newest = SlotKey::read_all(self.dir, self.platform)?.remove(0);
        let file = if newest.is_next { NEXT_SLOT_KEY_FILE } else { SLOT_KEY_FILE };
        platform::refuse_inherited_key(self.dir, self.platform, file)?;
        let ledger = stored_ledger(host);
        snapshot_needed::check(&ledger)?;
        let node = SlotKey::lock_all(&[newest], network, self.platform, &ledger)?.remove(0);
        let continuation = approvals.continue_ledger(&node, &ledger, &host.history());
        let continuation = continuation.map_err(snapshot_needed::explain).map_err(|failure| {
            let hint = "the plan must name the ledger of this node, and its key since its last start; if it does";
            Failure::new(failure.message(), format!("{hint}: {}", failure.hint()))
        })?;
        let mut continued = Continued::of(&continuation);
        if !accepts_losses && !continuation.payloads.is_empty() {
            let files = self.payloads.clone().unwrap_or_else(|| host.payloads());
            continued.missing_payloads = check_stored_payloads(&*files, &continuation.payloads)?;
        }
        // The operator has sent the payloads of all its copies, because only the keys show which of them its owner holds.
        if let Some(uploaded) = &self.payloads {
            let ids = uploaded.list().hint(DISK_SPACE)?.danger_unchecked("they only select files to remove");
            // A removal would tell backups that these are deleted, and they may have the last copy.
            ids.into_iter().filter(|id| !continuation.payloads.contains_key(id)).for_each(|id| uploaded.discard(id));
        }
        approvals::append(continuation, host).map_err(Failed::Disk)?;
        self.has_upload = false;
        Ok(json!(continued))
    }

    /// Sets the network, and replaces the peers unless `peers` is empty.
    fn configure(&self, network: Digest, peers: Vec<(NodeId, String)>, host: &mut Host) -> Result<Joined, Failure> {
        let mut config = self.dir.written_config()?;
        if network == NO_NETWORK {
            return Err(Failure::new("no network has this ID", "use the ID that synod network new printed"));
        }
        if network != config.network && (host.next_index().is_some() || !self.may_choose_network) {
            return Err(Failure::new(format!("the node belongs to the network {}", config.network), BLANK_DISK));
        }
        check_peers(&peers)?;
        config.network = network;
        if !peers.is_empty() {
            config.peers = peers.into_iter().collect();
        }
        self.dir.write_config(&config)?;
        host.set_network(network, config.peers.clone());
        let Some(disk) = self.vm_disk else { return Ok(Joined::default()) };
        vm::store(self.dir, &config, disk)?;
        let mut reverting_peers = Vec::from_iter(vm::Settings::read(disk)?.node.peers);
        reverting_peers.retain(|(peer, address)| config.peers.get(peer).is_some_and(|ordered| ordered != address));
        for (peer, address) in &reverting_peers {
            tracing::warn!(target: log::SETUP, %peer, address, "the next boot restores this address from the VM's settings");
        }
        Ok(Joined { reverting_peers })
    }
}

fn check_peers(peers: &[(NodeId, String)]) -> Result<(), Failure> {
    let is_valid = |(slot, address): &(NodeId, String)| {
        let is_plain = address.len() <= ADDRESS_BYTES_MAX && address.bytes().all(|byte| byte.is_ascii_graphic());
        *slot != NodeId(0) && is_plain && host_of(address).is_ok()
    };
    if peers.len() <= NODES_MAX && peers.iter().all(is_valid) {
        return Ok(());
    }
    Err(Failure::new("the peers are not valid", format!("list at most {NODES_MAX}, in the form 1=10.0.0.7:7001")))
}

/// The longest DNS name, and a port.
const ADDRESS_BYTES_MAX: usize = 260;

const BLANK_DISK: &str =
    "for another network, start the node with a blank disk, and with settings that name no network";
const DISK_SPACE: &str = "check the disk of the node, and its free space";
