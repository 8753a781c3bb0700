//! The messages of DHCP, and the lease that they describe. RFC 2131; options from RFC 2132 and RFC 3442.

use std::net::Ipv4Addr;
use std::time::Duration;

use smoltcp::wire::{DhcpMessageType, DhcpPacket, DhcpRepr, EthernetAddress, Ipv4Packet, UdpPacket};

use crate::vm::interface::{Assignment, Route};

/// What a server offers or grants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The server.
    pub server: Ipv4Addr,
    /// The client's address.
    pub address: Ipv4Addr,
    /// The configuration of the interface.
    pub assignment: Assignment,
    /// When the client asks this server for more time (T1).
    pub renew_after: Duration,
    /// When it asks all servers (T2).
    pub rebind_after: Duration,
    /// When it gives up the address.
    pub duration: Duration,
}

/// A message of the client.
#[derive(Clone, Copy, Debug)]
pub enum Request<'a> {
    /// Asks for offers.
    Discover,
    /// Accepts an offer.
    Select(&'a Lease),
    /// Asks for more time.
    Extend(&'a Lease),
}

/// The answer to a [`Request`].
#[derive(Debug, PartialEq, Eq)]
pub enum Reply {
    /// DHCPOFFER or DHCPACK.
    Lease(Lease),
    /// DHCPNAK.
    Refusal,
}

/// What a server repeats in its replies.
#[derive(Clone, Copy, Debug)]
pub struct Transaction {
    /// A random number.
    pub id: u32,
    /// The client's hardware address.
    pub mac: [u8; 6],
}

impl Transaction {
    /// The payload of the datagram for `request`. RFC 2131, table 5.
    pub fn encode(self, request: Request<'_>) -> Vec<u8> {
        let (message_type, client_ip, offer) = match request {
            Request::Discover => (DhcpMessageType::Discover, Ipv4Addr::UNSPECIFIED, None),
            Request::Select(offer) => (DhcpMessageType::Request, Ipv4Addr::UNSPECIFIED, Some(offer)),
            Request::Extend(lease) => (DhcpMessageType::Request, lease.address, None),
        };
        let message = DhcpRepr {
            message_type,
            transaction_id: self.id,
            secs: 0,
            client_hardware_address: EthernetAddress(self.mac),
            client_ip,
            your_ip: Ipv4Addr::UNSPECIFIED,
            server_ip: Ipv4Addr::UNSPECIFIED,
            router: None,
            subnet_mask: None,
            relay_agent_ip: Ipv4Addr::UNSPECIFIED,
            broadcast: false,
            requested_ip: offer.map(|offer| offer.address),
            client_identifier: Some(EthernetAddress(self.mac)),
            server_identifier: offer.map(|offer| offer.server),
            // RFC 3442 requires the classless routes before the routers.
            parameter_request_list: Some(&[SUBNET_MASK, CLASSLESS_ROUTES, ROUTERS, NAME_SERVERS, DOMAIN_NAME, MTU]),
            dns_servers: None,
            max_size: Some(PACKET_BYTES_MAX),
            lease_duration: None,
            renew_duration: None,
            rebind_duration: None,
            additional_options: &[],
        };
        let mut bytes = vec![0; REQUEST_SIZE];
        message.emit(&mut DhcpPacket::new_unchecked(&mut bytes)).expect("these options take 36 of 60 bytes");
        bytes
    }

    /// The reply to `request` in an IP packet. `None` for other packets, and for unusable leases.
    ///
    /// Checksums are ignored: virtual devices may deliver packets without them.
    pub fn decode(self, request: Request<'_>, packet: &[u8]) -> Option<Reply> {
        let datagram = UdpPacket::new_checked(Ipv4Packet::new_checked(packet).ok()?.payload()).ok()?;
        let packet = DhcpPacket::new_checked(datagram.payload()).ok()?;
        let message = DhcpRepr::parse(&packet).ok()?;
        if message.transaction_id != self.id || message.client_hardware_address.0 != self.mac {
            return None;
        }
        match (request, message.message_type) {
            (Request::Select(offer), _) if message.server_identifier != Some(offer.server) => None,
            (Request::Discover, DhcpMessageType::Offer)
            | (Request::Select(_) | Request::Extend(_), DhcpMessageType::Ack) => {
                lease(&message, &packet).map(Reply::Lease)
            }
            (Request::Select(_) | Request::Extend(_), DhcpMessageType::Nak) => Some(Reply::Refusal),
            _ => None,
        }
    }
}

/// The first name in the option. It goes into a file of settings, so it may have only the characters of host names.
pub(super) fn domain(option: &[u8]) -> Option<String> {
    let name = option.split(|byte| b" \0".contains(byte)).next()?;
    let is_plain = name.iter().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(byte));
    (is_plain && (1..=253).contains(&name.len())).then(|| String::from_utf8_lossy(name).into_owned())
}

