use bytes::Bytes;
use synod_types::{ActorId, AdapterId, NodeId, RequestId};

use super::*;
use crate::requests::inbox::{Inbox, Lane};
use crate::types::{Refusal, SessionValidity};

const FLOODING: u8 = 1;
const MODEST: u8 = 2;

fn request(actor: u8, token: u64, size: usize) -> ClientRequest {
    ClientRequest {
        token,
        connection: 0,
        actor: ActorId([actor; 32]),
        validity: SessionValidity::default(),
        request_id: RequestId([0; 16]),
        adapter: AdapterId(0),
        calls: vec![Bytes::from(vec![0; size])],
        speculations: Vec::new(),
        signed: None,
        expiry: None,
    }
}

fn admit(inbox: &mut Inbox, actor: u8, token: u64, size: usize) -> Result<(), Refusal> {
    inbox.admit(Time(0), Origin::Client(token), request(actor, token, size), None)
}

/// The next `count` requests.
fn take(inbox: &mut Inbox, count: usize) -> Vec<Waiting> {
    std::iter::from_fn(|| inbox.pop_application(|_| true)).take(count).collect()
}

fn count(taken: &[Waiting], actor: u8) -> usize {
    taken.iter().filter(|waiting| waiting.request.actor.0[0] == actor).count()
}

#[test]
fn actors_may_use_half_of_the_free_quota() {
    for (size, most) in [(1, WAITING_REQUESTS_MAX), (WAITING_BYTES_MAX / 64, 64)] {
        let mut inbox = Inbox::default();
        let fill =
            |inbox: &mut Inbox, actor| (0..).take_while(|token| admit(inbox, actor, *token, size).is_ok()).count();
        assert_eq!(fill(&mut inbox, 1), most / 2);
        assert_eq!(fill(&mut inbox, 2), most / 4);
        admit(&mut inbox, 3, 0, size).unwrap();
        let first = inbox.pop_application(|_| true).unwrap();
        assert_eq!(admit(&mut inbox, 1, 0, size), Err(Refusal::TooManyPending), "taken out is not answered");
        inbox.answered(&first);
        for waiting in inbox.drain() {
            inbox.answered(&waiting);
        }
        assert!(inbox.expired(Time(0)).is_empty() && inbox.is_idle() && inbox.queued_calls() == 0);
        assert_eq!(fill(&mut inbox, 1), most / 2);
    }
}

#[test]
fn floods_leave_capacity_to_other_actors() {
    let mut inbox = Inbox::default();
    let mut token = 0;
    for _ in 0..100 {
        while admit(&mut inbox, FLOODING, token, 100).is_ok() {
            token += 1;
        }
        (0..100).for_each(|token| admit(&mut inbox, MODEST, token, 100).unwrap());
        let taken = take(&mut inbox, 1_000);
        assert_eq!((count(&taken, MODEST), taken.len()), (100, 1_000));
        taken.iter().for_each(|waiting| inbox.answered(waiting));
    }
}

#[test]
fn heavy_users_wait_for_others() {
    let mut inbox = Inbox::default();
    (0..10).for_each(|token| admit(&mut inbox, FLOODING, token, 100).unwrap());
    let taken = take(&mut inbox, 1);
    inbox.charge(&taken[0].account(), 30_000_000);
    // Each costs some 2,100 gas.
    (0..16_000).for_each(|token| admit(&mut inbox, MODEST, token, 100).unwrap());
    assert_eq!(count(&take(&mut inbox, 14_000), MODEST), 14_000);
    assert_eq!(count(&take(&mut inbox, 1_000), FLOODING), 9);
    // An actor without competitors does not wait, whatever its debt.
    inbox.charge(&taken[0].account(), u64::MAX);
    take(&mut inbox, 2_000);
    admit(&mut inbox, FLOODING, 10, 100).unwrap();
    assert_eq!(take(&mut inbox, 2).len(), 1);
}

