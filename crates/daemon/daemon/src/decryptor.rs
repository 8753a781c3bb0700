//! Keeps PKCS #12 and encrypted keys out of the process of a node.
//!
//! An operator may have stored `platform.key`, `platform.crt`, `operator.key`, `slot.crt` or `slot.crt.next` in these formats. Whenever the
//! node meets such a file, a short-lived child process of the same program decrypts it. The file stays as it is: it may be read-only, and
//! a key with a passphrase must not lose it unasked.
//!
//! ```text
//! standard input   the encrypted value in DER, then the passphrase
//! standard output  the certificates and keys in DER, or the reason for a failure
//! exit status      0, WRONG_PASSPHRASE or UNUSABLE
//! ```
//! In a confidential VM or container, the untrusted host supplies these files, and the child shares the machine with the keys. So the child
//! enters the worker's jail before the node sends it a file. A child that the file takes over can then only answer, and the node parses
//! that answer like a plain file from the host. Without seccomp, the child runs with a warning, and without a jail.
//!
//! Only the node writes to the log. It kills a child that takes too long, and shortens and escapes the child's reason.

use std::io::{self, Read, Write};
use std::process::{Child, Command, ExitCode, ExitStatus};
use std::thread;
use std::time::Duration;

use synod_crypto::der;
use synod_enclave::{confine_child, own_program, spawn_confined};
use synod_files::{DecryptError, Decrypted, Decryptor, SMALL_FILE_BYTES_MAX};
use zeroize::Zeroizing;

use crate::log;

/// Lets the node that owns this process decrypt files in child processes. Call it before the node reads a key or a certificate.
///
/// # Panics
/// If the process has a decryptor already, which could be one that works in this process.
pub fn install() {
    let is_first = synod_files::decrypt_with(decrypt_in_child);
    assert!(is_first, "the process of a node has no other decryptor");
}

/// Whether a node has started this process to decrypt a file.
pub fn is_decryptor_process() -> bool {
    std::env::args_os().skip(1).eq([ARGUMENT])
}

/// Decrypts one file with `decrypt`, if a node has started this process for that. A program that calls [`run`](crate::run()) must call
/// this first.
pub fn run_if_decryptor(decrypt: Decryptor) -> Option<ExitCode> {
    if !is_decryptor_process() {
        return None;
    }
    Some(match run_child(decrypt) {
        Ok(status) => ExitCode::from(status),
        Err(error) => {
            eprintln!("error: cannot decrypt a file for the node: {error}");
            ExitCode::FAILURE
        }
    })
}

/// The child's side. Returns the exit status.
fn run_child(decrypt: Decryptor) -> io::Result<u8> {
    synod_tee::protect_memory()?;
    confine_child()?;
    match serve(decrypt, io::stdin(), io::stdout()) {
        Ok(status) => Ok(status),
        Err(error) => {
            // The node discards this process's standard error.
            let mut output = io::stdout();
            write!(output, "cannot decrypt it: {error}")?;
            output.flush()?;
            Ok(UNUSABLE)
        }
    }
}

/// Answers one request. Returns the exit status.
fn serve(decrypt: Decryptor, input: impl Read, mut output: impl Write) -> io::Result<u8> {
    let request = read_message(input)?;
    let encrypted = der::elements(&request).next().ok_or_else(|| io::Error::other("the input is not DER"))?.raw;
    let passphrase = std::str::from_utf8(&request[encrypted.len()..]).map_err(io::Error::other)?;
    let status = match decrypt(encrypted, passphrase) {
        Ok(decrypted) => {
            output.write_all(&decrypted)?;
            DECRYPTED
        }
        Err(DecryptError::WrongPassphrase) => WRONG_PASSPHRASE,
        Err(DecryptError::Unusable(reason)) => {
            output.write_all(reason.as_bytes())?;
            UNUSABLE
        }
    };
    output.flush()?;
    Ok(status)
}

fn decrypt_in_child(encrypted: &[u8], passphrase: &str) -> Result<Decrypted, DecryptError> {
    let command = own_program("synod-decryptor", ARGUMENT).map_err(child_failed)?;
    ask(command, encrypted, passphrase, DECRYPTION_TIMEOUT)
}

