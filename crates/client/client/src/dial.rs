//! Opens a TCP connection to a node at any address of its host name.
//!
//! The address from the network file's loading comes first. If it fails or stays silent, the name is looked up again, and the
//! attempts at its addresses overlap (RFC 8305, "Happy Eyeballs"). So an unreachable IPv6 address does not hide an IPv4 address.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::{LinkError, NodeEntry};

/// The addresses of one node's host name.
#[derive(Debug, Default)]
pub(crate) struct Addresses(Mutex<Lookup>);

#[derive(Debug, Default)]
struct Lookup {
    ended_at: Option<Instant>,
    /// The result of the last lookup that has found any.
    found: Vec<SocketAddr>,
}

impl Addresses {
    /// A connection to `node`, with the address that has accepted it.
    pub(crate) async fn dial(&self, node: &NodeEntry) -> Result<(SocketAddr, TcpStream), LinkError> {
        let others = async {
            let Some(name) = node.name_and_port() else { return Vec::new() };
            self.current(async { lookup_host(name).await.into_iter().flatten().collect() }).await
        };
        race(node.address, others).await
    }

    /// The result of `lookup`, or the last good one. Concurrent callers share a lookup.
    async fn current(&self, lookup: impl Future<Output = Vec<SocketAddr>>) -> Vec<SocketAddr> {
        let mut last = self.0.lock().await;
        if last.ended_at.is_none_or(|ended_at| ended_at.elapsed() >= LOOKUP_AGE_MAX) {
            let found = timeout(LOOKUP_TIMEOUT, lookup).await.unwrap_or_default();
            if !found.is_empty() {
                last.found = found;
            }
            last.ended_at = Some(Instant::now());
        }
        last.found.clone()
    }
}

/// The first connection to `first` or to one of `others`, which is polled only if `first` is late.
async fn race(
    first: SocketAddr,
    others: impl Future<Output = Vec<SocketAddr>>,
) -> Result<(SocketAddr, TcpStream), LinkError> {
    let unknown = io::Error::new(io::ErrorKind::NotFound, "the node's host name has no address");
    let mut attempts = Attempts { pending: JoinSet::new(), failure: (first, unknown) };
    if first.port() != 0
        && let Some(connected) = attempts.add(first).await
    {
        return Ok(connected);
    }
    let mut others = tokio::select! {
        Some(connected) = attempts.connected() => return Ok(connected),
        others = others => others,
    };
    others.retain(|other| *other != first);
    // If one address is unreachable, its whole family often is.
    others.sort_by_key(|other| other.is_ipv4() == first.is_ipv4());
    for other in others {
        if let Some(connected) = attempts.add(other).await {
            return Ok(connected);
        }
    }
    let connected = attempts.connected().await;
    let (address, error) = attempts.failure;
    connected.ok_or_else(|| LinkError::NotConnected { address, source: error.into() })
}

/// Overlapping attempts to connect. Dropping them cancels them.
struct Attempts {
    pending: JoinSet<(SocketAddr, io::Result<TcpStream>)>,
    /// The latest one that has failed.
    failure: (SocketAddr, io::Error),
}

impl Attempts {
    /// Begins an attempt, and waits a moment for any to succeed.
    async fn add(&mut self, address: SocketAddr) -> Option<(SocketAddr, TcpStream)> {
        self.pending.spawn(async move { (address, TcpStream::connect(address).await) });
        timeout(ATTEMPT_DELAY, self.connected()).await.ok().flatten()
    }

    /// The next connection. `None` once all attempts have failed.
    async fn connected(&mut self) -> Option<(SocketAddr, TcpStream)> {
        loop {
            match self.pending.join_next().await?.ok()? {
                (address, Ok(stream)) => return Some((address, stream)),
                (address, Err(error)) => self.failure = (address, error),
            }
        }
    }
}

/// The head start of an attempt before the next one: RFC 8305, section 5.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// How long a client uses the result of a name lookup. While a node is down, each request tries to connect.
const LOOKUP_AGE_MAX: Duration = Duration::from_secs(1);

/// How long a client waits for a name server, before it tries the addresses that it knows.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn any_address_of_a_name_will_do() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        // A socket that does not listen keeps its port, and refuses connections.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let (open, closed) = (listener.local_addr().unwrap(), socket.local_addr().unwrap());
        assert_eq!(race(open, pending()).await.unwrap().0, open, "no lookup is needed");
        assert_eq!(race(closed, ready(vec![closed, open])).await.unwrap().0, open);
        assert_eq!(race(([0, 0, 0, 0], 0).into(), ready(vec![closed, open])).await.unwrap().0, open);
        let failed = race(closed, ready(vec![closed])).await;
        assert!(matches!(failed, Err(LinkError::NotConnected { address, .. }) if address == closed));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_lookup_keeps_the_last_addresses() {
        let addresses = Addresses::default();
        let [old, new] = [1, 2].map(|host| vec![SocketAddr::from(([192, 0, 2, host], 7))]);
        assert_eq!(addresses.current(ready(old.clone())).await, old);
        assert_eq!(addresses.current(ready(new.clone())).await, old, "the result is recent");
        tokio::time::advance(LOOKUP_AGE_MAX).await;
        assert_eq!(addresses.current(ready(Vec::new())).await, old);
        tokio::time::advance(LOOKUP_AGE_MAX).await;
        assert_eq!(addresses.current(pending()).await, old);
        tokio::time::advance(LOOKUP_AGE_MAX).await;
        assert_eq!(addresses.current(ready(new.clone())).await, new);
    }
}
