//! Continues a copy of a lost network's ledger in the directory of a new node: the last step of `synod recover`.

mod first_files;
mod mark;
mod payloads;
pub(crate) mod snapshot_needed;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod_enclave::{Continuation, ContinueError, LockedNode};
use synod_governance::{AddNode, Refused};
use synod_host::{HostError, SealedKind, follow_archive, has_vote, is_locked, is_vacant, write_ledger};
use synod_ledger::{GovernancePublic, SealedBlock};
use synod_node::{RecoverError, Recovered};
use synod_types::boundary::LogRecord;
use synod_types::{Decode, Digest, LogIndex, NodeId, TxId};

pub use self::mark::check_not_continued;
use self::payloads::PayloadSources;
pub(crate) use self::payloads::check_stored as check_stored_payloads;
use crate::failure::{Failure, Hint, already_exists, unreadable};
use crate::ledger_files::{LedgerStore, Location};
use crate::node_dir::NodeDir;
use crate::platform;
use crate::provision::SlotKey;

pub use synod_enclave::{SealSharesError, seal_shares};

pub use crate::provision::approvals::{Approvals, MORE_SHARES};

/// A recovery that members have approved.
pub struct Recovery<'a> {
    /// The network's ID.
    pub network: Digest,
    /// The node that continues the ledger.
    pub node: &'a AddNode,
    /// The members' statements and shares.
    pub approvals: &'a Approvals,
    /// Further copies in which to look for the payloads of the node's owner.
    pub other_copies: &'a [PathBuf],
    /// Whether to continue although a payload is lost.
    pub accepts_losses: bool,
}

impl Recovery<'_> {
    /// Continues `copy`, which is a directory or the URL of a bucket, in the directory of the new node.
    ///
    /// # Errors
    /// If the node is not the approved one, the approvals do not suffice, a ledger is unusable, or a payload would be lost.
    pub fn continue_copy(self, copy: &Path, dir: &NodeDir) -> Result<Continued, Failure> {
        let Self { network, node, approvals, other_copies, accepts_losses } = self;
        let ledger = dir.config().hint(NEW_NODE)?.directory;
        let platform = Arc::new(platform::of_node(dir)?);
        let own = SlotKey::read_current(dir, &platform)?;
        if own.key.verifying_key().to_spki_der() != node.public_key[..] {
            return Err(Failure::new("the members approved another node", NEW_NODE));
        }
        let key_id = own.key.verifying_key().actor_id();
        remove_if_unused(&ledger);
        if !is_vacant(&ledger) {
            return Err(already_exists(&ledger, NEW_NODE));
        }
        let store = LedgerStore::open(copy)?;
        mark::check(store.folder())?;
        let stored = store.stored()?;
        snapshot_needed::check(&stored)?;
        let locked = LockedNode::new(network, own.certificate, own.key, &[], platform, &stored);
        let locked = locked.hint("synod ledger verify checks the copy")?;
        let history = store.sealed(SealedKind::History).map_err(unreadable(copy))?;
        let continuation = approvals.continue_ledger(&locked, &stored, &history).map_err(snapshot_needed::explain)?;
        let others = other_copies.iter().map(|other| LedgerStore::open(other)).collect::<Result<Vec<_>, _>>()?;
        let payloads = PayloadSources::find(&continuation.payloads, [&store].into_iter().chain(&others));
        let payloads =
            payloads.hint("nothing was changed; run the command again, or remove a file that stays unreadable")?;
        if !accepts_losses {
            payloads.check_none_is_lost(&continuation.payloads)?;
        }

        dir.set_network(network)?;
        // Beside the ledger, because a rename cannot cross file systems.
        let draft = ledger.with_added_extension("draft");
        let source = writable_node_ledger(&store)?;
        let continued = Continued { missing_payloads: payloads.missing.clone(), ..Continued::of(&continuation) };
        let Continuation { recovered: Recovered { records: new, vote }, snapshot, .. } = continuation;
        // The links to an archive may have changed.
        let stored = store.stored()?;
        let first_new = new[0].index;
        let records = |from: LogIndex| {
            let copied =
                (stored.records)(from).map(|record| Ok(record?.danger_unchecked("the node checks it when it starts")));
            let is_kept =
                move |record: &io::Result<LogRecord>| !record.as_ref().is_ok_and(|record| record.index >= first_new);
            copied.take_while(is_kept).chain(new.into_iter().map(Ok))
        };
        let chunks = store.chunks()?;
        let begin = |draft: &Path| first_files::take(&store, &chunks, snapshot, &payloads.found, draft);
        let mut locked_copy = None;
        if source.is_none() && store.location().is_some() {
            locked_copy = Some(mark::LockedDirectory::claim(store.folder(), key_id)?);
        }
        let claim = mark::Claim::take(store.folder(), key_id, &ledger)?;
        if let Err(error) = write_ledger(source, (&draft, &ledger), network, begin, records, vote) {
            // After a late failure, the new ledger is in place, and its node could start.
            if is_vacant(&ledger) {
                claim.release();
                locked_copy.into_iter().for_each(mark::LockedDirectory::release);
            }
            let hint = continue_hint(&error);
            return Err(Failure::new(error, hint));
        }
        claim.complete(&ledger);
        if let Some(locked_copy) = locked_copy {
            locked_copy.complete(&ledger);
        }
        Ok(continued)
    }
}

