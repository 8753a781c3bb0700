//! The bounds on requests in flight, and on the memory of bodies and unread responses.

use super::*;

#[tokio::test]
async fn requests_in_flight_are_limited() {
    let world = World::new();
    let mut client = connect(&world, ACTOR, 4 << 20);
    client.send(&(0..IN_FLIGHT_MAX + 100).map(|i| put(&i.to_string(), "x")).collect::<String>()).await;
    let submitted = world.submitted().concat();
    assert_eq!(submitted.len(), IN_FLIGHT_MAX);
    for request in &submitted[..60] {
        world.commit(request);
    }
    assert_eq!(client.answers().await.len(), 60);
    assert_eq!(world.submitted().concat().len(), 60);
}

#[tokio::test]
async fn requests_above_an_actors_quota_wait() {
    let world = World::new();
    let other = ActorId([2; 32]);
    let facts = |id| ActorFacts { id, kind: ActorKind::Participant };
    world.service.committed.actors.replace([facts(ACTOR), facts(other)]);
    let [mut busy, mut second, mut light] = [ACTOR, ACTOR, other].map(|actor| connect(&world, actor, 4 << 20));
    busy.send(&put("a", "x").repeat(IN_FLIGHT_MAX)).await;
    assert_eq!(world.submitted().concat().len(), IN_FLIGHT_MAX);
    light.send(&put("b", "x").repeat(100)).await;
    assert_eq!(world.submitted().concat().len(), 100);
    second.send(&put("c", "x").repeat(100)).await;
    let mut answered = 0;
    while answered < 100 {
        let submitted = world.submitted().concat();
        assert_eq!(submitted.len(), REQUESTS_SMALL.min(100 - answered));
        submitted.iter().for_each(|request| world.commit(request));
        answered += second.answers().await.len();
    }
}

#[tokio::test]
async fn bursts_above_the_limit_are_all_answered() {
    let world = World::new();
    let text = "GET / HTTP/1.1\r\nhost: a\r\n\r\n".repeat(10_000);
    for ends in [false, true] {
        let mut client = connect(&world, ACTOR, 4 << 20);
        client.far.write_all(text.as_bytes()).await.unwrap();
        if ends {
            client.far.shutdown().await.unwrap();
        }
        assert_eq!(client.statuses().await, vec![404; 10_000]);
        assert_eq!(client.is_closed().await, ends);
    }
}

#[tokio::test]
async fn clients_that_do_not_read_use_bounded_memory() {
    let world = World::new();
    let mut client = connect(&world, ACTOR, 1 << 16);
    let body = "x".repeat(60_000);
    client.send(&put("a", &body)).await;
    // Bodies above a few KiB are planned in the pool, whose threads are not the test's.
    let request = wait_for(|| world.submitted().pop()).await.remove(0);
    world.commit(&request);
    assert_eq!(client.statuses().await, [200]);
    let count = 200;
    for _ in 0..count {
        client.far.write_all(get("a").as_bytes()).await.unwrap();
    }
    settle().await;
    // Then it reads.
    let mut served = 0;
    while served < count {
        let answers = client.answers().await;
        assert!(answers.iter().all(|(status, found)| *status == 200 && found.len() == body.len()));
        served += answers.len();
    }
}

/// A world in which `a` and `slow` have large values, and how many answers with them are within the bound.
pub(super) async fn large_world() -> (World, usize, usize) {
    let world = World::new();
    let mut client = client(&world);
    let body = "x".repeat(60_000);
    for key in ["a", "slow"] {
        client.send(&put(key, &body)).await;
        let request = wait_for(|| world.submitted().pop()).await.remove(0);
        world.commit(&request);
    }
    assert_eq!(client.statuses().await, [200, 200]);
    // The pool's are counted when they come out, while as many may be begun; the connection itself holds two.
    let most = ANSWERS_BYTES_MAX / body.len() + 1 + 2 * POOL_READS_MAX + 2;
    (world, body.len(), most)
}

