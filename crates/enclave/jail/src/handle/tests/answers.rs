use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::task::{Context, Waker};

use synod_companion::payloads::{PayloadIds, PayloadQuery, read_subset};
use synod_types::{AdapterId, Decode, Encode, Seqno};

use super::{ACTOR, adapters};
use crate::handle::link::Link;
use crate::protocol::queries::{ForCompanion, NO_QUERY, Replied};
use crate::{Effort, QueryFailed, WorkerHandle, block_on};

/// A node that has committed transaction 9, and whose worker has published 5.
fn connected() -> (WorkerHandle, Arc<Link>) {
    let handle = WorkerHandle::new(adapters(), |_, _| ());
    let link = Link::new(Arc::default(), Arc::clone(&handle.0.published));
    *handle.0.link.lock() = Arc::clone(&link);
    handle.0.published.set_committed(Seqno(9));
    handle.0.published.advance(Seqno(5)).unwrap();
    (handle, link)
}

fn take_token(link: &Link) -> u64 {
    u64::from_bytes(&std::mem::take(link.unsent.lock().as_mut().unwrap())[4..12]).unwrap()
}

fn deliver(link: &Link, token: u64, seqno: u64, answer: Option<impl Encode>) -> bool {
    link.deliver(((token, seqno), answer).to_bytes().into()).is_ok()
}

/// Whether `query` succeeds with this answer from the state after `seqno`.
fn accepts<T>(
    link: &Link,
    query: impl Future<Output = Result<T, QueryFailed>>,
    seqno: u64,
    answer: impl Encode,
) -> bool {
    let mut query = pin!(query);
    assert!(query.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    assert!(deliver(link, take_token(link), seqno, Some(answer)));
    block_on(query).is_ok()
}

#[test]
fn answers_must_fit_their_queries() {
    let (handle, link) = connected();
    for (effort, expected) in [(Effort::Quick, true), (Effort::Read, false)] {
        assert_eq!(
            accepts(&link, handle.read(AdapterId(0), ACTOR, "".into(), effort, None), 5, Replied(None)),
            expected
        );
    }
    let asked = BTreeSet::from([7]);
    let deleted = || {
        let query = PayloadQuery::Deleted(None, PayloadIds(asked.clone()));
        handle.inquire(query.into(), |answer| read_subset(&answer, &asked))
    };
    let answer = |id| ForCompanion(PayloadIds([id].into()).to_bytes().into());
    assert!(accepts(&link, deleted(), 5, answer(7)));
    assert!(!accepts(&link, deleted(), 5, answer(8)), "not asked");
    assert!(!accepts(&link, deleted(), 5, ForCompanion("x".into())), "malformed for its kit");
    assert!(!accepts(&link, deleted(), 5, 2u8), "malformed");
    assert!(!accepts(&link, deleted(), 4, answer(7)), "outdated");
}

#[test]
fn responses_wait_for_a_commit_that_the_node_has_made() {
    let (handle, link) = connected();
    let (respond, responded) = channel();
    handle.when_published(move || respond.send(()).unwrap());
    assert!(!deliver(&link, NO_QUERY, 10, None::<u8>));
    assert!(deliver(&link, NO_QUERY, 8, None::<u8>) && responded.try_recv().is_err());
    assert!(deliver(&link, NO_QUERY, 9, None::<u8>) && responded.try_recv().is_ok());
}

#[test]
fn a_cancelled_query_keeps_its_permits_until_the_answer() {
    let (handle, link) = connected();
    let permit = Arc::new(());
    drop(handle.read(AdapterId(0), ACTOR, "".into(), Effort::Read, Some(permit.clone())));
    assert_eq!(Arc::strong_count(&permit), 2);
    deliver(&link, take_token(&link), 5, None::<u8>);
    assert_eq!(Arc::strong_count(&permit), 1);
}

#[test]
fn an_invented_token_does_not_join_two_queries() {
    let (handle, link) = connected();
    let read = || (handle.read(AdapterId(0), ACTOR, "".into(), Effort::Read, None), take_token(&link));
    let token = read().1;
    for token in [token, token, token + (1 << 32), u64::MAX] {
        deliver(&link, token, 5, None::<u8>);
    }
    let [first, second] = [read(), read()];
    assert_ne!(first.1, second.1);
}

#[test]
fn queries_fail_once_the_worker_has_ended() {
    let (handle, link) = connected();
    let in_flight = handle.read(AdapterId(0), ACTOR, "".into(), Effort::Read, None);
    link.close();
    assert_eq!(block_on(in_flight).err(), Some(QueryFailed::Unavailable));
    assert_eq!(block_on(handle.inquire(PayloadQuery::Any.into(), Ok)), Err(QueryFailed::Unavailable));
}
