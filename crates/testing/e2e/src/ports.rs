//! Ports for the programs that a test starts.

use std::mem::ManuallyDrop;
use std::net::{Ipv4Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

/// A port of 127.0.0.1 without a listener. The system does not choose it again until this is dropped.
///
/// So a node finds its port free after each restart. It must bind it with `SO_REUSEADDR`, as Rust and most servers do.
#[derive(Debug)]
pub struct ReservedPort {
    number: u16,
    /// Linux skips a bound port when it chooses one, but lets a listener share it with a socket that does not listen.
    _socket: Socket,
}

impl ReservedPort {
    /// Reserves any free port.
    ///
    /// # Panics
    /// If there is none.
    pub fn any() -> Self {
        Self::bind(0).expect("a port is free")
    }

    /// Its number.
    pub const fn number(&self) -> u16 {
        self.number
    }

    fn bind(port: u16) -> std::io::Result<Self> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())?;
        let address = socket.local_addr()?.as_socket().ok_or(std::io::ErrorKind::AddrNotAvailable)?;
        Ok(Self { number: address.port(), _socket: socket })
    }

    /// Keeps the port reserved while this process runs.
    fn keep(self) -> u16 {
        ManuallyDrop::new(self).number
    }
}

/// Two ports that stay [reserved](ReservedPort) while this process runs.
///
/// # Panics
/// If there are none.
pub fn free_ports() -> [u16; 2] {
    [(); 2].map(|()| ReservedPort::any().keep())
}

/// Keeps sandboxes off the port of this address while this process runs. A node can still listen on it.
pub(crate) fn keep_port(address: &str) {
    let (_host, port) = address.rsplit_once(':').expect("an address has a port");
    // The test may have started a program on that port, which then holds it.
    if let Ok(port) = ReservedPort::bind(port.parse().expect("a port is a number")) {
        port.keep();
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_port_goes_only_to_a_listener_that_names_it() {
        let ports = free_ports();
        for _ in 0..2 {
            assert!(TcpStream::connect(("127.0.0.1", ports[0])).is_err());
            let _listener = TcpListener::bind(("127.0.0.1", ports[0])).unwrap();
            TcpStream::connect(("127.0.0.1", ports[0])).unwrap();
        }
        let any = |_| TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        assert!((0..30_000).map(any).all(|port| !ports.contains(&port)));
    }
}
