use std::sync::Mutex;

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::task::JoinHandle;

use super::*;

impl Movable for tokio::io::ReadHalf<DuplexStream> {
    fn move_here(&self) -> io::Result<()> {
        Ok(())
    }
}

struct World {
    far: DuplexStream,
    commands: UnboundedSender<Command>,
    outbox: Arc<Outbox>,
    seen: Arc<Mutex<Vec<ToEnclave>>>,
    activity: Arc<Activity>,
    done: JoinHandle<()>,
}

/// A pump between a stream whose pipe holds `pipe` bytes and a list of messages.
fn world(pipe: usize) -> World {
    let (far, stream) = tokio::io::duplex(pipe);
    let (commands, receiver) = mpsc::unbounded_channel();
    let seen = Arc::new(Mutex::new(Vec::new()));
    let sink_seen = Arc::clone(&seen);
    let sink: Sink = Arc::new(move |message| sink_seen.lock().unwrap().push(message));
    let (id, activity) = (ConnectionId(2), Arc::new(Activity::new(Arc::default())));
    activity.tick.store(7, Ordering::Relaxed);
    let (stream, writer) = tokio::io::split(stream);
    let outbox = Arc::new(Outbox::new(id, writer, Arc::clone(&sink), Arc::clone(&activity)));
    let pump =
        Pump { id, stream, outbox: Arc::clone(&outbox), commands: receiver, sink, activity: Arc::clone(&activity) };
    World { far, commands, outbox, seen, activity, done: tokio::spawn(async { drop(pump.run().await) }) }
}

impl World {
    fn received(&self) -> usize {
        let size = |message: &ToEnclave| match message {
            ToEnclave::Received { bytes, .. } => bytes.size(),
            _ => 0,
        };
        self.seen.lock().unwrap().iter().map(size).sum()
    }

    fn written(&self) -> usize {
        let size = |message: &ToEnclave| match message {
            ToEnclave::Written { size, .. } => *size,
            _ => 0,
        };
        self.seen.lock().unwrap().iter().map(size).sum()
    }

    fn is_closed(&self) -> bool {
        matches!(self.seen.lock().unwrap().last(), Some(ToEnclave::Ended { .. }))
    }

    fn closed(&self) -> bool {
        matches!(self.seen.lock().unwrap().last(), Some(ToEnclave::Closed { .. }))
    }
}

/// Runs all tasks until none can continue.
async fn settle() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn reads_stop_when_the_window_is_full() {
    let mut world = world(4 * CONNECTION_WINDOW_BYTES);
    world.far.write_all(&vec![1; 2 * CONNECTION_WINDOW_BYTES]).await.unwrap();
    settle().await;
    assert_eq!(world.received(), CONNECTION_WINDOW_BYTES);
    world.commands.send(Command::Consumed(1000)).unwrap();
    settle().await;
    assert_eq!(world.received(), CONNECTION_WINDOW_BYTES + 1000);
}

#[tokio::test]
async fn only_accepted_bytes_are_reported_as_written() {
    let mut world = world(100);
    world.outbox.send(Bytes::from(vec![1; 150]));
    world.outbox.send(Bytes::from(vec![2; 50]));
    settle().await;
    assert_eq!(world.written(), 100);
    assert_eq!(world.activity.stage(), Stage::Waiting);
    let mut all = [0; 200];
    world.far.read_exact(&mut all).await.unwrap();
    settle().await;
    assert_eq!((world.written(), all[149], all[150]), (200, 1, 2));
    assert_eq!(world.activity.stage(), Stage::Quiet);
    assert_eq!(world.activity.moved.load(Ordering::Relaxed), 7);
}

#[tokio::test]
async fn writes_need_no_task_until_the_socket_is_full() {
    let world = world(100);
    settle().await;
    world.outbox.send(Bytes::from(vec![1; 60]));
    assert_eq!(world.written(), 60);
    world.outbox.send(Bytes::from(vec![1; 60]));
    settle().await;
    assert_eq!((world.written(), world.activity.stage()), (100, Stage::Waiting), "the task has started the timeout");
}

#[tokio::test]
async fn closing_sends_the_rest_and_discards_input() {
    let mut world = world(100);
    world.outbox.send(Bytes::from(vec![1; 150]));
    world.commands.send(Command::Close).unwrap();
    let mut all = Vec::new();
    world.far.read_to_end(&mut all).await.unwrap();
    assert_eq!(all.len(), 150);
    world.far.write_all(&[0; 500]).await.unwrap();
    settle().await;
    assert!(!world.done.is_finished(), "it lingers until the other side ends");
    assert_eq!(world.activity.stage(), Stage::Lingering);
    drop(world.far);
    world.done.await.unwrap();
    let closed = world.seen.lock().unwrap().iter().any(|message| matches!(message, ToEnclave::Closed { .. }));
    assert!(!closed, "the enclave closed it and needs no notification");
}

#[tokio::test]
async fn half_closed_connections_still_receive_data() {
    let mut world = world(100);
    world.far.write_all(b"last question").await.unwrap();
    world.far.shutdown().await.unwrap();
    settle().await;
    assert_eq!(world.received(), 13);
    assert!(world.is_closed());
    assert_eq!(world.activity.stage(), Stage::Waiting, "a timeout applies");
    world.outbox.send(Bytes::from(vec![1; 150]));
    world.commands.send(Command::Close).unwrap();
    let mut all = Vec::new();
    world.far.read_to_end(&mut all).await.unwrap();
    assert_eq!(all.len(), 150);
    // Both directions have ended: there is nothing to linger for.
    world.done.await.unwrap();
    assert!(!world.seen.lock().unwrap().iter().any(|message| matches!(message, ToEnclave::Closed { .. })));
}

#[tokio::test]
async fn lost_clients_are_detected_when_writing() {
    let mut world = world(100);
    drop(std::mem::replace(&mut world.far, tokio::io::duplex(1).0));
    settle().await;
    assert!(world.is_closed());
    world.outbox.send(Bytes::from_static(b"answer"));
    world.done.await.unwrap();
    assert!(matches!(world.seen.lock().unwrap().last(), Some(ToEnclave::Closed { .. })));
}

#[tokio::test]
async fn killed_connections_are_reported() {
    let killed = world(100);
    killed.commands.send(Command::Kill).unwrap();
    settle().await;
    assert!(killed.closed());
}
