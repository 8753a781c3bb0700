//! The adapter in a worker, without a network.

use std::time::Duration;

use synod_adapter::Method::{self, Get, Post, Put};
use synod_adapter::testing::{TestNetwork, participant};

/// A network in which auction 7 is open for a minute.
fn with_auction() -> TestNetwork {
    let mut network = TestNetwork::new(synod_auction::kit(), "").expect("no settings are needed");
    check(&mut network, ("seller", Put, "7", "60"), (200, r#""open":true"#));
    network
}

/// Sends a request, and checks the status and a part of the response.
fn check(network: &mut TestNetwork, (who, method, path, body): (&str, Method, &str, &str), expected: (u16, &str)) {
    let reply = network.request(participant(who), method, path, body);
    let text = String::from_utf8_lossy(&reply.body);
    assert_eq!(reply.status, expected.0, "{path}: {text}");
    assert!(text.contains(expected.1), "{path}: {text} does not hold {}", expected.1);
}

#[test]
fn the_highest_bidder_wins_and_pays_the_second_highest_bid() {
    let mut network = with_auction();
    for (who, amount) in [("alice", "100"), ("bob", "250"), ("carol", "180"), ("alice", "120")] {
        check(&mut network, (who, Post, "7/bids", amount), (200, amount));
    }
    network.advance(Duration::from_secs(60));
    let result = format!(r#"{{"open":false,"winner":"{}","price":180}}"#, participant("bob").id);
    check(&mut network, ("carol", Post, "7/close", ""), (200, &result));
    check(&mut network, ("alice", Get, "7", ""), (200, &result));
}

#[test]
fn a_bid_is_shown_to_its_bidder_alone() {
    let mut network = with_auction();
    let mut without_bid = network.fork();
    check(&mut network, ("alice", Post, "7/bids", "100"), (200, ""));
    check(&mut network, ("alice", Get, "7/bids/mine", ""), (200, "100"));
    check(&mut network, ("bob", Get, "7/bids/mine", ""), (404, "NoBid"));
    check(&mut network, ("bob", Get, "7", ""), (200, r#"{"open":true}"#));
    for other in ["seller", "bob"].map(participant) {
        for path in ["7", "7/bids/mine"] {
            assert_eq!(network.get(other, path), without_bid.get(other, path), "{path}");
        }
    }
}

#[test]
fn invalid_requests_are_refused() {
    let mut network = with_auction();
    let before = network.seqno();
    for (request, expected) in [
        (("seller", Put, "7", "60"), (409, "AuctionExists")),
        (("seller", Post, "7/bids", "100"), (403, "SellerMayNotBid")),
        (("alice", Post, "8/bids", "100"), (404, "AuctionUnknown")),
        (("alice", Post, "7/close", ""), (409, "AuctionIsNotOver")),
        (("alice", Post, "7/bids", "-1"), (400, "NumberNotValid")),
        (("alice", Post, "7/bids", "+1"), (400, "NumberNotValid")),
        (("alice", Post, "7/bids", ""), (400, "NumberNotValid")),
        (("alice", Put, "seven", "60"), (400, "NumberNotValid")),
        (("alice", Get, "7/bids", ""), (404, "PathUnknown")),
        (("alice", Get, "8", ""), (404, "AuctionUnknown")),
    ] {
        check(&mut network, request, expected);
    }
    assert_eq!(network.seqno(), before);

    network.advance(Duration::from_secs(60));
    check(&mut network, ("alice", Post, "7/bids", "100"), (409, "AuctionIsOver"));
    check(&mut network, ("alice", Post, "7/close", ""), (200, r#""winner":null"#));
    check(&mut network, ("alice", Post, "7/close", ""), (409, "AuctionIsOver"));
}
