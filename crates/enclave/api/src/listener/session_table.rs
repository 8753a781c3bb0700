//! Shares the sessions of a node among actors.
//!
//! Any actor may use sessions that others do not need. At a limit, the actor with the most sessions gives up its oldest one, unless
//! the new session's actor has about as many: then the new one is refused. This is max-min fairness: if `n` actors want more, each
//! gets an `n`-th. The limit for one address is shared in the same way, because a proxy or a load balancer may serve many actors.
//!
//! All leaves and monitors of an actor count as that actor. Its applications, its governance and its monitors share its sessions by
//! the same rule, so that its own load does not keep a member from voting.
//!
//! The table is in the enclave, because the host must not learn which connections belong to one actor.

use std::collections::HashMap;

use synod_types::ActorId;
use synod_types::boundary::{ConnectionId, Origin, SessionLimits, Shares};

use crate::http::error::Failure;
use crate::purpose::Purpose;

/// The authenticated client connections.
#[derive(Debug)]
pub struct SessionTable {
    limits: SessionLimits,
    sessions: HashMap<ConnectionId, (Origin, Holder)>,
    all: Group,
    /// No group is empty.
    origins: HashMap<Origin, Group>,
}

/// The actor of a session, and what it uses the session for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Holder {
    /// The actor.
    pub actor: ActorId,
    /// The kind of session.
    pub kind: Kind,
}

/// What a session serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// [`Purpose::Applications`].
    Applications,
    /// [`Purpose::Governance`].
    Governance,
    /// A monitor.
    Monitoring,
}

/// A limit is reached, and no holder has to give up a session for the new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareUsedUp;

/// The sessions under one limit.
#[derive(Debug, Default)]
struct Group {
    actors: Shares<ActorId>,
    holders: Shares<Holder>,
}

impl SessionTable {
    /// Starts without sessions.
    pub fn new(limits: SessionLimits) -> Self {
        Self { limits, sessions: HashMap::new(), all: Group::default(), origins: HashMap::new() }
    }

    /// Adds a session, or passes a proxy's connection on to the holder of its next message. Returns the session that was removed to
    /// make room, which the caller must close.
    ///
    /// # Errors
    /// If the holder has its share.
    pub fn admit(
        &mut self,
        connection: ConnectionId,
        origin: Origin,
        holder: Holder,
    ) -> Result<Option<ConnectionId>, ShareUsedUp> {
        self.remove(connection);
        let evicted = self.full_group(origin).map(|group| group.to_evict(holder).ok_or(ShareUsedUp)).transpose()?;
        if let Some(evicted) = evicted {
            self.remove(evicted);
        }
        self.sessions.insert(connection, (origin, holder));
        self.all.insert(holder, connection);
        self.origins.entry(origin).or_default().insert(holder, connection);
        Ok(evicted)
    }

    /// Removes the session of a connection, if it has one.
    pub fn remove(&mut self, connection: ConnectionId) {
        let Some((origin, holder)) = self.sessions.remove(&connection) else { return };
        self.all.remove(holder, connection);
        let group = self.origins.get_mut(&origin).expect("each session is in the group of its origin");
        group.remove(holder, connection);
        if group.actors.total() == 0 {
            self.origins.remove(&origin);
        }
    }

    /// The number of sessions.
    pub fn count(&self) -> usize {
        self.sessions.len()
    }

    /// The group that cannot take another session from `origin`. That of the origin comes first: room there is room in both.
    fn full_group(&self, origin: Origin) -> Option<&Group> {
        let SessionLimits { total_max, per_origin_max } = self.limits;
        let of_origin = self.origins.get(&origin).filter(|group| group.actors.total() >= per_origin_max);
        of_origin.or((self.count() >= total_max).then_some(&self.all))
    }
}

impl Group {
    fn insert(&mut self, holder: Holder, connection: ConnectionId) {
        self.actors.insert(holder.actor, connection);
        self.holders.insert(holder, connection);
    }

    fn remove(&mut self, holder: Holder, connection: ConnectionId) {
        self.actors.remove(holder.actor, connection);
        self.holders.remove(holder, connection);
    }

    /// The session that makes room for one of `new`.
    fn to_evict(&self, new: Holder) -> Option<ConnectionId> {
        let largest = self.actors.largest()?;
        if must_yield(self.actors.count(largest), self.actors.count(new.actor)) {
            return self.holders.oldest(self.largest_of(largest)?);
        }
        let own = self.largest_of(new.actor)?;
        self.holders.oldest(own).filter(|_| must_yield(self.holders.count(own), self.holders.count(new)))
    }

    /// The kind of which `actor` has the most sessions. Among equals, applications come first.
    fn largest_of(&self, actor: ActorId) -> Option<Holder> {
        let holders = [Kind::Governance, Kind::Monitoring, Kind::Applications].map(|kind| Holder { actor, kind });
        holders.into_iter().max_by_key(|holder| self.holders.count(*holder))
    }
}

