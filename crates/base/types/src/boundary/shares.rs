//! The holders of connections, for deciding which connection makes room for a new one.
//!
//! The host counts by address, and the enclave by actor. Both close the oldest connection of the largest holder.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::ConnectionId;

/// The connections of each holder. A lower number stands for an older connection. All operations take logarithmic time.
///
/// ```
/// use synod_types::boundary::{ConnectionId, Shares};
///
/// let mut shares = Shares::default();
/// for (holder, number) in [("north", 2), ("south", 4), ("south", 6)] {
///     shares.insert(holder, ConnectionId(number));
/// }
/// assert_eq!((shares.total(), shares.largest()), (3, Some("south")));
/// assert_eq!(shares.oldest("south"), Some(ConnectionId(4)));
/// ```
#[derive(Debug)]
pub struct Shares<H> {
    /// No set is empty.
    connections: BTreeMap<H, BTreeSet<ConnectionId>>,
    /// Each holder, after the number of its connections and the oldest one.
    ranking: BTreeSet<(usize, Reverse<ConnectionId>, H)>,
    total: usize,
}

impl<H> Default for Shares<H> {
    fn default() -> Self {
        Self { connections: BTreeMap::new(), ranking: BTreeSet::new(), total: 0 }
    }
}

impl<H: Copy + Ord> Shares<H> {
    /// Adds a connection of `holder`.
    pub fn insert(&mut self, holder: H, connection: ConnectionId) {
        self.change(holder, |held| held.insert(connection));
    }

    /// Removes a connection, if `holder` has it.
    pub fn remove(&mut self, holder: H, connection: ConnectionId) {
        self.change(holder, |held| held.remove(&connection));
    }

    /// The number of all connections.
    pub const fn total(&self) -> usize {
        self.total
    }

    /// The number of connections of `holder`.
    pub fn count(&self, holder: H) -> usize {
        self.connections.get(&holder).map_or(0, BTreeSet::len)
    }

    /// The holder with the most connections. Among equals, the one with the oldest connection.
    pub fn largest(&self) -> Option<H> {
        self.ranking.last().map(|(_, _, holder)| *holder)
    }

    /// The oldest connection of `holder`.
    pub fn oldest(&self, holder: H) -> Option<ConnectionId> {
        self.connections.get(&holder)?.first().copied()
    }

    fn change(&mut self, holder: H, change: impl FnOnce(&mut BTreeSet<ConnectionId>) -> bool) {
        let mut held = self.connections.remove(&holder).unwrap_or_default();
        if let Some(&oldest) = held.first() {
            self.ranking.remove(&(held.len(), Reverse(oldest), holder));
        }
        self.total -= held.len();
        change(&mut held);
        self.total += held.len();
        if let Some(&oldest) = held.first() {
            self.ranking.insert((held.len(), Reverse(oldest), holder));
            self.connections.insert(holder, held);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holders_rank_by_count_and_then_by_age() {
        let mut shares = Shares::default();
        let all = [('c', 6), ('c', 8), ('b', 2), ('a', 4)].map(|(holder, number)| (holder, ConnectionId(number)));
        all.into_iter().for_each(|(holder, connection)| shares.insert(holder, connection));
        shares.remove('a', ConnectionId(8));
        assert_eq!((shares.total(), shares.count('a'), shares.count('c')), (4, 1, 2), "8 is not a connection of a");
        let mut closed = Vec::new();
        while let Some(holder) = shares.largest() {
            let oldest = shares.oldest(holder).unwrap();
            shares.remove(holder, oldest);
            closed.push(oldest.0);
        }
        assert_eq!(closed, [6, 2, 4, 8]);
        assert!(shares.total() == 0 && shares.connections.is_empty());
    }
}
