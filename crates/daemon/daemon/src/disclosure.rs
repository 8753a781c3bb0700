//! The secrets that an operator's commands get from a node's key, for audits and recoveries.
//!
//! These functions unseal that key. So they work only on the node's machine and with its build, and not for a node that keeps its key in a
//! confidential VM. None returns the service's key.

use std::fs;
use std::path::{Path, PathBuf};

use synod_crypto::{AuditorKeys, SessionKeys};
use synod_node::KeyRecords;
use synod_threshold::PrivateKey;
use synod_types::Digest;

use crate::failure::{Failure, already_exists};
use crate::file::{Access, write_new};
use crate::node_dir::{NODE_CONFIG, NodeDir};
use crate::platform;
use crate::provision::{SlotKey, ask_running_nodes};

/// Writes the auditor's keys of a running network to the file `out`: one for each epoch in the ledger of the node.
///
/// # Errors
/// If no node hands over the keys, or the file exists or is not writable.
pub async fn export_auditor_keys(node: &Path, out: &Path) -> Result<(), Failure> {
    if out.exists() {
        return Err(already_exists(out, "choose a new file with --out"));
    }
    write_new(out, AuditorKeys::new(&request_session_keys(node).await?).to_pem().as_bytes(), Access::Secret)
}

/// Asks the running nodes for the keys that open this node's ledger.
///
/// # Errors
/// If the directory is incomplete, or no node hands over the keys.
pub async fn request_session_keys(node: &Path) -> Result<Vec<SessionKeys>, Failure> {
    Ok(ask_running_nodes(&NodeDir::new(node)).await?.session)
}

/// Restores the keys of a node's ledger from the shares of all nodes in its parent directory; `None` if they are too few.
pub fn restore_session_keys(node: &Path, network: Digest, records: &KeyRecords) -> Option<Vec<SessionKeys>> {
    let platform_key = platform::key_file(node).ok()?;
    let beside = platform_key.parent().and_then(|parent| fs::read_dir(parent).ok()).into_iter().flatten().flatten();
    let keys_of = |dir: PathBuf| SlotKey::read_all(&dir, &platform::of_node(&dir).ok()?).ok();
    let nodes = beside.map(|entry| entry.path()).filter(|dir| dir.join(NODE_CONFIG).exists());
    let keys: Vec<_> = nodes.filter_map(keys_of).flatten().map(|slot| slot.key).collect();
    Some(records.restore(network, &keys)?.session)
}

/// The node's current key, in the form that opens its owner's shares.
///
/// # Errors
/// If the key is unreadable.
pub fn share_key(node: &Path) -> Result<PrivateKey, Failure> {
    Ok(PrivateKey::from(&SlotKey::read_current(node, &platform::of_node(node)?)?.key))
}
