//! What a node learns from its peers about the records that the network has deleted: the horizon, and the outline before it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use synod_enclave::{LockedNode, StoredLedger};
use synod_governance::entries::Horizon;
use synod_host::{Gap, LedgerFiles, NodeConfig, dial};
use synod_tee::Platform;
use synod_types::boundary::LogRecord;
use synod_types::{Digest, LogIndex, NodeId, Threshold};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{SlotKey, reported_peers};
use crate::failure::{Failure, Hint};
use crate::node_dir::NodeDir;
use crate::{ledger_files, log, stall};

/// Asks the peers of one node.
#[derive(Clone)]
pub(super) struct HorizonRequests {
    dir: NodeDir,
    platform: Arc<Platform>,
}

impl HorizonRequests {
    pub fn new(dir: &NodeDir, platform: &Arc<Platform>) -> Self {
        Self { dir: dir.clone(), platform: Arc::clone(platform) }
    }

    /// The horizon that most of the configured peers name, for a node whose own tables are unreadable or old. One peer alone could make the
    /// node skip records that it must keep. The host could answer in place of all, but it can remove its files anyway.
    ///
    /// # Errors
    /// If the node's settings or keys are unreadable.
    pub async fn horizon(&self) -> Result<Option<Horizon>, Failure> {
        let (config, nodes) = self.read_settings()?;
        let others = config.other_peers(self.slot_in_genesis(&config));
        let peers = reported_peers::without_reported(&self.dir, &others)?;
        let mut requests = JoinSet::new();
        for address in peers.values() {
            requests.spawn(timeout(ANSWER_TIME_MAX, ask_for_horizon(nodes.clone(), address.clone())));
        }
        // A peer may have reported itself under further slots, so those do not count. But they show that one peer is not all.
        let has_several_peers = others.len() > 1;
        let needed = Threshold::Horizon.of(peers.len()).max(1 + usize::from(has_several_peers));
        if has_several_peers && peers.len() < needed {
            let hint = "check the addresses under [peers], and then delete their lines in the file reported-peers";
            tracing::warn!(target: log::RETENTION, hint, "too few peers are confirmed by the operator to learn what the network has deleted");
        }
        let mut witnesses = BTreeMap::<_, BTreeSet<_>>::new();
        while let Some(answer) = requests.join_next().await {
            let Ok(Ok(Some((key, horizon)))) = answer else { continue };
            let keys = witnesses.entry(horizon).or_default();
            keys.insert(key);
            if keys.len() >= needed {
                return Ok(Some(horizon));
            }
        }
        Ok(None)
    }

    /// Asks each peer once, until one sends the outline before `horizon`. `ledger` has the genesis block.
    ///
    /// # Errors
    /// If the node's settings or keys are unreadable.
    pub async fn outline(&self, ledger: &StoredLedger, horizon: &Horizon) -> Result<Option<Vec<LogRecord>>, Failure> {
        let (config, nodes) = self.read_settings()?;
        for node in nodes {
            for (peer, address) in &config.other_peers(self.dir.slot()) {
                match async { node.fetch_outline(dial(address).await?, ledger, horizon).await }.await {
                    Ok(outline) => return Ok(Some(outline)),
                    Err(error) => {
                        let error = synod_host::explained(&error);
                        tracing::warn!(target: log::RETENTION, %peer, %error, "no outline of the deleted blocks from this node");
                    }
                }
            }
        }
        Ok(None)
    }

    /// Replaces the damaged outline among the node's `files` with that of a peer.
    ///
    /// # Errors
    /// If no peer sends it, or it cannot be stored.
    pub async fn repair_outline(
        &self,
        files: &LedgerFiles,
        ledger: &StoredLedger,
        horizon: &Horizon,
    ) -> Result<(), Failure> {
        // The blocks between an earlier horizon and the node's first record would be missing.
        if files.deleted_end() > Some(LogIndex(horizon.index)) {
            return Err(Failure::new("the horizon precedes what this node has deleted", NO_OUTLINE));
        }
        let outline = self.outline(ledger, horizon).await?.ok_or("no peer has sent the outline").hint(NO_OUTLINE)?;
        stall::watched(|| files.repair_outline(&outline)).hint("check the ledger's disk")?;
        tracing::info!(target: log::RETENTION, "repaired the outline of the deleted records");
        Ok(())
    }

