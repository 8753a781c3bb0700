//! How networks of protocol 5 make certificates, until members raise the protocol. This module gets no new feature, and a reader of
//! today's protocol can skip it.
//!
//! ```text
//! leader     a quorum has stored the entry ── Request ──▶ voter    has executed it, writes its lock to disk
//!            collects the certificate      ◀─ Signature ─┘
//!            commits, responds             ── Certificate ──▶ all  commit
//! ```
//! Voters co-sign only when asked, and an honest leader asks only for what consensus would have committed. So crashes never lock honest voters on
//! different histories. A leader that lies about this can, and then stops the network without deceiving it.

mod oversight;
mod suspects;

use std::collections::BTreeMap;
use std::time::Duration;

use synod_consensus::Role;
use synod_crypto::Signature;
use synod_ledger::{Certificate, Cosigned};
use synod_types::boundary::Ticket;
use synod_types::{LogIndex, NodeId, Time};

use self::suspects::{Complaints, Suspects};
use super::Parts;
use super::certificates::{Certificates, Signatures};
use super::steps::{Driver, commit_certified, follow_agreement};
use crate::context::Context;
use crate::log::chain::{Chain, Position};
use crate::log::legacy::CosignLock;
use crate::peer::PeerMessage;
use crate::peer::legacy::Cosign;

#[derive(Debug, Default)]
pub(super) struct SinglePhase {
    /// The request that this node has not answered yet.
    asked: Option<Asked>,
    /// The write of the lock, until it is on disk.
    locking: Option<Ticket>,
    /// As leader: the co-signatures so far.
    round: Option<Round>,
    /// As follower: when to ask for the certificate of an entry that the leader calls committed.
    ask_at: Option<Time>,
    /// The last certified entry when that wait began. A later certificate ends it.
    asks_after: LogIndex,
    complaints: Complaints,
    suspects: Suspects,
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

/// Takes the steps that are due, unless voters take turns.
pub(super) fn advance(now: Time, node: &mut impl Driver) {
    let (rule, parts) = node.rule();
    if !rule.turns.are_in_force(parts.cx) {
        rule.legacy.ask(now, parts.cx, &rule.certificates);
        rule.legacy.answer(parts, &mut rule.certificates);
        commit_certified(now, node);
        // This node's own co-signature may have ended a round.
        let (rule, parts) = node.rule();
        rule.legacy.ask(now, parts.cx, &rule.certificates);
        follow_agreement(now, node);
    }
    let (rule, parts) = node.rule();
    if rule.turns.are_in_force(parts.cx) {
        rule.legacy.forget_leader();
    }
}

impl SinglePhase {
    /// When a step towards the next certificate is due without an event.
    pub fn deadline(&self, certificates: &Certificates) -> Option<Time> {
        let ask_at = self.ask_at.filter(|_| self.asks_after == certificates.certified());
        self.round.iter().map(|round| round.repeat_at).chain(ask_at).min()
    }

    /// Forgets the requests and timers that concern the last leader.
    pub fn forget_leader(&mut self) {
        self.asked = None;
        self.round = None;
        self.ask_at = None;
    }

    /// The write `ticket` and all earlier ones are on disk.
    pub fn on_persisted(&mut self, ticket: Ticket) {
        self.locking.take_if(|locking| *locking <= ticket);
    }

    /// Takes the next step for the request that this node has not answered: it executes the entries, locks, or co-signs.
    fn answer(&mut self, Parts { cx, promises, requests, executions, .. }: Parts<'_>, certificates: &mut Certificates) {
        if !promises.may_cosign() {
            return;
        }
        let Some((index, may_try)) = self.due(cx) else { return };
        if executions.has_executed(cx, index) {
            self.sign(cx, certificates);
        } else if may_try && executions.execute_log(cx, &mut requests.table, index) {
            self.asked.as_mut().expect("a request is due").is_tried = true;
        }
    }

    /// Handles a message of `from`.
    pub fn on_message(&mut self, cx: &mut Context, certificates: &mut Certificates, from: NodeId, message: Cosign) {
        let Some(consensus) = cx.consensus() else { return };
        let is_leader = consensus.leader() == Some(from);
        #[cfg(feature = "adversary")]
        let Some(message) = cx.collude(from, message) else { return };
        match message {
            Cosign::Request(statement) if is_leader => {
                // A new leader may lack the certificate of a handover, and the former voters may be gone.
                if statement.index <= certificates.certified() {
                    send_latest(cx, certificates, from);
                }
                self.asked = Some(Asked { leader: from, statement, is_tried: false });
            }
            Cosign::Request(_) => {}
            Cosign::Signature { index, signature } => self.add_signature(cx, certificates, from, index, signature),
            Cosign::Certificate(certificate)
                if is_leader || certificate.statement.index <= cx.log().chain.last().tip.index =>
            {
                certificates.receive(cx, certificate, Signatures::Unverified);
            }
            Cosign::Certificate(_) => {}
            Cosign::RequestCertificate => send_latest(cx, certificates, from),
        }
    }

