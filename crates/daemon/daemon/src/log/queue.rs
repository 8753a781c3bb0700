//! Lines that wait for an output, and the thread that writes them.
//!
//! A full queue drops its oldest lines, because the last ones say why a process has ended. A line is also dropped if the output
//! returns an error. Either way, the gap lies just before the next line, and a report fills it once the output works again.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use synod_enclave::LogHealth;

/// The way to one output. Its thread ends with the process.
pub(super) struct LineQueue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// The writer releases it during each write.
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    dropped_total: u64,
    /// The dropped lines that no report has counted yet.
    unreported: u64,
    /// When the current write began.
    writing_since: Option<Instant>,
}

impl LineQueue {
    /// Starts the thread. `report` returns the line that stands in for a number of dropped ones.
    pub(super) fn start(output: impl Write + Send + 'static, report: fn(u64) -> String) -> Self {
        let shared = Arc::<Shared>::default();
        let writer = Writer { shared: Arc::clone(&shared), output, report, is_within_line: false };
        if let Err(error) = thread::Builder::new().name("log".into()).spawn(move || writer.run()) {
            // The process is only starting, and will lack its other threads too.
            let _ = writeln!(io::stderr(), "error: cannot start the thread of the log: {error}");
        }
        Self(shared)
    }

    /// Adds a line. Never waits for the output.
    pub(super) fn push(&self, line: Vec<u8>) {
        let mut state = self.0.lock();
        while state.bytes + line.len() > LOG_QUEUE_BYTES_MAX && state.pop().is_some() {
            state.count_dropped_line();
        }
        state.bytes += line.len();
        state.lines.push_back(line);
        self.0.changed.notify_all();
    }

    /// Waits until the queue is empty, or the output is stuck. If it has been stuck for a while, this returns at once.
    pub(super) fn flush(&self) {
        let end = Instant::now() + LOG_FLUSH_TIME_MAX;
        let mut state = self.0.lock();
        while !state.lines.is_empty() || state.writing_since.is_some() {
            let deadline = state.writing_since.map_or(end, |since| end.min(since + LOG_LINE_TIME_MAX));
            let Some(left) = deadline.checked_duration_since(Instant::now()) else { return };
            state = self.0.wait(state, left);
        }
    }

    pub(super) fn health(&self) -> LogHealth {
        let state = self.0.lock();
        let stalled_for = state.writing_since.map(|since| since.elapsed()).unwrap_or_default();
        LogHealth { dropped_lines: state.dropped_total, stalled_for }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait<'s>(&self, state: MutexGuard<'s, State>, time: Duration) -> MutexGuard<'s, State> {
        self.changed.wait_timeout(state, time).unwrap_or_else(PoisonError::into_inner).0
    }
}

impl State {
    fn pop(&mut self) -> Option<Vec<u8>> {
        let line = self.lines.pop_front()?;
        self.bytes -= line.len();
        Some(line)
    }

    fn count_dropped_line(&mut self) {
        self.dropped_total += 1;
        self.unreported += 1;
    }
}

struct Writer<W> {
    shared: Arc<Shared>,
    output: W,
    report: fn(u64) -> String,
    /// Whether the last byte that the output took was no line break.
    is_within_line: bool,
}

impl<W: Write> Writer<W> {
    fn run(mut self) {
        loop {
            let (unreported, line) = self.next();
            let is_reported = unreported == 0 || self.write_report(unreported).is_ok();
            let is_lost = line.is_some_and(|line| !is_reported || self.write(&line).is_err());

            let mut state = self.shared.lock();
            if is_reported {
                state.unreported -= unreported;
            }
            if is_lost {
                state.count_dropped_line();
            }
            state.writing_since = None;
            self.shared.changed.notify_all();
        }
    }

