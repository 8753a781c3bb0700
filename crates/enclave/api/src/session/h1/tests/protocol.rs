//! How sessions parse requests and order responses.

use super::*;

#[tokio::test]
async fn responses_follow_the_order_of_requests() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&[put("a", "1"), get("a"), put("b", "2"), put("c", "3")].concat()).await;
    let submitted = world.submitted();
    assert_eq!(submitted.iter().map(Vec::len).collect::<Vec<_>>(), [3], "one message for the burst");
    for place in [2, 1] {
        world.commit(&submitted[0][place]);
        assert_eq!(client.answers().await, []);
    }
    world.commit(&submitted[0][0]);
    let nothing = (404, "nothing kept".to_owned());
    assert_eq!(client.answers().await, [ok("kept a"), nothing, ok("kept b"), ok("kept c")]);
    client.send(&get("c")).await;
    assert_eq!(client.answers().await, [ok("3")]);
}

#[tokio::test]
async fn requests_are_parsed_from_parts_of_any_size() {
    let world = World::new();
    for step in [1, 2, 7, 50] {
        let mut client = client(&world);
        let text = [put("a", "123"), get("a"), put("b", "")].concat();
        for part in text.as_bytes().chunks(step) {
            client.far.write_all(part).await.unwrap();
            tokio::task::yield_now().await;
        }
        settle().await;
        for request in world.submitted().concat() {
            world.commit(&request);
        }
        assert_eq!(client.answers().await.len(), 3, "{step}");
    }
}

#[tokio::test]
async fn writes_return_their_transaction_id_and_keep_their_request_id() {
    let world = World::new();
    let mut client = client(&world);
    let id = "000102030405060708090a0b0c0d0e0f";
    client.send(&format!("PUT /app/box/a HTTP/1.1\r\nhost: a\r\nsynod-request-id: {id}\r\n\r\n")).await;
    client.send(&[put("b", ""), put("c", "")].concat()).await;
    let requests = world.submitted().concat();
    assert_eq!(requests[0].request_id.to_hex(), id);
    assert_ne!(requests[1].request_id, requests[2].request_id);
    world.commit(&requests[0]);
    settle().await;
    let mut text = vec![0; 4096];
    let size = client.far.read(&mut text).await.unwrap();
    let text = String::from_utf8_lossy(&text[..size]);
    assert!(text.contains("synod-txid: 2.2\r\n"), "{text}");
}

#[tokio::test]
async fn malformed_input_is_answered_in_order_and_closes() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&format!("{}NONSENSE\r\n\r\n{}", put("a", "1"), get("a"))).await;
    assert_eq!(client.answers().await, []);
    world.commit(&world.submitted()[0][0]);
    let answers = client.answers().await;
    assert_eq!(answers.iter().map(|(status, _)| *status).collect::<Vec<_>>(), [200, 400]);
    assert_eq!(error_code(&answers[1].1), "MalformedRequest");
    assert!(client.is_closed().await);
}

#[tokio::test]
async fn invalid_requests_get_their_error_and_others_are_served() {
    let world = World::new();
    let mut good = client(&world);
    for (text, status, code) in [
        ("GET /x HTTP/1.1\r\n\r\n".to_owned(), 400, "MalformedRequest"),
        ("PUT /app/box/a HTTP/1.1\r\nhost: a\r\ncontent-length: 8388609\r\n\r\n".to_owned(), 413, "BodyTooLarge"),
        (format!("GET /{} HTTP/1.1\r\n", "a".repeat(20_000)), 431, "HeadTooLarge"),
        (
            "PUT /app/box/a HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n".to_owned(),
            411,
            "LengthRequired",
        ),
    ] {
        let mut bad = client(&world);
        bad.send(&text).await;
        let answers = bad.answers().await;
        assert_eq!((answers[0].0, error_code(&answers[0].1).as_str()), (status, code), "{text}");
        assert!(bad.is_closed().await, "{text}");
        good.send(&get("a")).await;
        assert_eq!(good.statuses().await, [404]);
    }
    for (text, status, code) in [
        ("BREW /x HTTP/1.1\r\nhost: a\r\n\r\n", 405, "MethodNotAllowed"),
        ("GET /x HTTP/1.1\r\nhost: a\r\n\r\n", 404, "NoSuchPath"),
        ("GET /app/nothing/x HTTP/1.1\r\nhost: a\r\n\r\n", 404, "NoSuchAdapter"),
        ("GET /app/box/x HTTP/1.1\r\nhost: a\r\nsynod-at-least: 1\r\n\r\n", 400, "HeaderNotValid"),
    ] {
        good.send(text).await;
        let answers = good.answers().await;
        assert_eq!((answers[0].0, error_code(&answers[0].1).as_str()), (status, code), "{text}");
        assert!(!good.is_closed().await);
    }
}

#[tokio::test]
async fn expect_100_continue_is_answered_in_order() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&put("a", "1")).await;
    client.send("PUT /app/box/b HTTP/1.1\r\nhost: a\r\nexpect: 100-continue\r\ncontent-length: 2\r\n\r\n").await;
    assert_eq!(client.answers().await, [], "not before the answer to the first request");
    world.commit(&world.submitted()[0][0]);
    assert_eq!(client.statuses().await, [200, 100]);
    client.send("xy").await;
    world.commit(&world.submitted()[0][0]);
    assert_eq!(client.answers().await, [ok("kept b")]);
}

#[tokio::test]
async fn responses_with_status_204_have_no_body() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&[get("no-content"), get("a")].concat()).await;
    // The first reply is large, so it comes from a pool.
    let mut statuses = Vec::new();
    while statuses.len() < 2 {
        statuses.extend(client.statuses().await);
    }
    assert_eq!(statuses, [204, 404]);
}

#[tokio::test]
async fn random_input_is_answered_or_refused() {
    let world = World::new();
    let valid =
        [put("a", "12345"), get_with("b", "synod-at-least: 2.1\r\nexpect: 100-continue\r\n"), put("c", "abc")].concat();
    // A small generator of our own, so that a failure comes again with the same numbers.
    let mut state = 1u64;
    let mut draw = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize
    };
    for round in 0..2_000 {
        let mut bytes = valid.clone().into_bytes();
        for _ in 0..draw() % 6 {
            let at = draw() % bytes.len();
            bytes[at] = draw() as u8;
        }
        bytes.truncate(draw() % (bytes.len() + 1));
        if round % 4 == 0 {
            bytes.iter_mut().for_each(|byte| *byte = draw() as u8);
        }
        let (mut far, near) = duplex(1 << 16);
        let session = tokio::spawn(
            Session::new(near, Arc::clone(&world.service), AuthenticatedClient::known(ACTOR), Purpose::Applications)
                .run(),
        );
        far.write_all(&bytes).await.unwrap();
        far.shutdown().await.unwrap();
        settle().await;
        for request in world.submitted_beside_read_indexes().await {
            world.commit(&request);
        }
        settle().await;
        world.expire_waits();
        let mut answers = Vec::new();
        far.read_to_end(&mut answers).await.unwrap();
        assert!(answers.is_empty() || answers.starts_with(b"HTTP/1.1 "), "round {round}");
        session.await.expect("no input makes a session panic").unwrap();
    }
}
