//! The start of a node: it gets the network's keys, which are on no disk.
//!
//! A running node hands them over. If none runs, the nodes of M actors restore them together. A new node first
//! gets the genesis block.

pub mod approvals;
mod claims;
mod older_records;
mod renewal;
mod repair;
mod requests;
mod scan;
mod slot_key;

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use synod_crypto::LedgerKeys;
use synod_crypto::rotated::reissued;
use synod_crypto::slot::issued_slot;
use synod_crypto::x509::{Validity, service_certificate};
use synod_enclave::{Answer, Outline, Provision, ProvisionError, RecordSource, Stored, StoredLedger, StoredSnapshots};
use synod_host::{Host, RecordReader};
use synod_tee::Platform;
use synod_types::LogIndex;
use synod_types::boundary::Listener;
use tokio::runtime::Builder;

use self::renewal::PendingRenewal;
use self::requests::{KeyRequests, ask_once};
use crate::clock::now;
use crate::failure::{Failure, Hint, unwritable};
use crate::file::{Access, write};
use crate::node_dir::{NEXT_SLOT_CERTIFICATE, NEXT_SLOT_KEY_FILE, NodeDir, PROPOSAL, SERVICE_CERTIFICATE};
use crate::{ledger_files, log, platform, stall, vm};

pub use self::older_records::{Fetcher, is_caused_by_gap};
pub use self::repair::Repairer;
pub use self::scan::Scanner;
pub use self::slot_key::SlotKey;

/// Gets the keys of the network for the node in this directory. Waits until members accept the node, and until enough other
/// nodes can be reached. Returns `None` if `stop` completes first. `vm_disk` keeps the files of a VM.
///
/// # Errors
/// If the directory is incomplete or not writable, or the settings name no network.
pub fn unlock(
    dir: &NodeDir,
    vm_disk: Option<&Path>,
    host: &mut Host,
    platform: &Arc<Platform>,
    stop: impl Future<Output = ()>,
) -> Result<Option<LedgerKeys>, Failure> {
    let slots = stall::watched(|| SlotKey::read_all(dir, platform))?;
    let runtime = Builder::new_current_thread().enable_all().build().hint("let the process open files and sockets")?;
    let renewal = stall::watched(|| PendingRenewal::read(dir, &slots, host))?;
    let requests = KeyRequests::new(dir, &slots, host, platform)?;
    // A node that restarts during a long copy must know its slot, to renew its key.
    let before_copy = |slot: &SlotKey, provision: &Provision| {
        stall::watched(|| {
            install(dir, slot, provision, platform)?;
            vm_disk.map_or(Ok(()), |disk| vm::store(dir, &dir.written_config()?, disk))
        })
    };
    let found = runtime.block_on(async {
        let acceptor = host.acceptor(Listener::Peer).hint("let the process open files and sockets")?;
        tokio::select! {
            found = requests.run(host, acceptor, before_copy) => found.map(Some),
            never = PendingRenewal::repeat(renewal, dir) => match never {},
            () = stop => Ok(None),
        }
    })?;
    let Some((slot, provision)) = found else {
        // The process may continue with this ledger, after an order of the operator.
        host.discard_unchecked_copy().hint("check the ledger's directory")?;
        return Ok(None);
    };
    stall::watched(|| install(dir, &slots[slot], &provision, platform))?;
    // Only now, because a copy must come from a peer that the operator has configured.
    let peers = provision.peers.iter().filter(|(peer, _)| *peer != provision.slot).cloned();
    stall::watched(|| dir.add_reported_peers(peers))?;
    tracing::info!(target: log::PROVISION, slot = %provision.slot, "got the network's keys");
    Ok(Some(provision.keys))
}

/// What the node finds on its disk when it starts.
pub fn stored_ledger(host: &Host) -> StoredLedger {
    ledger_of(host.record_reader(), StoredSnapshots::new(host.snapshots()))
}

fn ledger_of(reader: RecordReader, snapshots: StoredSnapshots) -> StoredLedger {
    let records = record_source(reader.clone());
    let outline = move |before, bytes_min| {
        let parts = reader.outline(before, bytes_min).map_err(io::Error::other)?;
        Ok(parts.map(|parts| Box::new(parts.map(|part| part.map_err(io::Error::other))) as Outline))
    };
    StoredLedger { records, outline: Some(Arc::new(outline)), snapshots }
}

fn record_source(reader: RecordReader) -> RecordSource {
    Arc::new(move |from: LogIndex| match stall::watched(|| reader.starting_at(from)) {
        Ok(mut records) => {
            let records = std::iter::from_fn(move || stall::watched(|| records.next()));
            Box::new(records.map(|record| record.map_err(io::Error::other))) as Stored<_>
        }
        Err(error) => Box::new(std::iter::once(Err(io::Error::other(error)))),
    })
}