impl Client {
    /// Reads `count` answers with `size` bytes each.
    async fn read_large(&mut self, count: usize, size: usize) {
        let mut served = 0;
        while served < count {
            let answers = self.answers().await;
            assert!(answers.iter().all(|(status, found)| *status == 200 && found.len() == size));
            served += answers.len();
        }
        assert_eq!(served, count);
    }
}

#[tokio::test]
async fn reads_pause_while_the_client_does_not_read() {
    let (world, size, most) = large_world().await;
    let wait = |key| get_with(key, "synod-at-least: 2.4\r\n");
    // Reads at once, in the pool, and after a wait; then all of them behind one that takes its time.
    for (text, waits) in [
        (get("a").repeat(400), false),
        (get("slow").repeat(400), false),
        ([wait("a"), get("a"), wait("slow"), get("slow")].concat().repeat(100), true),
    ] {
        let before = world.gate.reads.load(std::sync::atomic::Ordering::SeqCst);
        let reads = || world.gate.reads.load(std::sync::atomic::Ordering::SeqCst) - before;
        let mut client = connect(&world, ACTOR, 1 << 17);
        client.send(&text).await;
        if waits {
            assert!(client.answers().await.is_empty());
            let request = ClientRequest {
                token: 0,
                connection: 0,
                actor: ACTOR,
                validity: Default::default(),
                request_id: Default::default(),
                adapter: synod_types::AdapterId(0),
                calls: vec![Bytes::from_static(b"b=1")],
                speculations: Vec::new(),
                signed: None,
                expiry: None,
            };
            let (_, last) = world.execute(&request);
            world.publish(last);
        }
        // As many as the bound allows are begun, and never more however long one looks.
        wait_for(|| (reads() > most / 2).then_some(())).await;
        for _ in 0..100 {
            tokio::time::sleep(Duration::from_millis(1)).await;
            assert!(reads() <= most, "{} of at most {most}", reads());
        }
        client.read_large(400, size).await;
        assert_eq!(reads(), 400);
        let tried = world.gate.quick_reads.swap(0, std::sync::atomic::Ordering::SeqCst);
        assert_eq!(tried, text.matches("/box/a ").count(), "one quick attempt for each");
    }
}

#[tokio::test]
async fn responses_behind_a_read_do_not_block_it() {
    let (world, size, _) = large_world().await;
    let mut client = client(&world);
    client.send(&[get_with("slow", "synod-at-least: 2.4\r\n"), get("a").repeat(500), get("slow")].concat()).await;
    assert!(client.answers().await.is_empty());
    let mut other = self::client(&world);
    other.send(&put("b", "1")).await;
    world.commit(&world.submitted()[0][0]);
    client.read_large(502, size).await;
}

#[tokio::test]
async fn unread_responses_are_charged_to_their_actor() {
    let (world, size, _) = large_world().await;
    let backlogs = world.service.admission.backlogs(Purpose::Applications);
    let mut client = connect(&world, ACTOR, 1 << 16);
    client.send(&get("a").repeat(400)).await;
    wait_for(|| (backlogs.taken_by(ACTOR) >= ANSWERS_BYTES_MAX).then_some(())).await;
    client.read_large(400, size).await;
    assert_eq!(backlogs.taken_by(ACTOR), 0);
}