    /// As leader, asks for the co-signatures of the newest entry that can have a certificate. As follower, asks for a missing certificate.
    fn ask(&mut self, now: Time, cx: &mut Context, certificates: &Certificates) {
        if self.asks_after != certificates.certified() {
            self.asks_after = certificates.certified();
            self.ask_at = None;
        }
        let Some(consensus) = cx.consensus() else { return };
        let replicated = consensus.replicated();
        let leader = consensus.leader();
        let patience = REPEAT_DELAY.max(consensus.election_timeout().0 / 2);
        if consensus.role() != Role::Leader {
            let is_missing = replicated > consensus.committed().max(certificates.certified());
            let Some(leader) = leader.filter(|_| is_missing) else { return self.ask_at = None };
            if self.ask_at.take_if(|at| *at <= now).is_some() {
                cx.send(leader, &PeerMessage::Cosign(Box::new(Cosign::RequestCertificate)));
            }
            self.ask_at.get_or_insert(now.after(patience));
            return;
        }
        let chain = &cx.log().chain;
        let certified = certificates.certified();
        // After a restart, a handover may be committed here without its certificate in memory.
        let open = chain.last().certification.open_handover().map(|(statement, _)| statement.index);
        let is_wanted = |index: LogIndex| index > certified && (index > consensus.committed() || Some(index) == open);
        self.round.take_if(|round| !is_wanted(round.statement.index));
        if self.round.is_none() {
            let next = last_certifiable(chain, replicated).filter(|statement| is_wanted(statement.index));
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
    fn due(&mut self, cx: &Context) -> Option<(LogIndex, bool)> {
        let Asked { statement, is_tried, .. } = self.asked.as_mut().filter(|_| self.locking.is_none())?;
        let (own, cosigners) = cx.log().chain.statement_at(statement.index)?;
        let may_sign = own == *statement
            && !needs_two_phases(cx, statement.index)
            && cosigners.key(cx.id()) == Some(cx.log().seals.own_key())
            && statement.index <= cx.log().synced.end().0
            && cx.log().vote_record.legacy_lock().is_none_or(|lock| is_kept(cx, &lock) || is_released(cx, &lock));
        may_sign.then_some((statement.index, !*is_tried))
    }

    /// Co-signs the [due](Self::due) entry, which this node has executed. If the lock must move first, this waits for the disk, and
    /// must be called again.
    fn sign(&mut self, cx: &mut Context, certificates: &mut Certificates) {
        let Some(&Asked { leader, statement, .. }) = self.asked.as_ref() else { return };
        let index = statement.index;
        // A committed entry is certified already. To lock on it could lower the lock.
        let is_locked = index <= cx.log().chain.committed().tip.index
            || cx.log().vote_record.legacy_lock().is_some_and(|lock| lock.index >= index && is_kept(cx, &lock));
        if !is_locked {
            self.locking = Some(cx.take_legacy_lock(&statement));
            return;
        }
        self.asked = None;
        let signature = statement.sign(cx.log().chain.last().sealer.node_key());
        match leader == cx.id() {
            true => self.add_signature(cx, certificates, leader, index, signature),
            false => cx.send(leader, &PeerMessage::Cosign(Box::new(Cosign::Signature { index, signature }))),
        }
    }

    /// As leader, counts a co-signature, and sends the certificate once it is complete.
    fn add_signature(
        &mut self,
        cx: &mut Context,
        certificates: &mut Certificates,
        from: NodeId,
        index: LogIndex,
        signature: Signature,
    ) {
        let Some(Round { statement, signatures, .. }) = self.round.as_mut().filter(|it| it.statement.index == index)
        else {
            return;
        };
        let Some((_, cosigners)) = cx.log().chain.statement_at(index) else { return };
        if signatures.contains_key(&from)
            || from != cx.id() && !cosigners.has_signed(from, &statement.text(None), &signature)
        {
            return;
        }
        signatures.insert(from, signature);
        if cosigners.suffice(|node| signatures.contains_key(&node)) {
            let certificate = Certificate {
                statement: *statement,
                round: None,
                signatures: Vec::from_iter(std::mem::take(signatures)),
            };
            let message = PeerMessage::Cosign(Box::new(Cosign::Certificate(certificate.clone())));
            certificates.keep_own(certificate);
            self.round = None;
            cx.peers().into_iter().for_each(|peer| cx.send(peer, &message));
        }
    }
}

fn send_latest(cx: &mut Context, certificates: &Certificates, to: NodeId) {
    if let Some(latest) = certificates.latest() {
        cx.send(to, &PeerMessage::Cosign(Box::new(Cosign::Certificate(latest.clone()))));
    }
}

/// What to co-sign for the last entry up to `index` that can have a certificate.
fn last_certifiable(chain: &Chain, index: LogIndex) -> Option<Cosigned> {
    let certification = |position: &Position| {
        let open = position.certification.open_handover();
        open.or_else(|| position.certification.statement(&position.tip)).map(|(statement, _)| statement)
    };
    chain.at(index).and_then(certification)
}

/// Whether the entry `index` needs a certificate of protocol 6.
fn needs_two_phases(cx: &Context, index: LogIndex) -> bool {
    cx.log().chain.at(LogIndex(index.0.saturating_sub(1))).is_some_and(|parent| parent.mode.takes_turns())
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
