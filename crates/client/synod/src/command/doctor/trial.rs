//! The trial write in a directory, which a child process makes.
//!
//! On a frozen file system, the kernel does not end a thread that writes, and so neither its process. The doctor leaves that to the
//! child, and exits. The child removes its file and ends when the file system thaws.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_daemon::failure::{Failure, Hint};
use synod_daemon::rehearsal::host_failure;
use synod_host::{HostError, LedgerError, rehearsal};

/// A line of the child's output.
#[derive(Serialize, Deserialize)]
enum Report {
    Progress,
    Written { sync_time: Duration },
    Failed { message: String, hint: String },
}

/// Like [`rehearsal::write`], in a child process.
///
/// # Errors
/// If the write fails, or the child does not run.
pub(super) fn write(directory: &Path, progress: &dyn Fn()) -> Result<Duration, Failure> {
    let not_started = |error: io::Error| format!("the process for a trial write does not start: {error}");
    let mut command = Command::new(synod_tee::Build::own_file().map_err(not_started).hint(LIMITS)?);
    command.arg0("synod-trial").arg(ARGUMENT).arg(directory);
    // A child that hangs must not keep the doctor's outputs open, because their reader waits for the end.
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().map_err(not_started).hint(LIMITS)?;
    let output = BufReader::new(child.stdout.take().expect("standard output is a pipe"));
    let mut result = None;
    for line in output.lines().map_while(Result::ok) {
        match serde_json::from_str(&line) {
            Ok(Report::Progress) => progress(),
            Ok(Report::Written { sync_time }) => result = Some(Ok(sync_time)),
            Ok(Report::Failed { message, hint }) => result = Some(Err(Failure::new(message, hint))),
            // A preloaded library may print too.
            Err(_) => {}
        }
    }
    let status = child.wait().hint(LIMITS)?;
    result
        .ok_or_else(|| format!("the trial write in {} has ended early: {status}", directory.display()))
        .hint(LIMITS)?
}

/// Makes the trial write, if a doctor has started this process for that.
pub fn run_if_trial() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    if arguments.next()? != ARGUMENT {
        return None;
    }
    let directory = arguments.next()?;
    let send = |report: Report| {
        // The doctor may have ended, and the file must still be removed.
        let _ = writeln!(io::stdout(), "{}", serde_json::json!(report));
    };
    send(match rehearsal::write(Path::new(&directory), &|| send(Report::Progress)).map_err(failure) {
        Ok(sync_time) => Report::Written { sync_time },
        Err(failure) => Report::Failed { message: failure.message(), hint: failure.hint().to_owned() },
    });
    Some(ExitCode::SUCCESS)
}

/// The hints of a start speak of its quarantine, and of what it has acknowledged. A trial has neither.
pub(super) fn failure(error: LedgerError) -> Failure {
    match error {
        LedgerError::SyncFailed { .. } => Failure::new(error, "check the disk, and use a file system that can sync"),
        other => Failure::new(synod_host::explained(&other), host_failure(&HostError::from(other)).hint()),
    }
}

const ARGUMENT: &str = "--internal-trial-write";

const LIMITS: &str = "raise the limits on open files, file size, processes and memory";
