//! Actors share the sessions of a node.

use synod_enclave::Setup;
use synod_pki::{Organisation, leaf};
use synod_types::boundary::SessionLimits;
use tokio::time::timeout;

use crate::identity::network_of;
use crate::membership::SOON;
use crate::world::Network;

/// Each connection of the organisation has another leaf. All connections have one origin.
#[tokio::test]
async fn an_organisation_with_many_leaves_has_one_share() {
    for (total_max, per_origin_max) in [(4, 100), (100, 4)] {
        let house = Organisation::new("house");
        let network = network_of(1, &house);
        let setup = Setup { sessions: SessionLimits { total_max, per_origin_max }, ..network.setup(1) };
        let host = network.try_start(1, setup).unwrap();
        let mut clerks = Vec::new();
        for (number, expected) in [200, 200, 200, 200, 503].into_iter().enumerate() {
            let clerk = leaf(&format!("clerk {number}"), &house.treasury, "gov");
            let mut client = network.connect_with(house.chain(&clerk, &house.treasury), &clerk.key, &host).await;
            let (status, _, body) = client.get("/node/status", "").await;
            assert_eq!((status, body.contains("TooManyConnections")), (expected, expected == 503), "{body}");
            clerks.push(client);
        }

        let mut other = network.connect(&host).await;
        assert_eq!(other.put(1, "served").await.0, 200);
        timeout(SOON, clerks[0].ended()).await.unwrap();
        assert_eq!(clerks[1].get("/app/log/1", "").await.2, "served");
        let metrics = other.get("/node/metrics", "").await.2;
        for line in ["\nsynod_sessions_evicted_total 1\n", "\nsynod_sessions_refused_total 1\n"] {
            assert!(metrics.contains(line), "{metrics}");
        }
    }
}

#[tokio::test]
async fn only_actors_and_nodes_are_reported_as_authenticated() {
    let network = Network::new(2);
    let hosts = [network.start(1), network.start(2)];
    let reported = || hosts[0].authenticated.lock().unwrap().len();
    assert_eq!(network.connect(&hosts[1]).await.put(1, "needs both nodes").await.0, 200);
    let of_peer = reported();
    assert!(of_peer > 0, "the second node has dialled the first");
    assert_eq!(network.connect_unauthenticated(&hosts[0]).await.get("/node/status", "").await.0, 403);
    assert_eq!(reported(), of_peer);
    assert_eq!(network.connect(&hosts[0]).await.get("/node/status", "").await.0, 200);
    assert_eq!(reported(), of_peer + 1);
}
