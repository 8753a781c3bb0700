//! Gets the outline before a horizon from any peer.

use std::sync::Arc;

use synod_enclave::StoredLedger;
use synod_governance::entries::Horizon;
use synod_host::dial;
use synod_tee::Platform;
use synod_types::boundary::LogRecord;

use super::SlotKey;
use crate::failure::{Failure, Hint};
use crate::log;
use crate::node_dir::NodeDir;

/// Asks each peer of the node in `dir` once, until one sends the outline before `horizon`. `ledger` has the genesis block.
///
/// # Errors
/// If the node's settings or keys are unreadable.
pub(super) async fn fetch(
    dir: &NodeDir,
    platform: &Arc<Platform>,
    ledger: &StoredLedger,
    horizon: &Horizon,
) -> Result<Option<Vec<LogRecord>>, Failure> {
    // Operators may correct the settings, and members may accept the next key.
    let config = dir.config().hint("correct node.toml")?;
    let slots = SlotKey::read_all(dir, platform)?;
    for node in SlotKey::lock_all(&slots, config.network, platform, &StoredLedger::of(std::iter::empty))? {
        for (peer, address) in config.peers.iter().filter(|(_, address)| **address != config.peer_address) {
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
