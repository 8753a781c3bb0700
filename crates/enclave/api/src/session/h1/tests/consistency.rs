//! Reads that wait for a transaction, and the answers and refusals of the node.

use super::*;

#[tokio::test]
async fn reads_wait_for_the_requested_transaction() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&put("a", "1")).await;
    let request = world.submitted()[0][0].clone();
    client.send(&get_with("a", "synod-at-least: 2.2\r\n")).await;
    let (answer, last) = world.execute(&request);
    world.respond(request.token, Ok(answer));
    assert_eq!(client.answers().await, [], "both wait");
    world.publish(last);
    assert_eq!(client.answers().await, [ok("kept a"), ok("1")]);
}

#[tokio::test]
async fn reads_time_out_if_the_transaction_is_missing() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&get_with("a", "synod-at-least: 2.9\r\n")).await;
    world.expire_waits();
    let answers = client.answers().await;
    assert_eq!((answers[0].0, error_code(&answers[0].1).as_str()), (503, "NotYetApplied"));
}

#[tokio::test]
async fn only_reads_that_accept_old_state_skip_its_confirmation() {
    let rows =
        [("", false), ("synod-at-least: 2.1\r\nsynod-recent: true\r\n", false), ("synod-at-least: 2.1\r\n", true)];
    for (headers, accepts_old_state) in rows {
        let world = World::new();
        let as_of = &world.service.committed.confirmation.as_of;
        let confirmed = as_of.send_replace(None);
        let mut client = client(&world);
        client.send(&get_with("a", headers)).await;
        if !accepts_old_state {
            assert_eq!(client.answers().await, [], "{headers}");
            as_of.send_replace(confirmed);
        }
        assert_eq!(client.statuses().await, [404], "{headers}");
    }
}

#[tokio::test]
async fn linearizable_reads_share_a_later_read_index() {
    let world = World::new();
    let mut client = client(&world);
    let read = get_with("a", "synod-consistency: linearizable\r\n");
    client.send(&read).await;
    client.send(&read.repeat(5)).await;
    let queries = world.queries();
    assert_eq!(queries.len(), 1, "the five wait for the next question");
    world.answer(queries[0].0, Ok(QueryAnswer::ReadIndex("2.1".parse().unwrap())));
    assert_eq!(client.statuses().await, [404]);
    let queries = world.queries();
    assert_eq!(queries.len(), 1);
    world.answer(queries[0].0, Ok(QueryAnswer::ReadIndex("2.2".parse().unwrap())));
    assert_eq!(client.answers().await, [], "2.2 is not applied here yet");
    let request = ClientRequest {
        token: 0,
        connection: 0,
        actor: ACTOR,
        validity: Default::default(),
        request_id: Default::default(),
        adapter: synod_types::AdapterId(0),
        calls: vec![Bytes::from_static(b"a=1")],
        speculations: Vec::new(),
        signed: None,
        expiry: None,
    };
    let (_, last) = world.execute(&request);
    world.publish(last);
    assert_eq!(client.answers().await, vec![ok("1"); 5]);
}

