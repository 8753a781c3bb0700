//! Configures the network interfaces of a VM through netlink: RFC 3549, and `rtnetlink(7)`.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::{fmt, fs};

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketType, recv, send, socket};

use super::steps::NETWORK;
use crate::failure::Failure;

/// The configuration of an interface, from the operator or from DHCP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// Its address.
    pub address: IpAddr,
    /// The prefix length of its subnet.
    pub prefix: u8,
    /// The routes beyond that subnet.
    pub routes: Vec<Route>,
    /// The servers that resolve the host names of peers.
    pub name_servers: Vec<IpAddr>,
    /// The suffix for short host names.
    pub domain: Option<String>,
    /// The largest packet in bytes, instead of the driver's default.
    pub mtu: Option<u16>,
}

/// A route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The first address of a network.
    pub destination: IpAddr,
    /// The prefix length of that network.
    pub prefix: u8,
    /// The router. `None` if the network is on the link.
    pub gateway: Option<IpAddr>,
}

impl Route {
    /// The default route.
    pub fn default_via(gateway: IpAddr) -> Self {
        let destination = if gateway.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        Self { destination, prefix: 0, gateway: Some(gateway) }
    }
}

/// A network interface that is up.
#[derive(Debug)]
pub struct Device {
    /// Its name.
    pub name: String,
    /// Its hardware address.
    pub mac: [u8; 6],
    index: u32,
}

impl Device {
    /// Brings up loopback and the VM's first network interface, and returns the latter.
    ///
    /// # Errors
    /// If there is none yet.
    pub fn open() -> Result<Self, Failure> {
        let first = || -> io::Result<Self> {
            let names = fs::read_dir("/sys/class/net")?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
            Self::up(
                names.filter(|name| name != "lo").min().ok_or_else(|| io::Error::other("no driver has found one"))?,
            )
        };
        Self::up("lo".into()).and_then(|_| first()).map_err(|error| {
            let hint = "give the VM an interface of type virtio, gVNIC, ENA or Hyper-V";
            Failure::new(format!("cannot bring up a network interface: {error}"), hint)
        })
    }

    fn up(name: String) -> io::Result<Self> {
        let read = |attribute| fs::read_to_string(format!("/sys/class/net/{name}/{attribute}"));
        let index = read("ifindex")?.trim().parse().map_err(io::Error::other)?;
        let mac = u64::from_str_radix(&read("address")?.trim().replace(':', ""), 16).map_err(io::Error::other)?;
        let [_, _, mac @ ..] = mac.to_be_bytes();
        // struct ifinfomsg: family, padding, type, interface, flags, and which of them change
        request(RTM_NEWLINK, &[0, index, IFF_UP, IFF_UP].map(u32::to_ne_bytes).concat())?;
        Ok(Self { name, mac, index })
    }

    /// Configures the interface.
    ///
    /// # Errors
    /// If the kernel refuses the address or a route.
    pub fn assign(&self, assignment: &Assignment) -> io::Result<()> {
        // TCP also works with the smaller packets of a device that lacks jumbo frames.
        if let Some(mtu) = assignment.mtu
            && let Err(error) = fs::write(format!("/sys/class/net/{}/mtu", self.name), mtu.to_string())
        {
            eprintln!("warning: {} refuses the MTU {mtu}: {error}", self.name);
        }
        request(RTM_NEWADDR, &self.address_message(assignment))?;
        for route in &assignment.routes {
            match request(RTM_NEWROUTE, &self.route_message(route)) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                result => result?,
            }
        }
        let servers = assignment.name_servers.iter().map(|server| format!("nameserver {server}\n"));
        let search = assignment.domain.iter().map(|domain| format!("search {domain}\n"));
        fs::create_dir_all("/etc")?;
        fs::write("/etc/resolv.conf", servers.chain(search).collect::<String>())?;
        eprintln!("{NETWORK} {} {assignment}", self.name);
        Ok(())
    }

    /// Removes the address, if the interface has it. The kernel then removes the routes.
    pub fn unassign(&self, assignment: &Assignment) {
        let _ = request(RTM_DELADDR, &self.address_message(assignment));
    }

    fn address_message(&self, &Assignment { address, prefix, .. }: &Assignment) -> Vec<u8> {
        // struct ifaddrmsg: family, prefix, flags, scope, interface
        let mut message = vec![family(address), prefix, 0, 0];
        message.extend(self.index.to_ne_bytes());
        attribute(&mut message, IFA_LOCAL, &octets(address));
        attribute(&mut message, IFA_ADDRESS, &octets(address));
        message
    }

    fn route_message(&self, &Route { destination, prefix, gateway }: &Route) -> Vec<u8> {
        let (scope, flags) = if gateway.is_some() { (0, GATEWAY_IS_ON_LINK) } else { (SCOPE_LINK, 0) };
        // struct rtmsg: family, sizes of destination and source, service, table, protocol, scope, kind, flags
        let mut message = vec![family(destination), prefix, 0, 0, TABLE_MAIN, PROTOCOL_STATIC, scope, UNICAST];
        message.extend(flags.to_ne_bytes());
        attribute(&mut message, RTA_DST, &octets(destination));
        attribute(&mut message, RTA_OIF, &self.index.to_ne_bytes());
        if let Some(gateway) = gateway {
            attribute(&mut message, RTA_GATEWAY, &octets(gateway));
        }
        message
    }
}

