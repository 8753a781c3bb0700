//! Limits on what the gateway holds for its clients. Each user who logs in gets a share, so that one cannot take it all.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use crate::lock;

/// A limit on some resource. Shared by cloning.
#[derive(Clone)]
pub(crate) struct Quota {
    max: usize,
    used: Arc<Mutex<Used>>,
}

#[derive(Default)]
struct Used {
    total: usize,
    /// By subject. No entry is 0.
    by_user: HashMap<String, usize>,
}

/// A part of a quota, until it is dropped.
pub(crate) struct Permit {
    quota: Quota,
    user: Option<String>,
    amount: usize,
}

/// A user of a gateway gets one of this many parts of its requests, filters, subscriptions and queued transactions.
pub(crate) const USER_SHARES: usize = 16;

impl Quota {
    pub(crate) fn new(max: usize) -> Self {
        Self { max, used: Arc::default() }
    }

    /// Takes a positive `amount` for the user with this subject, or for a client without a login. `None` if it is not free.
    pub(crate) fn take(&self, user: Option<&str>, amount: usize) -> Option<Permit> {
        let mut used = lock(&self.used);
        let own = user.map(|user| used.by_user.get(user).copied().unwrap_or_default() + amount);
        if used.total + amount > self.max || own.is_some_and(|own| own > self.share()) {
            return None;
        }
        used.total += amount;
        used.by_user.extend(user.map(str::to_owned).zip(own));
        Some(Permit { quota: self.clone(), user: user.map(str::to_owned), amount })
    }

    /// Whether this user has taken its whole share.
    pub(crate) fn is_exhausted_by(&self, user: Option<&str>) -> bool {
        user.is_some_and(|user| lock(&self.used).by_user.get(user).is_some_and(|own| *own >= self.share()))
    }

    fn share(&self) -> usize {
        (self.max / USER_SHARES).max(1)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut used = lock(&self.quota.used);
        used.total -= self.amount;
        let own = self.user.as_ref().and_then(|user| used.by_user.remove_entry(user));
        used.by_user.extend(own.map(|(user, own)| (user, own - self.amount)).filter(|(_, own)| *own > 0));
    }
}

/// The most active connections of a gateway's port, if it may open enough files.
pub const CONNECTIONS_MAX: usize = 1_024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_gets_only_a_share() {
        let quota = Quota::new(2 * USER_SHARES);
        let mut taken: Vec<_> = std::iter::from_fn(|| quota.take(Some("alice"), 1)).collect();
        assert_eq!(taken.len(), 2);
        assert!(quota.take(Some("bob"), 2).is_some() && quota.take(Some("bob"), 3).is_none());
        taken.pop();
        assert!(quota.take(Some("alice"), 1).is_some());
        assert!(quota.take(None, 2 * USER_SHARES - 1).is_some() && quota.take(None, 2 * USER_SHARES).is_none());
        taken.clear();
        assert!(lock(&quota.used).by_user.is_empty());
    }
}
