//! The client against scripted servers, in virtual time. Replies are built byte by byte, without the library that parses them.

use std::io;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use super::client::{Link, acquire, extend};
use super::message::{Lease, Reply, Request, Transaction};

const TRANSACTION: Transaction = Transaction { id: 7, mac: [2, 0, 0, 0, 0, 1] };
const SERVER: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);
const OFFER: u8 = 2;
const ACK: u8 = 5;
const NAK: u8 = 6;
/// The size of the headers of IP and UDP.
const HEADERS: usize = 28;
/// An address without a subnet, as on Google Cloud: mask, MTU, name server, router, and classless routes in two parts.
const WITHOUT_SUBNET: [&[u8]; 6] = [
    &[1, 4, 255, 255, 255, 255],
    &[26, 2, 5, 180],
    &[6, 4, 10, 0, 0, 53],
    &[3, 4, 10, 9, 9, 9],
    &[121, 7, 32, 10, 0, 0, 1, 0, 0],
    &[121, 7, 0, 0, 0, 10, 0, 0, 1],
];

/// An IP packet that leases 10.0.0.7 for 800 seconds.
fn reply(request: &[u8], kind: u8, options: &[u8]) -> Vec<u8> {
    let mut message =
        [&request[..240], &[53, 1, kind, 0, 54, 4, 10, 0, 0, 1, 51, 4, 0, 0, 3, 32], options, &[255]].concat();
    message[0] = 2;
    message[16..20].copy_from_slice(&[10, 0, 0, 7]);
    let size = |headers| u16::try_from(headers + message.len()).unwrap().to_be_bytes();
    [&[0x45, 0][..], &size(HEADERS), &[0; 16], &[0, 67, 0, 68], &size(8), &[0, 0], &message].concat()
}

fn offer(options: &[u8]) -> Vec<u8> {
    reply(&TRANSACTION.encode(Request::Discover), OFFER, options)
}

fn decoded(packet: &[u8]) -> Option<Lease> {
    let Reply::Lease(lease) = TRANSACTION.decode(Request::Discover, packet)? else { panic!("a refusal") };
    Some(lease)
}

/// A server that sends these kinds of replies in turn, and then none.
struct Script {
    replies: Vec<Option<u8>>,
    start: Instant,
    now: Instant,
    /// The second, the destination and the content of each request.
    requests: Vec<(u64, Ipv4Addr, Vec<u8>)>,
}

fn script(replies: &[Option<u8>]) -> Script {
    let start = Instant::now();
    Script { replies: replies.to_vec(), start, now: start, requests: Vec::new() }
}

impl Link for Script {
    fn mac(&self) -> [u8; 6] {
        TRANSACTION.mac
    }

    fn now(&self) -> Instant {
        self.now
    }

    fn sleep_until(&mut self, time: Instant) {
        self.now = time;
    }

    fn ask(&mut self, server: Ipv4Addr, message: &[u8], decode: impl Fn(&[u8]) -> Option<Reply>) -> io::Result<Reply> {
        let kind = self.replies.get(self.requests.len()).copied().flatten();
        self.requests.push(((self.now - self.start).as_secs(), server, message.to_vec()));
        kind.and_then(|kind| decode(&reply(message, kind, &[]))).ok_or(io::ErrorKind::TimedOut.into())
    }
}

#[test]
fn options_become_the_assignment() {
    for (options, expected) in [
        (&WITHOUT_SUBNET.concat()[..], "/32, 10.0.0.1/32 on link, 0.0.0.0/0 via 10.0.0.1, DNS 10.0.0.53, MTU 1460"),
        (&[1, 4, 255, 255, 240, 0, 3, 8, 10, 0, 0, 1, 10, 0, 0, 2], "/20, 0.0.0.0/0 via 10.0.0.1"),
        (&[121, 7, 9, 10, 255, 10, 0, 0, 1], "/32, 10.128.0.0/9 via 10.0.0.1"),
        (&[26, 2, 0, 68, 6, 5, 127, 0, 0, 1, 9, 3, 4, 224, 0, 0, 1], "/32"),
    ] {
        assert_eq!(decoded(&offer(options)).unwrap().assignment.to_string(), format!("10.0.0.7{expected}"));
    }
}