fn lease(message: &DhcpRepr<'_>, packet: &DhcpPacket<&[u8]>) -> Option<Lease> {
    // A long option comes in parts: RFC 3396.
    let option = |kind| -> Vec<u8> {
        packet.options().filter(|option| option.kind == kind).flat_map(|option| option.data).copied().collect()
    };
    let address = Some(message.your_ip).filter(is_unicast)?;
    let mask = message.subnet_mask.unwrap_or(Ipv4Addr::BROADCAST).to_bits();
    if mask == 0 || mask.leading_ones() != mask.count_ones() {
        return None;
    }
    let mut routes = classless_routes(&option(CLASSLESS_ROUTES))?;
    if routes.is_empty() {
        let router = option(ROUTERS).first_chunk().copied().map(Ipv4Addr::from_octets).filter(is_unicast);
        routes.extend(router.map(|router| Route::default_via(router.into())));
    }
    let assignment = Assignment {
        address: address.into(),
        prefix: mask.leading_ones() as u8,
        routes,
        name_servers: message.dns_servers.iter().flatten().copied().filter(is_unicast).map(Into::into).collect(),
        domain: domain(&option(DOMAIN_NAME)),
        mtu: option(MTU).try_into().ok().map(u16::from_be_bytes).filter(|mtu| *mtu >= MTU_MIN),
    };
    let time = |seconds: u32| Duration::from_secs(seconds.into()).max(LEASE_TIME_MIN);
    let duration = time(message.lease_duration?);
    let rebind_after = message.rebind_duration.map(time).filter(|time| *time < duration).unwrap_or(duration * 7 / 8);
    let renew_after = message.renew_duration.map_or(duration / 2, time).min(rebind_after);
    let server = message.server_identifier.filter(is_unicast)?;
    Some(Lease { server, address, assignment, renew_after, rebind_after, duration })
}

/// Each route is the length of its prefix, the significant bytes of its destination, and a router, which is zero on the link.
fn classless_routes(mut bytes: &[u8]) -> Option<Vec<Route>> {
    let mut routes = Vec::new();
    while let Some((&prefix, rest)) = bytes.split_first() {
        let (significant, rest) = rest.split_at_checked(usize::from(prefix).div_ceil(8))?;
        let (router, rest) = rest.split_first_chunk()?;
        let mut destination = [0; 4];
        destination.get_mut(..significant.len())?.copy_from_slice(significant);
        let destination = Ipv4Addr::from_bits(u32::from_be_bytes(destination) & !u32::MAX.unbounded_shr(prefix.into()));
        let gateway = (*router != [0; 4]).then(|| Ipv4Addr::from_octets(*router).into());
        routes.push(Route { destination: destination.into(), prefix, gateway });
        bytes = rest;
    }
    Some(routes)
}

const fn is_unicast(address: &Ipv4Addr) -> bool {
    !(address.is_unspecified() || address.is_loopback() || address.is_multicast() || address.is_broadcast())
}

/// The largest reply of a DHCP server: one Ethernet frame. This also bounds the number of routes.
pub const PACKET_BYTES_MAX: u16 = 1_500;

/// The shortest DHCP lease, so that a server cannot keep the client busy.
const LEASE_TIME_MIN: Duration = Duration::from_secs(30);

/// The smallest MTU that the client accepts: every host must handle such packets (RFC 791).
const MTU_MIN: u16 = 576;

/// Relays may drop shorter messages: RFC 1542, section 2.1.
const REQUEST_SIZE: usize = 300;

const SUBNET_MASK: u8 = 1;
const ROUTERS: u8 = 3;
const NAME_SERVERS: u8 = 6;
const DOMAIN_NAME: u8 = 15;
const MTU: u8 = 26;
const CLASSLESS_ROUTES: u8 = 121;
