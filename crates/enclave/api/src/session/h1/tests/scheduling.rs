//! The order of writes, and the plans and reads that run in the thread pool.

use super::quotas::large_world;
use super::*;

#[tokio::test]
async fn writes_keep_their_order_behind_a_slow_plan() {
    let world = World::new();
    let mut client = client(&world);
    let long = "x".repeat(100_000);
    client.send(&[put("a", &long), put("b", "1"), get("c"), put("d", "2")].concat()).await;
    let mut requests = Vec::new();
    while requests.len() < 3 {
        requests.extend(wait_for(|| Some(world.submitted().concat()).filter(|all| !all.is_empty())).await);
    }
    let keys: Vec<_> = requests.iter().map(|request| request.calls[0][0]).collect();
    assert_eq!(keys, *b"abd");
    for request in &requests {
        world.commit(request);
    }
    assert_eq!(client.statuses().await, [200, 200, 404, 200]);
}

#[tokio::test]
async fn small_writes_of_a_burst_are_submitted_together() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&post("1").repeat(BURST_WRITES + 10)).await;
    let mut batches = Vec::new();
    while batches.iter().sum::<usize>() < BURST_WRITES + 10 {
        batches.extend(wait_for(|| Some(world.submitted()).filter(|all| !all.is_empty())).await.iter().map(Vec::len));
    }
    assert!(batches[0] >= BURST_WRITES && batches.len() <= 2, "{batches:?}");
}

#[tokio::test]
async fn unread_responses_do_not_delay_writes() {
    let (world, ..) = large_world().await;
    let mut client = client(&world);
    client.send(&[post("1").repeat(2), get("a").repeat(400)].concat()).await;
    let mut requests = Vec::new();
    while requests.len() < 2 {
        requests.extend(wait_for(|| world.submitted().pop()).await);
    }
    requests.iter().for_each(|request| world.commit(request));
    let mut served = 0;
    while served < 402 {
        served += client.statuses().await.iter().filter(|status| **status == 200).count();
    }
}

#[tokio::test]
async fn long_reads_run_in_the_pool_and_panics_become_errors() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&[get("slow"), get("panic"), get("a")].concat()).await;
    let mut statuses = Vec::new();
    while statuses.len() < 3 {
        statuses.extend(client.statuses().await);
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert_eq!(statuses, [404, 500, 404]);
}

#[tokio::test]
async fn heavy_reads_delay_neither_writes_nor_other_reads() {
    let world = World::new();
    let (mut heavy, mut light) = (client(&world), client(&world));
    heavy.send(&get("held").repeat(100)).await;
    wait_for(|| (world.gate.came() > 0).then_some(())).await;
    light.send(&[put("a", &"x".repeat(100_000)), get("slow")].concat()).await;
    let request = wait_for(|| world.submitted().pop()).await.remove(0);
    world.commit(&request);
    assert_eq!(light.statuses().await, [200]);
    // The one connection has but a few jobs in the pool, and they are not done once it has ended.
    heavy.session.abort();
    settle().await;
    world.gate.open();
    let mut statuses = Vec::new();
    while statuses.is_empty() {
        statuses = light.statuses().await;
    }
    assert_eq!(statuses, [404]);
    assert!(world.gate.came() <= POOL_READS_MAX, "{}", world.gate.came());
}

#[tokio::test]
async fn jobs_above_the_limit_wait_for_their_turn() {
    let world = World::new();
    let mut client = client(&world);
    client.send(&[get("held").repeat(3 * POOL_READS_MAX), put("a", &"x".repeat(10_000)).repeat(3)].concat()).await;
    world.gate.open();
    let mut requests = Vec::new();
    while requests.len() < 3 {
        requests.extend(wait_for(|| Some(world.submitted().concat()).filter(|all| !all.is_empty())).await);
    }
    requests.iter().for_each(|request| world.commit(request));
    let mut statuses = Vec::new();
    while statuses.len() < 3 * POOL_READS_MAX + 3 {
        statuses.extend(client.statuses().await);
    }
    assert_eq!(statuses[..3 * POOL_READS_MAX], [404; 3 * POOL_READS_MAX]);
    assert_eq!(world.gate.came(), 3 * POOL_READS_MAX);
}

#[tokio::test]
async fn a_panicking_frontend_fails_only_its_request() {
    let world = World::new();
    let mut client = client(&world);
    for text in [put("panic-plan", ""), get("panic-read"), get("panic-look"), post("panic"), get("panic")] {
        client.send(&text).await;
        let (status, body) = wait_for_answer(&mut client).await;
        assert_eq!((status, error_code(&body).as_str()), (500, "InternalError"), "{text}");
    }
    client.send(&post("13")).await;
    let request = wait_for(|| world.submitted().pop()).await.remove(0);
    world.commit(&request);
    assert_eq!(wait_for_answer(&mut client).await.0, 500, "thirteen replies are too many for it");
    client.send(&get("a")).await;
    assert_eq!(client.statuses().await, [404], "the connection stays open");
}
