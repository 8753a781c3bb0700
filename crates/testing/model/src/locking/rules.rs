//! The parameters of the rule, and the deviations from it.

use self::Deviation::*;
use super::history::History;

/// A deviation from the rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deviation {
    /// Protocol 5: there are no prepare signatures and no signed votes, and only a certificate releases a lock.
    SinglePhase,
    /// One honest prepare signature is enough for a lock.
    LockWithoutQuorum,
    /// A locked voter also prepares entries that extend its lock.
    PrepareExtensions,
    /// Co-signatures of different views add up to a certificate.
    CosignatureWithoutView,
    /// A voter co-signs on a prepare proof of a view that it has left.
    CosignEarlierViews,
    /// A voter votes for a candidate whose lock is older than its own.
    VoteIgnoresLock,
    /// An election proof releases no lock.
    NoRelease,
    /// An election proof releases a lock only if the candidate has a lock too, much as in Tendermint.
    OnlyLocksRelease,
    /// A voter also applies Raft's election restriction.
    RaftComparesLogs,
    /// A follower lets a leader replace its locked entries.
    LockedEntriesReplaced,
    /// A follower keeps an entry that has the index and the view of the leader's entry.
    TwinsStay,
    /// A certificate counts only if its entry is in the log.
    CertificateNeedsEntry,
    /// Only candidates pass on their certificate. Timeouts and refusals do not carry it.
    CertificateNotPassedOn,
    /// A candidate keeps the entries after its lock.
    CandidateKeepsTail,
    /// Voters prepare entries up to the limit of the log.
    NoReserve,
    /// Any peer can raise a node's view, and a node drops messages that are more than [`VIEW_JUMP_MAX`] ahead.
    UnprovenViews,
    /// A crash loses the note of the last prepare signature.
    VolatilePrepare,
    /// A crash loses the lock.
    VolatileLock,
    /// A crash keeps the lock, but loses the signatures of its prepare proof.
    VolatileProof,
    /// A crash loses the certificate that has replaced a lock.
    VolatileCertificate,
    /// With lazy writes: a node truncates its log without writing its record.
    TruncatesBeforeWrite,
    /// A voter locks on entries that are not synced yet.
    LockBeforeSync,
    /// An election proof also releases locks on a later base, which may have other voters.
    EarlierBaseReleases,
    /// The old voters sign entries after a handover, as long as their base is before it.
    SignsPastHandover,
    /// A certificate travels without those of the handovers before it, so only nodes that know its voters can verify it.
    HandoversNotPassedOn,
    /// A removed voter stops as soon as it has the certificate of its removal.
    LeavesAtHandover,
}

/// The rule of protocol 5. Twins are replaced here, which is at least as good as its search for forks.
pub const PROTOCOL_5: &[Deviation] =
    &[SinglePhase, RaftComparesLogs, LockedEntriesReplaced, CertificateNeedsEntry, CandidateKeepsTail, NoReserve];

/// Stands for 2^32.
pub const VIEW_JUMP_MAX: u8 = 1;

#[derive(Clone, Copy)]
pub struct Rules {
    pub deviations: &'static [Deviation],
    /// Voters prepare an entry only if it is at most this far from the last recorded certificate.
    pub window: usize,
    /// Whether nodes must write their record only for a new view, a lock or a truncation, as real ones do. That multiplies the states.
    pub writes_lazily: bool,
    /// The voters before and after a handover.
    pub voters: [Voters; 2],
}

/// The honest nodes. Those that are never voters take no step.
pub const NAMES: [char; NODES] = ['A', 'B', 'C', 'D'];
pub const NODES: usize = 4;

/// The nodes whose signatures count on a base.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Voters {
    pub honest: [bool; NODES],
    has_liar: bool,
}

impl Voters {
    /// The voters with these [`NAMES`]. `L` is the liar.
    pub fn named(names: &str) -> Self {
        Self { honest: NAMES.map(|name| names.contains(name)), has_liar: names.contains('L') }
    }

    /// More than two thirds.
    pub fn quorum(self) -> usize {
        let count = self.honest.iter().filter(|is_voter| **is_voter).count() + usize::from(self.has_liar);
        count * 2 / 3 + 1
    }

    /// The honest signatures that a quorum needs if the liar signs.
    pub fn quorum_beside_liar(self) -> usize {
        self.quorum() - usize::from(self.has_liar)
    }
}

impl Rules {
    pub fn voters_on(&self, base: History) -> Voters {
        self.voters[usize::from(base.handover().is_some())]
    }

    /// Whether a node votes before the handover, and after it.
    pub fn role(&self, id: usize) -> [bool; 2] {
        self.voters.map(|voters| voters.honest[id])
    }

    /// The nodes that take steps.
    pub fn nodes(self) -> impl Iterator<Item = usize> + Clone {
        (0..NODES).filter(move |id| self.role(*id).contains(&true))
    }

    pub fn has(&self, deviation: Deviation) -> bool {
        self.deviations.contains(&deviation)
    }

    /// Logs accept more than the window, so that a new leader can open its view.
    pub fn backlog_max(&self) -> usize {
        self.window + 1
    }

    pub fn signable_max(&self) -> usize {
        if self.has(NoReserve) { self.backlog_max() } else { self.window }
    }
}