/// The node's side.
fn ask(command: Command, encrypted: &[u8], passphrase: &str, timeout: Duration) -> Result<Decrypted, DecryptError> {
    let (mut child, confinement) = spawn_confined(command).map_err(child_failed)?;
    if !confinement.seccomp {
        let hint = "use a kernel with seccomp filters, and allow the node the system calls seccomp and landlock_*";
        tracing::warn!(target: log::RUN, hint, "the process that decrypts a file is not jailed");
    }
    let input = child.stdin.take().expect("standard input is a pipe");
    let output = child.stdout.take().expect("standard output is a pipe");
    let (ended, answer) = thread::scope(|scope| {
        let conversation = scope.spawn(move || exchange(input, output, encrypted, passphrase));
        // The end of the child closes its pipes, and so ends the conversation.
        let ended = wait_or_kill(&mut child, timeout);
        let answer = conversation.join().expect("an exchange does not panic");
        (ended, answer)
    });
    let Some(status) = ended.map_err(child_failed)? else {
        return Err(DecryptError::Unusable(format!(
            "it is encrypted, and decrypting it takes more than {timeout:?}; encrypt it again with a lower iteration count"
        )));
    };
    match status.code().and_then(|code| u8::try_from(code).ok()) {
        Some(DECRYPTED) => answer.map_err(child_failed),
        Some(WRONG_PASSPHRASE) => Err(DecryptError::WrongPassphrase),
        Some(UNUSABLE) => {
            let reason = answer.map_err(child_failed)?;
            Err(DecryptError::Unusable(printable_reason(&reason)))
        }
        _ => Err(child_failed(status)),
    }
}

/// Waits until the child ends. Kills it after `timeout`, and then returns `None`.
///
/// Like the worker's watchdog, this counts checks instead of time, because the whole machine may be suspended.
fn wait_or_kill(child: &mut Child, timeout: Duration) -> io::Result<Option<ExitStatus>> {
    let checks = timeout.as_millis() / CHECK_INTERVAL.as_millis();
    for _ in 0..checks {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        thread::sleep(CHECK_INTERVAL);
    }
    child.kill()?;
    child.wait()?;
    Ok(None)
}

/// The child's reason as one short line, which can neither forge a line of the log nor control a terminal.
fn printable_reason(reason: &[u8]) -> String {
    let kept = &reason[..reason.len().min(REASON_BYTES_MAX)];
    let mut line = String::from_utf8_lossy(kept).escape_debug().to_string();
    if kept.len() < reason.len() {
        line.push_str("...");
    }
    line
}

fn exchange(
    mut input: impl Write,
    output: impl Read,
    encrypted: &[u8],
    passphrase: &str,
) -> io::Result<Zeroizing<Vec<u8>>> {
    input.write_all(encrypted)?;
    input.write_all(passphrase.as_bytes())?;
    // The child answers only after the end of its input.
    drop(input);
    read_message(output)
}

fn read_message(pipe: impl Read) -> io::Result<Zeroizing<Vec<u8>>> {
    // One allocation, so that no copy of a secret stays behind.
    let mut message = Zeroizing::new(Vec::with_capacity(MESSAGE_BYTES_MAX + 1));
    pipe.take(MESSAGE_BYTES_MAX as u64 + 1).read_to_end(&mut message)?;
    if message.len() > MESSAGE_BYTES_MAX {
        return Err(io::Error::other("the message is too large"));
    }
    Ok(message)
}

fn child_failed(cause: impl std::fmt::Display) -> DecryptError {
    DecryptError::Unusable(format!("it is encrypted, and the process that decrypts it has failed: {cause}"))
}

/// The only argument of the child process.
const ARGUMENT: &str = "--internal-decryptor";

// The exit statuses of the child process. 1 and 2 are those of other errors of the program.
const DECRYPTED: u8 = 0;
const WRONG_PASSPHRASE: u8 = 3;
const UNUSABLE: u8 = 4;

/// The largest message to or from the process that decrypts a node's file, in bytes: the file, and a passphrase from another one.
const MESSAGE_BYTES_MAX: usize = 2 * SMALL_FILE_BYTES_MAX;

/// The longest reason that a node quotes from the process that decrypts its file, in bytes: a parser's error and a hint.
const REASON_BYTES_MAX: usize = 400;

/// How long a node waits for the decryption of a file, whose iteration count has no bound. Usual files take under a second.
const DECRYPTION_TIMEOUT: Duration = Duration::from_secs(120);