/// Whether one with `held` sessions gives one up to another with `others`. A difference of one stays, or the two would take a
/// session from each other for ever. But no limit denies a first session.
const fn must_yield(held: usize, others: usize) -> bool {
    held > others + 1 || others == 0
}

impl From<Purpose> for Kind {
    fn from(purpose: Purpose) -> Self {
        match purpose {
            Purpose::Applications => Self::Applications,
            Purpose::Governance => Self::Governance,
        }
    }
}

impl From<ShareUsedUp> for Failure {
    fn from(_: ShareUsedUp) -> Self {
        let message = "this node has no free connection, and the actor has its share of them";
        let hint = "reuse or close the actor's other connections, or retry at another node with the same request id";
        Self::new(503, "TooManyConnections", message, hint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct World {
        table: SessionTable,
        last: u64,
    }

    fn world(total_max: usize, per_origin_max: usize) -> World {
        World { table: SessionTable::new(SessionLimits { total_max, per_origin_max }), last: 0 }
    }

    fn holder(actor: u8, kind: Kind) -> Holder {
        Holder { actor: ActorId([actor; 32]), kind }
    }

    fn applications(actor: u8) -> Holder {
        holder(actor, Kind::Applications)
    }

    impl World {
        /// Connections are numbered from 1. Returns the number of the evicted one.
        fn connect(&mut self, origin: u128, holder: Holder) -> Result<Option<u64>, ShareUsedUp> {
            self.last += 1;
            Ok(self.table.admit(ConnectionId(self.last), Origin(origin), holder)?.map(|evicted| evicted.0))
        }

        /// Tries a hundred connections from ten origins, and counts the admitted ones.
        fn flood(&mut self, holder: Holder) -> usize {
            (0..100_u128).filter(|number| self.connect(number % 10, holder).is_ok()).count()
        }
    }

    #[test]
    fn an_actor_alone_uses_all_and_others_get_equal_shares() {
        let mut world = world(60, 50);
        assert_eq!([1, 2, 3].map(|actor| world.flood(applications(actor))), [60, 30, 20]);
        assert_eq!([1, 2, 3].map(|actor| world.table.all.holders.count(applications(actor))), [20; 3]);
        assert_eq!([1, 2, 3].map(|actor| world.flood(applications(actor))), [0; 3]);
    }

    #[test]
    fn the_oldest_session_of_the_largest_actor_makes_room() {
        let mut world = world(4, 4);
        for actor in [2_u8, 1, 1, 1] {
            assert_eq!(world.connect(actor.into(), applications(actor)), Ok(None));
        }
        assert_eq!(world.connect(3, applications(3)), Ok(Some(2)));
        assert_eq!(world.connect(3, applications(3)), Err(ShareUsedUp), "a difference of one stays");
        world.table.remove(ConnectionId(1));
        assert_eq!(world.connect(3, applications(3)), Ok(None));
    }

    #[test]
    fn actors_behind_one_address_share_its_limit() {
        let mut world = world(100, 4);
        assert_eq!(world.flood(applications(1)), 40);
        // The first actor has the connections 4, 14, 24 and 34 from this origin.
        let outcomes = [(); 3].map(|()| world.connect(3, applications(2)));
        assert_eq!(outcomes, [Ok(Some(4)), Ok(Some(14)), Err(ShareUsedUp)]);
    }

    #[test]
    fn monitors_and_governance_count_as_their_actor() {
        let mut world = world(60, 50);
        assert_eq!([1, 2].map(|actor| world.flood(applications(actor))), [60, 30]);
        assert_eq!([Kind::Governance, Kind::Monitoring].map(|kind| world.flood(holder(1, kind))), [15, 10]);
        assert_eq!(world.table.all.holders.count(applications(2)), 30, "they displace only their actor's sessions");
    }

    #[test]
    fn no_limit_denies_a_first_session() {
        let mut world = world(1, 1);
        let holders = [applications(1), holder(1, Kind::Governance), applications(2), applications(2)];
        assert_eq!(
            holders.map(|holder| world.connect(0, holder)),
            [Ok(None), Ok(Some(1)), Ok(Some(2)), Err(ShareUsedUp)]
        );
    }

    #[test]
    fn proxy_connections_count_for_their_latest_actor() {
        let World { mut table, .. } = world(1, 1);
        for actor in [1, 1, 2] {
            assert_eq!(table.admit(ConnectionId(2), Origin(0), applications(actor)), Ok(None));
        }
        assert_eq!([1, 2].map(|actor| table.all.holders.count(applications(actor))), [0, 1]);
        table.remove(ConnectionId(2));
        assert!(table.count() == 0 && table.origins.is_empty());
    }
}
