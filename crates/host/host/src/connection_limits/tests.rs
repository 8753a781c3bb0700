use synod_types::boundary::SessionLimits;

use super::*;

struct World(Arc<Lock<ConnectionLimits>>);

/// Limits for this many client connections, in all and per address. Two of each are spare.
fn world(total: usize, per_address: usize) -> World {
    let sessions = SessionLimits { total_max: total - 2, per_origin_max: per_address - 2 };
    World(Arc::new(Lock::new(ConnectionLimits::new(Capacity { sessions, spare: 2 }))))
}

impl World {
    fn connect(&self, listener: Listener, address: &str, phase: Phase) -> Option<Permit> {
        Permit::acquire(&self.0, listener, address.parse().unwrap()).inspect(|permit| permit.enter(phase))
    }

    fn client(&self, address: &str, phase: Phase) -> Permit {
        self.connect(Listener::Client, address, phase).unwrap()
    }

    /// Tries a thousand connections, each from the address that `address` returns. Returns those that are still open.
    fn flood(&self, listener: Listener, phase: Phase, address: impl Fn(usize) -> String) -> Vec<Permit> {
        let permits = (0..1_000).filter_map(|number| self.connect(listener, &address(number), phase));
        let mut permits: Vec<_> = permits.collect();
        permits.retain(is_open);
        permits
    }

    fn list(&self, peers: &[(u64, &str)]) {
        self.0.lock().list(&peers.iter().map(|(node, address)| (NodeId(*node), format!("{address}:1"))).collect());
    }
}

fn is_open(permit: &Permit) -> bool {
    !permit.entry.is_closed()
}

fn many(number: usize) -> String {
    format!("198.51.{}.{}", number / 250, number % 250)
}

const UNAUTHENTICATED: [Phase; 4] = [Phase::Silent, Phase::Waiting, Phase::Handshake, Phase::Closing];

#[test]
fn connections_are_limited_per_address_and_in_total() {
    type Address = fn(usize) -> String;
    let rows: [(&str, Address, usize); 5] = [
        ("one address", |_| "192.0.2.1".into(), 3),
        ("the same, as an IPv6 socket shows it", |_| "::ffff:192.0.2.1".into(), 3),
        ("one network", |n| format!("2001:db8::{n:x}"), 3),
        ("many addresses", many, 10),
        ("many networks", |n| format!("2001:db8:0:{n:x}::1"), 10),
    ];
    for (name, address, expected) in rows {
        for phase in [Phase::Authenticated, Phase::Handshake] {
            assert_eq!(world(10, 3).flood(Listener::Client, phase, address).len(), expected, "{name}, {phase:?}");
        }
    }
}

#[test]
fn the_oldest_unauthenticated_connection_makes_room() {
    for phase in UNAUTHENTICATED {
        let world = world(3, 3);
        let held = [("192.0.2.3", Phase::Authenticated), ("192.0.2.1", phase), ("192.0.2.2", phase)];
        let held = held.map(|(address, phase)| world.client(address, phase));
        let _new = world.client("192.0.2.4", Phase::Silent);
        assert_eq!(held.each_ref().map(is_open), [true, false, true], "{phase:?}");
    }
}

#[test]
fn floods_from_ten_addresses_displace_only_themselves() {
    for phase in UNAUTHENTICATED {
        let world = world(100, 50);
        let others = UNAUTHENTICATED.map(|phase| world.client("192.0.2.1", phase));
        let flood = world.flood(Listener::Client, phase, |number| many(number % 10));
        assert!(others.iter().all(is_open) && flood.len() == 96, "{phase:?}");
    }
}

#[test]
fn floods_that_begin_no_handshake_displace_none() {
    type Address = fn(usize) -> String;
    let addresses: [Address; 2] = [|_| "192.0.2.1".into(), many];
    for address in addresses {
        for phase in [Phase::Silent, Phase::Waiting, Phase::Closing] {
            let world = world(100, 50);
            let handshakes: Vec<_> = (0..20).map(|_| world.client("192.0.2.1", Phase::Handshake)).collect();
            world.flood(Listener::Client, phase, address);
            assert!(handshakes.iter().all(is_open), "{phase:?}");
        }
    }
}

