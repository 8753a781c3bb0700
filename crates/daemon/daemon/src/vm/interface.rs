//! Configures the network interfaces of a VM through netlink: RFC 3549, and `rtnetlink(7)`.

use std::fs;
use std::io::{self, ErrorKind};
use std::net::IpAddr;

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketType, recv, send, socket};

/// Assigns `address` to the VM's only network interface, and sends everything outside it to `gateway`.
///
/// # Errors
/// If there is no interface, or the kernel refuses a setting.
pub fn configure(address: IpAddr, prefix: u8, gateway: IpAddr) -> io::Result<()> {
    let loopback = index("lo")?;
    let name = fs::read_dir("/sys/class/net")?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let name = name.filter(|name| name != "lo").min().ok_or(ErrorKind::NotFound)?;
    let interface = index(&name)?;
    up(loopback)?;
    up(interface)?;
    let family = family(address);
    // struct ifaddrmsg: family, prefix, flags, scope, interface
    let mut message = vec![family, prefix, 0, 0];
    message.extend(interface.to_ne_bytes());
    attribute(&mut message, IFA_LOCAL, &octets(address));
    attribute(&mut message, IFA_ADDRESS, &octets(address));
    request(RTM_NEWADDR, &message)?;
    // struct rtmsg: family, sizes of destination and source, service, table, protocol, scope, kind, flags
    let mut message = vec![family, 0, 0, 0, TABLE_MAIN, PROTOCOL_STATIC, 0, UNICAST];
    message.extend(GATEWAY_IS_ON_LINK.to_ne_bytes());
    attribute(&mut message, RTA_GATEWAY, &octets(gateway));
    attribute(&mut message, RTA_OIF, &interface.to_ne_bytes());
    request(RTM_NEWROUTE, &message)
}

fn index(name: &str) -> io::Result<u32> {
    let text = fs::read_to_string(format!("/sys/class/net/{name}/ifindex"))?;
    text.trim().parse().map_err(|_| ErrorKind::InvalidData.into())
}

fn up(interface: u32) -> io::Result<()> {
    // struct ifinfomsg: family, padding, type, interface, flags, and which of them change
    let words = [0, interface, IFF_UP, IFF_UP];
    request(RTM_NEWLINK, &words.map(u32::to_ne_bytes).concat())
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
const RTM_NEWROUTE: u16 = 24;
const REQUEST_CREATE_ACKNOWLEDGE: u16 = 0x1 | 0x400 | 0x4;
const IFF_UP: u32 = 1;
const IFA_ADDRESS: u16 = 1;
const IFA_LOCAL: u16 = 2;
const RTA_OIF: u16 = 4;
const RTA_GATEWAY: u16 = 5;
const TABLE_MAIN: u8 = 254;
const PROTOCOL_STATIC: u8 = 4;
const UNICAST: u8 = 1;
/// `RTNH_F_ONLINK`: some clouds assign addresses without a subnet, so that the gateway is outside it.
const GATEWAY_IS_ON_LINK: u32 = 4;
