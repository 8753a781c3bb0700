//! The receiver of a copy: requests it, checks the frames and their sender, and stores the content.
//!
//! Other threads verify the records of several frames at once, or seal the history of a frame. Meanwhile, this one writes the verified records
//! in order, and reads the next frame.

use std::collections::VecDeque;
use std::future::ready;
use std::io;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use synod_crypto::{NetworkKeys, SealingKey, SessionKeys, VerifyingKey, random_bytes};
use synod_governance::Tables;
use synod_governance::protocol::Feature;
use synod_kv::State;
use synod_lsm::{CopyPart, FilesCopy};
use synod_node::{ReceivedState, SnapshotCopy, TrustAnchor, check_peer, follower_vote};
use synod_transport::{exporter, key_id};
use synod_types::boundary::{Append, LogRecord, SealedFiles};
use synod_types::chunk::read_record;
use synod_types::codec::DecodeReason;
use synod_types::{Decode, Decoder, Digest, Encode, LogIndex, NodeId, Time, View};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;
use zeroize::Zeroizing;

use crate::attestation::{binding, exchange, prepare};
use crate::copy::{
    Asked, BUSY, CERTIFIED, DIGEST, END, FILE, FRAME_BYTES, FRAME_BYTES_MAX, HISTORY, KEYS, OUTLINE, RECORDS, SHARED,
    SILENCE_MAX, STATE, invalid,
};
use crate::frame::{read_frame, read_frame_into, write_frame};
use crate::idle::IdleTimeout;
use crate::locked::LockedNode;
use crate::locked::certified_copy::{CertifiedCopy, Confirmation, Confirmations};
use crate::locked::checked_ledger::CheckedLedger;
use crate::locked::shared_copy::SharedCopy;
use crate::provisioning::{PROVISION_TIME_MAX, Provision, ProvisionError};
use crate::stored::StoredSnapshots;

/// Where a new node stores a copy.
pub struct CopyTarget<'h> {
    /// The snapshots.
    pub snapshots: StoredSnapshots,
    /// The files with older entries of append-only maps.
    pub history: Arc<dyn SealedFiles>,
    /// The size from which the records before the snapshot are left out; `None` if the ledger must have no gap.
    pub whole_bytes: Option<u64>,
    /// Whether the ledger is on a raw device.
    pub is_device: bool,
    /// Writes to the ledger, which has only the genesis block. The last call has the only vote record, which accepts the
    /// copy: all records must be on disk before it. No snapshot is complete before that call.
    pub append: &'h mut (dyn FnMut(Append) -> io::Result<()> + Send),
    /// Begins to [ask](LockedNode::request_confirmation) the other peers for the digest of their snapshot of an entry.
    pub ask_cosigners: &'h (dyn Fn(LogIndex) -> Confirmations + Sync),
}