/// The others use 100 million gas per request, and come first until they have used as much.
#[test]
fn debts_are_paid_or_forgiven_over_time() {
    for (absences, first) in [(0, 11), (1, 8), (4, 1)] {
        let mut inbox = Inbox::default();
        admit(&mut inbox, FLOODING, 0, 100).unwrap();
        let taken = take(&mut inbox, 1);
        inbox.charge(&taken[0].account(), 1_000_000_000);
        inbox.answered(&taken[0]);
        (0..absences).for_each(|_| assert!(inbox.expired(Time(0)).is_empty()));
        assert_eq!(inbox.is_idle(), absences == 4, "the node looks again until the debt is gone");
        (0..20).for_each(|token| admit(&mut inbox, MODEST, token, 100).unwrap());
        admit(&mut inbox, FLOODING, 1, 100).unwrap();
        let before = (0..20).take_while(|_| {
            let taken = take(&mut inbox, 1);
            inbox.charge(&taken[0].account(), 100_000_000);
            count(&taken, MODEST) == 1
        });
        assert_eq!(before.count(), first, "after {absences} absences");
    }
}

#[test]
fn requests_of_an_actor_stay_in_order_when_some_come_back() {
    let mut inbox = Inbox::default();
    for token in 0..300 {
        admit(&mut inbox, FLOODING, token, 10).unwrap();
        admit(&mut inbox, MODEST, token, 10).unwrap();
    }
    let mut done = Vec::new();
    while inbox.next_lane() == Some(Lane::Applications) {
        let mut taken = take(&mut inbox, 50);
        let back = taken.split_off(taken.len().min(20));
        inbox.put_back(back.into_iter());
        done.extend(taken);
    }
    for actor in [FLOODING, MODEST] {
        let of = done.iter().filter(|waiting| waiting.request.actor.0[0] == actor);
        assert!(of.map(|waiting| waiting.request.token).eq(0..300), "actor {actor}");
    }
}

#[test]
fn forwarded_bytes_are_limited_per_actor() {
    let mut inbox = Inbox::default();
    let part = FORWARDED_BYTES_PER_ACTOR_MAX / 4;
    (0..9).for_each(|token| admit(&mut inbox, FLOODING, token, part).unwrap());
    (0..2).for_each(|token| admit(&mut inbox, MODEST, token, FORWARDED_BYTES_PER_ACTOR_MAX + 1).unwrap());
    let forward = |inbox: &mut Inbox| {
        let [_, taken] = inbox.take_to_forward();
        let counts = (count(&taken, FLOODING), count(&taken, MODEST));
        let leader = (NodeId(2), synod_types::View(3));
        let numbers: Vec<_> =
            taken.into_iter().map(|waiting| inbox.forwarded(Time(0), leader, waiting).token).collect();
        (counts, numbers)
    };
    let (counts, numbers) = forward(&mut inbox);
    assert_eq!(counts, (4, 1), "a large one goes alone");
    for number in numbers {
        let answered = inbox.take_forwarded(NodeId(2), number).unwrap();
        inbox.answered(&answered);
    }
    assert_eq!(forward(&mut inbox).0, (4, 1));
    assert_eq!(forward(&mut inbox).0, (0, 0));
}

fn admit_on(inbox: &mut Inbox, connection: u64, token: u64, size: usize) {
    inbox
        .admit(Time(0), Origin::Client(token), ClientRequest { connection, ..request(MODEST, token, size) }, None)
        .unwrap();
}

fn tokens(taken: &[Waiting]) -> Vec<u64> {
    taken.iter().map(|waiting| waiting.request.token).collect()
}

#[test]
fn light_requests_overtake_only_other_connections() {
    let mut inbox = Inbox::default();
    for (token, (connection, size)) in (0..).zip([(1, 10), (1, 60_000), (1, 10), (2, 10), (2, 60_000), (3, 10)]) {
        admit_on(&mut inbox, connection, token, size);
    }
    assert_eq!(tokens(&take(&mut inbox, 9)), [0, 3, 5, 1, 2, 4]);
}

#[test]
fn light_requests_do_not_starve_heavy_ones() {
    let mut inbox = Inbox::default();
    admit_on(&mut inbox, 0, 0, 30_000);
    (1..100).for_each(|token| admit_on(&mut inbox, token, token, 10_000));
    assert_eq!(tokens(&take(&mut inbox, 5)), [1, 2, 3, 0, 4]);
}

#[test]
fn light_requests_are_forwarded_past_a_backlog() {
    let mut inbox = Inbox::default();
    (0..9).for_each(|token| admit_on(&mut inbox, 1, token, FORWARDED_BYTES_PER_ACTOR_MAX / 4));
    assert_eq!(tokens(&inbox.take_to_forward()[1]), [0, 1, 2, 3]);
    admit_on(&mut inbox, 1, 9, 10);
    admit_on(&mut inbox, 2, 10, 10);
    assert_eq!(tokens(&inbox.take_to_forward()[1]), [10]);
}
