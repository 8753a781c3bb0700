//! Refuses a ledger that its node has left behind. Such a backup would succeed every night, and never grow.

use std::path::Path;
use std::time::Duration;

use synod_client::governance::Governance;
use synod_client::{Client, ClientOptions, NETWORK_FILE, Network};
use synod_crypto::slot::slot_of;
use synod_daemon::ledger_files::{Location, files};
use synod_daemon::node_dir::{NODE_CONFIG, NodeDir, SLOT_CERTIFICATE};
use synod_host::is_locked;
use synod_types::TxId;
use tokio::time::timeout;

use super::copy::{Chunk, last_transaction};
use crate::failure::Failure;
use crate::runtime::wait_for;

/// Checks that `source`, which the user calls `named`, is the ledger of a running node, or the latest one of a stopped node.
pub(super) fn check(named: &Path, source: &Location, network_file: Option<&Path>) -> Result<(), Failure> {
    if is_locked(&source.directory) {
        return Ok(());
    }
    let ledger = source.directory.display();
    if let (Some(current), Some(node)) = (&source.superseded_by, &source.node) {
        let what = format!("{ledger} is an earlier ledger of its node; node.toml names {}", current.display());
        return Err(Failure::new(what, format!("name the node's directory: --node {}", node.display())));
    }
    // A user who names a ledger's own directory may mean a snapshot of the file system, or another copy.
    if let Some(node) = source.node.as_ref().filter(|_| named.join(NODE_CONFIG).exists()) {
        if node.is_locked() {
            let what = format!("the node runs, but not with the ledger that node.toml names, {ledger}");
            let hint = "restore `directory`; to move a ledger, stop the node before you copy it";
            return Err(Failure::new(what, hint));
        }
        check_not_running_elsewhere(node, &source.directory, network_file)?;
    }
    Ok(())
}

/// The node's whole directory may have moved, while this one has stayed behind.
fn check_not_running_elsewhere(node: &NodeDir, ledger: &Path, network_file: Option<&Path>) -> Result<(), Failure> {
    let beside = node.join("..").join(NETWORK_FILE);
    let ask = committed_by(node, network_file.unwrap_or(&beside));
    let committed = wait_for(async { Ok::<_, Failure>(timeout(RESPONSE_TIME_MAX, ask).await.ok().flatten()) })?;
    let Some(committed) = committed else { return Ok(()) };
    // Read after the response, because the lock of a running node is invisible on some network file systems.
    let last = files(ledger)?.iter().rev().find_map(|file| last_transaction(&Chunk::read(file).ok()?));
    match last {
        Some(last) if last.seqno < committed.seqno => Err(Failure::new(
            format!(
                "the node runs in another directory: it has committed {committed}, but {} ends with {last}",
                ledger.display()
            ),
            format!(
                "set --node to the directory in which it runs; to back up this older state, pass --node {}",
                ledger.display()
            ),
        )),
        _ => Ok(()),
    }
}

/// The last transaction that the node reports as committed. `None` if it cannot be asked: a backup needs no network.
async fn committed_by(node: &NodeDir, network_file: &Path) -> Option<TxId> {
    // `synod doctor` reports a damaged certificate or network file. A backup must work all the same, because it may be the rescue.
    let slot = slot_of(synod_files::certificate(&node.join(SLOT_CERTIFICATE)).ok()?.der()).ok()?;
    let client = Client::with_options(Network::load_as(network_file, None).ok()?, ClientOptions::default()).ok()?;
    let status = client.status(slot).await.ok()?;
    let network = Governance::new(&client).constitution().await.ok()?.view.network;
    if status.id != slot.0 || network != node.config().ok()?.network.to_hex() {
        return None;
    }
    status.committed.parse().ok()
}

/// How long a backup waits for a node that does not use the ledger. A stopped one refuses the connection at once.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(10);
