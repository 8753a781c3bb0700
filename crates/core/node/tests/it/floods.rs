//! A lying co-signer uses up what others need: quotas, links, disks, workers, and the slots of future nodes.

use std::time::Duration;

use bytes::Bytes;
use synod_governance::Request;
use synod_governance::bounded::List;
use synod_governance::protocol::{LATEST, PROTOCOL_6};
use synod_node::{ClientRequest, Event, Refusal, Role, SessionValidity};
use synod_types::boundary::FreeSpace;
use synod_types::{AdapterId, Digest, Encode, Encoder, NodeId};

use crate::cosigning::{founded_under, replace};
use crate::harness::{Cluster, put};
use crate::membership::{decided, removal};
use crate::organisation::{body, founder_of, propose};
use crate::turns::{check_running, settled};

#[test]
fn requests_in_the_name_of_a_member_do_not_hold_up_its_ballot() {
    let mut cluster = founded_under(PROTOCOL_6);
    let (leader, followers) = settled(&mut cluster);
    let liar = followers[0];
    propose(&mut cluster, leader, 50, vec![removal(liar)]);
    let founder = founder_of(&cluster);
    let ballot = founder.accept_last(&cluster, leader);
    let before = cluster.status(leader).committed.seqno;

    let call = Bytes::from(Request::AnnounceDeparture(List::default()).to_bytes());
    let forged = |token| ClientRequest {
        actor: founder.id(),
        adapter: AdapterId::GOVERNANCE,
        validity: SessionValidity::OF_NODE,
        ..cluster.write_of(token, call.clone())
    };
    // The format is that of `PeerMessage::Forward`.
    let mut message = Encoder::default();
    1u8.encode(&mut message);
    message.list(&Vec::from_iter((1_000..1_100).map(forged)));
    cluster.deliver_message(leader, liar, message.finish());

    let answer = cluster.govern(leader, founder.id(), 51, ballot);
    assert!(body(&answer).1.contains("Accepted"));
    let earlier_requests = answer.unwrap().txid.seqno.0 - before.0 - 1;
    assert!((1..32).contains(&earlier_requests), "{earlier_requests}");
}

#[test]
fn a_follower_cannot_fill_the_links_between_other_voters() {
    let mut cluster = founded_under(PROTOCOL_6);
    let (leader, followers) = settled(&mut cluster);
    let liar = followers[0];
    // The format is that of `PeerMessage::Relayed`.
    let mut message = Encoder::default();
    ((18u8, liar), 0u8).encode(&mut message);
    message.list(&[((leader, 1u8), false), ((followers[1], 0), false)]);
    message.raw(&[0; 10_000]);
    let message = message.finish();
    for _ in 0..2 {
        cluster.sent_bytes.clear();
        (0..1_000).for_each(|_| cluster.deliver_message(leader, liar, message.clone()));
        cluster.run_for(Duration::from_secs(2));
        let sent = cluster.sent_bytes[&leader];
        assert!((500_000..700_000).contains(&sent), "{sent}");
    }
}

#[test]
fn a_relay_passes_on_little_more_than_the_committed_blocks() {
    let mut cluster = Cluster::with_constitution(22, |constitution| {
        constitution.protocol = Some(PROTOCOL_6);
        constitution.cosigning = Some(true);
    });
    let (leader, followers) = settled(&mut cluster);
    let [liar, relay, victim, ..] = followers[..] else { unreachable!("there are 21") };
    let mebibytes_relayed = |cluster: &mut Cluster, path: &[(NodeId, u8)]| {
        let mut message = Encoder::default();
        ((18u8, leader), 2u8).encode(&mut message);
        message.list(&Vec::from_iter(path.iter().map(|hop| (*hop, false))));
        message.raw(&vec![0; 1 << 20]);
        let message = message.finish();
        cluster.sent_bytes.clear();
        (0..50).for_each(|_| cluster.deliver_message(relay, liar, message.clone()));
        cluster.run_for(Duration::from_millis(200));
        cluster.sent_bytes[&relay] >> 20
    };
    assert_eq!(mebibytes_relayed(&mut cluster, &[(relay, 2), (victim, 1), (liar, 0)]), 0);
    assert_eq!(mebibytes_relayed(&mut cluster, &[(relay, 1), (victim, 0)]), 33);

    let calls = vec![put(1, "padded"), Bytes::from(vec![0xff; 2 << 20])];
    cluster.event(leader, Event::Requests(vec![ClientRequest { calls, ..cluster.write_of(1_000, Bytes::new()) }]));
    cluster.answer(1_000).unwrap();
    cluster.run_idle();
    assert!((4..=6).contains(&mebibytes_relayed(&mut cluster, &[(relay, 1), (victim, 0)])));
}

