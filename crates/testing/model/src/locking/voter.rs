//! What an honest voter stores, and when it signs.

use super::history::{GENESIS, History};
use super::rules::Deviation::*;
use super::rules::Rules;

/// An honest voter. All fields are on its disk, unless it [writes lazily](Rules::writes_lazily).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Node {
    pub view: u8,
    pub log: History,
    /// The entry of the highest certificate that the node has seen. The log may lack it.
    pub base: History,
    /// The last entry that the node has co-signed on this base.
    pub lock: Option<Lock>,
    /// In this view, the node prepares only on a base with at least this many entries.
    pub unprepared_from: u8,
    /// With lazy writes: what a crash leaves of the last three fields.
    pub written: (History, Option<Lock>, u8),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lock {
    pub view: u8,
    pub entry: History,
    /// Only [`VolatileProof`] makes this false.
    pub has_proof: bool,
}

/// What a candidate proves, and what its voters sign. Without a lock, `entry` is the base and `lock_view` is 0.
#[derive(Clone, Copy)]
pub struct Claim {
    pub base: History,
    pub entry: History,
    pub lock_view: u8,
}

impl Node {
    /// The part of the log that the node never gives up.
    pub fn kept(&self) -> History {
        match self.lock {
            Some(lock) if self.log.contains(lock.entry) => lock.entry,
            _ => self.committed(),
        }
    }

    /// A node that lacks the entry of its certificate may have lost all earlier commits in a crash.
    pub fn committed(&self) -> History {
        if self.log.contains(self.base) { self.base } else { GENESIS }
    }

    /// Whether the node with this ID has stopped for good. It waits until its successors have certified an entry of their own.
    pub fn has_left(&self, rules: Rules, id: usize) -> bool {
        !rules.voters[1].honest[id]
            && self.base.handover().is_some_and(|handover| handover != self.base || rules.has(LeavesAtHandover))
    }

    pub fn enter(&mut self, view: u8) {
        if view > self.view {
            self.view = view;
            self.unprepared_from = 0;
        }
    }

    /// Takes a certificate. A higher one replaces the lock.
    pub fn learn(&mut self, rules: Rules, certified: History) {
        if certified.len() <= self.base.len() || rules.has(CertificateNeedsEntry) && !self.log.contains(certified) {
            return;
        }
        if rules.has(HandoversNotPassedOn) && certified.skips_handover(self.base) {
            return;
        }
        self.base = certified;
        self.normalise();
        let is_undecided = self.lock.is_some_and(|lock| lock.entry != certified && lock.entry.contains(certified));
        if !(rules.has(SinglePhase) && is_undecided) {
            self.lock = None;
        }
    }

    /// What the node claims as a candidate; `None` if it lacks the entries for that.
    pub fn claim(&self, rules: Rules) -> Option<Claim> {
        let claim = match self.lock {
            Some(lock) if lock.has_proof && !rules.has(SinglePhase) => {
                Claim { base: self.base, entry: lock.entry, lock_view: lock.view }
            }
            _ => Claim { base: self.base, entry: self.base, lock_view: 0 },
        };
        self.log.contains(claim.entry).then_some(claim)
    }

    /// Whether the node votes for a candidate whose certificate it has just taken.
    pub fn accepts_claim(&self, rules: Rules, claim: Claim) -> bool {
        if rules.has(SinglePhase) || rules.has(CertificateNeedsEntry) && claim.base.len() > self.base.len() {
            return true;
        }
        let own_lock_view = self.lock.map_or(0, |lock| lock.view);
        claim.base == self.base && (claim.lock_view >= own_lock_view || rules.has(VoteIgnoresLock))
    }

    /// Takes the election proof of the node's view, in which a quorum has voted for a lock on `entry`.
    pub fn follow(&mut self, rules: Rules, base: History, entry: History) {
        self.learn(rules, base);
        if rules.has(SinglePhase) || rules.has(NoRelease) || rules.has(OnlyLocksRelease) && entry == base {
            return;
        }
        let is_own_base = base == self.base || rules.has(EarlierBaseReleases);
        if is_own_base && self.lock.is_some_and(|lock| lock.view < self.view && lock.entry != entry) {
            self.lock = None;
        }
    }

