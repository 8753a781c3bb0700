//! Selects ports for local nodes, and keeps other sandboxes off them while a node starts or restarts.
//!
//! Ports in the system's ephemeral range are excluded. An outgoing connection could take such a port while the network
//! is stopped, or a dialler could even connect to itself.

use std::io;
use std::net::Ipv4Addr;

use tokio::net::TcpSocket;

use crate::failure::Failure;

/// A port of 127.0.0.1 that no other sandbox selects while this value exists.
///
/// Linux lets sockets share a port if all of them have `SO_REUSEADDR` and at most one listens. The reservation is a
/// socket that has the option and never listens. So a node can listen on the port, and [`reserve`] cannot bind it.
/// Other systems share no ports, so there the port is only known to have been free.
pub struct ReservedPort {
    number: u16,
    _socket: Option<TcpSocket>,
}

impl ReservedPort {
    /// Reserves a port of an earlier run, even if connections of that run are still in the state `TIME_WAIT`.
    ///
    /// This cannot notice a sandbox that has reserved the port since that run, and whose node does not listen yet.
    ///
    /// # Errors
    /// If a program listens on it.
    pub fn again(number: u16) -> io::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(cfg!(unix))?;
        Self::bind(socket, number)
    }

    /// The number of the port.
    pub fn number(&self) -> u16 {
        self.number
    }

    /// Reserves a port to which no other socket is bound.
    fn unused(number: u16) -> io::Result<Self> {
        Self::bind(TcpSocket::new_v4()?, number)
    }

    fn bind(socket: TcpSocket, number: u16) -> io::Result<Self> {
        socket.bind((Ipv4Addr::LOCALHOST, number).into())?;
        socket.set_reuseaddr(true)?;
        Ok(Self { number, _socket: cfg!(target_os = "linux").then_some(socket) })
    }
}

/// Reserves `count` unused ports.
///
/// # Errors
/// If there are not enough.
pub fn reserve(count: usize) -> Result<Vec<ReservedPort>, Failure> {
    let top = outgoing_from().clamp(LOWEST + SPAN_MIN, u16::MAX);
    let start = LOWEST + u16::from_be_bytes(synod_crypto::random_bytes()) % (top - LOWEST);
    let candidates = (start..top).chain(LOWEST..start);
    let found: Vec<_> = candidates.filter_map(|number| ReservedPort::unused(number).ok()).take(count).collect();
    if found.len() < count {
        return Err(Failure::new(
            format!("127.0.0.1 has no {count} free ports"),
            "stop the programs that use them, or wait a minute",
        ));
    }
    Ok(found)
}

/// The start of the system's ephemeral port range.
fn outgoing_from() -> u16 {
    let range = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    range.split_whitespace().next().and_then(|text| text.parse().ok()).unwrap_or(LINUX_DEFAULT)
}

const LOWEST: u16 = 10_000;

/// The minimum range, for systems whose ephemeral range covers nearly all ports.
const SPAN_MIN: u16 = 10_000;

const LINUX_DEFAULT: u16 = 32_768;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::io::Read;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn ports_are_distinct_and_outside_the_ephemeral_range() {
        let ports: BTreeSet<_> = reserve(20).unwrap().iter().map(ReservedPort::number).collect();
        assert_eq!(ports.len(), 20);
        assert!(ports.iter().all(|port| *port < outgoing_from().max(LOWEST + SPAN_MIN)));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_reserved_port_goes_to_a_node_but_to_no_sandbox() {
        let reserved = reserve(1).unwrap().remove(0);
        for _restart in 0..2 {
            assert_eq!(ReservedPort::unused(reserved.number).err().unwrap().kind(), io::ErrorKind::AddrInUse);
            let _node = TcpListener::bind((Ipv4Addr::LOCALHOST, reserved.number)).unwrap();
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn an_earlier_port_is_kept_unless_a_program_listens() {
        let reserved = reserve(1).unwrap().remove(0);
        let address = (Ipv4Addr::LOCALHOST, reserved.number);
        let node = TcpListener::bind(address).unwrap();
        assert_eq!(ReservedPort::again(reserved.number).err().unwrap().kind(), io::ErrorKind::AddrInUse);

        // The node closes first, so its end of the connection stays in TIME_WAIT.
        let mut client = TcpStream::connect(address).unwrap();
        drop(node.accept().unwrap());
        assert_eq!(client.read(&mut [0]).unwrap(), 0);
        drop((client, node));
        ReservedPort::again(reserved.number).unwrap();
    }
}
