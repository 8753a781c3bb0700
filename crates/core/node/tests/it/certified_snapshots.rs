//! The sender of a certified snapshot can change neither its content nor its co-signers.

use synod_governance::Tables;
use synod_ledger::SealedBlock;
use synod_node::{Audit, CopyDigest, NoCosigners, ReceivedState, TrustAnchor};
use synod_types::{Decode, Digest, NodeId};

use crate::cosigning::{founded, recover, replace};
use crate::harness::{Cluster, put};

fn with_snapshots() -> Cluster {
    let mut cluster = founded();
    cluster.snapshot_interval = Some(1);
    cluster.restart_all();
    cluster
}

/// Gives all nodes a snapshot of the same entry.
fn write(cluster: &mut Cluster, id: u8) {
    let leader = cluster.run_until_leader();
    cluster.write(leader, id, put(7, "certified")).unwrap();
    cluster.run_idle();
}

/// The digest, and what the receiver stores of the later parts.
fn receive(parts: &[Vec<u8>]) -> Option<(Digest, Vec<Vec<u8>>)> {
    let mut digest = CopyDigest::begin(&ReceivedState::new(&parts[0]).ok()?).ok()?;
    let stored = parts[1..].iter().map(|part| digest.add_part(part, |_| ()).ok()).collect::<Option<_>>()?;
    Some((digest.finish(), stored))
}

/// Who must confirm `state` if it comes with the ledger of `node`.
fn cosigners(cluster: &Cluster, node: NodeId, state: &[u8]) -> Result<Vec<u64>, NoCosigners> {
    let mut audit = Audit::new(cluster.auditor_keys(node));
    let mut anchor = TrustAnchor::default();
    for block in cluster.log(node).iter().filter_map(|record| SealedBlock::from_bytes(&record.payload).ok()) {
        audit.block(&block).unwrap();
        anchor.note(&block.header, Tables::new(audit.tables())).unwrap();
    }
    let cosigners = anchor.cosigners_of(&ReceivedState::new(state).unwrap(), Tables::new(audit.tables()))?;
    Ok(cosigners.nodes().map(|node| node.0).collect())
}

#[test]
fn the_digest_covers_each_stored_byte() {
    let mut cluster = with_snapshots();
    write(&mut cluster, 100);
    let mut parts = cluster.export(NodeId(1));
    let (genuine, stored) = receive(&parts).unwrap();
    assert!(cluster.nodes().all(|node| receive(&cluster.export(node)).unwrap().0 == genuine));
    let mut unnoticed = Vec::new();
    for part in 0..parts.len() {
        for byte in 0..parts[part].len() {
            parts[part][byte] ^= 1;
            if receive(&parts).is_some_and(|(digest, other)| digest == genuine && (part == 0 || other != stored)) {
                unnoticed.push((part, byte));
            }
            parts[part][byte] ^= 1;
        }
    }
    assert!(matches!(unnoticed[..], [(0, _)]), "the receiver itself says whether a state is a copy: {unnoticed:?}");
}

#[test]
fn cosigners_follow_from_handovers_and_recoveries() {
    let mut cluster = with_snapshots();
    write(&mut cluster, 100);
    let node = NodeId(2);
    let first = cluster.export(node).remove(0);
    assert_eq!(cosigners(&cluster, node, &first), Ok(vec![1, 2, 3, 4]));

    replace(&mut cluster, 1);
    write(&mut cluster, 101);
    assert_eq!(cosigners(&cluster, node, &cluster.export(node)[0]), Ok(vec![2, 3, 4, 5]));
    assert_eq!(cosigners(&cluster, node, &first), Err(NoCosigners::Untrusted), "nodes 2 to 4 never formed a term");

    let rescue = NodeId(6);
    recover(&mut cluster, node, rescue);
    write(&mut cluster, 102);
    assert_eq!(cosigners(&cluster, rescue, &cluster.export(rescue)[0]), Ok(vec![6]));
}
