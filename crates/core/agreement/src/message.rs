//! The messages between nodes. They may be lost, repeated and reordered.

use synod_crypto::Signature;
use synod_ledger::{Certificate, Round};
use synod_types::codec::field::List;
use synod_types::limits::NODES_MAX;
use synod_types::{LogIndex, encode_fields, encode_variants};

use crate::statements::{Base, Claim, Complaint, Election, Prepared, Proposal, Timeout};

/// A message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// The leader asks a voter to prepare an entry.
    Propose(Proposal),
    /// The answer.
    Prepare(Round, Signature),
    /// The leader asks a voter to lock and co-sign an entry. With an earlier view: a voter shows a candidate its lock.
    Lock(Prepared),
    /// The answer.
    Cosign(Round, Signature),
    /// An entry is certified, and the voters stay.
    Certified(Certificate),
    /// The owner of a view asks for a vote, with the proof of the claimed entry unless that is the base.
    Candidacy(Claim, Option<Prepared>),
    /// The answer.
    Vote(Signature),
    /// The owner of a view has won.
    Elected(Election),
    /// How far the sender is. The receiver responds with the proofs that the sender lacks.
    Progress(Progress),
    /// Changes of the voters, oldest first, and then the sender's base.
    Bases(Vec<Base>),
    /// The last timeout of each voter.
    Timeouts(Vec<Timeout>),
    /// The leader must resign.
    Complaint(Complaint),
    /// Asks, under a number, which entries may have a certificate.
    Read(u64),
    /// The answer: the sender has co-signed no later entry than this one, unless an election has released it.
    ReadBound(u64, LogIndex),
}

/// How far a node is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Its view and base.
    pub round: Round,
    /// See [`Base::takes_turns`].
    pub takes_turns: bool,
    /// Whether it has seen the election of that view.
    pub has_leader: bool,
    /// Its last timeout.
    pub timeout: Option<Timeout>,
}

/// The most changes of the voters in one message. A node that has missed more asks again.
pub const HANDOVERS_PER_MESSAGE_MAX: usize = 8;

encode_fields! { Progress { round, takes_turns, has_leader, timeout } }

encode_variants! {
    Message as "message of the agreement" {
        0 => Propose(proposal),
        1 => Prepare(round, signature),
        2 => Lock(prepared),
        3 => Cosign(round, signature),
        4 => Certified(certificate),
        5 => Candidacy(claim, proof),
        6 => Vote(signature),
        7 => Elected(election),
        8 => Progress(progress),
        9 => Bases(bases: List(HANDOVERS_PER_MESSAGE_MAX + 1)),
        10 => Timeouts(timeouts: List(NODES_MAX)),
        11 => Read(number),
        12 => ReadBound(number, index),
        13 => Complaint(complaint),
    }
}