impl LockedNode {
    /// Copies the ledger and the state of a running node, which has sent `provision`. Without a snapshot, it sends nothing. After a failure, a
    /// cancellation or a crash, the host must discard the records unless a vote record has followed them.
    ///
    /// # Errors
    /// If the other node sends something invalid, the connection fails, or the disk is full.
    pub async fn copy<'c, S>(
        &'c self,
        io: S,
        provision: &'c Provision,
        target: CopyTarget<'c>,
    ) -> Result<(), ProvisionError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let asked = match target.whole_bytes {
            Some(whole_bytes) if target.is_device => Asked::OutlinedForDevice { whole_bytes },
            Some(whole_bytes) => Asked::Outlined { whole_bytes },
            None => Asked::Whole,
        };
        let (mut tls, sending) = self.request_copy(io, asked).await?;
        let mut receiving = Receiving::new(self, provision, target, sending);
        receiving.run(&mut IdleTimeout::new(&mut tls, SILENCE_MAX)).await
    }

    /// Asks a running node for the digest of a certified copy of its `snapshot`.
    ///
    /// # Errors
    /// If it has no such snapshot, or the connection fails.
    pub async fn request_confirmation<S>(&self, io: S, snapshot: LogIndex) -> Result<Confirmation, ProvisionError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let (mut tls, peer) = self.request_copy(io, Asked::Digest { snapshot }).await?;
        let mut tls = IdleTimeout::new(&mut tls, SILENCE_MAX);
        loop {
            match &read_frame(&mut tls, 1 + size_of::<Digest>()).await?[..] {
                [DIGEST] => {}
                [DIGEST, digest @ ..] => {
                    return Ok(Confirmation { key: peer.key, digest: Digest::from_bytes(digest)? });
                }
                [BUSY] => return Err(ProvisionError::Busy),
                _ => return Err(invalid("the other node has no snapshot of that entry")),
            }
        }
    }

    /// Proves what this node runs, and asks for a copy.
    pub(super) async fn request_copy<S>(&self, io: S, asked: Asked) -> Result<(TlsStream<S>, Sending), ProvisionError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let request = async {
            let (mut tls, sending) = self.meet_sender(io).await?;
            write_frame(&mut tls, &asked.to_bytes()).await?;
            Ok((tls, sending))
        };
        timeout(PROVISION_TIME_MAX, request).await.map_err(io::Error::from)?
    }

    /// Connects, and exchanges evidence. That of the other end is not [checked](Sending::check) yet.
    pub(super) async fn meet_sender<S>(&self, io: S) -> Result<(TlsStream<S>, Sending), ProvisionError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut tls = self.connect(io, &self.certificate).await?;
        let connection = tls.get_ref().1;
        let exporter = exporter(connection)?;
        let sender = connection.peer_certificates().and_then(|certificates| certificates.first());
        let sender = key_id(sender.ok_or_else(|| io::Error::other("the node sent no certificate"))?);
        let key = Digest(sender.map_err(io::Error::other)?.0);
        let began = self.calendar.now();
        let own = prepare(began, &mut tls, exporter, &self.attester).await?;
        let mut evidence = Vec::new();
        let keep = |theirs| {
            evidence = theirs;
            ready(Ok(Ok(())))
        };
        exchange(&mut tls, &own, keep).await?;
        Ok((tls, Sending { exporter, key, evidence, began }))
    }
}

/// The connection on which a copy arrives, and the node that sends it.
pub(super) struct Sending {
    exporter: [u8; 32],
    /// The digest of the node's key.
    pub key: Digest,
    evidence: Vec<u8>,
    /// When the evidence must be valid. A copy can outlast a shared report.
    began: Time,
}

impl Sending {
    /// Checks that the sender runs what the governance `tables` allow. `slot` is the one under which they list its key.
    pub fn check(&self, network: Digest, slot: Option<NodeId>, tables: &State) -> Result<(), ProvisionError> {
        let slot = slot.ok_or_else(|| invalid("the sender is not a node of the network"))?;
        let binding = binding(self.exporter, network, self.key);
        check_peer(tables, slot, &self.evidence, &binding, self.began).map_err(invalid)?.map_err(invalid)?;
        Ok(())
    }
}

