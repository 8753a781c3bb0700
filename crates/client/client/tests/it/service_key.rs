//! A client asks all nodes for the service's key, and believes no single one.

use std::time::Duration;

use synod_client::Client;
use synod_types::TxId;
use tokio::time::{advance, sleep};

use crate::common::{Reaction, Server, World};
use crate::virtual_time;

#[tokio::test]
async fn asking_for_the_key_leaves_the_mark_alone() {
    virtual_time::start();
    let world = World::new();
    let liar = Server::start(&world, |_| Reaction::Answer(200, "synod-txid: 999.999\r\n", Vec::new())).await;
    let client = Client::new(world.network(&[&liar])).unwrap();
    let mark: TxId = "1.1".parse().unwrap();
    client.raise_mark(mark);

    // The second poll begins only after the client has handled the first response.
    let two_polls = async {
        while liar.seen().len() < 2 {
            advance(Duration::from_secs(1)).await;
            sleep(Duration::from_millis(10)).await;
        }
    };
    let without_network_file = tempfile::tempdir().unwrap();
    tokio::select! {
        () = client.follow(without_network_file.path(), None, |_| ()) => panic!("the client follows for ever"),
        () = two_polls => {}
    }
    assert_eq!(client.mark(), Some(mark));
    assert!(liar.seen().iter().all(|seen| seen.header("synod-at-least").is_none()));

    assert!(client.service_keys().await.is_err());
    assert_eq!(client.mark(), Some(mark));
}
