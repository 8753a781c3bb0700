//! Joining and removed nodes do not serve clients.

use std::sync::Arc;

use synod_governance::{Action, RemoveNode};
use synod_types::NodeId;
use tokio::time::timeout;

use crate::governance::govern;
use crate::membership::{SOON, newcomer, until_it_is};
use crate::removal::decide;
use crate::world::{Client, MemoryHost, Network};

async fn for_applications(network: &Network, host: &Arc<MemoryHost>) -> Client {
    network.connect(host).await
}

/// Checks that a node serves only its own status, and responds to other requests with this error code.
async fn check_serves_only_its_status(network: &Network, host: &Arc<MemoryHost>, code: &str) {
    let mut client = for_applications(network, host).await;
    let mut member = govern(network, host).await;
    let mut unauthenticated = network.connect_unauthenticated(host).await;
    let answers = [
        client.put(1, "to a removed node").await,
        client.get("/app/log/1", "").await,
        client.get("/node/service", "").await,
        member.get("/gov/constitution", "").await,
        member.post("/gov/requests", b"").await,
        member.post("/gov/dry-run", b"{}").await,
        member.get("/gov/events", "").await,
        unauthenticated.get("/app/log/1", "").await,
    ];
    for (status, _, body) in answers {
        assert_eq!((status, body.contains(&format!(r#""code":"{code}""#))), (503, true), "{body}");
    }
    for path in ["/node/status", "/node/commit", "/node/metrics"] {
        assert_eq!(client.get(path, "").await.0, 200, "{path}");
    }
    let (status, _, body) = client.get("/node/commit", "synod-consistency: linearizable\r\n").await;
    assert_eq!(status, 503, "its last commit may be old: {body}");
}

#[tokio::test]
async fn removed_nodes_end_sessions_and_serve_only_their_status() {
    let network = Network::new(3);
    let hosts: Vec<_> = (1..=3).map(|id| network.start(id)).collect();
    let mut going_on = for_applications(&network, &hosts[0]).await;
    assert_eq!(going_on.put(1, "before").await.0, 200);
    let mut open = [for_applications(&network, &hosts[2]).await, govern(&network, &hosts[2]).await];
    assert_eq!(open[0].get("/app/log/1", "synod-consistency: linearizable\r\n").await.2, "before");
    let mut watching = govern(&network, &hosts[2]).await;
    assert_eq!(watching.begin_stream("/gov/events").await, 200);

    let remove = Action::RemoveNode(RemoveNode { node: NodeId(3) });
    timeout(SOON, decide(&network, &hosts[0], vec![remove])).await.unwrap();
    timeout(SOON, watching.ended()).await.unwrap();
    for open in &mut open {
        timeout(SOON, open.ended()).await.unwrap();
    }
    assert_eq!(going_on.put(1, "after").await.0, 200);
    check_serves_only_its_status(&network, &hosts[2], "NodeRemoved").await;
    timeout(SOON, until_it_is(&network, &hosts[2], "removed")).await.unwrap();
}

#[tokio::test]
async fn joining_nodes_serve_only_their_status_until_they_have_joined() {
    let mut network = Network::new(1);
    let add = newcomer(&mut network, 2);
    let hosts = [network.start(1), network.start(2)];
    let mut client = for_applications(&network, &hosts[0]).await;
    assert_eq!(client.put(1, "before").await.0, 200);
    check_serves_only_its_status(&network, &hosts[1], "NodeJoining").await;
    // Existing sessions are served as soon as the node is available.
    let mut early = for_applications(&network, &hosts[1]).await;
    assert_eq!(early.get("/app/log/1", "").await.0, 503);

    timeout(SOON, decide(&network, &hosts[0], vec![add])).await.unwrap();
    timeout(SOON, until_it_is(&network, &hosts[1], "follower")).await.unwrap();
    assert_eq!(early.get("/app/log/1", "synod-consistency: linearizable\r\n").await.2, "before");
    let mut member = govern(&network, &hosts[1]).await;
    assert_eq!(member.get("/gov/constitution", "").await.0, 200);
}
