//! The time that each actor's reads may take at normal priority.
//!
//! Reads pay no gas, and one actor can keep several threads busy with them. On a busy machine, the writes of others would lose
//! that time. So each actor has an allowance, and its further reads run in the background, on the time that is left over. No
//! read is refused, and on a machine with idle cores, the priority makes no difference.
//!
//! The allowance is a leaky bucket in the form of ITU-T I.371 (GCRA): one time for each actor.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_types::ActorId;

use synod_transport::Lock;

/// An actor's reads have normal priority for 1/20 of the time. Padding counts, and so does waiting for a core.
const READ_TIME_PARTS: u32 = 20;

/// The most time for reads at normal priority that an idle actor saves up.
const READ_TIME_SAVED_MAX: Duration = Duration::from_millis(50);

/// The most reads of one actor that have normal priority at once. Their time is known only afterwards.
const FOREGROUND_READS_MAX: usize = 2;

/// The allowances of all actors. Shared by cloning.
#[derive(Clone, Debug, Default)]
pub struct ReadTime(Arc<Lock<HashMap<ActorId, Bucket>>>);

#[derive(Debug)]
struct Bucket {
    /// When the actor's allowance is complete again.
    repaid_at: Instant,
    /// The permits that exist.
    reads: usize,
}

/// Allows one read at normal priority, until it is dropped.
#[derive(Debug)]
pub struct Foreground {
    time: ReadTime,
    actor: ActorId,
}

impl ReadTime {
    /// A permit for the next read of `actor`. `None` if that read belongs in the background.
    pub fn foreground(&self, now: Instant, actor: ActorId) -> Option<Foreground> {
        let mut buckets = self.0.lock();
        if !buckets.contains_key(&actor) {
            buckets.retain(|_, bucket| bucket.reads > 0 || bucket.repaid_at > now);
        }
        let bucket = buckets.entry(actor).or_insert(Bucket { repaid_at: now, reads: 0 });
        if bucket.reads == FOREGROUND_READS_MAX || bucket.repaid_at > now + READ_TIME_SAVED_MAX * READ_TIME_PARTS {
            return None;
        }
        bucket.reads += 1;
        Some(Foreground { time: self.clone(), actor })
    }
}

impl Foreground {
    /// Charges a read that has just ended. `took` must include its padding, or the priority of later reads would reveal its work.
    pub fn charge(self, now: Instant, took: Duration) {
        self.update(|bucket| bucket.repaid_at = bucket.repaid_at.max(now) + took * READ_TIME_PARTS);
    }

    fn update(&self, change: impl FnOnce(&mut Bucket)) {
        change(self.time.0.lock().get_mut(&self.actor).expect("a bucket with permits is kept"));
    }
}

impl Drop for Foreground {
    fn drop(&mut self) {
        self.update(|bucket| bucket.reads -= 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUSY: ActorId = ActorId([1; 32]);
    const OTHER: ActorId = ActorId([2; 32]);

    #[test]
    fn constant_reads_get_one_part_of_the_time() {
        let (time, start, step) = (ReadTime::default(), Instant::now(), Duration::from_millis(1));
        let mut total = Duration::ZERO;
        for now in (0..100_000).map(|steps| start + step * steps) {
            if let Some(permit) = time.foreground(now, BUSY) {
                permit.charge(now, step);
                total += step;
            }
        }
        assert_eq!(total, Duration::from_secs(100) / READ_TIME_PARTS + READ_TIME_SAVED_MAX);
    }

    #[test]
    fn a_long_read_costs_only_its_actor() {
        let (time, now, took) = (ReadTime::default(), Instant::now(), Duration::from_secs(1));
        time.foreground(now, BUSY).unwrap().charge(now, took);
        assert!(time.foreground(now, OTHER).is_some() && time.foreground(now, BUSY).is_none());
        assert!(time.foreground(now + took * READ_TIME_PARTS, OTHER).is_some());
        assert!(time.foreground(now + took * READ_TIME_PARTS, ActorId([3; 32])).is_some());
        assert_eq!(time.0.lock().len(), 1, "idle actors are forgotten");
    }

    #[test]
    fn few_reads_start_before_their_time_is_known() {
        let (time, now) = (ReadTime::default(), Instant::now());
        let mut permits: Vec<_> = std::iter::from_fn(|| time.foreground(now, BUSY)).collect();
        assert_eq!(permits.len(), FOREGROUND_READS_MAX);
        permits.pop();
        assert!(time.foreground(now, BUSY).is_some());
    }
}