    /// Takes the leader's log up to `entry`, unless a rule forbids it.
    pub fn append(&mut self, rules: Rules, entry: History) {
        if self.log.contains(entry) || entry.last_view() > self.view || entry.backlog() > rules.backlog_max() {
            return;
        }
        let protected = if rules.has(LockedEntriesReplaced) { self.committed() } else { self.kept() };
        if !entry.contains(protected) {
            return;
        }
        // Raft takes twins for equal, so the node must discard its twin itself. A twin from the current view shows that
        // the current leader lies, and stays.
        let twin_view = self.log.twin_view(entry);
        if twin_view.is_some_and(|view| view == self.view || rules.has(TwinsStay)) {
            return;
        }
        self.log = entry;
    }

    /// Returns whether the node signs the prepare statement for `entry`, in its view and on its base.
    pub fn prepare(&mut self, rules: Rules, entry: History) -> bool {
        let fits_lock = self
            .lock
            .is_none_or(|lock| entry == lock.entry || rules.has(PrepareExtensions) && entry.contains(lock.entry));
        let signs = self.base.len() >= self.unprepared_from.into() && fits_lock && self.may_sign(rules, entry);
        if signs {
            self.unprepared_from = self.base.len() as u8 + 1;
        }
        signs
    }

    /// Returns whether the node co-signs `entry`, for which it has got a prepare proof of `view` on its base.
    pub fn cosign(&mut self, rules: Rules, view: u8, entry: History) -> bool {
        let is_current = view == self.view || rules.has(CosignEarlierViews) && view < self.view;
        let signs = is_current && self.may_sign(rules, entry);
        if signs {
            self.lock = Some(Lock { view, entry, has_proof: true });
        }
        signs
    }

    /// The co-signature of protocol 5: the log must contain the last one, unless a certificate has decided on that.
    pub fn cosign_in_one_phase(&mut self, rules: Rules, entry: History) -> bool {
        let signs = self.may_sign(rules, entry) && self.lock.is_none_or(|lock| self.log.contains(lock.entry));
        if signs && self.lock.is_none_or(|lock| entry.contains(lock.entry)) {
            self.lock = Some(Lock { view: 0, entry, has_proof: true });
        }
        signs
    }

    fn may_sign(&self, rules: Rules, entry: History) -> bool {
        let is_new = entry != self.base && entry.contains(self.base);
        let has_same_voters = !entry.skips_handover(self.base) || rules.has(SignsPastHandover);
        is_new && has_same_voters && self.log.contains(entry) && entry.backlog() <= rules.signable_max()
    }

    /// Loses the last entry, as in a crash before its sync, or as a candidate that discards it. The dead ends of protocol 5 need neither.
    pub fn lose_last_entry(&mut self, rules: Rules) {
        let synced = if rules.has(LockBeforeSync) { self.committed() } else { self.kept() };
        if self.log.len() > synced.len() && !rules.has(SinglePhase) {
            self.log = self.log.prefix(self.log.len() - 1);
        }
    }

    /// Keeps the search small: earlier bases make no difference.
    fn normalise(&mut self) {
        if self.base.len() >= self.unprepared_from.into() {
            self.unprepared_from = 0;
        }
    }

    pub fn write(&mut self, rules: Rules) {
        if rules.writes_lazily {
            self.written = (self.base, self.lock, self.unprepared_from);
        }
    }

    /// The earliest base to which the node can return.
    pub fn durable_base(&self, rules: Rules) -> History {
        if rules.writes_lazily { self.written.0 } else { self.base }
    }

    pub fn crash(&mut self, rules: Rules) {
        if rules.writes_lazily {
            (self.base, self.lock, self.unprepared_from) = self.written;
            self.unprepared_from = self.unprepared_from.max(self.log.len() as u8);
            self.normalise();
        }
        if rules.has(VolatilePrepare) {
            self.unprepared_from = 0;
        }
        if rules.has(VolatileLock) {
            self.lock = None;
        }
        if rules.has(VolatileProof) {
            self.lock = self.lock.map(|lock| Lock { has_proof: false, ..lock });
        }
        if rules.has(VolatileCertificate) && self.lock.is_none() {
            self.base = GENESIS;
        }
    }
}