#[test]
fn unusable_and_foreign_offers_are_ignored() {
    let routes: [&[u8]; 2] = [&[121, 10, 33, 1, 2, 3, 4, 5, 10, 0, 0, 1], &[121, 3, 8, 10, 10]];
    let others: [&[u8]; 4] = [&[1, 4, 255, 0, 255, 0], &[1, 4, 0, 0, 0, 0], &[54, 4, 127, 0, 0, 1], &[53, 1, NAK]];
    for options in routes.into_iter().chain(others) {
        assert_eq!(decoded(&offer(options)), None, "{options:?}");
    }
    // The operation, the transaction, the address, the hardware address and the magic cookie.
    for (at, value) in [(0, 1), (4, 9), (16, 127), (16, 224), (28, 9), (236, 0)] {
        let mut packet = offer(&[]);
        packet[HEADERS + at] = value;
        assert_eq!(decoded(&packet), None, "{at}");
    }
    let lease = decoded(&offer(&[])).unwrap();
    assert_eq!(TRANSACTION.decode(Request::Select(&lease), &offer(&[53, 1, NAK, 54, 4, 10, 0, 0, 2])), None);
}

#[test]
fn damaged_packets_give_sane_times_or_nothing() {
    let times = [51, 4, 0, 0, 0, 99, 58, 4, 0, 0, 0, 40, 59, 4, 0, 0, 0, 80];
    let packet = offer(&[&WITHOUT_SUBNET.concat()[..], &times].concat());
    for at in 0..packet.len() {
        assert_eq!(decoded(&packet[..at]), None);
        for value in (0..8).chain([32, 33, 0x4f, 121, 128, 255]) {
            let mut damaged = packet.clone();
            damaged[at] = value;
            if let Some(lease) = decoded(&damaged) {
                assert!([Duration::from_secs(15), lease.renew_after, lease.rebind_after, lease.duration].is_sorted());
            }
        }
    }
}

#[test]
fn a_lease_needs_an_offer_and_an_acknowledgement() {
    let mut link = script(&[Some(OFFER), Some(ACK)]);
    assert_eq!(acquire(&mut link).unwrap().server, SERVER);
    for option in [[50, 4, 10, 0, 0, 7], [54, 4, 10, 0, 0, 1]] {
        assert!(link.requests[1].2.windows(6).any(|window| window == option));
    }
    for replies in [[ACK, ACK], [OFFER, OFFER], [OFFER, NAK]] {
        assert!(acquire(&mut script(&replies.map(Some))).is_err());
    }
}

#[test]
fn a_lease_is_renewed_then_rebound_then_given_up() {
    let (lease, mut link, all) = (decoded(&offer(&[])).unwrap(), script(&[]), Ipv4Addr::BROADCAST);
    assert_eq!(extend(&mut link, &lease), None);
    let asked: Vec<_> = link.requests.iter().map(|(second, server, _)| (*second, *server)).collect();
    assert_eq!(asked, [(400, SERVER), (550, SERVER), (625, SERVER), (685, SERVER), (700, all), (760, all)]);
    assert_eq!(link.requests[0].2[12..16], lease.address.octets());
    assert_eq!(link.now - link.start, lease.duration);

    assert_eq!(extend(&mut script(&[Some(NAK), Some(ACK)]), &lease), None);
    let endless = decoded(&offer(&[51, 4, 255, 255, 255, 255])).unwrap();
    assert_eq!(extend(&mut script(&[None, Some(ACK)]), &endless), Some(lease));
}

#[test]
fn only_a_plain_name_becomes_the_search_domain() {
    use super::message::domain;
    assert_eq!(domain(b"c.harbour.internal\0").unwrap(), "c.harbour.internal");
    assert_eq!(domain(b"ec2.internal example.org").unwrap(), "ec2.internal");
    assert_eq!([domain(b""), domain(b"a\noptions debug")], [None, None]);
}
