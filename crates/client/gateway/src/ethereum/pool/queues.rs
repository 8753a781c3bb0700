//! The held transactions of all senders, and the rules for them. No I/O; the time is an argument.
//!
//! A sender has at most one transaction for each nonce. Once it is marked as sent, only the nodes decide its fate.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use serde_json::value::RawValue;
use synod_evm::PendingTransaction;
use synod_types::TxId;
use synod_types::limits::{REQUEST_BODY_BYTES_MAX, REQUEST_CALLS_MAX};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::Instant;

use crate::quota::{Permit, Quota};

pub(super) struct Queues {
    of_senders: HashMap<Sender, Queue>,
    /// The sender and the nonce, by instance and hash.
    places: HashMap<(String, B256), (Sender, u64)>,
    /// How many transactions have each nonce. No entry is 0.
    nonces: HashMap<u64, usize>,
    bytes: Quota,
}

/// An account on an instance. It has one queue, whichever login it uses.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Sender {
    pub instance: String,
    pub address: Address,
}

struct Queue {
    /// By nonce.
    held: BTreeMap<u64, Held>,
    /// The nodes expect this nonce, or a later one.
    next: u64,
    /// When a transaction arrived, or `next` grew.
    changed_at: Instant,
    wake: Arc<Notify>,
    /// Dropped at the end of the next round.
    waiters: Vec<oneshot::Sender<()>>,
}

/// A transaction whose nonce is too high.
pub(super) struct Candidate {
    pub transaction: Arc<PendingTransaction>,
    /// The JSON-RPC request that sends it.
    pub request: Box<RawValue>,
    /// The subject of the user who has sent it.
    pub user: Option<String>,
    /// How long it may wait.
    pub lifetime: Duration,
}

struct Held {
    candidate: Candidate,
    expires_at: Instant,
    /// Whether a node may be executing it.
    is_sent: bool,
    outcome: watch::Sender<Option<Outcome>>,
    permit: Permit,
}

/// Gets the outcome of a transaction when it leaves the pool.
pub(super) type Outcomes = watch::Receiver<Option<Outcome>>;

#[derive(Clone)]
pub(super) enum Outcome {
    /// The nodes' response, and its ledger transaction.
    Answered(Box<RawValue>, Option<TxId>),
    Refused(Refusal),
}

/// Why the pool does not hold a transaction. Tools match the words of go-ethereum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("already known")]
    AlreadyKnown,
    #[error("replacement transaction underpriced")]
    Underpriced,
    #[error("the transaction with this nonce is being executed, and cannot be replaced")]
    TooLate,
    #[error("a transaction with the same nonce and a higher price has replaced this one")]
    Replaced,
    #[error("nonce too low: next nonce {next}, tx nonce {nonce}")]
    NonceTooLow { next: u64, nonce: u64 },
    #[error("nonce too high, and the txpool is full: send the sender's earlier transactions first")]
    Full,
    #[error("nonce too high: the sender's earlier transactions have not arrived in time")]
    Expired,
    #[error("no node has answered, so the transaction may still be executed: ask for its receipt")]
    Unconfirmed,
}

/// What a sender's task needs for one look at the nodes. Dropping it ends the round.
pub(super) struct Round {
    /// Whether the first transaction is known to have the next nonce.
    pub is_ready: bool,
    /// The highest nonce. Later arrivals may have to wait for the next round.
    pub last: u64,
    /// In whose turns the round runs.
    pub user: Option<String>,
    _waiters: Vec<oneshot::Sender<()>>,
}

/// A held transaction, for the methods `txpool_*`.
pub(super) struct Listed {
    pub sender: Address,
    /// Whether no gap precedes it: `pending` in go-ethereum, as opposed to `queued`.
    pub is_ready: bool,
    pub transaction: Arc<PendingTransaction>,
}