#[tokio::test]
async fn batched_calls_return_one_response_from_a_later_snapshot() {
    let world = World::new();
    for count in [3, 100] {
        let mut client = client(&world);
        client.send(&post(&count.to_string())).await;
        let request = wait_for(|| world.submitted().pop()).await.remove(0);
        let (answer, last) = world.execute(&request);
        world.respond(request.token, Ok(answer));
        assert_eq!(client.answers().await, []);
        world.publish(last);
        let mut answers = Vec::new();
        while answers.is_empty() {
            answers = client.answers().await;
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(answers, [ok(&format!("{count} replies, {count} kept"))]);
    }
}

#[tokio::test]
async fn refusals_have_their_status_and_code() {
    let world = World::new();
    let mut client = client(&world);
    for (refusal, status, code) in [
        (Refusal::TooManyPending, 503, "TooManyPending"),
        (Refusal::NoLeader, 503, "NoLeader"),
        (Refusal::NotAuthorized, 403, "NotAuthorized"),
        (Refusal::NodeRemoved, 503, "NodeRemoved"),
        (Refusal::Starting, 503, "Starting"),
        (Refusal::RequestIdReused, 422, "RequestIdReused"),
        (Refusal::DiskSpaceLow, 507, "DiskSpaceLow"),
    ] {
        client.send(&put("a", "1")).await;
        let token = world.submitted()[0][0].token;
        world.respond(token, Err(refusal));
        let answers = client.answers().await;
        assert_eq!((answers[0].0, error_code(&answers[0].1).as_str()), (status, code));
    }
}

#[tokio::test]
async fn unknown_actors_are_refused_on_every_path() {
    let world = World::new();
    let mut client = connect(&world, ActorId([9; 32]), 1 << 16);
    client.send(&[put("a", "1"), get("a"), "GET /node/status HTTP/1.1\r\nhost: a\r\n\r\n".into()].concat()).await;
    let answers = client.answers().await;
    assert!(answers.iter().all(|(status, body)| *status == 403 && error_code(body) == "NotAuthorized"), "{answers:?}");
    assert_eq!(answers.len(), 3);
}

#[tokio::test]
async fn status_and_receipts_are_queried_from_the_node() {
    let world = World::new();
    world.publish_nothing(Seqno(2));
    let mut client = client(&world);
    let ask = |path: &str| format!("GET /node/{path} HTTP/1.1\r\nhost: a\r\n\r\n");
    client.send(&[ask("tx/2.5"), ask("receipt/2.1"), ask("commit")].concat()).await;
    let mut asked = Vec::new();
    loop {
        settle().await;
        let queries = world.queries();
        if queries.is_empty() {
            break;
        }
        for (token, query) in queries {
            asked.push(query);
            world.answer(token, answer(query, TxStatus::Pending));
        }
    }
    let count = |wanted: fn(&Query) -> bool| asked.iter().filter(|query| wanted(query)).count();
    assert_eq!(
        count(|query| matches!(query, Query::Transaction(_))),
        2,
        "again, when the node has all that is committed"
    );
    assert_eq!(count(|query| matches!(query, Query::Receipt(..))), 2);
    let answers = client.answers().await;
    assert_eq!(answers[0].1, r#"{"status":"Pending","txid":"2.5"}"#);
    assert_eq!((answers[1].0, error_code(&answers[1].1).as_str()), (404, "NotCommitted"));
    assert_eq!(answers[2].1, r#"{"committed":"2.2"}"#);
    client.send(&ask("metrics")).await;
    assert!(client.answers().await[0].1.contains("\nsynod_failures_total 1\n"));
}

/// The answers of a node that knows no transactions, or these.
fn answer(query: Query, status: TxStatus) -> Result<QueryAnswer, Refusal> {
    match query {
        Query::ReadIndex => Ok(QueryAnswer::ReadIndex("2.2".parse().unwrap())),
        Query::Receipt(..) => Err(Refusal::NotCommitted),
        _ => Ok(QueryAnswer::Transaction(status)),
    }
}

#[tokio::test]
async fn lagging_nodes_catch_up_before_denying_a_transaction() {
    let world = World::new();
    let mut client = client(&world);
    let ask = "GET /node/tx/2.2 HTTP/1.1\r\nhost: a\r\n\r\n";
    client.send(ask).await;
    for status in [TxStatus::Unknown, TxStatus::Unknown] {
        let (token, query) = world.queries().remove(0);
        world.answer(token, answer(query, status));
        settle().await;
    }
    assert!(client.answers().await.is_empty() && world.queries().is_empty(), "it waits for what the leader has");
    world.publish_nothing(Seqno(2));
    settle().await;
    let (token, query) = world.queries().remove(0);
    world.answer(token, answer(query, TxStatus::Committed));
    assert_eq!(client.answers().await[0].1, r#"{"status":"Committed","txid":"2.2"}"#);

    for (serving, code) in [(Availability::Removed, "NodeRemoved"), (Availability::Joining, "NodeJoining")] {
        world.service.admission.serving.set(serving);
        for (status, expected) in [(TxStatus::Unknown, (503, code)), (TxStatus::Committed, (200, ""))] {
            client.send(ask).await;
            let (token, query) = world.queries().remove(0);
            world.answer(token, answer(query, status));
            let (found, body) = client.answers().await.remove(0);
            let found_code = if found == 200 { String::new() } else { error_code(&body) };
            assert_eq!((found, found_code.as_str()), expected);
        }
    }
}

#[tokio::test]
async fn a_lagging_node_does_not_deny_an_added_adapter() {
    let world = World::new();
    let mut client = client(&world);
    world.service.committed.tables.replace(crate::testing::Tables::default().with_adapter("added").snapshot());
    for (availability, adapter, expected) in [
        (Availability::Joining, "other", (503, "NodeJoining")),
        (Availability::Available, "added", (503, "AdapterNotReady")),
        (Availability::Available, "other", (404, "NoSuchAdapter")),
    ] {
        world.service.admission.serving.set(availability);
        client.send(&format!("GET /app/{adapter}/x HTTP/1.1\r\nhost: a\r\n\r\n")).await;
        let (status, body) = client.answers().await.remove(0);
        assert_eq!((status, error_code(&body).as_str()), expected);
    }
}

#[tokio::test]
async fn a_write_to_an_unknown_adapter_waits_for_the_latest_tables() {
    let world = World::new();
    let mut client = client(&world);
    client.send("PUT /app/added/x HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n").await;
    assert_eq!(client.answers().await, []);
    let (token, _) = world.queries().remove(0);
    world.service.committed.tables.replace(crate::testing::Tables::default().with_adapter("added").snapshot());
    world.answer(token, Ok(QueryAnswer::ReadIndex(world.service.committed.latest())));
    assert_eq!(client.statuses().await, [503]);
}

#[tokio::test]
async fn reads_wait_for_a_write_that_was_answered_before_its_publication() {
    let world = World::new();
    let [mut writer, mut reader] = [client(&world), client(&world)];
    writer.send(&put("a", "promised")).await;
    let request = world.submitted().concat().remove(0);
    let (answer, last) = world.execute(&request);
    world.service.committed.promise(last);
    world.respond(request.token, Ok(answer));
    assert_eq!(writer.answers().await.len(), 1);
    reader.send(&get_with("a", "")).await;
    assert_eq!(reader.answers().await, []);
    world.publish(last);
    assert_eq!(reader.statuses().await, [200]);
}
