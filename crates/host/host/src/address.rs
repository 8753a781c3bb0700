//! Addresses of the form `host:port`: their flaws, and how to listen at them and dial them.
//!
//! A name stands for all of its IP addresses, of both versions.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::time::Duration;

use socket2::SockRef;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::HostError;

/// Why an address may not mean what its author meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error("it contains a slash; write host:port, without a scheme or a path")]
    Url,
    #[error("it does not end in a colon and a port of at most 65535")]
    Port,
    #[error("its host is neither a name nor an IP address")]
    Host,
    #[error("a number with a leading zero would be read as octal; remove the zero")]
    Octal,
    #[error("its host is not four decimal numbers of at most 255, so the system may read another address")]
    Numbers,
    #[error("its last group is read as the port; write an IPv6 address as [2001:db8::7]:7000")]
    Brackets,
}

impl Flaw {
    /// The flaw of `address`, if it has one.
    pub fn of(address: &str) -> Option<Self> {
        if address.parse::<SocketAddr>().is_ok() {
            return None;
        }
        if address.contains('/') {
            return Some(Self::Url);
        }
        match address.rsplit_once(':') {
            Some((host, port)) if port.parse::<u16>().is_ok() => Self::of_host(host),
            _ => Some(Self::Port),
        }
    }

    /// The system's resolver reads numbers as `inet_aton` does: `010.1` is 8.0.0.1.
    fn of_host(host: &str) -> Option<Self> {
        let is_foreign = |char: char| char.is_whitespace() || char.is_control() || "[],".contains(char);
        let is_number = |part: &str| {
            part.parse::<u64>().is_ok() || part.to_lowercase().strip_prefix("0x").is_some_and(is_hexadecimal)
        };
        let is_octal = |part: &str| part.starts_with('0') && part.parse::<u64>().is_ok_and(|decimal| decimal > 7);
        if host.is_empty() || host.contains(is_foreign) {
            Some(Self::Host)
        } else if host.contains(':') {
            Some(Self::Brackets)
        } else if host.parse::<Ipv4Addr>().is_ok() || !host.split('.').all(is_number) {
            None
        } else if host.split('.').any(is_octal) {
            Some(Self::Octal)
        } else {
            Some(Self::Numbers)
        }
    }
}

fn is_hexadecimal(digits: &str) -> bool {
    u64::from_str_radix(digits, 16).is_ok()
}

/// Refuses an address that cannot mean what its author meant.
fn check(address: &str) -> io::Result<()> {
    match Flaw::of(address) {
        None | Some(Flaw::Numbers | Flaw::Brackets) => Ok(()),
        Some(flaw) => Err(io::Error::new(ErrorKind::InvalidInput, flaw)),
    }
}

/// Listens at every IP address of `address` that this machine has. Returns at least one socket.
pub fn listen(address: &str) -> Result<Vec<TcpListener>, HostError> {
    let bound = check(address).and_then(|()| address.to_socket_addrs()).and_then(bind_all);
    bound.map_err(|source| HostError::AddressNotAvailable { address: address.into(), source })
}

fn bind_all(addresses: impl IntoIterator<Item = SocketAddr>) -> io::Result<Vec<TcpListener>> {
    let (mut sockets, mut bound, mut failure) = (Vec::new(), Vec::<SocketAddr>::new(), no_address());
    for mut address in addresses {
        // With port 0, the system chooses one port for all.
        if let Some(first) = bound.first() {
            address.set_port(first.port());
        }
        if bound.contains(&address) {
            continue;
        }
        match bind(address) {
            Ok(socket) => {
                bound.push(socket.local_addr()?);
                sockets.push(socket);
            }
            // Some clients of the name would reach another program.
            Err(error) if error.kind() == ErrorKind::AddrInUse => return Err(error),
            Err(error) => {
                tracing::info!(%address, %error, "not listening at this address");
                failure = error;
            }
        }
    }
    if sockets.is_empty() { Err(failure) } else { Ok(sockets) }
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = TcpListener::bind(address)?;
    SockRef::from(&socket).listen(BACKLOG_MAX)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// The IP addresses of `address`, in the system's order of preference.
pub async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    check(address)?;
    Ok(timeout(LOOK_UP_TIME_MAX, lookup_host(address)).await??.collect())
}

/// Connects to `host:port`, at the first of its IP addresses that answers.
///
/// # Errors
/// If the address is malformed or unknown, or no IP address answers in time.
pub async fn dial(address: &str) -> io::Result<TcpStream> {
    dial_any(resolve(address).await?).await
}

/// Connects to the first of `addresses` that answers.
pub async fn dial_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    first_success(addresses.into_iter().map(connect).collect()).await
}

async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    timeout(CONNECT_TIME_MAX, TcpStream::connect(address)).await?
}

