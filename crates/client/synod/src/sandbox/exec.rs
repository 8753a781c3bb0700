//! `--exec`: runs a command against the sandbox.

use std::env;
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use super::Urls;
use crate::failure::{Failure, Hint};
use crate::local_network::NetworkDir;
use crate::signals;

/// Runs `command` in a shell and returns its exit status. If this process is interrupted, the command, which also
/// receives the signal from the terminal, has a moment to finish.
///
/// # Errors
/// If the shell cannot be started.
pub async fn exec(command: &str, dir: &NetworkDir, urls: &Urls) -> Result<ExitCode, Failure> {
    let mut child = Command::new("sh")
        // An inherited value would belong to another network.
        .env_remove("SYNOD_RPC_URL")
        .envs(urls.variables())
        .arg("-c")
        .arg(command)
        .env("SYNOD_NODES", dir.network_file())
        .env("SYNOD_CONSOLE_URL", &urls.console)
        .env("SYNOD_DIR", dir.path())
        .env("PATH", path()?)
        .kill_on_drop(true)
        .spawn()
        .hint("--exec needs the shell sh")?;
    tokio::select! {
        status = child.wait() => Ok(ExitCode::from(code(status.hint("the status of the command is unavailable")?))),
        () = signals::stop() => {
            // Dropping the child ends it if it is still running.
            let _ = timeout(END_WITHIN, child.wait()).await;
            Ok(ExitCode::from(STOPPED))
        }
    }
}

/// The status in the convention of shells: 128 plus the signal number for killed commands.
fn code(status: ExitStatus) -> u8 {
    let code = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1);
    u8::try_from(code).unwrap_or(1)
}

/// The PATH variable with synod's own directory first, so that the command uses this binary.
fn path() -> Result<OsString, Failure> {
    let hint = "run synod by its absolute path";
    let own = env::current_exe().hint(hint)?;
    let own = own.parent().map(std::path::Path::to_path_buf);
    let rest = env::var_os("PATH").unwrap_or_default();
    env::join_paths(own.into_iter().chain(env::split_paths(&rest))).hint(hint)
}

/// The exit status after Ctrl-C: 128 plus the signal number.
pub const STOPPED: u8 = 130;

/// Long enough to clean up, and short for a user who pressed Ctrl-C.
const END_WITHIN: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_statuses_follow_shell_conventions() {
        assert_eq!(code(ExitStatus::from_raw(0)), 0);
        assert_eq!(code(ExitStatus::from_raw(7 << 8)), 7);
        assert_eq!(code(ExitStatus::from_raw(9)), 137);
    }

    #[test]
    fn path_starts_with_the_programs_directory() {
        let first = env::split_paths(&path().unwrap()).next().unwrap();
        assert_eq!(first, env::current_exe().unwrap().parent().unwrap());
    }
}
