//! Co-signatures: an entry commits only when more than two thirds of the voters have executed it, and promised to keep it.
//!
//! ```text
//! leader     a quorum has stored the entry ── Request ──▶ voter    has executed it, writes its lock to disk
//!            collects the certificate      ◀─ Signature ─┘
//!            commits, responds             ── Certificate ──▶ all  commit
//!            records it in a block
//! ```
//! Consensus still orders and replicates, but it commits only up to the last certificate. So everything that waits for a commit waits
//! for that: responses, reads, receipts, snapshots and changes of the voters.
//!
//! Voters co-sign only when asked, and an honest leader asks only for what consensus would have committed. So crashes never lock honest voters on
//! different histories. A leader that lies about this can, and then stops the network without deceiving it.
//!
//! A follower also distrusts what certificates do not cover: the leader's [answers], its [progress], and the claims of
//! [witnesses].
//!
//! `synod-model` checks these rules. [`crate::log::certification`] has those for the log, and [`crate::resume::confirmations`] says
//! when a node may co-sign after its start.

pub mod answers;
mod oversight;
mod progress;
pub mod witnesses;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use synod_consensus::{Admitted, Role};
use synod_crypto::Signature;
use synod_ledger::{Certificate, Cosigned};
use synod_types::boundary::Ticket;
use synod_types::{LogIndex, NodeId, Time};

use self::answers::Unverified;
use self::progress::{Complaints, Suspects};
use self::witnesses::Claim;
use crate::context::Context;
use crate::log::chain::{Position, commit_limit};
use crate::log::cosign_lock::CosignLock;
use crate::peer::PeerMessage;
use crate::peer::cosigning::Cosign;

/// A node's part in making certificates, and in checking the other nodes where certificates do not.
#[derive(Debug, Default)]
pub struct Cosigning {
    /// The last certificate that a message has brought, or this node has collected. Its entry is in this log.
    latest: Option<Certificate>,
    /// Unverified certificates of the leader, for entries that have not arrived yet.
    early: VecDeque<Certificate>,
    /// The request that this node has not answered yet.
    asked: Option<Asked>,
    /// The write of the lock, until it is on disk.
    locking: Option<Ticket>,
    /// As leader: the co-signatures so far.
    round: Option<Round>,
    /// As leader: when to record `latest` at the latest.
    record_at: Option<Time>,
    /// As follower: when to ask for the certificate of an entry that the leader calls committed.
    ask_at: Option<Time>,
    /// As follower: the leader's answers that wait for their check.
    unverified: Unverified,
    /// Whether the leader serves all actors.
    complaints: Complaints,
    /// The nodes that should not lead.
    suspects: Suspects,
    /// The claims that co-signers have made since this node has started.
    claims: BTreeSet<(NodeId, Claim)>,
}

#[derive(Debug)]
struct Asked {
    leader: NodeId,
    statement: Cosigned,
    /// Whether this request has had its entries executed. The leader repeats it, and so gives a failed execution another try.
    is_tried: bool,
}

#[derive(Debug)]
struct Round {
    statement: Cosigned,
    signatures: BTreeMap<NodeId, Signature>,
    repeat_at: Time,
}

/// How long a node waits for a co-signature or a certificate before it asks again, in addition to a round trip: a heartbeat.
const REPEAT_DELAY: Duration = Duration::from_millis(100);

/// How long a leader waits before it records a certificate, so that one block covers many. Certified receipts wait as long.
const RECORD_DELAY: Duration = Duration::from_millis(100);

/// It does not wait if the certificate covers this many entries, which the search for a receipt's certificate must read.
const RECORD_ENTRIES: u64 = 16;

/// The most certificates that wait for their entries. A node that lags further commits by the recorded ones.
const EARLY_MAX: usize = 8;

impl Cosigning {
    /// When a step towards the next certificate is due without an event.
    pub fn deadline(&self) -> Option<Time> {
        [self.round.as_ref().map(|round| round.repeat_at), self.record_at, self.ask_at].into_iter().flatten().min()
    }

    /// The last entry of this log that is known to be certified.
    pub fn certified(&self) -> LogIndex {
        self.latest.as_ref().map_or(LogIndex(0), |latest| latest.statement.index)
    }

    /// Handles a message of `from`.
    pub fn on_message(&mut self, cx: &mut Context, from: NodeId, message: Cosign) {
        let Some(consensus) = cx.consensus() else { return };
        let is_leader = consensus.leader() == Some(from);
        #[cfg(feature = "adversary")]
        let Some(message) = cx.collude(from, message) else { return };
        match message {
            Cosign::Request(statement) if is_leader => {
                // A new leader may lack the certificate of a handover, and the former voters may be gone.
                if statement.index <= self.certified() {
                    self.send_latest(cx, from);
                }
                self.asked = Some(Asked { leader: from, statement, is_tried: false });
            }
            Cosign::Request(_) => {}
            Cosign::Signature { index, signature } => self.add_signature(cx, from, index, signature),
            Cosign::Certificate(certificate) if certificate.statement.index <= cx.log().chain.last().tip.index => {
                self.accept(cx, certificate);
            }
            Cosign::Certificate(certificate) if is_leader => {
                if self.early.len() == EARLY_MAX {
                    self.early.pop_back();
                }
                self.early.push_back(certificate);
            }
            Cosign::Certificate(_) => {}
            Cosign::RequestCertificate => self.send_latest(cx, from),
        }
    }

