//! Connections to sources: directly, or through the operator's proxy. The enclave names the origin, and ends TLS.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::address;

/// Connects to `authority`, which is `host:port`.
pub async fn reach(authority: &str, proxy: Option<&str>) -> io::Result<TcpStream> {
    let Some(proxy) = proxy else {
        let mut addresses = address::resolve(authority).await?;
        addresses.retain(|address| !is_of_the_platform(address.ip()));
        if addresses.is_empty() {
            return Err(io::Error::new(ErrorKind::PermissionDenied, "its address is link-local or reserved"));
        }
        return address::dial_any(addresses).await;
    };
    let mut stream = address::dial(proxy).await?;
    timeout(TUNNEL_TIME_MAX, tunnel(&mut stream, authority)).await??;
    Ok(stream)
}

/// Asks a proxy for a tunnel (RFC 9110, section 9.3.6).
async fn tunnel(proxy: &mut TcpStream, authority: &str) -> io::Result<()> {
    proxy.write_all(format!("CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n\r\n").as_bytes()).await?;
    // Byte by byte, because all that follows belongs to the enclave.
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && !head.ends_with(b"\n\n") {
        if head.len() == PROXY_HEAD_BYTES_MAX {
            return Err(io::Error::other("the proxy's response is too long"));
        }
        head.push(proxy.read_u8().await?);
    }
    match head.split(u8::is_ascii_whitespace).nth(1).unwrap_or_default() {
        [b'2', _, _] => Ok(()),
        status => Err(io::Error::other(format!("the proxy has refused with status {}", status.escape_ascii()))),
    }
}

/// Whether `address` may be that of a cloud's metadata service, or names no single machine. The owner of a source's name can point it anywhere.
fn is_of_the_platform(address: IpAddr) -> bool {
    let address = address.to_canonical();
    address.is_unspecified()
        || address.is_multicast()
        || match address {
            IpAddr::V4(address) => address.is_link_local() || address == AZURE_PLATFORM,
            IpAddr::V6(address) => address.is_unicast_link_local() || METADATA_V6.contains(&address),
        }
}

const AZURE_PLATFORM: Ipv4Addr = Ipv4Addr::new(168, 63, 129, 16);

/// Those of AWS and of Google Cloud.
const METADATA_V6: [Ipv6Addr; 2] =
    [Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254), Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)];

/// How long a proxy may take to reach a source. The enclave has given up by then.
const TUNNEL_TIME_MAX: Duration = Duration::from_secs(10);

/// The longest head of a proxy's response, in bytes.
const PROXY_HEAD_BYTES_MAX: usize = 8 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_addresses_of_platforms_are_recognised() {
        for address in ["169.254.0.1", "::ffff:169.254.0.1", "fe80::1", "0.0.0.0", "224.0.0.1"] {
            assert!(is_of_the_platform(address.parse().unwrap()), "{address}");
        }
        assert!(is_of_the_platform(AZURE_PLATFORM.into()) && is_of_the_platform(METADATA_V6[0].into()));
        for address in ["192.0.2.1", "10.0.0.1", "127.0.0.1", "2001:db8::1"] {
            assert!(!is_of_the_platform(address.parse().unwrap()), "{address}");
        }
    }
}
