//! The checks of a node's files and disk.

use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use synod_client::now;
use synod_crypto::Certificate;
use synod_daemon::node_dir::{DISK, NEXT_SLOT_KEY_FILE, NodeDir, OPERATOR_KEY};
use synod_daemon::platform;
use synod_host::{NodeConfig, free_and_reserved_mib};

use super::{Finding, Outcome};
use crate::output;

/// Whether this build can read the node's key on this machine, and others cannot.
pub(super) fn key(dir: &NodeDir) -> Finding {
    if dir.join(OPERATOR_KEY).exists() || dir.join(DISK).exists() {
        return Finding::new("key", Outcome::Skipped, "the node keeps its key in its VM", "see synod image doctor");
    }
    if let Err(failure) = platform::check_key(dir) {
        if platform::can_read_next_key(dir) {
            let hint = "submit the proposal of synod node renew; the node waits until members accept it";
            return Finding::new("key", Outcome::Failed, "this build can read only the node's next key", hint);
        }
        let hint = if dir.join(NEXT_SLOT_KEY_FILE.0).exists() {
            "the node has a next key: let members accept its proposal, and run the version that has created that key"
        } else {
            failure.hint()
        };
        return Finding::new("key", Outcome::Failed, failure.message(), hint);
    }
    let is_exposed =
        |path: &std::path::PathBuf| path.metadata().is_ok_and(|file| file.permissions().mode() & 0o007 != 0);
    match platform::key_file(dir).ok().filter(is_exposed) {
        Some(path) => {
            Finding::new("key", Outcome::Warning, format!("all users can read {}", path.display()), "chmod 600 it")
        }
        None => Finding::ok("key", "this build can read it"),
    }
}

/// The certificates of the platform.
pub(super) fn certificates(dir: &NodeDir) -> Option<Finding> {
    let path = platform::key_file(dir).ok()?.with_extension("crt");
    // A processor's endorsements are in this file too, in another form.
    let chain = synod_files::chain(&path).ok()?;
    Some(validity("platform.crt", &chain, "renew it: synod node vouch --dir DIR --issuer PATH, and restart the node"))
}

/// The finding for the certificate of `chain` that expires first.
pub(super) fn validity(name: &str, chain: &[Certificate], hint: &str) -> Finding {
    let until = chain.iter().map(|certificate| certificate.valid_until().seconds()).min().unwrap_or_default();
    match until.checked_sub(now().seconds()) {
        None => {
            Finding::new("certificates", Outcome::Failed, format!("{name} has expired, or the clock is ahead"), hint)
        }
        Some(left) if left < EXPIRY_NOTICE.as_secs() => {
            Finding::new("certificates", Outcome::Warning, format!("{name} expires {}", output::expiry(left)), hint)
        }
        Some(left) => Finding::ok("certificates", format!("{name} expires {}", output::expiry(left))),
    }
}

/// The free space, and the time of a sync.
pub(super) fn disk(config: &NodeConfig) -> Finding {
    let directory = config.directory.ancestors().find(|path| path.is_dir()).unwrap_or(Path::new("."));
    let failed = |message: String, hint| Finding::new("disk", Outcome::Failed, message, hint);
    if let Ok(reason) = std::fs::read_to_string(config.directory.join("refused")) {
        let reason = reason.lines().next().unwrap_or_default();
        return failed(format!("the ledger is quarantined: {reason}"), "see Troubleshooting in the manual");
    }
    let ((free_mib, reserve_mib), sync) = match free_and_reserved_mib(directory, config.disk_reserve_mib)
        .and_then(|space| Ok((space, sync_time(directory)?)))
    {
        Ok(measured) => measured,
        Err(error) => {
            return failed(
                format!("cannot write to {}: {error}", directory.display()),
                "run this as the node's user, and check the disk",
            );
        }
    };
    let message = format!("{free_mib} MiB are free, and a sync takes {:.1} ms", sync.as_secs_f64() * 1e3);
    if free_mib < reserve_mib {
        failed(
            format!("{message}; the reserve is {reserve_mib} MiB"),
            "add space: with too many full nodes, the network refuses writes",
        )
    } else if free_mib < reserve_mib.saturating_mul(2) {
        Finding::new(
            "disk",
            Outcome::Warning,
            message,
            "add space: the node writes no snapshots with less than twice its reserve",
        )
    } else if config.unsafe_no_fsync {
        Finding::new(
            "disk",
            Outcome::Warning,
            "unsafe_no_fsync is set",
            "remove it, or a power failure loses committed transactions",
        )
    } else if sync > SYNC_TIME_USUAL_MAX {
        Finding::new("disk", Outcome::Warning, message, "use a faster disk: each write waits for a sync")
    } else {
        Finding::ok("disk", message)
    }
}

/// The median of some syncs of a file without a name.
fn sync_time(directory: &Path) -> io::Result<Duration> {
    let mut file = tempfile::tempfile_in(directory)?;
    let sync = |_| {
        let begun = Instant::now();
        file.write_all(&[0; 4096]).and_then(|()| file.sync_data()).map(|()| begun.elapsed())
    };
    let mut times = (0..5).map(sync).collect::<Result<Vec<_>, _>>()?;
    times.sort();
    Ok(times[2])
}

/// A renewal through a CA may take some weeks.
const EXPIRY_NOTICE: Duration = Duration::from_secs(30 * 86_400);

/// Solid-state disks sync in less, also over a network.
const SYNC_TIME_USUAL_MAX: Duration = Duration::from_millis(20);
