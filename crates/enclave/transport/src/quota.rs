//! Quotas: limits on one resource, per actor and for all actors together.
//!
//! A [`Permit`] holds the share of one body, read or connection until it is dropped.

use std::collections::HashMap;
use std::sync::Arc;

use synod_types::ActorId;

use crate::lock::Lock;

/// The limits of one resource and its current use.
#[derive(Debug)]
pub struct Quota {
    total_max: usize,
    per_actor_max: usize,
    taken: Lock<Taken>,
}

#[derive(Debug, Default)]
struct Taken {
    total: usize,
    /// No entry is 0.
    actors: HashMap<ActorId, usize>,
}

/// The amount that one holder uses, until this is dropped.
#[derive(Debug)]
pub struct Permit {
    quota: Arc<Quota>,
    actor: ActorId,
    amount: usize,
}

impl Quota {
    /// Creates an unused quota.
    pub fn new(total_max: usize, per_actor_max: usize) -> Arc<Self> {
        Arc::new(Self { total_max, per_actor_max, taken: Lock::default() })
    }

    /// Creates an empty permit for `actor`.
    #[inline]
    pub fn permit(self: &Arc<Self>, actor: ActorId) -> Permit {
        Permit { quota: Arc::clone(self), actor, amount: 0 }
    }

    /// Creates a permit for `amount`, if the quota allows it.
    #[inline]
    pub fn take(self: &Arc<Self>, actor: ActorId, amount: usize) -> Option<Permit> {
        let mut permit = self.permit(actor);
        permit.grow_to(amount).then_some(permit)
    }

    /// Whether the quota is used up for `actor`.
    #[inline]
    pub fn is_used_up(&self, actor: ActorId) -> bool {
        let taken = self.taken.lock();
        taken.total >= self.total_max || taken.of(actor) >= self.per_actor_max
    }

    /// The amount that `actor` uses.
    pub fn taken_by(&self, actor: ActorId) -> usize {
        self.taken.lock().of(actor)
    }
}

impl Taken {
    fn of(&self, actor: ActorId) -> usize {
        self.actors.get(&actor).copied().unwrap_or(0)
    }

    /// Replaces the amount `old` of one permit of `actor` by `new`.
    fn replace(&mut self, actor: ActorId, old: usize, new: usize) {
        let share = self.of(actor) - old + new;
        self.total = self.total - old + new;
        if share == 0 {
            self.actors.remove(&actor);
        } else {
            self.actors.insert(actor, share);
        }
    }
}

impl Permit {
    /// Grows the permit to `amount`. Returns false, without a change, if the quota does not allow it.
    #[must_use]
    #[inline]
    pub fn grow_to(&mut self, amount: usize) -> bool {
        let Some(more @ 1..) = amount.checked_sub(self.amount) else { return true };
        let mut taken = self.quota.taken.lock();
        let is_within = |taken: usize, max: usize| taken.checked_add(more).is_some_and(|sum| sum <= max);
        if !is_within(taken.of(self.actor), self.quota.per_actor_max) || !is_within(taken.total, self.quota.total_max) {
            return false;
        }
        taken.replace(self.actor, self.amount, amount);
        self.amount = amount;
        true
    }

    /// Sets the amount, even above the quota: for resources that are already in use.
    #[inline]
    pub fn set(&mut self, amount: usize) {
        if amount != self.amount {
            self.quota.taken.lock().replace(self.actor, self.amount, amount);
            self.amount = amount;
        }
    }

    /// The largest amount that the quota allows for this permit.
    pub fn amount_max(&self) -> usize {
        let taken = self.quota.taken.lock();
        let others = |taken: usize| taken - self.amount;
        let of_actor = self.quota.per_actor_max.saturating_sub(others(taken.of(self.actor)));
        of_actor.min(self.quota.total_max.saturating_sub(others(taken.total)))
    }

    /// Whether the quota is used up for the permit's actor.
    #[inline]
    pub fn is_used_up(&self) -> bool {
        self.quota.is_used_up(self.actor)
    }
}

impl Drop for Permit {
    #[inline]
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(quota: &Quota) -> (usize, usize) {
        let taken = quota.taken.lock();
        (taken.total, taken.actors.len())
    }

    #[test]
    fn quotas_limit_each_actor_and_the_total() {
        let quota = Quota::new(10, 4);
        let [one, two, three] = [1, 2, 3].map(|byte| ActorId([byte; 32]));
        let first = quota.take(one, 3).unwrap();
        assert!(quota.take(one, 2).is_none(), "its share is taken");
        let _others = [quota.take(one, 1).unwrap(), quota.take(two, 4).unwrap()];
        assert!(quota.take(three, 3).is_none(), "all is taken");
        assert!(quota.take(three, 0).is_some());
        drop(first);
        let last = quota.take(three, 4).unwrap();
        assert_eq!(taken(&quota), (9, 3));
        drop(last);
        assert_eq!(taken(&quota), (5, 2));
    }

    #[test]
    fn permits_grow_within_the_quota_but_may_be_set_above_it() {
        let quota = Quota::new(10, 4);
        let actor = ActorId([1; 32]);
        let mut permit = quota.permit(actor);
        assert!(permit.grow_to(3) && permit.grow_to(2) && permit.grow_to(4));
        assert!(!permit.grow_to(5) && !permit.grow_to(usize::MAX));
        permit.set(12);
        assert_eq!(taken(&quota), (12, 1));
        assert!(quota.is_used_up(ActorId([2; 32])), "there is nothing left for others");
        assert_eq!((permit.amount_max(), quota.permit(actor).amount_max()), (4, 0));
        permit.set(3);
        assert!(!permit.is_used_up());
        drop(permit);
        assert_eq!(taken(&quota), (0, 0));
    }
}
