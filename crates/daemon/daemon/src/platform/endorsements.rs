//! Checks the platform's endorsements while the node runs. Open connections outlive them, so a node with stale endorsements looks
//! healthy until it reconnects.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, thread};

use synod_host::explained;
use synod_tee::{EndorsementStatus, Platform, PlatformError};

use crate::clock::now;
use crate::failure::{Failure, Hint};
use crate::log;

/// Stores the collateral in use, so that a restart does not adopt a refused file.
pub type KeepCollateral = Box<dyn Fn(&[u8]) -> Result<(), Failure> + Send>;

/// Starts the thread that checks the endorsements of `platform`, and follows their `file`.
///
/// # Errors
/// If the thread cannot start.
pub fn watch(file: PathBuf, platform: Platform, keep: KeepCollateral) -> Result<(), Failure> {
    let thread = thread::Builder::new().name("endorsements".into()).spawn(move || follow(&file, &platform, &keep));
    thread.map(drop).hint("raise the process's limit on threads")
}

/// Never returns.
fn follow(file: &Path, platform: &Platform, keep: &KeepCollateral) {
    // The first check comes at once: the file may have changed since the platform's own.
    let mut schedule = Schedule::default();
    let mut kept = None;
    loop {
        thread::sleep(LOOK_EVERY);
        let before = platform.endorsements().unwrap_or_default();
        let is_well = before.is_valid && !before.is_file_refused && now() <= before.valid_until;
        let Some(check) = schedule.due(Instant::now(), fs::read(file).ok(), is_well) else { continue };
        let result = platform.check_endorsements(now());
        let status = platform.endorsements().unwrap_or_default();
        if check == Check::Regular || status != before {
            report(result, status);
        }
        if let Some(collateral) = platform.collateral().filter(|collateral| kept.as_ref() != Some(collateral)) {
            match keep(&collateral) {
                Ok(()) => kept = Some(collateral),
                Err(failure) => {
                    tracing::warn!(target: log::ENDORSEMENTS, %failure, "cannot keep the collateral for the next start")
                }
            }
        }
    }
}

fn report(result: Result<(), PlatformError>, status: EndorsementStatus) {
    let valid_until = status.valid_until.seconds();
    let hint = match result {
        Err(PlatformError::AgainstRules(_)) => {
            "before the earlier one expires, update the machine's firmware, or let members accept it with set_tee_rule; \
             if peers refuse the earlier one, use synod image collateral --discard-earlier, and restart the node"
        }
        _ => {
            "put the vendor's current endorsements into platform.crt, and pass it to the VM with synod image disk or synod image settings"
        }
    };
    match result.map_err(|error| explained(&error)).err().as_deref() {
        None => tracing::info!(target: log::ENDORSEMENTS, valid_until, "the endorsements are valid, and in use"),
        Some(cause) if status.is_valid => {
            tracing::warn!(target: log::ENDORSEMENTS, cause, valid_until, hint, "platform.crt is refused; the earlier one stays in use");
        }
        Some(cause) => {
            tracing::error!(target: log::ENDORSEMENTS, cause, hint, "the node's evidence is not valid, so new connections fail");
        }
    }
}

/// Decides when to check. Each check takes a report from the processor, for which connections wait.
#[derive(Default)]
struct Schedule {
    /// The file at the last check, if it was readable.
    content: Option<Vec<u8>>,
    last_regular: Option<Instant>,
    last: Option<Instant>,
}

#[derive(Debug, PartialEq, Eq)]
enum Check {
    /// The file has changed, or an hour has passed.
    Regular,
    /// Something is wrong. Only a new result is logged.
    Retry,
}

impl Schedule {
    fn due(&mut self, now: Instant, content: Option<Vec<u8>>, is_well: bool) -> Option<Check> {
        let has_passed = |since: Option<Instant>, time: Duration| since.is_none_or(|since| now - since >= time);
        if content != self.content || has_passed(self.last_regular, CHECK_EVERY) {
            *self = Self { content, last_regular: Some(now), last: Some(now) };
            Some(Check::Regular)
        } else if !is_well && has_passed(self.last, RETRY_EVERY) {
            self.last = Some(now);
            Some(Check::Retry)
        } else {
            None
        }
    }
}

/// How often the file is compared. It is small and in memory, and the operator waits for the result.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// How often unchanged endorsements are checked. The host can update the firmware, and so its key, while the node runs.
const CHECK_EVERY: Duration = Duration::from_secs(3_600);

/// How often a failed check is repeated. A certificate that arrives before its firmware becomes valid without another change.
const RETRY_EVERY: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_follow_changes_hours_and_failures() {
        let (mut schedule, start) = (Schedule::default(), Instant::now());
        for (second, content, is_well, expected) in [
            (0, Some("a"), true, Some(Check::Regular)),
            (3_599, Some("a"), true, None),
            (3_600, Some("a"), true, Some(Check::Regular)),
            (3_602, Some("b"), true, Some(Check::Regular)),
            (3_661, Some("b"), false, None),
            (3_662, Some("b"), false, Some(Check::Retry)),
            (3_664, Some("b"), false, None),
            (7_202, Some("b"), false, Some(Check::Regular)),
            (7_204, None, false, Some(Check::Regular)),
            (7_206, None, false, None),
        ] {
            let found = schedule.due(start + Duration::from_secs(second), content.map(Vec::from), is_well);
            assert_eq!(found, expected, "{second}");
        }
    }
}
