//! Writes for which the leader asks the session to authenticate the client again.

use super::*;

#[tokio::test]
async fn reauthentication_uses_current_tables_and_keeps_write_order() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&[put("a", "1"), put("b", "2")].concat()).await;
    let requests = world.submitted().concat();
    // In any order.
    requests.iter().rev().for_each(|request| world.doubt(request));
    client.send(&put("c", "3")).await;
    for _ in &requests {
        let queries = world.queries();
        assert_eq!(queries.len(), 1, "nothing is sent before it is known how recent the tables must be");
        world.answer(queries[0].0, Ok(QueryAnswer::ReadIndex("2.2".parse().unwrap())));
        settle().await;
    }
    assert!(world.submitted().is_empty(), "2.2 is not applied here yet");
    let change = make("other", None, |_| ()).certificate;
    let tables = Tables::default().with(Role::Participant, &change, Pins::default());
    world.govern(&tables.without(&change));
    world.service.committed.actors.replace([ActorFacts { id: ACTOR, kind: ActorKind::Participant }]);
    world.publish_nothing(Seqno(2));
    settle().await;
    let again = world.submitted().concat();
    let sent: Vec<_> = again.iter().map(|request| &request.calls[0][..]).collect();
    assert_eq!(sent, [b"a=1", b"b=2", b"c=3"]);
    for (first, again) in requests.iter().zip(&again) {
        assert_eq!(again.request_id, first.request_id);
        assert_eq!((first.validity.seqno, again.validity.seqno), (Seqno(0), Seqno(2)));
    }
    again.iter().for_each(|request| world.commit(request));
    assert_eq!(client.answers().await, [ok("kept a"), ok("kept b"), ok("kept c")]);
}

#[tokio::test]
async fn failed_reauthentication_asks_the_client_to_retry() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&put("a", "1")).await;
    let request = world.submitted().concat().remove(0);
    world.doubt(&request);
    settle().await;
    world.answer(world.queries()[0].0, Err(Refusal::NoLeader));
    let answers = client.answers().await;
    assert_eq!((answers[0].0, error_code(&answers[0].1)), (503, "ProveAnew".into()));
    // The same if each time something else was decided meanwhile.
    client.send(&put("a", "1")).await;
    for _ in 0..3 {
        let request = world.submitted().concat().remove(0);
        world.doubt(&request);
        settle().await;
        world.answer(world.queries()[0].0, Ok(QueryAnswer::ReadIndex("2.1".parse().unwrap())));
        settle().await;
    }
    let request = world.submitted().concat().remove(0);
    world.doubt(&request);
    let answers = client.answers().await;
    assert_eq!((answers[0].0, error_code(&answers[0].1)), (503, "ProveAnew".into()));
}