/// The directory of `store`, if a node has run there and could do so again. The host then locks and quarantines it. Any other copy is only read.
fn writable_node_ledger(store: &LedgerStore) -> Result<Option<&Path>, Failure> {
    let Some(Location { directory, archive, .. }) = store.location() else { return Ok(None) };
    if is_locked(directory) {
        return Err(Failure::new(
            format!("a node uses {}", directory.display()),
            "use a copy that no node uses; stop that node for good",
        ));
    }
    let is_writable = || File::options().append(true).create(true).open(directory.join("lock")).is_ok();
    if !has_vote(directory) || store.listing().map_err(unreadable(directory))?.is_some() || !is_writable() {
        return Ok(None);
    }
    if let Some(archive) = archive {
        follow_archive(directory, archive).hint("make the ledger's directory writable, or all of it read-only")?;
    }
    Ok(Some(directory))
}

/// The index in [`Approvals::statements`] of the statement that has caused this failure of [`Recovery::continue_copy`].
pub fn refused_statement(failure: &Failure) -> Option<usize> {
    match failure.error().downcast_ref()? {
        ContinueError::Refused(RecoverError::Refused(Refused::Approval { place, .. })) => place.checked_sub(1),
        _ => None,
    }
}

/// Removes a ledger's directory that has only a free lock. A node that was started before the recovery leaves that behind.
fn remove_if_unused(ledger: &Path) {
    let path = ledger.join("lock");
    let Ok(lock) = File::open(&path) else { return };
    if lock.try_lock().is_ok() && fs::read_dir(ledger).is_ok_and(|entries| entries.count() == 1) {
        // The caller reports a directory that remains.
        let _ = fs::remove_file(path).and_then(|()| fs::remove_dir(ledger));
    }
}

/// The result of a recovery. Programs rely on the field names.
#[derive(Serialize, Deserialize)]
pub struct Continued {
    /// The slot of the new node.
    pub slot: NodeId,
    /// The ID of the transaction that records the recovery.
    pub transaction: String,
    /// The digest of the new service key.
    pub service_digest: Digest,
    /// The entry of the snapshot from which the node continues; `None` if it applies the whole ledger.
    #[serde(default)]
    pub snapshot: Option<u64>,
    /// The newer snapshots that the node cannot use.
    #[serde(default)]
    pub unusable_snapshots: Vec<UnusableSnapshot>,
    /// The payloads of the node's owner that no copy has. A node in a VM reports them only if it was to accept no losses.
    #[serde(default)]
    pub missing_payloads: BTreeSet<u64>,
}

/// A snapshot that a recovery has passed over. Programs rely on the field names.
#[derive(Serialize, Deserialize)]
pub struct UnusableSnapshot {
    /// Its entry.
    pub entry: u64,
    /// Why, for people.
    pub reason: String,
}

impl Continued {
    pub(crate) fn of(Continuation { recovered, snapshot, unusable, .. }: &Continuation) -> Self {
        let block = recovered.records.iter().find_map(|record| SealedBlock::from_bytes(&record.payload).ok());
        let block = block.expect("a recovery adds a block");
        let public = GovernancePublic::from_bytes(&block.public).expect("it was sealed just now");
        Self {
            slot: block.header.signer,
            transaction: TxId::new(block.header.view, block.header.first_seqno).to_string(),
            service_digest: public.service.expect("a recovery replaces the service key").digest(),
            snapshot: snapshot.map(|index| index.0),
            unusable_snapshots: unusable
                .iter()
                .map(|(index, reason)| UnusableSnapshot { entry: index.0, reason: reason.clone() })
                .collect(),
            missing_payloads: BTreeSet::new(),
        }
    }
}

const fn continue_hint(error: &HostError) -> &'static str {
    match error {
        HostError::Quarantined { .. } => {
            "use the latest copy of the new node's ledger. Only if there is none, or this command was interrupted, remove that file"
        }
        _ => {
            "use a writable directory that no node uses, or a bucket that responds; and check the space on the disk of the new node"
        }
    }
}

const NEW_NODE: &str = "set --dir to the directory that synod node init created for the new node";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node_dir::LEDGER;

    #[test]
    fn only_a_directory_without_a_ledger_or_a_node_is_removed() {
        let folder = tempfile::tempdir().unwrap();
        let ledger = folder.path().join(LEDGER);
        fs::create_dir(&ledger).unwrap();
        let lock = File::create(ledger.join("lock")).unwrap();
        lock.lock().unwrap();
        remove_if_unused(&ledger);
        lock.unlock().unwrap();
        fs::write(ledger.join("vote"), "").unwrap();
        remove_if_unused(&ledger);
        assert!(ledger.join("lock").exists());

        fs::remove_file(ledger.join("vote")).unwrap();
        remove_if_unused(&ledger);
        assert!(!ledger.exists());
    }
}
