//! A node whose disk hangs leaves its work to the others, names the cause, and returns.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use synod_types::boundary::{FileKind, ToEnclave};
use tokio::time::{sleep, timeout};

use crate::world::{Client, MemoryHost, Network};

/// Only ends a test that would hang.
const PATIENCE: Duration = Duration::from_secs(120);

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !holds().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(timeout(PATIENCE, wait).await.is_ok(), "it never came that {what}");
}

async fn status(client: &mut Client) -> Value {
    serde_json::from_str(&client.get("/node/status", "").await.2).unwrap()
}

async fn probe(network: &Network, host: &Arc<MemoryHost>, path: &str) -> (u16, String) {
    let (status, _, body) = network.connect_unauthenticated(host).await.get(path, "").await;
    (status, body)
}

/// Three nodes that have committed a write. Returns the leader first.
async fn start(network: &Network) -> Vec<Arc<MemoryHost>> {
    let mut hosts: Vec<_> = (1..=3).map(|id| network.start(id)).collect();
    let mut client = network.connect(&hosts[0]).await;
    until("a write succeeds", async || client.put(1, "before").await.0 == 200).await;
    let mut leader = None;
    let knows_leader = async || {
        leader = status(&mut client).await["leader"].as_u64();
        leader.is_some()
    };
    until("a node leads", knows_leader).await;
    hosts.swap(0, usize::try_from(leader.unwrap()).unwrap() - 1);
    hosts
}

#[tokio::test]
async fn a_leader_with_a_hung_disk_hands_over_and_returns() {
    let network = Network::new(3);
    let hosts = start(&network).await;
    let mut at_stalled = network.connect(&hosts[0]).await;
    let mut at_healthy = network.connect(&hosts[1]).await;
    hosts[0].stall_disk();
    until("a write succeeds", async || at_healthy.put(2, "during").await.0 == 200).await;
    let is_named = async || {
        let status = status(&mut at_stalled).await;
        status["disk_stalled"] == true && status["role"] != "leader"
    };
    until("the status names the disk", is_named).await;

    for (status, _, body) in [at_stalled.put(3, "refused").await, at_stalled.get("/app/log/1", "").await] {
        assert_eq!((status, body.contains(r#""code":"DiskStalled""#)), (503, true), "{body}");
    }
    assert!(at_stalled.get("/node/metrics", "").await.2.contains("\nsynod_disk_stalled 1\n"));
    assert_eq!(probe(&network, &hosts[0], "/readiness").await, (503, "the disk has stalled\n".into()));
    assert_eq!(probe(&network, &hosts[0], "/liveness").await, (200, "the disk has stalled\n".into()));

    hosts[0].resume_disk();
    until("the node is ready", async || probe(&network, &hosts[0], "/readiness").await.0 == 200).await;
    let linearizable = "synod-consistency: linearizable\r\n";
    until("it has the write", async || at_stalled.get("/app/log/2", linearizable).await.2 == "during").await;
    assert_eq!(status(&mut at_stalled).await["disk_stalled"], false);
}

#[tokio::test]
async fn only_files_that_the_node_needs_end_its_leadership() {
    let network = Network::new(3);
    let hosts = start(&network).await;
    let mut client = network.connect(&hosts[0]).await;
    hosts[0].send(ToEnclave::FilesStalled { files: FileKind::Archive, is_stalled: true });
    let shown = status(&mut client).await;
    assert_eq!((&shown["stalled_files"], &shown["disk_stalled"]), (&["archive"].into(), &false.into()));
    assert!(client.get("/node/metrics", "").await.2.contains("\nsynod_files_stalled 1\n"));

    hosts[0].send(ToEnclave::FilesStalled { files: FileKind::History, is_stalled: true });
    until("the node hands over", async || status(&mut client).await["role"] == "follower").await;
    assert_eq!(status(&mut client).await["disk_stalled"], true);
    hosts[0].send(ToEnclave::FilesStalled { files: FileKind::History, is_stalled: false });
    until("the node serves again", async || client.put(2, "after").await.0 == 200).await;
}
