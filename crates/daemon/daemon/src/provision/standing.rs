//! The key and the slot with which a node runs, until its ledger confirms them.
//!
//! A node starts on the word of its peers, because only a running node can catch up. That word destroys nothing:
//!
//! ```text
//! the committed ledger lists the key under this slot  ──▶  the next key replaces the old one, and the proposal is removed
//! it lists the key under another slot                 ──▶  the node starts again
//! enough peers name another key or slot               ──▶  the node starts again
//! ```

use std::collections::BTreeSet;
use std::future::pending;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use synod_enclave::{Answer, EnclavePort, LockedNode, StoredLedger, StoredSnapshots};
use synod_host::Host;
use synod_tee::Platform;
use synod_types::{LogIndex, NodeId};
use tokio::runtime::Builder;
use tokio::sync::mpsc::unbounded_channel;
use tokio::sync::watch;
use tokio::time::sleep;

use super::claims::{Acceptances, Witnesses};
use super::renewal::PendingRenewal;
use super::requests::ask;
use super::slot_key::SlotKey;
use crate::failure::{Failure, Hint};
use crate::host_failure::THREADS;
use crate::node_dir::NodeDir;
use crate::{log, stall, vm};

/// The key and the slot that peers have accepted.
pub struct Standing {
    pub(super) dir: NodeDir,
    pub(super) vm_disk: Option<PathBuf>,
    pub(super) platform: Arc<Platform>,
    /// All keys of the node, the newest one first.
    pub(super) keys: Vec<SlotKey>,
    /// The place of the accepted one.
    pub(super) place: usize,
    pub(super) slot: NodeId,
    /// The peers to ask again, if a liar alone may have chosen the key or the slot.
    pub(super) doubt: Option<Witnesses>,
}

impl Standing {
    /// The accepted key, with a certificate for the slot.
    pub fn key(&self) -> &SlotKey {
        &self.keys[self.place]
    }

    /// The snapshots that only the old key opens, if the node may still return to that key.
    pub fn snapshots_of_old_key(&self, host: &Host) -> Result<BTreeSet<LogIndex>, Failure> {
        let Some(old) = self.keys.get(self.place + 1).filter(|_| self.doubt.is_some()) else {
            return Ok(BTreeSet::new());
        };
        let network = self.dir.config().hint("correct node.toml")?.network;
        StoredSnapshots::new(host.snapshots()).taken_with(network, &old.key).hint("check the ledger's directory")
    }

    /// Installs the key as soon as the ledger of the running `enclave` lists it. The result becomes true if the key or the slot
    /// turns out to be wrong, and the node must start again.
    ///
    /// # Errors
    /// If the node's directory is not usable, or no thread starts.
    pub fn settle(self, enclave: EnclavePort, host: &Host) -> Result<watch::Receiver<bool>, Failure> {
        let (refute, is_refuted) = watch::channel(false);
        if self.doubt.is_none() && enclave.listed_slot() == Some(self.slot) {
            stall::watched(|| self.install())?;
            return Ok(is_refuted);
        }
        let network = self.dir.config().hint("correct node.toml")?.network;
        let nodes = SlotKey::lock_all(&self.keys, network, &self.platform, &StoredLedger::of(std::iter::empty))?;
        // A liar may have accepted the key before any honest peer has submitted it.
        let renewal = PendingRenewal::read(&self.dir, &self.keys, host)?.filter(|_| self.doubt.is_some());
        let runtime = Builder::new_current_thread().enable_all().build().hint(THREADS)?;
        let settle = move || {
            if !runtime.block_on(self.holds(&enclave, &nodes, renewal)) {
                let hint = "a peer has lied or lags behind; list all nodes under [peers]";
                tracing::warn!(target: log::PROVISION, hint, "this node runs with the wrong key or slot, and starts again");
                refute.send_replace(true);
            }
        };
        // It ends with the process, which the installation survives at any step.
        thread::Builder::new().name("standing".into()).spawn(settle).hint(THREADS)?;
        Ok(is_refuted)
    }

    /// Waits until the key and the slot are known to be right or wrong, and installs a right key.
    async fn holds(&self, enclave: &EnclavePort, nodes: &[Arc<LockedNode>], renewal: Option<PendingRenewal>) -> bool {
        // The ledger on this disk lists the old key in any case. If members have replaced it, honest peers send no further blocks.
        if self.has_newer_key() && self.is_refuted_by_peers(nodes).await {
            return false;
        }
        let refuted = async {
            if !self.is_refuted_by_peers(nodes).await {
                pending::<()>().await;
            }
        };
        let listed_slot = tokio::select! {
            biased;
            slot = enclave.until_listed() => slot,
            () = refuted => return false,
            never = PendingRenewal::repeat(renewal, &self.dir) => match never {},
        };
        if listed_slot != self.slot {
            return false;
        }
        if let Err(failure) = self.install() {
            let error = failure.message();
            tracing::warn!(target: log::PROVISION, error, hint = failure.hint(), "cannot install the node's key; the next start tries again");
        }
        true
    }

    const fn has_newer_key(&self) -> bool {
        self.place > 0
    }

    /// Asks the peers again and again, until enough of them agree.
    async fn is_refuted_by_peers(&self, nodes: &[Arc<LockedNode>]) -> bool {
        let Some(witnesses) = &self.doubt else { return false };
        let own = (self.place, self.slot);
        let mut delay = RECHECK_DELAY_MIN;
        loop {
            sleep(delay).await;
            delay = (delay * 2).min(RECHECK_DELAY_MAX);
            let acceptances = self.ask_peers(witnesses, nodes).await;
            if acceptances.refute(witnesses, own) {
                return true;
            }
            // No ledger ends the questions of a node with its old key, and it may have only one peer.
            let has_heard_all = self.has_newer_key() && acceptances.is_conclusive(witnesses, own);
            if acceptances.is_witnessed(witnesses, own) || has_heard_all {
                return false;
            }
        }
    }

    /// Asks each peer once. Those that a peer has reported since the start are left out, because a liar may have invented them.
    async fn ask_peers(&self, witnesses: &Witnesses, nodes: &[Arc<LockedNode>]) -> Acceptances {
        let (answers, mut answered) = unbounded_channel();
        // Operators may correct the addresses. The host reports errors in the settings.
        let mut peers = self.dir.config().map(|config| config.peers).unwrap_or_default();
        if self.keys[0].is_next {
            // The settings may list this node under another address. Its own ledger would confirm the old key.
            peers.remove(&self.slot);
        }
        for (peer, address) in peers.into_iter().filter(|(peer, _)| witnesses.asked.contains(peer)) {
            tokio::spawn(ask(peer, address, nodes.to_vec(), answers.clone()));
        }
        drop(answers);
        let mut acceptances = Acceptances::default();
        while let Some((peer, place, answer)) = answered.recv().await {
            if let Ok(Some(Answer::Provision(provision))) = answer {
                acceptances.note(peer, (place, provision.slot));
            }
        }
        acceptances
    }

    fn install(&self) -> Result<(), Failure> {
        self.key().install(&self.dir, &self.platform)?;
        let Some(disk) = &self.vm_disk else { return Ok(()) };
        vm::store(&self.dir, &self.dir.config().hint("correct node.toml")?, disk)
    }
}

/// How long a node that has started on the word of too few peers waits before it asks again. Most nodes have caught up by then.
const RECHECK_DELAY_MIN: Duration = Duration::from_secs(2);

/// The longest delay between two such rounds. Each answer makes a peer restore the keys of old epochs.
const RECHECK_DELAY_MAX: Duration = Duration::from_secs(60);
