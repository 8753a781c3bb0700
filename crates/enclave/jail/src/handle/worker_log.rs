//! Passes what a worker prints on to the node's log.
//!
//! A worker does not share the node's standard error. So it never waits for the reader of the log, and it can forge no line of the node.

use std::io::{self, BufRead, BufReader, PipeWriter, Read};
use std::thread::{self, JoinHandle};

/// Starts a thread that logs the lines of a new pipe. It ends when all copies of the returned end are closed, and returns the first line.
pub(super) fn start() -> io::Result<(PipeWriter, JoinHandle<Option<String>>)> {
    let (reader, writer) = io::pipe()?;
    let thread = thread::Builder::new().name("worker log".into()).spawn(move || {
        let mut first_line = None;
        read_lines(reader, |line| {
            first_line.get_or_insert_with(|| line.to_owned());
            log(line);
        });
        first_line
    })?;
    Ok((writer, thread))
}

/// Calls `each` with the lines that are not blank. Long ones are split, and control characters become spaces.
fn read_lines(pipe: impl Read, mut each: impl FnMut(&str)) {
    let mut pipe = BufReader::new(pipe);
    let mut bytes = Vec::new();
    while pipe.by_ref().take(WORKER_LINE_BYTES_MAX).read_until(b'\n', &mut bytes).is_ok_and(|size| size > 0) {
        let line = String::from_utf8_lossy(&bytes).replace(char::is_control, " ");
        if !line.trim().is_empty() {
            each(line.trim());
        }
        bytes.clear();
    }
}

/// The worker's own log begins each line with its level. Other lines come from an adapter, or from the runtime before an abort.
fn log(line: &str) {
    match line.split_once(' ') {
        Some(("ERROR", message)) => tracing::error!(target: TARGET, "{message}"),
        Some(("WARN", message)) => tracing::warn!(target: TARGET, "{message}"),
        Some(("INFO", message)) => tracing::info!(target: TARGET, "{message}"),
        Some(("DEBUG", message)) => tracing::debug!(target: TARGET, "{message}"),
        Some(("TRACE", message)) => tracing::trace!(target: TARGET, "{message}"),
        _ => tracing::warn!(target: TARGET, "{line}"),
    }
}

/// The node has no lines of its own with this target.
const TARGET: &str = "synod_enclave::worker::output";

/// The longest line of a worker in the node's log, in bytes: ten times its own messages. The node splits longer ones.
const WORKER_LINE_BYTES_MAX: u64 = 4 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_prints_only_short_plain_lines() {
        let long = "x".repeat(WORKER_LINE_BYTES_MAX as usize);
        let printed = [b" WARN one\n\na\rb\x1b[2J\xff\n", long.as_bytes(), b"rest"].concat();
        let mut lines = Vec::new();
        read_lines(&printed[..], |line| lines.push(line.to_owned()));
        assert_eq!(lines, ["WARN one", "a b [2J\u{fffd}", &long, "rest"]);
    }
}
