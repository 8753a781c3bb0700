//! The voter under test, and the statements of the others.

use std::time::Duration;

use synod_agreement::*;
use synod_crypto::{NodeKey, Signature, VerifyingKey};
use synod_ledger::{Certificate, Cosigned, Cosigners, Round, SignedText};
use synod_types::{Decode, Digest, Encode, LogIndex, NodeId, Seqno, Time, View};

pub const NETWORK: Digest = Digest([1; 32]);

/// The voter under test owns the views 4, 8 and so on.
pub const OWN: u64 = 1;
pub const OTHERS: [u64; 3] = [2, 3, 4];

pub fn key(node: u64) -> NodeKey {
    NodeKey::from_seed(&[node as u8; 32])
}

pub fn voters(nodes: [u64; 4]) -> Cosigners {
    let voters = nodes.map(|node| (NodeId(node), (node, key(node).verifying_key().clone())));
    Cosigners::new(NETWORK, &voters.into()).unwrap()
}

pub const fn owner(view: u64) -> u64 {
    view % 4 + 1
}

pub fn signatures(text: &SignedText, signers: &[u64]) -> Vec<(NodeId, Signature)> {
    signers.iter().map(|node| (NodeId(*node), text.sign(&key(*node)))).collect()
}

pub const fn entry(index: u64) -> Entry {
    Entry { index: LogIndex(index), chain: Digest([index as u8; 32]) }
}

pub fn proposal(view: u64, base: u64, index: u64) -> Proposal {
    let by = voters([1, 2, 3, 4]).digest();
    let Entry { index, chain } = entry(index);
    let statement = Cosigned { index, chain, seqno: Seqno(1), root: chain, by, next: Some(by) };
    Proposal { statement, round: Round { view: View(view), base: LogIndex(base) } }
}

pub fn prepared(proposal: Proposal) -> Prepared {
    Prepared { proposal, signatures: signatures(&proposal.prepare_text(), &OTHERS) }
}

pub fn certificate(proposal: Proposal) -> Certificate {
    let signatures = signatures(&proposal.cosign_text(), &OTHERS);
    Certificate { statement: proposal.statement, round: Some(proposal.round), signatures }
}

pub fn claim(view: u64, base: u64, index: u64) -> Claim {
    let Proposal { statement, round } = proposal(view, base, index);
    Claim { by: statement.by, round, entry: entry(index) }
}

pub fn timeouts(view: u64, signers: &[u64]) -> Message {
    let signed = signatures(&Timeout::text(NETWORK, View(view)), signers).into_iter();
    Message::Timeouts(signed.map(|(node, signature)| Timeout { node, view: View(view), signature }).collect())
}

/// A node whose log has every proposed entry up to `last`.
pub struct Log {
    pub now: Time,
    pub committed: u64,
    pub last: u64,
    pub is_recent: bool,
    /// The peers without a channel.
    pub cut_off: Vec<u64>,
    key: NodeKey,
}

pub struct Voter {
    pub agreement: Agreement,
    pub log: Log,
    pub is_disk_stuck: bool,
    pub confirmed_reads: Vec<u64>,
    /// The receivers of the messages that have taken detours.
    pub detours: Vec<u64>,
    disk: Vec<u8>,
}

impl Voter {
    /// A voter that knows of no co-signatures.
    pub fn without_base() -> Self {
        let log = Log { now: Time(1), committed: 1, last: 5, is_recent: true, cut_off: Vec::new(), key: key(OWN) };
        let agreement = Agreement::new(NodeId(OWN), Record::default(), LogIndex(1), 0);
        Self {
            agreement,
            log,
            is_disk_stuck: false,
            confirmed_reads: Vec::new(),
            detours: Vec::new(),
            disk: Vec::new(),
        }
    }

    /// A follower in view 1, whose base is entry 1.
    pub fn new() -> Self {
        let mut voter = Self::without_base();
        voter.agreement.learn(&voter.log, Self::base_at(1));
        voter.elect(claim(1, 1, 1));
        voter
    }

    pub fn base_at(index: u64) -> Base {
        Base { entry: entry(index), certificate: None, cosigners: Some(voters([1, 2, 3, 4])), takes_turns: true }
    }

    pub fn elect(&mut self, claim: Claim) {
        self.receive(2, Message::Elected(Election { claim, signatures: signatures(&claim.text(), &OTHERS) }));
    }

    pub fn restart(&mut self) {
        let record = Record::from_bytes(&self.disk).unwrap();
        self.agreement = Agreement::new(NodeId(OWN), record, LogIndex(self.log.last), 0);
    }