    fn send_latest(&self, cx: &mut Context, to: NodeId) {
        if let Some(latest) = &self.latest {
            cx.send(to, &PeerMessage::Cosign(Box::new(Cosign::Certificate(latest.clone()))));
        }
    }

    /// Keeps `certificate` if it is valid, new, and for an entry of this log.
    fn accept(&mut self, cx: &Context, certificate: Certificate) {
        let is_valid = |(statement, cosigners): (_, &synod_ledger::Cosigners)| {
            statement == certificate.statement && cosigners.have_certified(&certificate)
        };
        let index = certificate.statement.index;
        if index > self.certified() && cx.log().chain.statement_at(index).is_some_and(is_valid) {
            (self.latest, self.ask_at) = (Some(certificate), None);
        }
    }

    /// Verifies the newest certificate whose entry has arrived.
    pub fn accept_early(&mut self, cx: &Context) {
        let last = cx.log().chain.last().tip.index;
        if let Some(newest) = std::iter::from_fn(|| self.early.pop_front_if(|it| it.statement.index <= last)).last() {
            self.accept(cx, newest);
        }
    }

    /// Commits what is certified, and keeps the engine from committing what needs a certificate.
    pub fn limit_commits(&self, cx: &mut Context) {
        let chain = &cx.log().chain;
        let (certified, limit) = commit_limit(chain.positions(), self.certified());
        let has_certificates = chain.last().certification.has_ever_needed_certificate();
        let Some(consensus) = cx.consensus_mut() else { return };
        consensus.limit_commits(limit);
        if has_certificates {
            consensus.commit(certified);
        }
    }

    /// Like [`Self::limit_commits`] for the log after a message, whose entries were checked. They may switch co-signatures on.
    pub fn limit_commits_for(&self, cx: &mut Context, admitted: &Admitted) {
        let chain = &cx.log().chain;
        let entries = admitted.entries();
        if entries.records.is_empty() {
            return;
        }
        let kept = chain.positions().take_while(|position| position.tip.index <= entries.after);
        let new = entries.records.iter().filter_map(|record| chain.checked(record.index, record.view));
        let positions: Vec<&Position> = kept.chain(new).collect();
        let (_, limit) = commit_limit(positions.into_iter(), self.certified());
        if let Some(consensus) = cx.consensus_mut() {
            consensus.limit_commits(limit);
        }
    }

    /// Forgets what concerns the last leader.
    pub fn on_role_changed(&mut self) {
        (self.asked, self.round, self.record_at, self.ask_at) = (None, None, None, None);
        self.early.clear();
    }

    /// As leader, asks for the co-signatures of the newest entry that can have a certificate. As follower, asks for a missing certificate.
    pub fn ask(&mut self, now: Time, cx: &mut Context) {
        let Some(consensus) = cx.consensus() else { return };
        let (replicated, leader) = (consensus.replicated(), consensus.leader());
        let patience = REPEAT_DELAY.max(consensus.election_timeout().0 / 2);
        if consensus.role() != Role::Leader {
            let is_missing = replicated > consensus.committed().max(self.certified());
            let Some(leader) = leader.filter(|_| is_missing) else { return self.ask_at = None };
            if self.ask_at.take_if(|at| *at <= now).is_some() {
                cx.send(leader, &PeerMessage::Cosign(Box::new(Cosign::RequestCertificate)));
            }
            self.ask_at.get_or_insert(now.after(patience));
            return;
        }
        let (chain, certified) = (&cx.log().chain, self.certified());
        // After a restart, a handover may be committed here without its certificate in memory.
        let open = chain.last().certification.open_handover().map(|(statement, _)| statement.index);
        let is_wanted = |index: LogIndex| index > certified && (index > consensus.committed() || Some(index) == open);
        self.round.take_if(|round| !is_wanted(round.statement.index));
        if self.round.is_none() {
            let next = chain.last_certifiable(replicated).filter(|statement| is_wanted(statement.index));
            self.round = next.map(|statement| Round { statement, signatures: BTreeMap::new(), repeat_at: now });
        }
        let Some(round) = self.round.as_mut().filter(|round| round.repeat_at <= now) else { return };
        round.repeat_at = now.after(patience);
        let signers =
            chain.statement_at(round.statement.index).into_iter().flat_map(|(_, cosigners)| cosigners.nodes());
        let missing: Vec<_> = signers.filter(|node| !round.signatures.contains_key(node)).collect();
        let request = PeerMessage::Cosign(Box::new(Cosign::Request(round.statement)));
        for node in missing {
            match node == cx.id() {
                true => self.asked = Some(Asked { leader: node, statement: round.statement, is_tried: false }),
                false => cx.send(node, &request),
            }
        }
    }

