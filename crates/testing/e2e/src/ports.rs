//! Ports for the programs that a test starts.

use std::net::{Ipv4Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

/// Two ports of 127.0.0.1 without a listener. The system never chooses them again while this process runs.
///
/// So a node finds its ports free after each restart. It must bind them with `SO_REUSEADDR`, as Rust and most servers do.
///
/// # Panics
/// If there are none.
pub fn free_ports() -> [u16; 2] {
    [(); 2].map(|()| reserve(0).expect("a port is free"))
}

/// Keeps sandboxes off the port of this address while this process runs. A node can still listen on it.
pub(crate) fn keep_port(address: &str) {
    let (_host, port) = address.rsplit_once(':').expect("an address has a port");
    // The test may have started a program on that port, which then holds it.
    let _ = reserve(port.parse().expect("a port is a number"));
}

fn reserve(port: u16) -> std::io::Result<u16> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())?;
    let address = socket.local_addr()?.as_socket().ok_or(std::io::ErrorKind::AddrNotAvailable)?;
    // Linux skips a bound port when it chooses one, but lets a listener share it with a socket that does not listen.
    std::mem::forget(socket);
    Ok(address.port())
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