    /// Delivers a message, and returns those that the voter sends.
    pub fn receive(&mut self, from: u64, message: Message) -> Vec<Message> {
        assert_eq!(Message::from_bytes(&message.to_bytes()).as_ref(), Ok(&message));
        self.agreement.handle(&self.log, NodeId(from), message);
        self.wait(0)
    }

    pub fn wait(&mut self, seconds: u64) -> Vec<Message> {
        self.log.now = self.log.now.after(Duration::from_secs(seconds));
        while self.agreement.advance(&self.log) || self.write() {}
        assert!(self.agreement.deadline().is_none_or(|deadline| deadline > self.log.now));
        let mut sent = Vec::new();
        while let Some(output) = self.agreement.poll_output() {
            match output {
                Output::Send(_, message) | Output::Broadcast(message) => sent.push(message),
                Output::Detour(to, _) => self.detours.push(to.0),
                Output::ReadsConfirmed(reads) => self.confirmed_reads.extend(reads),
                Output::Certified(_) | Output::Resign(_) => {}
            }
        }
        sent
    }

    fn write(&mut self) -> bool {
        if self.is_disk_stuck {
            return false;
        }
        let Some((record, true)) = self.agreement.take_record() else { return false };
        self.disk = record.to_bytes();
        self.agreement.on_written();
        true
    }

    pub fn prepares(&mut self, proposal: Proposal) -> bool {
        let sent = self.receive(owner(proposal.round.view.0), Message::Propose(proposal));
        sent.iter().any(|message| matches!(message, Message::Prepare(..)))
    }

    pub fn cosigns(&mut self, prepared: Prepared) -> bool {
        self.receive(2, Message::Lock(prepared)).iter().any(|message| matches!(message, Message::Cosign(..)))
    }

    pub fn votes(&mut self, claim: Claim, proof: Option<Prepared>) -> bool {
        let sent = self.receive(owner(claim.round.view.0), Message::Candidacy(claim, proof));
        sent.iter().any(|message| matches!(message, Message::Vote(_)))
    }

    pub fn times_out_within(&mut self, seconds: u64) -> bool {
        let view = self.agreement.view();
        self.wait(seconds).iter().any(|message| {
            matches!(message, Message::Progress(Progress { timeout: Some(timeout), .. }) if timeout.view >= view)
        })
    }
}

impl Replica for Log {
    fn now(&self) -> Time {
        self.now
    }
    fn election_timeout(&self) -> Duration {
        Duration::from_secs(1)
    }
    fn turn_length(&self) -> Duration {
        Duration::from_secs(300)
    }
    fn key(&self) -> &NodeKey {
        &self.key
    }
    fn may_sign(&self) -> bool {
        true
    }
    fn is_disk_stalled(&self) -> bool {
        false
    }
    fn is_disk_late(&self) -> bool {
        false
    }
    fn is_connected(&self, peer: NodeId) -> bool {
        !self.cut_off.contains(&peer.0)
    }
    fn witnesses_needed(&self, _: NodeId, _: &Base) -> Option<usize> {
        Some(2)
    }
    fn has_key(&self, _: NodeId, _: &VerifyingKey) -> bool {
        true
    }
    fn last_unproven_view(&self) -> View {
        View(0)
    }
    fn has_lost_leader(&self, _: View) -> bool {
        false
    }
    fn committed(&self) -> LogIndex {
        LogIndex(self.committed)
    }
    fn last(&self) -> LogIndex {
        LogIndex(self.last)
    }
    fn readiness(&self, _: Entry, proposal: &Proposal) -> Readiness {
        if proposal.statement.index <= self.last() { Readiness::Ready } else { Readiness::Missing }
    }
    fn is_recent(&self, _: &Proposal) -> bool {
        self.is_recent
    }
    fn endorses(&self, _: &Proposal) -> bool {
        true
    }
    fn may_lead(&self, _: View, entry: Entry) -> bool {
        entry.index <= self.last()
    }
    fn handovers_after(&self, _: LogIndex) -> impl Iterator<Item = Base> {
        std::iter::empty()
    }
    fn next_statement(&self, view: View, base: LogIndex) -> Option<Cosigned> {
        (self.last() > base).then(|| proposal(view.0, base.0, self.last).statement)
    }
    fn cosigners_after(&self, _: LogIndex) -> Option<Cosigners> {
        Some(voters([1, 2, 3, 4]))
    }
    fn replicated(&self) -> LogIndex {
        self.last()
    }
    fn is_resigning(&self) -> bool {
        false
    }
    fn is_catching_up(&self, _: NodeId, _: LogIndex) -> bool {
        false
    }
}
