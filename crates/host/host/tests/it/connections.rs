//! Data transfer and closing of connections.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener};
use std::time::Duration;

use synod_types::NodeId;
use synod_types::boundary::{CONNECTION_WINDOW_BYTES, ConnectionId, Listener, Restart, ToEnclave, ToHost};

use crate::world::{start, start_from_file, write_settings};

#[test]
fn bytes_flow_both_ways_and_closing_sends_the_rest() {
    let world = start("");
    let (mut client, connection) = world.connect();
    client.write_all(b"question").unwrap();
    assert_eq!(world.received(connection, 8), b"question");
    world.write(connection, "answer, ");
    world.write(connection, "and more");
    world.port.send(ToHost::Close { connection });
    let mut all = String::new();
    client.read_to_string(&mut all).unwrap();
    assert_eq!(all, "answer, and more");
}

/// More than a socket holds, so that the sender and the connection's task take turns.
#[test]
fn bytes_keep_their_order_when_the_socket_fills() {
    let world = start("");
    let (mut client, connection) = world.connect();
    let all: Vec<u8> = (0..4_000_000_u32).flat_map(u32::to_le_bytes).collect();
    let (first, rest) = all.split_at(all.len() / 2);
    first.chunks(9_001).for_each(|part| world.write(connection, part.to_vec()));
    let reader = std::thread::spawn(move || {
        let mut received = Vec::new();
        client.read_to_end(&mut received).map(|_| received)
    });
    rest.chunks(1_009).for_each(|part| world.write(connection, part.to_vec()));
    world.port.send(ToHost::Close { connection });
    assert!(reader.join().unwrap().unwrap() == all);
}

#[test]
fn the_kernel_holds_little_for_a_client_that_does_not_read() {
    let world = start("");
    let (_client, connection) = world.connect_with_small_buffer();
    world.write(connection, vec![7; 4 << 20]);
    let mut written = 0;
    while let Ok(ToEnclave::Written { size, .. }) = world.messages.recv_timeout(Duration::from_millis(300)) {
        written += size;
    }
    assert!(written < 1 << 20, "the socket has accepted {written} bytes");
}

#[test]
fn a_stopping_host_closes_connections_without_a_reset() {
    let world = start("");
    let (mut client, connection) = world.connect();
    client.write_all(&vec![7; CONNECTION_WINDOW_BYTES + 1_000]).unwrap();
    world.received(connection, CONNECTION_WINDOW_BYTES);
    world.write(connection, "last");
    world.port.send(ToHost::Close { connection });
    world.port.send(ToHost::Stopped { reason: "as asked".into(), restart: Restart::Allowed });
    world.ended.join().unwrap().unwrap();
    let mut all = String::new();
    client.read_to_string(&mut all).unwrap();
    assert_eq!((all.as_str(), client.take_error().unwrap().map(|error| error.kind())), ("last", None));
}

#[test]
fn sockets_are_read_only_within_the_window() {
    let world = start("");
    let (mut client, connection) = world.connect();
    let writer = std::thread::spawn(move || {
        client.write_all(&vec![7; 3 * CONNECTION_WINDOW_BYTES]).unwrap();
        client
    });
    assert_eq!(world.received(connection, CONNECTION_WINDOW_BYTES).len(), CONNECTION_WINDOW_BYTES);
    // Another connection is served in the meantime. The first has sent nothing more by then.
    let (mut other, other_connection) = world.connect();
    other.write_all(b"x").unwrap();
    assert_eq!(world.received(other_connection, 1), b"x");
    for _ in 0..2 {
        world.port.send(ToHost::Consumed { connection, size: CONNECTION_WINDOW_BYTES });
        assert_eq!(world.received(connection, CONNECTION_WINDOW_BYTES).len(), CONNECTION_WINDOW_BYTES);
    }
    writer.join().unwrap();
}

