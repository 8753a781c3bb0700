//! How many voters it takes to commit an entry or to elect a leader.

/// The quorum sizes of a set of voters.
///
/// Every quorum is a majority. The methods differ in the property that the caller relies on: consensus needs only that each
/// election quorum intersects each commit quorum.
///
/// ```
/// use synod_types::Quorums;
///
/// let quorums = Quorums::majorities_of(4);
/// assert!(quorums.commits(3) && !quorums.commits(2));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorums {
    majority: usize,
}

impl Quorums {
    /// The quorums of this many `voters`. Recorded governance results depend on these sizes, so they must not change.
    pub const fn majorities_of(voters: usize) -> Self {
        Self { majority: voters / 2 + 1 }
    }

    /// Whether an entry is committed once `count` voters have stored it.
    pub const fn commits(self, count: usize) -> bool {
        count >= self.majority
    }

    /// Whether `count` voters can elect a leader.
    pub const fn elects(self, count: usize) -> bool {
        count >= self.majority
    }

    /// Whether `count` voters are enough to rely on their intersection with every commit quorum. Exactly half of the voters
    /// are not accepted, although they intersect every majority.
    pub const fn meets_every_commit(self, count: usize) -> bool {
        count >= self.majority
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_quorum_is_more_than_half_of_the_voters() {
        for (voters, smallest) in [(0, 1), (1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (64, 33)] {
            let quorums = Quorums::majorities_of(voters);
            for is_quorum in [Quorums::commits, Quorums::elects, Quorums::meets_every_commit] {
                assert!(is_quorum(quorums, smallest) && !is_quorum(quorums, smallest - 1), "{voters} voters");
            }
        }
    }
}