/// Starts each attempt when the one before has failed or is slow, so that a silent address delays the others little (RFC 8305,
/// section 5). Fails with the last error.
async fn first_success<T, F>(attempts: Vec<F>) -> io::Result<T>
where
    T: Send + 'static,
    F: Future<Output = io::Result<T>> + Send + 'static,
{
    let (mut attempts, mut running, mut failure) = (attempts.into_iter(), JoinSet::new(), no_address());
    loop {
        if let Some(attempt) = attempts.next() {
            running.spawn(attempt);
        }
        match timeout(ATTEMPT_DELAY, running.join_next()).await {
            Ok(None) => return Err(failure),
            Ok(Some(ended)) => match ended? {
                Ok(success) => return Ok(success),
                Err(error) => failure = error,
            },
            Err(_) => {}
        }
    }
}

fn no_address() -> io::Error {
    io::Error::new(ErrorKind::NotFound, "the name has no IP address")
}

/// Connections that the kernel holds until the host accepts them: as many as Linux allows by default. A client beyond them waits
/// for a second.
const BACKLOG_MAX: i32 = 4_096;

/// The timeout for resolving a name: the system asks its second name server after five seconds.
const LOOK_UP_TIME_MAX: Duration = Duration::from_secs(6);

/// The timeout for dialling one IP address of a peer. Beyond that, an election is likely anyway.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(3);

/// The head start of an attempt, as RFC 8305 recommends it.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[test]
    fn doubtful_addresses_have_a_flaw() {
        let rows: [(Option<Flaw>, &[&str]); 7] = [
            (None, &["10.0.0.7:7000", "[2001:db8::7]:7000", "node-1.example.:7000", "010.example:1", "0xford:1"]),
            (Some(Flaw::Url), &["https://node:7000", "node:7000/", "10.0.0.0/8:7000"]),
            (Some(Flaw::Port), &["", "node", "7000", "node:", "node:65536", "node:7,000", "node:7000 ", "[::1]"]),
            (Some(Flaw::Host), &[":7000", " node:7000", "node\u{a0}:7000", "[node]:7000", "a:1,b:2"]),
            (Some(Flaw::Octal), &["010.0.0.7:7000", "192.168.001.020:7000", "10.0.0.08:7000"]),
            (Some(Flaw::Numbers), &["10.0.7:7000", "192.168.001.001:7000", "0x7f.1:7000", "10.0.0.256:7000", "0:1"]),
            (Some(Flaw::Brackets), &["2001:db8::7:7000", "::1"]),
        ];
        for (flaw, addresses) in rows {
            for address in addresses {
                assert_eq!(Flaw::of(address), flaw, "{address:?}");
            }
        }
    }

    /// The system would read 127.0.0.8.
    #[tokio::test]
    async fn octal_addresses_are_not_used() {
        let refused = crate::explained(&listen("127.0.0.010:0").unwrap_err());
        assert!(refused.contains("127.0.0.010:0") && refused.contains("octal"), "{refused}");
        assert_eq!(resolve("127.0.0.010:1").await.unwrap_err().kind(), ErrorKind::InvalidInput);
    }

    #[test]
    fn all_addresses_of_a_name_are_bound_on_one_port() {
        let at = |last: u8, port: u16| SocketAddr::from(([127, 0, 0, last], port));
        let sockets = bind_all([at(77, 0), at(78, 0), at(77, 0)]).unwrap();
        let bound: Vec<_> = sockets.iter().map(|socket| socket.local_addr().unwrap()).collect();
        let port = bound[0].port();
        assert_eq!(bound, [at(77, port), at(78, port)]);
        assert_eq!(bind_all([at(79, port), at(78, port)]).unwrap_err().kind(), ErrorKind::AddrInUse);
    }

    /// No machine can bind a link-local address without naming an interface.
    #[test]
    fn addresses_that_the_machine_lacks_are_skipped() {
        let [lacking, own] = ["[fe80::1]:0", "127.0.0.1:0"].map(|address| address.parse::<SocketAddr>().unwrap());
        assert_eq!(bind_all([lacking, own]).unwrap().len(), 1);
        assert!(bind_all([lacking]).is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn silent_and_refusing_addresses_do_not_hide_later_ones() {
        let attempt = |outcome: &'static str| async move {
            match outcome {
                "silent" => pending().await,
                "refuses" => Err(io::Error::from(ErrorKind::ConnectionRefused)),
                _ => Ok(outcome),
            }
        };
        let attempts = ["silent", "refuses", "silent", "first", "second"].map(attempt);
        assert_eq!(first_success(Vec::from(attempts)).await.unwrap(), "first");
        let refused = first_success(vec![attempt("refuses"), attempt("refuses")]).await;
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    }
}