#[test]
fn released_permits_return_to_their_address() {
    let world = world(10, 2);
    let mut held = world.flood(Listener::Client, Phase::Authenticated, |_| "192.0.2.1".into());
    drop(world.client("192.0.2.2", Phase::Authenticated));
    assert!(world.connect(Listener::Client, "192.0.2.1", Phase::Silent).is_none());
    held.pop();
    assert!(world.connect(Listener::Client, "192.0.2.1", Phase::Silent).is_some());
    drop(held);
    let limits = world.0.lock();
    assert!(limits.entries.is_empty() && limits.clients.phases.iter().all(|phase| phase.total() == 0));
}

#[test]
fn evicted_connections_stay_evicted() {
    let world = world(2, 2);
    let held = [(); 3].map(|()| world.client("192.0.2.1", Phase::Handshake));
    held[0].enter(Phase::Authenticated);
    assert_eq!((held.each_ref().map(is_open), world.0.lock().entries.len()), ([false, true, true], 2));
}

#[test]
fn unlisted_peers_take_no_permit_of_listed_nodes() {
    let world = world(10, 3);
    world.list(&[(2, "192.0.2.2"), (4, "192.0.2.3")]);
    world.0.lock().set_addresses(NodeId(3), ["192.0.2.3".parse().unwrap(), "2001:db8::3".parse().unwrap()]);
    let peers = |address: &str| world.flood(Listener::Peer, Phase::Authenticated, |_| address.into()).len();
    assert_eq!(peers("203.0.113.1"), PEER_CONNECTIONS_PER_ADDRESS_MAX);
    let unlisted = world.flood(Listener::Peer, Phase::Authenticated, many);
    assert_eq!(unlisted.len(), UNLISTED_PEER_CONNECTIONS_MAX);
    assert_eq!(world.flood(Listener::Client, Phase::Silent, many).len(), 10, "clients have their own quota");
    assert_eq!(peers("2001:db8::4"), 0, "neighbours of a listed IPv6 address are unlisted");
    assert_eq!(peers("192.0.2.2"), PEER_CONNECTIONS_PER_ADDRESS_MAX);
    assert_eq!(peers("192.0.2.3"), 2 * PEER_CONNECTIONS_PER_ADDRESS_MAX, "two nodes have this address");
    assert_eq!(peers("2001:db8::3"), PEER_CONNECTIONS_PER_ADDRESS_MAX);
}

#[test]
fn permits_stay_in_their_quota_when_the_list_changes() {
    let world = world(10, 3);
    let totals = || {
        let limits = world.0.lock();
        [&limits.unlisted_peers, &limits.listed_peers].map(|quota| quota.phases[Phase::Silent as usize].total())
    };
    let connect = || world.connect(Listener::Peer, "192.0.2.2", Phase::Silent).unwrap();
    let before = connect();
    world.list(&[(2, "192.0.2.2")]);
    let listed = connect();
    world.list(&[]);
    let _after = connect();
    assert_eq!(totals(), [2, 1]);
    drop([before, listed]);
    assert_eq!(totals(), [1, 0]);
}

#[test]
fn rejections_are_reported_once() {
    for phase in [Phase::Authenticated, Phase::Silent] {
        let world = world(2, 2);
        assert_eq!(world.0.lock().take_rejected(), None);
        world.flood(Listener::Client, phase, |_| "192.0.2.1".into());
        let expected = Rejected { clients: 998, peers: 0, last: Some("192.0.2.1".parse().unwrap()) };
        assert_eq!(world.0.lock().take_rejected(), Some(expected));
        assert_eq!(world.0.lock().take_rejected(), None);
    }
}
