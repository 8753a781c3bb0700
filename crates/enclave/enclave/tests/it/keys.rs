//! Keys that change while nodes are offline.

use std::sync::Arc;
use std::time::Duration;

use synod_crypto::Certificate;
use synod_enclave::{Answer, LockedNode, ProvisionError};
use synod_governance::bounded::Blob;
use synod_governance::{Action, RemoveNode, ReplaceNode, RotateServiceIdentity};
use synod_ledger::SealedBlock;
use synod_types::boundary::{Listener, LogRecord};
use synod_types::{Decode, NodeId};
use tokio::io::duplex;
use tokio::time::{sleep, timeout};

use crate::membership::{SOON, newcomer, until_it_is};
use crate::removal::{decide, decide_next};
use crate::world::{MemoryHost, Network, platform, stored};

/// Creates a new key for a slot, and the action that assigns it.
fn other_key(network: &mut Network, node: u64) -> Action {
    let public_key = Some(Blob::new(network.replace_key(node)).unwrap());
    let (name, owner, address, evidence) = (None, None, None, None);
    Action::ReplaceNode(ReplaceNode { node: NodeId(node), name, owner, public_key, address, evidence })
}

async fn write(network: &Network, host: &Arc<MemoryHost>, text: &str) {
    let all = async {
        while network.connect(host).await.put(1, text).await.0 != 200 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(SOON, all).await.unwrap();
}

async fn check_reads(network: &Network, host: &Arc<MemoryHost>, text: &str) {
    let mut client = network.connect(host).await;
    assert_eq!(client.get("/app/log/1", "synod-consistency: linearizable\r\n").await.2, text);
}

/// For example, the node was down because its key was lost. Its disk ends before the decision, and contains the old
/// key.
#[tokio::test]
async fn a_node_returns_with_a_replaced_key_and_its_old_disk() {
    let mut network = Network::new(3);
    let hosts: Vec<_> = (1..=3).map(|id| network.start(id)).collect();
    write(&network, &hosts[2], "before").await;
    hosts[2].stop().await;
    let action = other_key(&mut network, 3);
    timeout(SOON, decide(&network, &hosts[0], vec![action])).await.unwrap();
    write(&network, &hosts[0], "meanwhile").await;

    let again = network.start_again(3, &hosts[2]);
    timeout(SOON, until_it_is(&network, &again, "follower")).await.unwrap();
    check_reads(&network, &again, "meanwhile").await;
    // Its vote counts: the others have no majority without it.
    hosts[1].stop().await;
    write(&network, &again, "with the new key").await;
    check_reads(&network, &hosts[0], "with the new key").await;
}

/// The remaining nodes have keys that this node does not know, issued with a service key that it does not know. They
/// need it for a majority.
#[tokio::test]
async fn returning_nodes_accept_replaced_node_and_service_keys() {
    let mut network = Network::new(5);
    let mut hosts: Vec<_> = (1..=5).map(|id| network.start(id)).collect();
    write(&network, &hosts[4], "before").await;
    hosts[4].stop().await;
    let rotate = Action::RotateServiceIdentity(RotateServiceIdentity {});
    timeout(SOON, decide(&network, &hosts[3], vec![rotate])).await.unwrap();
    for (proposal, node) in [(2, 1), (3, 2)] {
        let action = other_key(&mut network, node);
        let place = node as usize - 1;
        timeout(SOON, decide_next(&network, &hosts[3], proposal, vec![action])).await.unwrap();
        let reason = timeout(SOON, hosts[place].until_stopped()).await.unwrap();
        assert!(reason.contains("replaced the key"), "{reason}");
        hosts[place] = network.start_again(node, &hosts[place]);
        write(&network, &hosts[place], "meanwhile").await;
    }
    hosts[2].stop().await;
    hosts[3].stop().await;
    let again = network.start_again(5, &hosts[4]);
    write(&network, &hosts[0], "by three of five").await;
    timeout(SOON, async { write(&network, &again, "by the one that was away").await }).await.unwrap();
    check_reads(&network, &hosts[1], "by the one that was away").await;
}

/// Node `id` with this ledger, before it has the network's keys.
fn locked(network: &Network, id: u64, ledger: &[LogRecord]) -> LockedNode {
    let certificate = Certificate::from_pem(&network.setup(id).slot_certificate).unwrap();
    let key = network.slots[id as usize - 1].1.clone();
    let header = SealedBlock::from_bytes(&network.genesis.payload).unwrap().header;
    LockedNode::new(header.network, certificate, key, &[], platform().into(), &stored(ledger.to_vec())).unwrap()
}

/// The service has certified the third node, so it passes the handshake. Members have not admitted it.
#[tokio::test]
async fn a_certificate_alone_gets_no_keys() {
    let mut network = Network::new(2);
    let hosts = [network.start(1), network.start(2)];
    write(&network, &hosts[0], "secret").await;
    network.add_slot();
    let ask_as = async |id| {
        let (near, far) = duplex(1 << 20);
        hosts[0].accept_at(Listener::Peer, far);
        timeout(SOON, locked(&network, id, &[]).ask(near)).await.unwrap()
    };

    let listed = ask_as(2).await;
    assert!(matches!(listed, Ok(Some(Answer::Provision(_)))), "{listed:?}");
    let unlisted = ask_as(3).await;
    assert!(matches!(unlisted, Err(ProvisionError::Connection(_))), "{unlisted:?}");
}

/// Whether a node without keys sends its shares to `asking`.
async fn gets_shares(asking: &LockedNode, holder: &LockedNode) -> bool {
    let (near, far) = duplex(1 << 20);
    matches!(tokio::join!(asking.ask(near), holder.serve(far)).0, Ok(None))
}

/// The asking node may be the only one that could send them the ledger.
#[tokio::test]
async fn nodes_that_lag_send_shares_to_later_nodes() {
    let mut network = Network::new(1);
    let adds = [2, 3].map(|slot| newcomer(&mut network, slot));
    let founder = network.start(1);
    timeout(SOON, decide(&network, &founder, adds.into())).await.unwrap();
    let with_third = founder.log();
    let removal = Action::RemoveNode(RemoveNode { node: NodeId(3) });
    timeout(SOON, decide_next(&network, &founder, 2, vec![removal])).await.unwrap();
    founder.stop().await;
    let third = locked(&network, 3, &with_third);

    let joining = network.start(2);
    let (near, far) = duplex(1 << 20);
    joining.accept_at(Listener::Peer, far);
    assert!(timeout(SOON, third.ask(near)).await.unwrap().unwrap().is_none(), "it sends shares, and no keys");

    assert!(gets_shares(&third, &locked(&network, 1, &with_third[..1])).await);
    assert!(!gets_shares(&third, &locked(&network, 1, &founder.log())).await, "this ledger has its removal");
}
