//! Connection limits and idle timeouts.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use synod_types::boundary::{ToEnclave, ToHost};

use crate::world::{World, connect_from, is_ended, is_open, start};

/// The connections beyond the limits on sessions.
const SPARE: usize = 1_024;

/// Opens client connections that send nothing.
fn silent(world: &World, count: usize) -> Vec<TcpStream> {
    (0..count).map(|_| TcpStream::connect(world.clients).unwrap()).collect()
}

#[test]
fn one_address_gets_only_its_share_of_connections() {
    let world = start("connections_per_address_max = 2\n");
    // All of 127.0.0.0/8 is this machine. Another address has its own share.
    let elsewhere = connect_from([127, 0, 0, 2], world.clients);
    let (session, _) = world.authenticated(TcpStream::connect(world.clients).unwrap());
    let (handshake, _) = world.connect();
    let mut flood = silent(&world, SPARE + 10);
    let (oldest, newest) = flood.split_at_mut(10);
    assert!(oldest.iter_mut().all(is_ended));
    assert!(newest.iter().chain([&elsewhere, &session, &handshake]).all(is_open));
    // The enclave has heard of none of them, and a new client gets in.
    world.connect();
}

#[test]
fn closed_connections_keep_their_bytes_until_they_make_room() {
    let world = start("connections_per_address_max = 1\nconnections_per_second_max = 100_000\n");
    // More than the client's socket receives, and less than both sockets hold.
    let size = 40 << 10;
    let [mut evicted, mut patient] = [(); 2].map(|()| {
        let (client, connection) = world.connect_with_small_buffer();
        client.shutdown(Shutdown::Write).unwrap();
        assert!(matches!(world.next(), ToEnclave::Ended { .. }));
        world.write(connection, vec![7; size]);
        let mut written = 0;
        while written < size {
            let ToEnclave::Written { size, .. } = world.next() else { panic!("not written") };
            written += size;
        }
        world.port.send(ToHost::Close { connection });
        world.settle();
        client
    });
    let _sessions: Vec<_> =
        (0..SPARE).map(|_| world.authenticated(TcpStream::connect(world.clients).unwrap())).collect();
    assert_eq!(evicted.read_to_end(&mut Vec::new()).unwrap_err().kind(), ErrorKind::ConnectionReset);
    assert_eq!(patient.read_to_end(&mut Vec::new()).unwrap(), size);
}

/// An unlisted peer has eight connections.
#[test]
fn the_enclave_learns_of_evicted_handshakes() {
    let world = start("");
    let connect = || TcpStream::connect(world.peers).unwrap();
    let _sessions: Vec<_> = (0..7).map(|_| world.authenticated(connect())).collect();
    let (mut evicted, handshake) = world.accepted(connect());
    let new = connect();
    assert!(matches!(world.next(), ToEnclave::Closed { connection } if connection == handshake));
    assert!(is_ended(&mut evicted));
    let _last = world.authenticated(new);
    assert!(is_ended(&mut connect()), "authenticated connections stay");
}

#[test]
fn connections_from_one_address_have_one_origin() {
    let world = start("");
    let [first, second, other] = [1, 1, 2].map(|host| {
        connect_from([127, 0, 0, host], world.clients).write_all(b"!").unwrap();
        loop {
            if let ToEnclave::Located { origin, .. } = world.next() {
                break origin;
            }
        }
    });
    assert!(first == second && first != other);
}

/// Forty connections wait behind the first one, one second each.
#[test]
fn a_flood_from_one_address_delays_others_by_one_turn() {
    let world = start("connections_per_second_max = 1\n");
    let mut flood = silent(&world, 40);
    flood.iter_mut().for_each(|stream| stream.write_all(b"flood").unwrap());
    connect_from([127, 0, 0, 2], world.clients).write_all(b"from elsewhere").unwrap();
    let received = std::iter::repeat_with(|| world.next()).filter_map(|message| match message {
        ToEnclave::Received { bytes, .. } => bytes.check(Ok::<_, ()>).ok(),
        _ => None,
    });
    let before = received.take_while(|bytes| *bytes == "flood").count();
    assert!(before <= 10, "{before} were handed on before it");
}

#[test]
fn unlisted_peers_do_not_lock_out_listed_nodes() {
    let world = start("[peers]\n2 = '127.0.0.2:1'\n");
    let connect = |host| connect_from([127, 0, 0, host], world.peers);
    let silent: Vec<_> = (0..200).map(|number| connect(10 + number % 20)).collect();
    let _unlisted: Vec<_> = (30..94).map(|host| world.authenticated(connect(host))).collect();
    assert!(silent.into_iter().all(|mut stream| is_ended(&mut stream)), "they have made room");
    assert!(is_ended(&mut connect(94)), "64 unlisted peers are connected");
    world.authenticated(connect(2));
}

/// An unlisted address gets eight connections. More are accepted only if the name of two nodes was resolved to it.
#[test]
fn host_names_of_peers_are_resolved_for_their_quota() {
    let world = start("[peers]\n2 = 'localhost:1'\n3 = 'localhost:1'\n");
    let keeps_sixteen = || {
        let streams: Vec<_> = (0..17).map(|_| TcpStream::connect(world.peers).unwrap()).collect();
        // The host has seen all of them when it hands on a later one.
        let (_later, connection) = world.accepted(connect_from([127, 0, 0, 2], world.peers));
        world.port.send(ToHost::Close { connection });
        world.settle();
        streams.iter().filter(|stream| is_open(stream)).count() >= 16
    };
    assert!((0..1_000).any(|_| keeps_sixteen()));
}

#[test]
fn closed_connections_end_although_the_client_keeps_sending() {
    let world = start("");
    let (mut client, connection) = world.connect();
    world.port.send(ToHost::Close { connection });
    assert!(is_ended(&mut client));
    let is_reset = |_| {
        std::thread::sleep(Duration::from_millis(100));
        client.write_all(b"x").is_err()
    };
    assert!((0..600).any(is_reset));
}

#[test]
fn only_idle_clients_are_closed() {
    // A busy machine may stop this thread for a second or two, which must not make the busy client idle.
    let world = start("idle_seconds_max = 5\n");
    // The busy client is the older one, so it would be closed first if its writes did not count.
    let (mut busy, _) = world.connect();
    let (mut silent, connection) = world.connect();
    silent.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
    while !is_ended(&mut silent) {
        busy.write_all(b"x").expect("the busy client stays connected");
    }
    let first_closed = loop {
        if let ToEnclave::Closed { connection } = world.next() {
            break connection;
        }
    };
    assert_eq!(first_closed, connection);
    assert!(is_open(&busy));
}

#[test]
fn a_thousand_idle_connections_do_not_affect_others() {
    let world = start("");
    let idle: Vec<_> = (0..1_000).map(|_| world.connect()).collect();
    let (mut client, connection) = world.connect();
    client.write_all(b"hello").unwrap();
    assert_eq!(world.received(connection, 5), b"hello");
    drop(idle);
}
