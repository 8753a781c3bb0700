//! Which batch runs next: the first one that can, in the order of arrival.
//!
//! Later batches overtake one that waits for a processor, a dependency or another attempt. Sawtooth would keep such a batch for a long
//! time. Here it becomes invalid, with the reason, and its client may send it again.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use synod_sawtooth::{Id, TransactionHeader};
use tokio::time::Instant;

/// How long a Sawtooth batch waits for a processor or a dependency: enough to restart a processor.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The pauses after internal errors of a processor. The batch may cause the errors, so the next one makes it invalid.
const BACKOFF: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];

/// The batches that are not decided. `B` is their content.
pub(super) struct Schedule<B>(VecDeque<Waiting<B>>);

/// The name and the version of a family.
pub(super) type Family = (String, String);

pub(super) fn family(header: &TransactionHeader) -> Family {
    (header.family_name.clone(), header.family_version.clone())
}

/// A batch, and what it waits for.
pub(super) struct Waiting<B> {
    pub batch: B,
    families: BTreeSet<Family>,
    /// A dependency that is not committed.
    missing: Option<Id>,
    /// Since when it could not run.
    blocked_since: Option<Instant>,
    failures: usize,
    retry_at: Option<Instant>,
}

/// What to do with the batch at an index.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    Run(usize),
    /// With the reason.
    Refuse(usize, String),
}

impl<B> Schedule<B> {
    pub const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub fn push(&mut self, batch: B, families: BTreeSet<Family>) {
        self.0.push_back(Waiting { batch, families, missing: None, blocked_since: None, failures: 0, retry_at: None });
    }

    /// A batch expires only if no other one can run, because that one may be its dependency.
    pub fn next(&mut self, now: Instant, has_processor: impl Fn(&Family) -> bool) -> Option<Next> {
        let mut expired = None;
        for (index, waiting) in self.0.iter_mut().enumerate() {
            let family = waiting.families.iter().find(|family| !has_processor(family));
            if family.is_none() && waiting.missing.is_none() {
                waiting.blocked_since = None;
                if waiting.retry_at.is_none_or(|at| at <= now) {
                    return Some(Next::Run(index));
                }
            } else if now - *waiting.blocked_since.get_or_insert(now) >= WAIT_MAX && expired.is_none() {
                let reason =
                    family.map(|(name, version)| format!("no processor for {name} {version:.64} is connected"));
                let reason = reason.or(waiting.missing.map(|id| format!("the dependency {id} is not committed")));
                expired = reason.map(|reason| Next::Refuse(index, reason));
            }
        }
        expired
    }

    pub fn get(&mut self, index: usize) -> &mut Waiting<B> {
        &mut self.0[index]
    }

    pub fn remove(&mut self, index: usize) -> B {
        self.0.remove(index).expect("the index is from `next`").batch
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The transactions that batches wait for.
    pub fn missing(&self) -> Vec<Id> {
        self.0.iter().filter_map(|waiting| waiting.missing).collect()
    }

    /// Lets the batches run that wait for these transactions.
    pub fn note_committed(&mut self, transactions: &BTreeSet<Id>) {
        self.0.iter_mut().for_each(|waiting| _ = waiting.missing.take_if(|id| transactions.contains(id)));
    }
}

impl<B> Waiting<B> {
    pub const fn await_dependency(&mut self, id: Id) {
        self.missing = Some(id);
    }

    /// How often a processor has failed on the batch.
    pub const fn failures(&self) -> usize {
        self.failures
    }

    /// Counts a failure, and returns whether the batch gets another attempt. With `now`, it pauses first.
    pub fn retry(&mut self, now: Option<Instant>) -> bool {
        let pause = BACKOFF.get(self.failures);
        self.failures += 1;
        self.retry_at = now.zip(pause).map(|(now, pause)| now + *pause);
        pause.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEPENDENCY: Id = Id([7; 64]);

    /// A batch of each family. Only the family `up` has a processor.
    fn of(families: &[&str]) -> Schedule<()> {
        let mut schedule = Schedule::new();
        families.iter().for_each(|name| schedule.push((), [(name.to_string(), "1.0".into())].into()));
        schedule
    }

    fn next(schedule: &mut Schedule<()>, now: Instant) -> Option<Next> {
        schedule.next(now, |(name, _)| name == "up")
    }

    #[test]
    fn blocked_batches_are_overtaken_and_expire_last() {
        let (mut schedule, start) = (of(&["down", "up", "up"]), Instant::now());
        schedule.get(1).await_dependency(DEPENDENCY);
        assert_eq!(next(&mut schedule, start), Some(Next::Run(2)));
        assert_eq!(next(&mut schedule, start + WAIT_MAX), Some(Next::Run(2)));
        schedule.remove(2);
        assert_eq!(next(&mut schedule, start + WAIT_MAX / 2), None);
        for reason in
            ["no processor for down 1.0 is connected".into(), format!("the dependency {DEPENDENCY} is not committed")]
        {
            assert_eq!(next(&mut schedule, start + WAIT_MAX), Some(Next::Refuse(0, reason)));
            schedule.remove(0);
        }
    }

    #[test]
    fn the_wait_begins_when_the_processor_is_lost() {
        let (mut schedule, start) = (of(&["down"]), Instant::now());
        assert_eq!(next(&mut schedule, start), None);
        assert_eq!(schedule.next(start + WAIT_MAX, |_| true), Some(Next::Run(0)));
        assert_eq!(next(&mut schedule, start + 2 * WAIT_MAX), None);
    }

    #[test]
    fn a_batch_keeps_its_turn_while_it_waits_for_a_dependency() {
        let (mut schedule, now) = (of(&["up", "up"]), Instant::now());
        schedule.get(0).await_dependency(DEPENDENCY);
        schedule.note_committed(&[Id([8; 64])].into());
        assert_eq!((schedule.missing(), next(&mut schedule, now)), (vec![DEPENDENCY], Some(Next::Run(1))));
        schedule.note_committed(&[DEPENDENCY].into());
        assert_eq!((schedule.missing(), next(&mut schedule, now)), (vec![], Some(Next::Run(0))));
    }

    #[test]
    fn failures_are_retried_with_pauses_and_a_bound() {
        let (mut schedule, now) = (of(&["up"]), Instant::now());
        for pause in BACKOFF {
            assert!(schedule.get(0).retry(Some(now)));
            assert_eq!([now + pause / 2, now + pause].map(|at| next(&mut schedule, at)), [None, Some(Next::Run(0))]);
        }
        assert!(!schedule.get(0).retry(Some(now)));
    }
}
