//! A node starts from a snapshot of another key only with a voucher, and only if nothing in it was changed.

use std::convert::Infallible;

use bytes::Bytes;
use synod_crypto::NetworkKeys;
use synod_kv::AGREED_MANIFEST;
use synod_ledger::{SealedBlock, Verifier};
use synod_node::{
    ForeignSnapshot, ReceivedState, SnapshotCopy, SnapshotRefused, Start, StartError, Voucher, open_snapshot,
};
use synod_types::{Decode, Digest, Encoder, LogIndex, NodeId, Untrusted};

use crate::harness::snapshots::{read, without_history};
use crate::harness::{Cluster, put};

const OWN: NodeId = NodeId(1);
/// Its key stands for an earlier one of node 1, or for that of a forger.
const OTHER: NodeId = NodeId(2);

struct World {
    cluster: Cluster,
    network: Digest,
    keys: NetworkKeys,
}

impl World {
    fn new() -> Self {
        let mut cluster = Cluster::new(3);
        cluster.snapshot_interval = Some(1);
        cluster.restart_all();
        let leader = cluster.run_until_leader();
        cluster.write(leader, 1, put(1, "forty tons")).unwrap();
        cluster.run_idle();
        let network = SealedBlock::from_bytes(&cluster.log(OWN)[0].payload).unwrap().header.network;
        let keys = cluster.ledger_keys(OWN);
        Self {
            cluster,
            network,
            keys: NetworkKeys { service: keys.service, session: keys.session.last().unwrap().clone() },
        }
    }

    /// The newest state of node 1 as a shared snapshot of `writer`, with `message` as the message and these `files`.
    fn snapshot(&self, writer: NodeId, message: &[u8; 10], files: &[u8]) -> (LogIndex, Vec<Bytes>) {
        let own = self.cluster.snapshot(OWN);
        let opened = open_snapshot(read(&own), self.network, self.cluster.key(OWN), |_| Some(self.keys.clone()));
        let mut opened = opened.unwrap().map(|part| part.unwrap().to_vec());
        let mut state = ReceivedState::new(&opened.next().unwrap()).unwrap();
        state.share();
        state.expect_certification();
        let mut parts = Vec::new();
        let write = |part| {
            parts.push(part);
            Ok::<_, Infallible>(())
        };
        let Ok(mut copy) = SnapshotCopy::begin(&state, &self.keys, self.cluster.key(writer), [7; 32], write);
        for mut part in opened {
            if let Some(at) = part.windows(message.len()).position(|text| text == b"forty tons") {
                part[at..][..message.len()].copy_from_slice(message);
            }
            let Ok(()) = copy.write(part);
        }
        let mut manifest = Encoder::default();
        manifest.raw(&[AGREED_MANIFEST]);
        manifest.bytes(files);
        let Ok(()) = copy.finish(&manifest.finish());
        (state.index(), parts)
    }

    fn restore(
        &self,
        (index, parts): &(LogIndex, Vec<Bytes>),
        voucher: Option<Voucher>,
    ) -> Result<Start, SnapshotRefused> {
        let mut start = self.cluster.begin_start(OWN);
        start.accept_snapshots(voucher.map(|voucher| (*index, voucher)).into_iter().collect());
        start.restore(read(parts), without_history).map(|_| start)
    }

    /// The voucher with the tip after the block `index`.
    fn tip_voucher(&self, index: LogIndex) -> Voucher {
        let mut verifier = Verifier::new();
        let tips = self.cluster.log(OWN)[..index.0 as usize]
            .iter()
            .filter_map(|record| Some(verifier.skip_to(record).ok()?.1.clone()));
        Voucher::Ledger { tip: Box::new(tips.last().unwrap()), tables: self.cluster.tables(OWN).digest() }
    }
}

#[test]
fn a_foreign_snapshot_needs_the_confirmed_digest() {
    let world = World::new();
    let honest = world.snapshot(OTHER, b"forty tons", b"files");
    let opened =
        ForeignSnapshot::open(read(&honest.1), world.network, world.cluster.key(OWN), |_| Some(world.keys.clone()));
    let digest = opened.unwrap().unwrap().0.digest().unwrap();
    let voucher = Some(Voucher::Cosigners { digest, tables: world.cluster.tables(OWN).digest() });

    assert!(matches!(world.restore(&honest, None), Err(SnapshotRefused::OtherKey)));
    assert_eq!(world.restore(&honest, voucher.clone()).unwrap().copied(), None);
    for forged in [world.snapshot(OTHER, b"fifty tons", b"files"), world.snapshot(OTHER, b"forty tons", b"other files")]
    {
        assert!(matches!(world.restore(&forged, voucher.clone()), Err(SnapshotRefused::Unconfirmed)));
    }
    for count in 0..honest.1.len() {
        assert!(world.restore(&(honest.0, honest.1[..count].to_vec()), voucher.clone()).is_err());
    }
}

#[test]
fn a_foreign_snapshot_needs_the_tip_and_then_the_digest_of_the_ledger() {
    let world = World::new();
    let forged = world.snapshot(OTHER, b"fifty tons", b"files");
    assert!(matches!(world.restore(&forged, Some(world.tip_voucher(LogIndex(1)))), Err(SnapshotRefused::Unconfirmed)));

    let mut start = world.restore(&forged, Some(world.tip_voucher(forged.0))).unwrap();
    world.cluster.log(OWN)[1..].iter().for_each(|record| start.push(Untrusted::new(record.clone())).unwrap());
    let (_, _, vote) = world.cluster.disks().remove(0);
    let refused = start.finish(world.cluster.now(), vote.map(Untrusted::new)).map(drop);
    assert_eq!(refused, Err(StartError::CopyUnconfirmed { index: forged.0 }));
}

/// A former node can sign blocks that announce any digest, or may have been the only co-signer.
#[test]
fn a_foreign_snapshot_needs_the_audited_tables() {
    let world = World::new();
    let snapshot = world.snapshot(OTHER, b"forty tons", b"files");
    let opened =
        ForeignSnapshot::open(read(&snapshot.1), world.network, world.cluster.key(OWN), |_| Some(world.keys.clone()));
    let Voucher::Ledger { tip, .. } = world.tip_voucher(snapshot.0) else { unreachable!("it has a tip") };
    let (digest, tables) = (opened.unwrap().unwrap().0.digest().unwrap(), Digest([1; 32]));
    for voucher in [Voucher::Ledger { tip, tables }, Voucher::Cosigners { digest, tables }] {
        assert!(matches!(world.restore(&snapshot, Some(voucher)), Err(SnapshotRefused::Unconfirmed)));
    }
}

#[test]
fn a_node_trusts_only_the_parts_with_its_own_tags() {
    let world = World::new();
    let (index, own) = world.snapshot(OWN, b"forty tons", b"files");
    assert_eq!(world.restore(&(index, own.clone()), None).unwrap().copied(), None);
    for number in 1..own.len() {
        // A forger has the key of the content, but not that of the tag.
        let (mut parts, mut part) = (own.clone(), own[number].to_vec());
        *part.last_mut().unwrap() ^= 1;
        parts[number] = part.into();
        assert!(matches!(world.restore(&(index, parts), None), Err(SnapshotRefused::Damaged { .. })));
    }
}