/// A copy that arrives.
struct Receiving<'c> {
    node: &'c LockedNode,
    provision: &'c Provision,
    sending: Sending,
    snapshots: StoredSnapshots,
    append: &'c mut (dyn FnMut(Append) -> io::Result<()> + Send),
    /// Whether an outline may still come.
    awaits_outline: bool,
    /// Its last block so far, with which the stored records begin.
    outlined: Option<LogRecord>,
    /// The session keys of all epochs.
    session: Vec<SessionKeys>,
    /// The last written record.
    written: Option<(LogIndex, View)>,
    /// `None` before the keys.
    ledger: Option<CheckedLedger>,
    /// The frames of records that are not written yet, oldest first.
    verifying: VecDeque<JoinHandle<Verified>>,
    /// The entry of the snapshot.
    index: LogIndex,
    snapshot: Option<Parts>,
    /// `None` after the end, and while `sealing` has it.
    history: Option<FilesCopy>,
    sealing: Option<JoinHandle<Result<FilesCopy, ProvisionError>>>,
    history_files: Arc<dyn SealedFiles>,
    ask_cosigners: &'c (dyn Fn(LogIndex) -> Confirmations + Sync),
    /// Whether the sender has announced a copy that co-signers certify.
    needs_cosigners: bool,
    /// The files and the digest of a shared snapshot, until its end.
    shared: Option<SharedCopy>,
    /// A certified copy that is not shared, from the first part of its state to its end.
    certified: Option<CertifiedCopy>,
    /// Whether the sender was checked with the complete ledger, or co-signers have confirmed it.
    is_sender_checked: bool,
    /// The snapshot and the manifest for its last part.
    ended: Option<(Parts, Vec<u8>)>,
}

type Verified = Result<Vec<LogRecord>, ProvisionError>;

type Parts = SnapshotCopy<Box<dyn FnMut(Bytes) -> io::Result<()>>>;

impl<'c> Receiving<'c> {
    fn new(node: &'c LockedNode, provision: &'c Provision, target: CopyTarget<'c>, sending: Sending) -> Self {
        let CopyTarget { snapshots, history, append, whole_bytes, ask_cosigners, .. } = target;
        Self {
            node,
            provision,
            sending,
            snapshots,
            append,
            awaits_outline: whole_bytes.is_some(),
            outlined: None,
            session: Vec::new(),
            written: None,
            ledger: None,
            verifying: VecDeque::new(),
            index: LogIndex(0),
            snapshot: None,
            history: Some(FilesCopy::begin(Arc::clone(&history), random_bytes())),
            history_files: history,
            ask_cosigners,
            needs_cosigners: false,
            shared: None,
            certified: None,
            sealing: None,
            is_sender_checked: false,
            ended: None,
        }
    }

    /// Reads all frames.
    async fn run(&mut self, tls: &mut (impl AsyncRead + Unpin)) -> Result<(), ProvisionError> {
        let (begun, mut logged, mut bytes) = (Instant::now(), Instant::now(), 0);
        // Other threads still use the buffers of the frames before.
        let mut buffers = [(); FRAMES_VERIFYING_MAX + 1].map(|()| BytesMut::with_capacity(2 * FRAME_BYTES));
        loop {
            buffers.rotate_left(1);
            let frame = match self.snapshot {
                // The first part of the state contains the service's keys.
                None => Bytes::from_owner(read_frame(tls, FRAME_BYTES_MAX).await?),
                Some(_) => read_frame_into(tls, FRAME_BYTES_MAX, &mut buffers[0]).await?,
            };
            let Some(kind) = frame.first() else { break };
            if bytes == 0 {
                tracing::info!(target: LOG_TARGET, "copying the ledger and the state of another node");
            }
            bytes += frame.len();
            self.frame(*kind, frame.slice(1..)).await?;
            if logged.elapsed() >= PROGRESS_EVERY {
                tracing::info!(target: LOG_TARGET, mib = bytes >> 20, "copying the ledger and the state of another node");
                logged = Instant::now();
            }
        }
        let Some((snapshot, manifest)) = self.ended.take() else {
            return if bytes == 0 { Ok(()) } else { Err(out_of_order()) };
        };
        let completed = snapshot.finish(&manifest).and_then(|()| self.snapshots.complete(self.index, usize::MAX));
        // The node then applies the ledger, and needs the space.
        completed.inspect_err(|_| self.snapshots.remove(self.index))?;
        let seconds = begun.elapsed().as_secs();
        tracing::info!(target: LOG_TARGET, mib = bytes >> 20, seconds, "copied the ledger and the state of another node");
        Ok(())
    }

