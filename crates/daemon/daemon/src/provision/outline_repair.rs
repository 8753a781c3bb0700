//! Repairs the outline of the deleted records before a start that needs it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use synod_host::Host;
use synod_tee::Platform;
use tokio::runtime::Builder;
use tokio::time::sleep;

use super::horizon::{HorizonRequests, NO_OUTLINE};
use super::renewal::PendingRenewal;
use super::stored_ledger;
use crate::failure::Hint;
use crate::log;
use crate::node_dir::NodeDir;

/// Asks the peers of the node in `dir` until its outline is repaired, or `stop` completes.
///
/// # Errors
/// If the operating system refuses a runtime.
pub fn repair_outline(
    dir: &NodeDir,
    platform: &Arc<Platform>,
    host: &mut Host,
    stop: impl Future<Output = ()>,
) -> io::Result<()> {
    let requests = HorizonRequests::new(dir, platform);
    let files = host.ledger_files();
    let ledger = stored_ledger(host);
    let attempt = async || {
        let horizon = requests.horizon().await?.ok_or("too few peers name the same horizon").hint(NO_OUTLINE)?;
        requests.repair_outline(&files, &ledger, &horizon).await
    };
    let repair = async {
        while let Err(failure) = attempt().await {
            let error = failure.message();
            tracing::warn!(target: log::RETENTION, error, hint = failure.hint(), "cannot repair the outline of the deleted records yet");
            sleep(RETRY_DELAY).await;
        }
    };
    // Peers serve only a listed key.
    let renewal = PendingRenewal::of_node(dir, platform, host);
    Builder::new_current_thread().enable_all().build()?.block_on(async {
        tokio::select! {
            () = repair => {}
            never = PendingRenewal::repeat(renewal, dir) => match never {},
            () = stop => {}
        }
    });
    Ok(())
}

/// The pause between two attempts.
const RETRY_DELAY: Duration = Duration::from_secs(5);