    /// The entry that this node is asked to co-sign, if nothing but its execution may be missing. Also whether that is worth a try.
    pub fn due(&mut self, cx: &Context) -> Option<(LogIndex, bool)> {
        let Asked { statement, is_tried, .. } = self.asked.as_mut().filter(|_| self.locking.is_none())?;
        let (own, cosigners) = cx.log().chain.statement_at(statement.index)?;
        let may_sign = own == *statement
            && cosigners.key(cx.id()) == Some(cx.log().seals.own_key())
            && statement.index <= cx.log().synced.end().0
            && cx.log().vote_record.cosigned().is_none_or(|lock| is_kept(cx, &lock) || is_released(cx, &lock));
        may_sign.then_some((statement.index, !*is_tried))
    }

    /// Notes that the entries of the [due](Self::due) request are being executed.
    pub fn note_tried(&mut self) {
        self.asked.iter_mut().for_each(|asked| asked.is_tried = true);
    }

    /// Co-signs the [due](Self::due) entry, which this node has executed. If the lock must move first, this waits for the disk, and
    /// must be called again.
    pub fn sign(&mut self, cx: &mut Context) {
        let Some(&Asked { leader, statement, .. }) = self.asked.as_ref() else { return };
        let index = statement.index;
        // A committed entry is certified already. To lock on it could lower the lock.
        let is_locked = index <= cx.log().chain.committed().tip.index
            || cx.log().vote_record.cosigned().is_some_and(|lock| lock.index >= index && is_kept(cx, &lock));
        if !is_locked {
            self.locking = Some(cx.lock_cosigned(&statement));
            return;
        }
        self.asked = None;
        let signature = statement.sign(cx.log().chain.last().sealer.node_key());
        match leader == cx.id() {
            true => self.add_signature(cx, leader, index, signature),
            false => cx.send(leader, &PeerMessage::Cosign(Box::new(Cosign::Signature { index, signature }))),
        }
    }

    /// The write `ticket` and all earlier ones are on disk.
    pub fn on_persisted(&mut self, ticket: Ticket) {
        self.locking.take_if(|locking| *locking <= ticket);
    }

    /// As leader, counts a co-signature, and sends the certificate once it is complete.
    fn add_signature(&mut self, cx: &mut Context, from: NodeId, index: LogIndex, signature: Signature) {
        let Some(Round { statement, signatures, .. }) = self.round.as_mut().filter(|it| it.statement.index == index)
        else {
            return;
        };
        let Some((_, cosigners)) = cx.log().chain.statement_at(index) else { return };
        if signatures.contains_key(&from) || from != cx.id() && !cosigners.has_signed(from, statement, &signature) {
            return;
        }
        signatures.insert(from, signature);
        if cosigners.suffice(|node| signatures.contains_key(&node)) {
            let certificate =
                Certificate { statement: *statement, signatures: Vec::from_iter(std::mem::take(signatures)) };
            let message = PeerMessage::Cosign(Box::new(Cosign::Certificate(certificate.clone())));
            (self.latest, self.round) = (Some(certificate), None);
            cx.peers().into_iter().for_each(|peer| cx.send(peer, &message));
        }
    }

    /// As leader of an open view, proposes the block that records the last certificate, if that is due. Returns whether it has.
    #[must_use]
    pub fn record(&mut self, now: Time, cx: &mut Context) -> bool {
        let Some(consensus) = cx.consensus() else { return false };
        let last = cx.log().chain.last();
        let recorded = last.certification.recorded();
        let is_recordable = |latest: &&Certificate| {
            latest.statement.index > recorded.index
                && cx.log().chain.committed().tip.index >= latest.statement.index
                && last.certification.open_handover().is_none_or(|(open, _)| open == latest.statement)
                && last.certification.expects_certificates()
                && last.tip.signers.may_open_a_view(cx.id(), cx.log().seals.own_key())
                && consensus.transferring_to().is_none()
        };
        let Some(latest) = self.latest.as_ref().filter(is_recordable) else {
            self.record_at = None;
            return false;
        };
        if latest.statement.seqno > recorded.seqno {
            self.record_at.get_or_insert(now.after(RECORD_DELAY));
        }
        let is_due = last.certification.open_handover().is_some()
            || latest.statement.index.0 - recorded.index.0 >= RECORD_ENTRIES
            || self.record_at.is_some_and(|at| at <= now);
        if is_due {
            self.record_at = None;
            cx.propose(cx.log().seals.seal_certificate(last, latest));
        }
        is_due
    }
}

/// Whether the locked entry is in this log, and no later one is committed.
fn is_kept(cx: &Context, lock: &CosignLock) -> bool {
    cx.log().chain.at(lock.index).is_some_and(|position| position.tip.chain == lock.chain)
}

/// Whether a certificate has decided on the locked entry, for it or against it.
///
/// A restart may lose the commit, so the lock stays on disk until the next one replaces it.
fn is_released(cx: &Context, lock: &CosignLock) -> bool {
    let committed = cx.log().chain.committed().tip.index;
    let differs = |(index, chain)| index <= committed && cx.entry_at(index).is_some_and(|entry| entry.chain != chain);
    lock.index <= committed || lock.dropped.is_some_and(differs)
}