#[test]
fn half_closed_clients_still_get_their_response() {
    let world = start("");
    let (mut client, connection) = world.connect();
    client.write_all(b"question").unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    assert_eq!(world.received(connection, 8), b"question");
    assert!(matches!(world.next(), ToEnclave::Ended { connection: ended } if ended == connection));
    world.write(connection, "answer");
    world.port.send(ToHost::Close { connection });
    let mut all = String::new();
    client.read_to_string(&mut all).unwrap();
    assert_eq!(all, "answer");
}

#[test]
fn lost_clients_are_detected_by_the_next_write() {
    let world = start("");
    let (client, connection) = world.connect();
    drop(client);
    assert!(matches!(world.next(), ToEnclave::Ended { connection: ended } if ended == connection));
    loop {
        world.write(connection, vec![0; 1_000]);
        match world.next() {
            ToEnclave::Written { .. } => {}
            ToEnclave::Closed { connection: closed } => break assert_eq!(closed, connection),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn dial_results_are_reported_to_the_enclave() {
    let far = start("");
    let near = start(&format!("[peers]\n2 = '{}'\n", far.peers));
    let connection = ConnectionId(1);
    near.port.send(ToHost::Connect { connection, node: NodeId(2) });
    assert!(matches!(near.next(), ToEnclave::Connected { connection: ConnectionId(1) }));
    near.write(connection, "to you");
    let ToEnclave::Accepted { connection: accepted, listener: Listener::Peer } = far.next() else {
        panic!("not accepted")
    };
    assert!(matches!(far.next(), ToEnclave::Located { .. }));
    assert_eq!(far.received(accepted, 6), b"to you");
    far.write(accepted, "and back");
    assert_eq!(near.received(connection, 8), b"and back");

    let unknown = ConnectionId(3);
    near.port.send(ToHost::Connect { connection: unknown, node: NodeId(9) });
    assert!(matches!(near.next(), ToEnclave::Closed { connection } if connection == unknown));

    let unreachable = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let alone = start(&format!("[peers]\n2 = '{unreachable}'\n"));
    alone.port.send(ToHost::Connect { connection, node: NodeId(2) });
    assert!(matches!(alone.next(), ToEnclave::Closed { connection: ConnectionId(1) }));
}

#[test]
fn nodes_added_to_node_toml_are_reached_without_a_restart() {
    let far = start("");
    let near = start_from_file(tempfile::tempdir().unwrap(), "");
    near.port.send(ToHost::Connect { connection: ConnectionId(1), node: NodeId(2) });
    assert!(matches!(near.next(), ToEnclave::Closed { connection: ConnectionId(1) }));
    write_settings(&near.directory, "[peers]\n2 = 'not an address'\nthree = 'x:1'\n");
    near.port.send(ToHost::Connect { connection: ConnectionId(3), node: NodeId(2) });
    assert!(matches!(near.next(), ToEnclave::Closed { connection: ConnectionId(3) }));
    write_settings(&near.directory, &format!("[peers]\n2 = '{}'\n", far.peers));
    near.port.send(ToHost::Connect { connection: ConnectionId(5), node: NodeId(2) });
    assert!(matches!(near.next(), ToEnclave::Connected { connection: ConnectionId(5) }));
}

/// Only this thread runs the lent runtime, so the question can arrive nowhere else.
#[test]
fn a_connection_outlives_the_thread_that_was_lent_to_it() {
    let world = start("");
    let (mut client, connection) = world.connect();
    let lent = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    world.port.lend_thread(connection, lent.handle());
    while lent.metrics().num_alive_tasks() == 0 {
        std::thread::yield_now();
    }
    client.write_all(b"?").unwrap();
    lent.block_on(async {
        while !matches!(world.messages.try_recv(), Ok(ToEnclave::Received { .. })) {
            tokio::task::yield_now().await;
        }
    });
    world.write(connection, vec![7; 4 << 20]);
    drop(lent);
    world.port.send(ToHost::Close { connection });
    assert_eq!(client.read_to_end(&mut Vec::new()).unwrap(), 4 << 20);
}