    /// Waits for a line, or for the time to try a report again. Returns the size of the gap before the line too.
    fn next(&self) -> (u64, Option<Vec<u8>>) {
        let mut state = self.shared.lock();
        while state.lines.is_empty() && state.unreported == 0 {
            state = self.shared.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        if state.lines.is_empty() {
            state = self.shared.wait(state, REPORT_AGAIN_AFTER);
        }
        state.writing_since = Some(Instant::now());
        self.shared.changed.notify_all();
        (state.unreported, state.pop())
    }

    fn write_report(&mut self, count: u64) -> io::Result<()> {
        // A full disk may have taken only a part of a line.
        if self.is_within_line {
            self.write(b"\n")?;
        }
        self.write((self.report)(count).as_bytes())
    }

    fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let size = patiently(|| self.output.write(bytes))?;
            let last = bytes[..size].last().ok_or(ErrorKind::WriteZero)?;
            self.is_within_line = *last != b'\n';
            bytes = &bytes[size..];
        }
        patiently(|| self.output.flush())
    }
}

/// Repeats `write` while the output is full. Another process that shares the output may have made it non-blocking.
fn patiently<T>(mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match write() {
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                thread::sleep(WRITE_AGAIN_AFTER);
            }
            result => return result,
        }
    }
}

/// How much of a log waits for its reader: some thousand lines, enough for the restart of a log shipper. Older lines are dropped.
const LOG_QUEUE_BYTES_MAX: usize = 1 << 20;

/// How long an ending process waits for the reader of its log to take one line. A reader on a busy machine needs far less.
const LOG_LINE_TIME_MAX: Duration = Duration::from_secs(2);

/// How long an ending process waits for a slow reader of its log in all. Supervisors often kill a process after ten seconds.
const LOG_FLUSH_TIME_MAX: Duration = Duration::from_secs(5);

/// The pause after an output has refused a report, if no new line arrives.
const REPORT_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The pause after a non-blocking output was full.
const WRITE_AGAIN_AFTER: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::unix::net::UnixStream;

    use super::*;

    fn report(count: u64) -> String {
        format!("dropped {count}\n")
    }

    /// Pushes more lines than the queue and a pipe hold, and then reads them.
    fn check_stuck_reader(reader: impl io::Read, writer: impl Write + Send + 'static) {
        let queue = LineQueue::start(writer, report);
        let count = 4 * LOG_QUEUE_BYTES_MAX as u64 / 100;
        for number in 0..count {
            queue.push(format!("{number:099}\n").into());
        }
        queue.flush();
        let dropped = queue.health().dropped_lines;
        assert!(dropped > 0 && queue.0.lock().bytes <= LOG_QUEUE_BYTES_MAX);

        let mut lines = BufReader::new(reader).lines().map(Result::unwrap);
        let (mut next, mut reported) = (0, 0);
        while next < count {
            let line = lines.next().unwrap();
            if let Some(gap) = line.strip_prefix("dropped ") {
                let gap: u64 = gap.parse().unwrap();
                next += gap;
                reported += gap;
            } else {
                assert_eq!(line.parse(), Ok(next), "each report stands exactly in its gap");
                next += 1;
            }
        }
        assert_eq!(reported, dropped);
    }

    #[test]
    fn a_full_pipe_costs_only_counted_lines() {
        let (reader, writer) = io::pipe().unwrap();
        check_stuck_reader(reader, writer);
    }

    #[test]
    fn a_non_blocking_output_is_waited_for() {
        let (reader, writer) = UnixStream::pair().unwrap();
        writer.set_nonblocking(true).unwrap();
        check_stuck_reader(reader, writer);
    }

    /// A file with a limit on its size.
    #[derive(Clone, Default)]
    struct Disk(Arc<Mutex<(Vec<u8>, usize)>>);

    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let (content, size_max) = &mut *self.0.lock().unwrap();
            let size = bytes.len().min(*size_max - content.len());
            content.extend(&bytes[..size]);
            if size == 0 { Err(ErrorKind::StorageFull.into()) } else { Ok(size) }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_gap_is_reported_without_a_further_line() {
        let disk = Disk::default();
        disk.0.lock().unwrap().1 = 9;
        let queue = LineQueue::start(disk.clone(), report);
        for line in ["first\n", "second\n", "third\n"] {
            queue.push(line.into());
        }
        while queue.health().dropped_lines < 2 {
            thread::yield_now();
        }
        disk.0.lock().unwrap().1 = 100;
        while queue.0.lock().unreported > 0 {
            thread::sleep(WRITE_AGAIN_AFTER);
        }
        assert_eq!(disk.0.lock().unwrap().0, b"first\nsec\ndropped 2\n");
    }
}
