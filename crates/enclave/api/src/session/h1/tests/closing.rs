//! How connections end.

use super::*;

#[tokio::test]
async fn pending_responses_are_sent_before_the_connection_closes() {
    let world = World::new();
    let mut asking = client(&world);
    asking.send(&format!("{}{}", get_with("a", "connection: close\r\n"), get("b"))).await;
    assert_eq!(asking.statuses().await, [404], "nothing behind it is served");
    assert!(asking.is_closed().await);

    let mut ending = client(&world);
    ending.send(&put("a", "1")).await;
    ending.far.shutdown().await.unwrap();
    assert!(!ending.is_closed().await);
    world.commit(&world.submitted()[0][0]);
    assert_eq!(ending.statuses().await, [200]);
    assert!(ending.is_closed().await);
}

#[tokio::test]
async fn truncated_requests_close_the_connection() {
    let world = World::new();
    let mut client = client(&world);
    client.send("PUT /app/box/a HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\n\r\nab").await;
    client.far.shutdown().await.unwrap();
    assert!(client.is_closed().await);
    assert!(world.submitted().is_empty());
}

#[tokio::test(start_paused = true)]
async fn slow_requests_time_out_and_close_the_connection() {
    let world = World::new();
    let mut slow = client(&world);
    slow.send("GET /app/box/a HTTP/1.1\r\n").await;
    let mut busy = client(&world);
    busy.send("GET").await;
    for _ in 0..7 {
        tokio::time::advance(Duration::from_secs(10)).await;
        // Never whole at the end of a burst, yet each request comes in time.
        busy.send(" /app/box/a HTTP/1.1\r\nhost: a\r\n\r\nGET").await;
    }
    let answers = slow.answers().await;
    assert_eq!((answers[0].0, error_code(&answers[0].1).as_str()), (408, "RequestTimeout"));
    assert!(slow.is_closed().await);
    assert!(!busy.is_closed().await);
}

#[tokio::test]
async fn closed_sessions_leave_no_state() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&put("a", "1")).await;
    drop(client.far);
    let request = world.submitted()[0][0].clone();
    world.commit(&request);
    // Writing the answer fails, and with it the session ends.
    settle().await;
    assert!(client.session.is_finished());
    world.service.node.manager.event(NodeEvent::Timeout);
}