/// How often the node checks whether the child has ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::*;

    /// A SEQUENCE with one INTEGER.
    const ENCRYPTED: &[u8] = b"\x30\x03\x02\x01\x03";

    /// Decrypts by doing nothing.
    fn stand_in(encrypted: &[u8], passphrase: &str) -> Result<Decrypted, DecryptError> {
        match passphrase {
            "0pen sésame" => Ok(encrypted.to_vec().into()),
            "" => Err(DecryptError::WrongPassphrase),
            _ => Err(DecryptError::Unusable("damaged".into())),
        }
    }

    fn ask_shell(script: &str) -> Result<Vec<u8>, DecryptError> {
        ask_shell_within(script, DECRYPTION_TIMEOUT)
    }

    /// The shell first reports the confinement that the node has asked for.
    fn ask_shell_within(script: &str, timeout: Duration) -> Result<Vec<u8>, DecryptError> {
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(format!("ulimit -c 0; head -c 2; {script}"));
        ask(shell, ENCRYPTED, "secret", timeout).map(|decrypted| decrypted.to_vec())
    }

    #[test]
    fn the_child_reports_each_outcome() {
        let rows: [(&str, u8, &[u8]); 3] =
            [("0pen sésame", DECRYPTED, ENCRYPTED), ("", WRONG_PASSPHRASE, b""), ("other", UNUSABLE, b"damaged")];
        for (passphrase, status, answer) in rows {
            let request = [ENCRYPTED, passphrase.as_bytes()].concat();
            let mut output = Vec::new();
            assert_eq!(serve(stand_in, &request[..], &mut output).unwrap(), status);
            assert_eq!(output, answer);
        }
        let cut = serve(stand_in, &ENCRYPTED[..4], io::sink());
        assert!(cut.unwrap_err().to_string().contains("not DER"));
    }

    #[test]
    fn the_node_understands_each_outcome() {
        assert_eq!(ask_shell("cat"), Ok([ENCRYPTED, b"secret"].concat()));
        assert_eq!(ask_shell("exit 3"), Err(DecryptError::WrongPassphrase));
        assert_eq!(ask_shell("cat > /dev/null; printf damaged; exit 4"), Err(DecryptError::Unusable("damaged".into())));
    }

    #[test]
    fn a_failed_child_yields_nothing() {
        for (script, cause) in [
            ("cat; exit 1", "exit status: 1"),
            ("cat; kill -KILL $$", "signal: 9"),
            ("cat > /dev/null; head -c 3000000 /dev/zero; exit 0", "too large"),
        ] {
            let error = ask_shell(script).unwrap_err().to_string();
            assert!(error.contains(cause), "{script}: {error}");
        }
    }

    /// The second child has closed its pipes, so the node waits only for its exit.
    #[test]
    fn a_slow_child_is_killed() {
        for script in ["exec sleep 600", "exec sleep 600 <&- >&-"] {
            let error = ask_shell_within(script, Duration::from_millis(50)).unwrap_err().to_string();
            assert!(error.contains("takes more than 50ms"), "{script}: {error}");
            assert!(error.contains("iteration count"), "{script}: {error}");
        }
    }

    #[test]
    fn a_reason_is_one_short_line() {
        let escaped = ask_shell(r"cat > /dev/null; printf 'one\ntwo\033[2J'; exit 4").unwrap_err();
        assert_eq!(escaped.to_string(), r"one\ntwo\u{1b}[2J");
        let shortened = ask_shell("cat > /dev/null; printf %01000d 0; exit 4").unwrap_err();
        assert_eq!(shortened.to_string(), format!("{}...", "0".repeat(REASON_BYTES_MAX)));
    }

    /// A child that a file has taken over must not get that file again in a weaker jail.
    #[test]
    fn a_child_that_has_seen_the_file_gets_no_second_try() {
        let folder = tempfile::tempdir().unwrap();
        let seen = folder.path().join("seen");
        let error = ask_shell(&format!("cat >> '{}'; kill -s SYS $$", seen.display())).unwrap_err().to_string();
        assert!(error.contains("SIGSYS"), "{error}");
        assert_eq!(std::fs::read(&seen).unwrap(), [ENCRYPTED, b"secret"].concat());
    }
}