    async fn frame(&mut self, kind: u8, content: Bytes) -> Result<(), ProvisionError> {
        if kind != RECORDS {
            self.write_verified(0)?;
        }
        if let Some(sealing) = self.sealing.take() {
            self.history = Some(join(sealing)?);
        }
        if let Some(shared) = &mut self.shared {
            match kind {
                FILE => return shared.begin_file(&content),
                HISTORY => return shared.add_leaves(&content),
                _ => shared.end_file()?,
            }
        }
        match kind {
            SHARED
                if self.ledger.is_some()
                    && self.shared.is_none()
                    && self.snapshot.is_none()
                    && !self.is_sender_checked =>
            {
                self.shared = Some(SharedCopy::begin(content, Arc::clone(&self.history_files))?);
                Ok(())
            }
            CERTIFIED if self.ledger.is_none() => {
                self.needs_cosigners = true;
                Ok(())
            }
            KEYS => self.keys(&content),
            STATE => self.state(&content),
            OUTLINE => self.outline(&content),
            RECORDS => self.records(content),
            HISTORY => self.history(content),
            END => self.end().await,
            BUSY => Err(ProvisionError::Busy),
            _ => Err(Decoder::new(&content).reading("kind of frame").error(DecodeReason::ValueNotAllowed).into()),
        }
    }

    fn keys(&mut self, content: &[u8]) -> Result<(), ProvisionError> {
        if self.ledger.is_some() {
            return Err(out_of_order());
        }
        let key = SealingKey::copy(&self.provision.keys.service, &self.sending.exporter);
        let opened =
            key.open(0, 0, &[], content).map_err(|_| invalid("the sender does not have the network's keys"))?;
        let opened = Zeroizing::new(opened);
        let (chain, mut rest) = opened.split_first_chunk().ok_or_else(out_of_order)?;
        let session = std::iter::from_fn(|| (!rest.is_empty()).then(|| SessionKeys::take(&mut rest)));
        self.session = session.collect::<Result<_, _>>().map_err(invalid)?;
        let anchor = self.needs_cosigners.then(TrustAnchor::default);
        self.ledger = Some(CheckedLedger::begin(&self.provision.genesis, &self.session, Digest(*chain), anchor)?);
        Ok(())
    }

    fn state(&mut self, part: &[u8]) -> Result<(), ProvisionError> {
        if let Some(snapshot) = &mut self.snapshot {
            let part = match (&mut self.shared, &mut self.certified) {
                (Some(shared), _) => shared.add_part(part)?,
                (None, Some(certified)) => certified.add_part(part)?,
                (None, None) => part.to_vec(),
            };
            return Ok(snapshot.write(part)?);
        }
        let ledger = self.ledger.as_mut().filter(|_| !self.is_sender_checked).ok_or_else(out_of_order)?;
        let mut state = ReceivedState::new(part)?;
        if self.needs_cosigners {
            state.expect_certification();
            // Now, because newer snapshots soon replace that of the co-signers.
            let confirmations = (self.ask_cosigners)(state.index());
            match &mut self.shared {
                Some(shared) => shared.certify(&state, confirmations)?,
                None => {
                    self.certified = Some(CertifiedCopy::begin(&state, Arc::clone(&self.history_files), confirmations)?)
                }
            }
        }
        if self.shared.is_some() {
            state.share();
        }
        let session = state.session_keys(&self.session).ok_or_else(|| invalid("the snapshot has other keys"))?;
        let keys = NetworkKeys { service: self.provision.keys.service.clone(), session: session.clone() };
        let (snapshots, index) = (self.snapshots.clone(), state.index());
        // A failed attempt may have left one.
        snapshots.remove(index);
        let write = Box::new(move |part: Bytes| snapshots.write(index, &part));
        self.snapshot = Some(SnapshotCopy::begin(&state, &keys, &self.node.key, random_bytes(), write as _)?);
        self.index = index;
        ledger.derived.expected = Some(state);
        Ok(())
    }

