use std::sync::mpsc::{Sender, channel};
use std::task::{Context, Waker};

use tokio::sync::Semaphore;

use super::*;
use crate::testing::ACTOR;

/// A pool of one thread, which is busy until the sender is dropped.
fn busy_pool() -> (Pool, Sender<()>) {
    let pool = Pool::start("test", 1).unwrap();
    let (release, held) = channel::<()>();
    let (begun, has_begun) = channel();
    pool.push(ACTOR, move || {
        let _ = begun.send(());
        let _ = held.recv();
    });
    has_begun.recv().unwrap();
    (pool, release)
}

#[tokio::test]
async fn jobs_of_cancelled_requests_are_skipped() {
    let (pool, release) = busy_pool();
    let (done, log) = channel();
    let [cancelled, kept] = ["cancelled", "kept"].map(|name| {
        let done = done.clone();
        let mut result = Box::pin(pool.run(ACTOR, (), move || done.send(name)));
        assert!(result.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        result
    });
    drop((cancelled, done, release));
    assert!(kept.await.is_some());
    assert_eq!(log.iter().collect::<Vec<_>>(), ["kept"]);
}

#[tokio::test]
async fn a_finished_or_panicked_job_releases_its_turn() {
    let pool = Pool::start("test", 1).unwrap();
    let turns = Arc::new(Semaphore::new(1));
    for panics in [true, false, true] {
        let turn = Arc::clone(&turns).acquire_owned().await.unwrap();
        let result = pool.run(ACTOR, turn, move || assert!(!panics, "as asked")).await;
        assert_eq!(result.is_none(), panics);
    }
}

#[test]
fn actors_with_many_jobs_do_not_delay_others() {
    let (pool, release) = busy_pool();
    let (done, log) = channel();
    let other = ActorId([2; 32]);
    for (actor, name) in [(ACTOR, "one"), (ACTOR, "two"), (ACTOR, "three"), (other, "other")] {
        let done = done.clone();
        pool.push(actor, move || {
            let _ = done.send(name);
        });
    }
    drop((done, release));
    assert_eq!(log.iter().collect::<Vec<_>>(), ["one", "other", "two", "three"]);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn only_the_background_has_low_priority() {
    let niceness = || rustix::process::getpriority_process(None).unwrap();
    let (pools, normal) = (Pools::start().unwrap(), niceness());
    assert_eq!(pools.background.run(ACTOR, (), niceness).await, Some((normal + BACKGROUND_NICENESS).min(19)));
    assert_eq!(pools.reads(Purpose::Applications).run(ACTOR, (), niceness).await, Some(normal));
}