    /// The slot under which the genesis block lists this node's key. A liar may have put the slot of an honest witness into `slot.crt`.
    ///
    /// `None` also if a file is unreadable. That is safe, because the node then leaves out no witness.
    fn slot_in_genesis(&self, config: &NodeConfig) -> Option<NodeId> {
        let genesis = stall::watched(|| ledger_files::first_record(&config.directory)).ok()?;
        let ledger = StoredLedger::of(move || std::iter::once(Ok(genesis.clone())));
        let slots = SlotKey::read_all(&self.dir, &self.platform).ok()?;
        let nodes = SlotKey::lock_all(&slots, config.network, &self.platform, &ledger).ok()?;
        nodes.iter().find_map(|node| node.slot_in_ledger())
    }

    /// Operators may correct the settings, and members may accept the next key. Also returns the node with each of its keys.
    fn read_settings(&self) -> Result<(NodeConfig, Vec<Arc<LockedNode>>), Failure> {
        let config = self.dir.config().hint("correct node.toml")?;
        let slots = SlotKey::read_all(&self.dir, &self.platform)?;
        let nodes = SlotKey::lock_all(&slots, config.network, &self.platform, &StoredLedger::of(std::iter::empty))?;
        Ok((config, nodes))
    }
}

/// Asks the peer at `address` with one key after the other. Also returns the digest of its key. `None` also if it is down, which the
/// requests for keys report.
async fn ask_for_horizon(nodes: Vec<Arc<LockedNode>>, address: String) -> Option<(Digest, Horizon)> {
    for node in nodes {
        if let Ok((key, horizon)) = async { node.request_horizon(dial(&address).await?).await }.await {
            return Some((key, horizon?));
        }
    }
    None
}

/// Keeps the `outline` before `horizon` in place of the records that the `gap` has before it. Returns whether that closes the gap.
///
/// # Errors
/// If the disk fails.
pub(super) fn skip_deleted(gap: &Gap, horizon: &Horizon, mut outline: Vec<LogRecord>) -> Result<bool, Failure> {
    let end = LogIndex(horizon.index).min(gap.end());
    outline.retain(|block| block.index < end);
    stall::watched(|| gap.delete_before(end, &outline)).hint("check the ledger's disk")?;
    tracing::info!(target: log::OLDER_RECORDS, before = %end, "skipping the records that the network has deleted");
    Ok(end == gap.end())
}

pub(super) const NO_OUTLINE: &str = "list the running nodes under [peers], and no others";

/// How long a node waits for the horizons of its peers. One that hangs may delay the start by this much.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use synod_crypto::ServiceKey;
    use synod_crypto::x509::{Validity, node_certificate};

    use super::*;
    use crate::clock::now;
    use crate::platform;
    use crate::testing::made_for_test;

    #[test]
    fn a_wrong_certificate_removes_no_witness() {
        let net = made_for_test(2);
        let dir = NodeDir::new(net.path().join("node-2"));
        let platform = Arc::new(platform::of_node(&dir).unwrap());
        let requests = HorizonRequests::new(&dir, &platform);
        let founder = SlotKey::read_all(&dir, &platform).unwrap().remove(0).key;
        for (key, expected) in [(founder, Some(NodeId(2))), (platform.generate_node_key(), None)] {
            let names = ["localhost".into()];
            let validity = Validity::endless(now());
            let wrong = node_certificate(&ServiceKey::generate(), NodeId(1), key.verifying_key(), &names, validity);
            dir.write_slot(&key, &wrong.unwrap(), &platform).unwrap();
            assert_eq!(dir.slot(), Some(NodeId(1)));
            assert_eq!(requests.slot_in_genesis(&dir.config().unwrap()), expected);
        }
    }
}