impl Queues {
    pub(super) fn new() -> Self {
        let bytes = Quota::new(POOL_BYTES_MAX);
        Self { of_senders: HashMap::new(), places: HashMap::new(), nonces: HashMap::new(), bytes }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    pub(super) fn has_sender(&self, sender: &Sender) -> bool {
        self.of_senders.contains_key(sender)
    }

    /// Whether a transaction of any sender has this nonce. If none has, the sender of another one need not be recovered.
    pub(super) fn has_nonce(&self, nonce: u64) -> bool {
        self.nonces.contains_key(&nonce)
    }

    /// Checks that `new` may take the nonce of the held transaction, if there is one.
    pub(super) fn check(&self, sender: &Sender, new: &PendingTransaction) -> Result<(), Refusal> {
        match self.held(sender, new.nonce()).map(|old| &*old.candidate.transaction) {
            Some(old) if old.hash() == new.hash() => Err(Refusal::AlreadyKnown),
            Some(old) if !outbids(new, old) => Err(Refusal::Underpriced),
            _ => Ok(()),
        }
    }

    /// Holds a transaction, in place of a cheaper one with its nonce. An error changes nothing.
    pub(super) fn hold(&mut self, now: Instant, sender: &Sender, candidate: Candidate) -> Result<Outcomes, Refusal> {
        let (nonce, hash) = (candidate.transaction.nonce(), candidate.transaction.hash());
        let (next, count) = self.of_senders.get(sender).map_or((0, 0), |queue| (queue.next, queue.held.len()));
        if nonce < next {
            return Err(Refusal::NonceTooLow { next, nonce });
        }
        self.check(sender, &candidate.transaction)?;
        let permit = self.bytes.take(candidate.user.as_deref(), candidate.size());
        let has_room = match self.held(sender, nonce) {
            Some(old) if old.is_sent => return Err(Refusal::TooLate),
            // A cancellation must work in a full pool too.
            Some(old) => permit.is_some() || candidate.size() <= old.candidate.size(),
            None => permit.is_some() && count < EARLY_PER_SENDER_MAX,
        };
        if !has_room || candidate.request.get().len() > EARLY_BYTES_MAX {
            return Err(Refusal::Full);
        }
        let inherited = self.remove(sender, nonce, Outcome::Refused(Refusal::Replaced));
        let permit = permit.or(inherited).ok_or(Refusal::Full)?;

        let (outcome, outcomes) = watch::channel(None);
        let held = Held { expires_at: now + candidate.lifetime, candidate, is_sent: false, outcome, permit };
        let queue = self.of_senders.entry(sender.clone()).or_insert_with(|| Queue::new(now));
        queue.changed_at = now;
        queue.held.insert(nonce, held);
        self.places.insert((sender.instance.clone(), hash), (sender.clone(), nonce));
        *self.nonces.entry(nonce).or_default() += 1;
        Ok(outcomes)
    }

    /// Drops the sender's expired transactions. Returns the time until the next round, and the signal for an earlier one. `None` if
    /// the queue is empty: it is then removed.
    pub(super) fn pause(&mut self, now: Instant, sender: &Sender) -> Option<(Duration, Arc<Notify>)> {
        let expired = self.of_senders.get(sender)?.held.iter().filter(|(_, held)| held.expires_at <= now);
        let expired: Vec<_> = expired.map(|(nonce, held)| (*nonce, held.is_sent)).collect();
        for (nonce, is_sent) in expired {
            self.settle(sender, nonce, Outcome::Refused(if is_sent { Refusal::Unconfirmed } else { Refusal::Expired }));
        }
        let queue = self.of_senders.get(sender)?;
        let Some(first_expiry) = queue.held.values().map(|held| held.expires_at).min() else {
            self.of_senders.remove(sender);
            return None;
        };
        let own = (now.duration_since(queue.changed_at) / 4).clamp(PAUSE_MIN, PAUSE_MAX);
        let shared = PAUSE_PER_SENDER.saturating_mul(u32::try_from(self.of_senders.len()).unwrap_or(u32::MAX));
        Some((own.max(shared).min(first_expiry - now), Arc::clone(&queue.wake)))
    }

    /// Wakes the sender's task, if it has one. The result closes at the end of the next round.
    pub(super) fn ask_for_round(&mut self, sender: &Sender) -> Option<oneshot::Receiver<()>> {
        let (queue, (waiter, ended)) = (self.of_senders.get_mut(sender)?, oneshot::channel());
        queue.waiters.retain(|waiter| !waiter.is_closed());
        queue.waiters.push(waiter);
        queue.wake.notify_one();
        Some(ended)
    }

    /// `None` if the sender has no transactions.
    pub(super) fn begin_round(&mut self, sender: &Sender) -> Option<Round> {
        let queue = self.of_senders.get_mut(sender)?;
        let ((nonce, first), (last, _)) = queue.held.first_key_value().zip(queue.held.last_key_value())?;
        let (is_ready, user) = (*nonce == queue.next, first.candidate.user.clone());
        Some(Round { is_ready, last: *last, user, _waiters: std::mem::take(&mut queue.waiters) })
    }

    /// Records that the nodes expect the nonce `next`, and drops the transactions before it.
    pub(super) fn advance(&mut self, now: Instant, sender: &Sender, next: u64) {
        let Some(queue) = self.of_senders.get_mut(sender).filter(|queue| queue.next < next) else { return };
        (queue.next, queue.changed_at) = (next, now);
        let stale: Vec<_> = queue.held.range(..next).map(|(nonce, _)| *nonce).collect();
        for nonce in stale {
            self.settle(sender, nonce, Outcome::Refused(Refusal::NonceTooLow { next, nonce }));
        }
    }

    /// Marks the transactions as sent that no gap precedes, as many as fit into a batch. Returns their nonces and requests. Empty if
    /// the nonce `last` is used.
    pub(super) fn take_ready(&mut self, sender: &Sender, last: u64) -> Vec<(u64, Box<RawValue>)> {
        let Some(queue) = self.of_senders.get_mut(sender).filter(|queue| queue.next <= last) else { return Vec::new() };
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for ((nonce, held), expected) in queue.held.iter_mut().zip(queue.next..=u64::MAX).take(REQUEST_CALLS_MAX) {
            bytes += held.candidate.request.get().len() + 1;
            if *nonce != expected || bytes >= REQUEST_BODY_BYTES_MAX {
                break;
            }
            held.is_sent = true;
            batch.push((*nonce, held.candidate.request.clone()));
        }
        batch
    }

    /// Records that the nodes have not executed a transaction yet. It can be replaced again.
    pub(super) fn put_back(&mut self, sender: &Sender, nonce: u64) {
        if let Some(held) = self.of_senders.get_mut(sender).and_then(|queue| queue.held.get_mut(&nonce)) {
            held.is_sent = false;
        }
    }

    /// Removes a transaction, and reports its outcome.
    pub(super) fn settle(&mut self, sender: &Sender, nonce: u64, outcome: Outcome) {
        drop(self.remove(sender, nonce, outcome));
    }

    /// The transaction with this hash, if `user` has sent it.
    pub(super) fn find(&self, instance: &str, user: Option<&str>, hash: B256) -> Option<Arc<PendingTransaction>> {
        let (sender, nonce) = self.places.get(&(instance.to_owned(), hash))?;
        let candidate = &self.held(sender, *nonce)?.candidate;
        (candidate.user.as_deref() == user).then(|| Arc::clone(&candidate.transaction))
    }

    /// The nonces of a sender's transactions, whichever user has sent them.
    pub(super) fn nonces_of(&self, sender: &Sender) -> Vec<u64> {
        self.of_senders.get(sender).map(|queue| queue.held.keys().copied().collect()).unwrap_or_default()
    }

    /// The transactions that `user` has sent.
    pub(super) fn list(&self, instance: &str, user: Option<&str>) -> Vec<Listed> {
        let mut listed = Vec::new();
        for (sender, queue) in self.of_senders.iter().filter(|(sender, _)| sender.instance == instance) {
            for ((nonce, Held { candidate, .. }), expected) in queue.held.iter().zip(queue.next..=u64::MAX) {
                if candidate.user.as_deref() == user {
                    let transaction = Arc::clone(&candidate.transaction);
                    listed.push(Listed { sender: sender.address, is_ready: *nonce == expected, transaction });
                }
            }
        }
        listed
    }

    fn held(&self, sender: &Sender, nonce: u64) -> Option<&Held> {
        self.of_senders.get(sender)?.held.get(&nonce)
    }

    fn remove(&mut self, sender: &Sender, nonce: u64, outcome: Outcome) -> Option<Permit> {
        let held = self.of_senders.get_mut(sender)?.held.remove(&nonce)?;
        self.places.remove(&(sender.instance.clone(), held.candidate.transaction.hash()));
        let others = self.nonces.remove(&nonce).filter(|count| *count > 1);
        self.nonces.extend(others.map(|count| (nonce, count - 1)));
        held.outcome.send_replace(Some(outcome));
        Some(held.permit)
    }
}

impl Queue {
    fn new(now: Instant) -> Self {
        Self { held: BTreeMap::new(), next: 0, changed_at: now, wake: Arc::default(), waiters: Vec::new() }
    }
}

impl Candidate {
    /// What it takes of the quota: the request, and the transaction decoded from its hexadecimal digits.
    fn size(&self) -> usize {
        (self.request.get().len() * 3 / 2).max(POOL_BYTES_MAX / EARLY_MAX)
    }
}

/// go-ethereum's rule: the fee cap and the tip both grow by a tenth, and by one wei at least.
///
/// Deviation: a tip of 0 may stay 0. The nodes suggest that tip, and wallets multiply it. Equal prices never replace each other, not
/// even at 0: wallets send old transactions again, and a payment would then replace its cancellation.
fn outbids(new: &PendingTransaction, old: &PendingTransaction) -> bool {
    let is_raised = |new: u128, old: u128| new > old && new - old >= old / 10;
    is_raised(new.fee_cap(), old.fee_cap()) && (old.tip() == 0 || is_raised(new.tip(), old.tip()))
}

/// The most transactions that a gateway holds for a nonce gap. A user who logs in gets a sixteenth.
const EARLY_MAX: usize = 16_384;

/// The memory of all held transactions, in bytes. A user who logs in gets a sixteenth.
const POOL_BYTES_MAX: usize = 32 << 20;

/// The most held transactions of one sender: enough for scripts that send everything at once.
const EARLY_PER_SENDER_MAX: usize = 1_024;

/// The longest request that waits, in bytes: twice what a transaction of Ethereum mainnet takes, 128 KiB, in hexadecimal digits.
const EARLY_BYTES_MAX: usize = 512 << 10;

/// The first pause between two looks at a sender's nonce: a few commits. Pauses grow while nothing changes.
const PAUSE_MIN: Duration = Duration::from_millis(10);

/// The longest pause between two looks at a sender's nonce, and so the delay if another gateway closes the gap. With more than a
/// thousand senders, pauses are longer.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Each pause lasts at least this long for each sender that waits, so that the nodes get at most a thousand queries a second.
const PAUSE_PER_SENDER: Duration = Duration::from_millis(1);

#[cfg(test)]
#[path = "queues_tests.rs"]
mod tests;