    /// Verifies blocks of the outline.
    fn outline(&mut self, content: &Bytes) -> Result<(), ProvisionError> {
        let mut input = Decoder::new(content);
        while !input.rest().is_empty() {
            let record = read_record(&content.slice_ref(input.bytes(FRAME_BYTES_MAX)?)).map_err(invalid)?;
            self.ledger.as_mut().filter(|_| self.awaits_outline).ok_or_else(out_of_order)?.skip_to(&record)?;
            self.outlined = Some(record);
        }
        Ok(())
    }

    /// Writes the last block of the outline, if there is one: the stored records begin with it.
    fn end_outline(&mut self) -> Result<(), ProvisionError> {
        self.awaits_outline = false;
        let Some(first) = self.outlined.take() else { return Ok(()) };
        self.write(vec![first])
    }

    /// Begins to verify records, and writes earlier ones to the ledger meanwhile.
    fn records(&mut self, file: Bytes) -> Result<(), ProvisionError> {
        self.end_outline()?;
        let pending = self.ledger.as_mut().filter(|_| !self.is_sender_checked).ok_or_else(out_of_order)?.check(file)?;
        self.verifying.push_back(thread::spawn(|| pending.verify()));
        self.write_verified(FRAMES_VERIFYING_MAX)
    }

    /// Waits for the oldest frames and writes their records, until at most `remaining` frames are left.
    fn write_verified(&mut self, remaining: usize) -> Result<(), ProvisionError> {
        while self.verifying.len() > remaining
            && let Some(oldest) = self.verifying.pop_front()
        {
            self.write(join(oldest)?)?;
        }
        Ok(())
    }

    fn write(&mut self, records: Vec<LogRecord>) -> Result<(), ProvisionError> {
        self.written = records.last().map(|last| (last.index, last.view));
        Ok((self.append)(Append { records, ..Append::default() })?)
    }

    /// Makes the checked ledger permanent, with a vote record according to which all its entries are committed.
    fn accept_ledger(&mut self) -> Result<(), ProvisionError> {
        let Provision { keys, slot, .. } = self.provision;
        let (index, view) = self.written.ok_or_else(out_of_order)?;
        let vote = follower_vote(&keys.service, *slot, self.node.network, (index, view));
        (self.append)(Append { vote: Some(vote), ..Append::default() })?;
        self.is_sender_checked = true;
        Ok(())
    }

    /// Begins to seal parts of the history. Without co-signers, its first frame shows that the ledger is complete.
    fn history(&mut self, content: Bytes) -> Result<(), ProvisionError> {
        if self.needs_cosigners {
            return self.certified.as_mut().ok_or_else(out_of_order)?.add_history(&content);
        }
        if !self.is_sender_checked {
            self.check_sender(false)?;
            self.accept_ledger()?;
        }
        let mut history = self.history.take().ok_or_else(out_of_order)?;
        self.sealing = Some(thread::spawn(move || {
            let mut input = Decoder::new(&content);
            while !input.rest().is_empty() {
                history.add(CopyPart::decode(&mut input)?)?;
            }
            Ok(history)
        }));
        Ok(())
    }

    async fn end(&mut self) -> Result<(), ProvisionError> {
        let manifest = if let Some(shared) = self.shared.take() {
            self.end_shared(shared).await?
        } else if self.needs_cosigners {
            self.end_certified().await?
        } else {
            self.history.take_if(|_| self.is_sender_checked).ok_or_else(out_of_order)?.finish()?
        };
        // Last, because an error must leave it where `drop` finds it.
        self.ended = Some((self.snapshot.take().ok_or_else(out_of_order)?, manifest));
        Ok(())
    }