#[test]
fn a_leader_that_ignores_the_reserve_loses_its_turn() {
    let mut cluster = founded_under(PROTOCOL_6);
    let (liar, followers) = settled(&mut cluster);
    cluster.hides_announcements_from = Some(liar);
    for &node in &followers {
        cluster.event(node, Event::FreeSpace(FreeSpace { disk_low: true, ..FreeSpace::default() }));
    }
    cluster.run_for(Duration::from_millis(200));

    // The ledger also records the calls of a request that fail.
    let calls = vec![put(1, "padded"), Bytes::from(vec![0xff; 7 << 20])];
    let mut write = |token| {
        let request = ClientRequest { calls: calls.clone(), ..cluster.write_of(token, Bytes::new()) };
        cluster.event(liar, Event::Requests(vec![request]));
        cluster.answer(token)
    };
    assert!((1_000..1_009).all(|token| write(token).is_ok()));
    assert!(write(1_009).is_err());
    assert_eq!(write(1_010), Err(Refusal::DiskSpaceLow));
    assert_eq!(cluster.status(liar).role, Role::Follower);
    decided(&mut cluster, followers[0], 1, vec![removal(liar)]);
}

#[test]
fn only_more_space_renews_a_share_of_the_reserve() {
    for adds_space in [false, true] {
        let mut cluster = founded_under(LATEST);
        let (liar, followers) = settled(&mut cluster);
        cluster.hides_announcements_from = Some(liar);
        let report = |cluster: &mut Cluster, disk_low| {
            for &node in &followers {
                cluster.event(node, Event::FreeSpace(FreeSpace { disk_low, ..FreeSpace::default() }));
            }
            cluster.run_for(Duration::from_millis(200));
        };
        let write = |cluster: &mut Cluster, token, padding| {
            let calls = vec![put(1, "padded"), Bytes::from(vec![0xff; padding])];
            cluster
                .event(liar, Event::Requests(vec![ClientRequest { calls, ..cluster.write_of(token, Bytes::new()) }]));
            cluster.answer(token).is_ok()
        };
        report(&mut cluster, true);
        assert!((1_000..1_009).all(|token| write(&mut cluster, token, 7 << 20)));
        cluster.run_idle();
        for &node in &followers {
            cluster.restart(node);
            cluster.run_idle();
        }
        if adds_space {
            report(&mut cluster, false);
        }
        assert!(write(&mut cluster, 2_000, 1));
        report(&mut cluster, true);
        assert_eq!(cluster.status(liar).role, Role::Leader);
        assert_eq!(write(&mut cluster, 2_001, 7 << 20), adds_space);
    }
}

#[test]
fn a_voter_stores_few_blocks_without_a_certificate() {
    let mut cluster = founded_under(LATEST);
    let (leader, followers) = settled(&mut cluster);
    let voter = followers[0];
    let before = cluster.entries(voter);
    cluster.hides_agreement_from = Some(voter);
    let calls = vec![put(1, "padded"), Bytes::from(vec![0xff; 7 << 20])];
    for token in 1_000..1_012 {
        let request = ClientRequest { calls: calls.clone(), ..cluster.write_of(token, Bytes::new()) };
        cluster.event(leader, Event::Requests(vec![request]));
        cluster.answer(token).unwrap();
    }
    cluster.run_for(Duration::from_millis(200));
    assert_eq!(cluster.entries(voter) - before, 10);

    cluster.hides_agreement_from = None;
    cluster.run_until(|cluster| (cluster.status(voter).committed == cluster.status(leader).committed).then_some(()));
}

#[test]
fn promises_in_the_name_of_a_future_node_do_not_stop_it() {
    let mut cluster = founded_under(PROTOCOL_6);
    let (liar, followers) = settled(&mut cluster);
    let future = NodeId(5);
    // The format is that of `PeerMessage::Synced`.
    let promise = [&[5], &cluster.acknowledgements[&liar][..]].concat();
    for node in followers {
        cluster.authenticate(node, future, Digest([99; 32]));
        cluster.deliver_message(node, future, promise.clone());
        cluster.run_for(Duration::from_millis(1));
        cluster.event(node, Event::PeerClosed(future));
    }
    replace(&mut cluster, 1);
    assert_eq!(cluster.stop_reason(future), None);
    check_running(&mut cluster, 20);
}

#[cfg(feature = "adversary")]
#[test]
fn no_voter_executes_a_block_on_forged_state() {
    let mut cluster = founded_under(PROTOCOL_6);
    let (liar, followers) = settled(&mut cluster);
    let before = cluster.entries(liar);
    cluster.partition(&[liar], &followers);
    cluster.event(liar, Event::Lie(synod_node::Lie::ForgeWriteSet));
    let other = cluster.write_of(1_000, put(2, "true"));
    cluster.ask(liar, put(1, "forged"));
    cluster.run_for(Duration::from_millis(50));
    cluster.event(liar, Event::Requests(vec![other]));
    cluster.run_until(|cluster| (cluster.entries(liar) >= before + 2).then_some(()));

    cluster.confirmed.clear();
    cluster.heal();
    assert_eq!(cluster.run_until(|cluster| cluster.confirmed.first().copied()), 0);
}

#[cfg(feature = "adversary")]
#[test]
fn a_leader_cannot_begin_epochs_early() {
    let mut cluster = founded_under(PROTOCOL_6);
    let (liar, followers) = settled(&mut cluster);
    cluster.write(liar, 1, put(1, "in this epoch")).unwrap();
    let epoch = cluster.status(liar).epoch;
    cluster.event(liar, Event::Lie(synod_node::Lie::HurryEpochs));
    cluster.run_until(|cluster| (cluster.status(liar).role == Role::Follower).then_some(()));
    check_running(&mut cluster, 2);
    assert_eq!(cluster.status(followers[0]).epoch, epoch);
}