/// Writes the accepted key and the certificates to the node's directory. It may be repeated.
fn install(dir: &NodeDir, slot: &SlotKey, provision: &Provision, platform: &Platform) -> Result<(), Failure> {
    let SlotKey { is_next, key, certificate, .. } = slot;
    let service = &provision.keys.service;
    if *is_next || issued_slot(certificate.der(), service.verifying_key(), None).is_err() {
        let certificate = reissued(service, provision.slot, certificate).hint(CREATE)?;
        dir.write_slot(key, &certificate, platform)?;
    }
    let accepted = if *is_next { &[PROPOSAL, NEXT_SLOT_KEY_FILE.0, NEXT_SLOT_CERTIFICATE][..] } else { &[PROPOSAL] };
    for path in accepted.iter().map(|file| dir.join(file)).filter(|path| path.exists()) {
        fs::remove_file(&path).map_err(unwritable(&path))?;
    }
    let path = dir.join(SERVICE_CERTIFICATE);
    if !path.exists() {
        let certificate = service_certificate(service, Validity::endless(now()));
        write(&path, certificate.to_pem().as_bytes(), Access::Public)?;
    }
    Ok(())
}

/// Asks the running nodes for the keys that open this node's ledger, with the key of the node. The node may be running.
///
/// # Errors
/// If the directory is incomplete, or no node hands over the keys.
pub async fn ask_running_nodes(dir: &NodeDir) -> Result<LedgerKeys, Failure> {
    let platform = Arc::new(platform::of_node(dir)?);
    let config = dir.config().hint("set --dir to the directory of a node")?;
    let slots = SlotKey::read_all(dir, &platform)?;
    let nodes = SlotKey::lock_all(&slots, config.network, &platform, &ledger_files::stored(dir)?)?;
    let (mut reason, mut is_removed) = (String::new(), false);
    for address in std::iter::once(&config.peer_address).chain(config.peers.values()) {
        for node in &nodes {
            match ask_once(address, node).await {
                Ok(Some(Answer::Provision(provision))) => return Ok(provision.keys),
                Ok(_) => match node.restored() {
                    Some(restored) => return Ok(restored.keys),
                    None => reason = "it has only its own share of the keys for this ledger".into(),
                },
                Err(error) => {
                    is_removed |= matches!(error, ProvisionError::Removed);
                    reason = error.to_string();
                }
            }
        }
    }
    if is_removed {
        return Err(Failure::new(ProvisionError::Removed, "use the directory of a node that is in the node list"));
    }
    Err(Failure::new(
        format!("no running node hands over the network's keys: {reason}"),
        "start the network first; synod node status shows how many organisations must run their nodes",
    ))
}

const CREATE: &str = "create the node's directory with synod node init";

const VERIFY: &str = "synod ledger verify checks the ledger of this node";

/// What the operator of this node can do if members replaced its key.
fn key_replaced_hint(dir: &NodeDir) -> &'static str {
    if dir.join(NEXT_SLOT_KEY_FILE.0).exists() { NEXT_KEY } else { INSTALL_KEY }
}

const INSTALL_KEY: &str = "if members replaced the key, copy the new slot.key and slot.crt to the node's directory; if you do not have \
                           them, create another key: synod node renew --dir DIR";

/// The hint for a node that has stopped while it has a next key.
pub const NEXT_KEY: &str =
    "if members accepted the node's new key, start the node with the version that created the key";

#[cfg(test)]
mod tests {
    use synod_crypto::NodeKey;
    use synod_crypto::x509::applicant_certificate;

    use super::*;
    use crate::node_dir::SLOT_KEY_FILE;
    use crate::testing::made_for_test;

    #[test]
    fn reported_peers_leave_the_settings_usable() {
        let net = made_for_test(1);
        let dir = NodeDir::new(net.path().join("node-1"));
        for start in 0..3 {
            let slots = [u64::MAX].into_iter().chain(start * 100..start * 100 + 100);
            dir.add_reported_peers(slots.map(|slot| (synod_types::NodeId(slot), "\"\\".repeat(130)))).unwrap();
        }
        assert_eq!(dir.config().unwrap().peers.len(), 128);
    }

    #[test]
    fn a_crash_while_the_next_key_is_installed_loses_no_key() {
        let net = made_for_test(1);
        let dir = net.path().join("node-1");
        let platform = platform::of_node(&dir).unwrap();
        let (file, name) = NEXT_SLOT_KEY_FILE;
        let next = NodeKey::generate();
        let certificate = applicant_certificate(&next, &["localhost".into()], Validity::endless(now())).unwrap();
        fs::write(dir.join(file), platform.seal(name, next.expose_pem().as_bytes())).unwrap();
        fs::write(dir.join(NEXT_SLOT_CERTIFICATE), certificate.to_pem()).unwrap();
        assert_eq!(SlotKey::read_all(&dir, &platform).unwrap().len(), 2);
        // The first of two writes of `write_slot`.
        fs::copy(dir.join(file), dir.join(SLOT_KEY_FILE.0)).unwrap();
        let keys = SlotKey::read_all(&dir, &platform).unwrap();
        assert!(keys.len() == 1 && keys[0].is_next);
    }
}