impl fmt::Display for Assignment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)?;
        for Route { destination, prefix, gateway } in &self.routes {
            match gateway {
                Some(gateway) => write!(f, ", {destination}/{prefix} via {gateway}")?,
                None => write!(f, ", {destination}/{prefix} on link")?,
            }
        }
        self.name_servers.iter().try_for_each(|server| write!(f, ", DNS {server}"))?;
        self.mtu.map_or(Ok(()), |mtu| write!(f, ", MTU {mtu}"))
    }
}

/// Sends one request and waits for its acknowledgement.
fn request(kind: u16, payload: &[u8]) -> io::Result<()> {
    // The default protocol of netlink is NETLINK_ROUTE.
    let netlink = socket(AddressFamily::NETLINK, SocketType::RAW, None)?;
    // struct nlmsghdr: size, type, flags, sequence, port
    let size = u32::try_from(16 + payload.len()).expect("requests are short");
    let mut message = size.to_ne_bytes().to_vec();
    message.extend(kind.to_ne_bytes());
    message.extend(REQUEST_CREATE_ACKNOWLEDGE.to_ne_bytes());
    message.extend([0; 8]);
    message.extend(payload);
    send(&netlink, &message, SendFlags::empty())?;
    let mut answer = [0; 64];
    let (size, _) = recv(&netlink, &mut answer[..], RecvFlags::empty())?;
    // The answer repeats the request after a negative error number, or zero.
    let error = answer[..size].get(16..20).and_then(|bytes| bytes.try_into().ok()).map(i32::from_ne_bytes);
    match error.ok_or(ErrorKind::InvalidData)? {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(-error)),
    }
}

/// Appends a `struct rtattr`: size, type, and a value that is padded to four bytes.
fn attribute(message: &mut Vec<u8>, kind: u16, value: &[u8]) {
    let size = u16::try_from(4 + value.len()).expect("values are short");
    message.extend(size.to_ne_bytes());
    message.extend(kind.to_ne_bytes());
    message.extend(value);
    message.resize(message.len().next_multiple_of(4), 0);
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

const fn family(address: IpAddr) -> u8 {
    if address.is_ipv4() { 2 } else { 10 }
}

// Constants of linux/rtnetlink.h, linux/if_link.h and linux/netlink.h.
const RTM_NEWLINK: u16 = 16;
const RTM_NEWADDR: u16 = 20;
const RTM_DELADDR: u16 = 21;
const RTM_NEWROUTE: u16 = 24;
const REQUEST_CREATE_ACKNOWLEDGE: u16 = 0x1 | 0x400 | 0x4;
const IFF_UP: u32 = 1;
const IFA_ADDRESS: u16 = 1;
const IFA_LOCAL: u16 = 2;
const RTA_DST: u16 = 1;
const RTA_OIF: u16 = 4;
const RTA_GATEWAY: u16 = 5;
const TABLE_MAIN: u8 = 254;
const PROTOCOL_STATIC: u8 = 4;
const SCOPE_LINK: u8 = 253;
const UNICAST: u8 = 1;
/// `RTNH_F_ONLINK`: some clouds assign addresses without a subnet, so that the gateway is outside it.
const GATEWAY_IS_ON_LINK: u32 = 4;