    /// Accepts the ledger once the sender is checked, or the co-signers have confirmed the snapshot. Returns the manifest of the history.
    async fn end_shared(&mut self, mut shared: SharedCopy) -> Result<Vec<u8>, ProvisionError> {
        // The outline may end at the snapshot.
        self.end_outline()?;
        if self.needs_cosigners {
            let derived = &self.ledger.as_ref().ok_or_else(out_of_order)?.derived;
            let cosigners = derived.cosigners.as_ref().ok_or_else(|| invalid("the ledger ends before the snapshot"))?;
            shared.confirm(cosigners, self.sending.key).await?;
        } else {
            self.check_sender(true)?;
        }
        self.accept_ledger()?;
        Ok(shared.finish())
    }

    /// Accepts the ledger once the co-signers have confirmed the copy. Returns the manifest of the history.
    async fn end_certified(&mut self) -> Result<Vec<u8>, ProvisionError> {
        // The outline may end at the snapshot.
        self.end_outline()?;
        let certified = self.certified.take().ok_or_else(out_of_order)?;
        let derived = &self.ledger.as_ref().ok_or_else(out_of_order)?.derived;
        let cosigners = derived.cosigners.as_ref().ok_or_else(|| invalid("the ledger ends before the snapshot"))?;
        let upto = derived.tip.seqno;
        let history = certified.confirm(cosigners, self.sending.key).await?;
        // First, because a complete history file would outlast a discarded ledger, and the next copy needs its number.
        self.accept_ledger()?;
        Ok(history.finish(upto)?)
    }

    /// Checks the sender with the node list and the rules at the end of the ledger, which is complete. Its snapshot `is_shared` or not.
    fn check_sender(&self, is_shared: bool) -> Result<(), ProvisionError> {
        assert!(self.verifying.is_empty(), "all records are verified before a frame of another kind");
        let ledger = self.ledger.as_ref().ok_or_else(out_of_order)?;
        if ledger.derived.expected.is_some() {
            return Err(invalid("the ledger ends before the snapshot"));
        }
        if ledger.derived.tip.chain != ledger.chain {
            return Err(invalid("the disk of the other node contains another ledger"));
        }
        let mode = Tables::new(ledger.derived.audit.tables()).mode().map_err(invalid)?;
        if !mode.trusts_announced_snapshots() {
            return Err(invalid("the network requires co-signatures, and a copy has none"));
        }
        if mode.has(Feature::Segments) && !is_shared {
            return Err(invalid("the network has segments, and no digest covers the history of this copy"));
        }
        let nodes = &ledger.derived.tip.signers.keys().nodes;
        if !nodes.values().any(|key| key == self.node.key.verifying_key()) {
            return Err(invalid("the ledger ends before this node was added to the network"));
        }
        let slot = nodes.iter().find(|(_, key): &(_, &VerifyingKey)| key.digest() == self.sending.key);
        self.sending.check(self.node.network, slot.map(|(slot, _)| *slot), ledger.derived.audit.tables())
    }
}

impl Drop for Receiving<'_> {
    fn drop(&mut self) {
        // An incomplete history removes its file. The node must not have begun another one with that number by then.
        drop(self.sealing.take().map(JoinHandle::join));
        // Has no effect on a complete one.
        if self.ended.is_some() || self.snapshot.is_some() {
            self.snapshots.remove(self.index);
        }
    }
}

fn join<T>(thread: JoinHandle<T>) -> T {
    thread.join().unwrap_or_else(|panic| resume_unwind(panic))
}

fn out_of_order() -> ProvisionError {
    invalid("its frames are out of order")
}

/// The most frames of a copy that are verified while the next one arrives. Each has a thread, which verifies 5 MB of the smallest blocks
/// a second, or 800 MB of large ones.
const FRAMES_VERIFYING_MAX: usize = 4;

/// How often the log reports progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(10);

/// The name by which operators filter these messages.
pub(super) const LOG_TARGET: &str = "synod_enclave::peer::copy::target";