#[tokio::test]
async fn actors_above_their_quota_get_only_small_responses() {
    let world = World::new();
    let other = ActorId([2; 32]);
    let facts = |id| ActorFacts { id, kind: ActorKind::Participant };
    world.service.committed.actors.replace([facts(ACTOR), facts(other)]);
    let mut unread = world.service.admission.backlogs(Purpose::Applications).permit(ACTOR);
    while !unread.is_used_up() {
        unread.set(2 * world.service.admission.backlogs(Purpose::Applications).taken_by(ACTOR) + 1);
    }
    let (mut client, mut light) = (client(&world), connect(&world, other, 1 << 16));
    client.send(&get("slow")).await;
    let (status, body) = wait_for_answer(&mut client).await;
    assert_eq!((status, error_code(&body).as_str()), (429, "AnswersUnread"));
    client.send(&get("a")).await;
    assert_eq!(client.statuses().await, [404]);
    light.send(&get("slow")).await;
    assert_eq!(wait_for_answer(&mut light).await.0, 404);
    // The write is still executed, and the error names its transaction.
    client.send(&post("100")).await;
    let request = wait_for(|| world.submitted().pop()).await.remove(0);
    world.commit(&request);
    let (status, body) = wait_for_answer(&mut client).await;
    assert!(status == 429 && body.contains("is committed"), "{body}");
    drop(unread);
    client.send(&get("slow")).await;
    assert_eq!(wait_for_answer(&mut client).await.0, 404);
}

#[tokio::test]
async fn small_requests_in_flight_take_quota() {
    let world = World::new();
    let backlogs = world.service.admission.backlogs(Purpose::Applications);
    let (mut one, mut other) = (client(&world), client(&world));
    one.send(&put("a", "").repeat(1_000)).await;
    assert_eq!(world.submitted().concat().len(), 1_000);
    assert!(backlogs.taken_by(ACTOR) >= 1_000 * SLOT_BYTES - BACKLOG_BYTES_SMALL);
    let mut rest = backlogs.permit(ACTOR);
    while !rest.is_used_up() {
        rest.set(2 * backlogs.taken_by(ACTOR));
    }
    other.send(&put("b", "").repeat(1_000)).await;
    assert_eq!(world.submitted().concat().len(), BACKLOG_BYTES_SMALL / SLOT_BYTES + 1);
}

#[tokio::test]
async fn idle_connections_keep_no_buffers() {
    let world = World::new();
    let (mut far, near) = duplex(4 << 20);
    let mut session =
        Session::new(near, Arc::clone(&world.service), AuthenticatedClient::known(ACTOR), Purpose::Applications);
    let text = [&put("a", &"x".repeat(1 << 20)), &get("b").repeat(1_000), "GET"].concat();
    far.write_all(text.as_bytes()).await.unwrap();
    loop {
        std::future::poll_fn(|cx| Poll::Ready(session.poll(cx).is_ready())).await;
        tokio::task::yield_now().await;
        world.submitted().concat().iter().for_each(|request| world.commit(request));
        if session.input == "GET" && session.in_flight.is_empty() && session.output.is_empty() {
            break;
        }
    }
    assert!(!session.input.try_reclaim(1 << 18), "the large body's memory is gone");
    assert!(!session.output.try_reclaim(1));
    assert!(session.in_flight.capacity() <= SLOTS_KEPT);
}

#[tokio::test(start_paused = true)]
async fn refused_bodies_release_their_quota_at_once() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&put("a", "1")).await;
    let (size, half) = (1 << 20, "x".repeat(1 << 19));
    client.send(&format!("PUT /app/box/b HTTP/1.1\r\nhost: a\r\ncontent-length: {size}\r\n\r\n{half}")).await;
    let all = || {
        world.service.admission.charge_waiting_body(Purpose::Applications, ACTOR, 8 * limits::REQUEST_BODY_BYTES_MAX)
    };
    assert!(all().is_err());
    tokio::time::advance(Duration::from_mins(1)).await;
    settle().await;
    assert!(all().is_ok());
    world.commit(&world.submitted().concat()[0]);
    assert_eq!(client.statuses().await, [200, 408]);
}

#[tokio::test]
async fn large_bodies_are_charged_before_they_arrive() {
    let world = World::new();
    let head = format!("PUT /app/box/a HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n", 8 << 20);
    let mut clients: Vec<_> = (0..9).map(|_| client(&world)).collect();
    for client in &mut clients {
        client.send(&head).await;
    }
    // The quota is 64 MiB.
    assert_eq!(clients[8].statuses().await, [503]);
    assert_eq!(clients[7].answers().await, []);
}
