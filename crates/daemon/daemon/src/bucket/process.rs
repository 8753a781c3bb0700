//! One child, and the two threads at its pipes. A caller never touches a pipe, so a stopped child cannot hold it beyond its deadline.

use std::collections::{HashMap, VecDeque};
use std::io::{self, BufReader, ErrorKind};
use std::process::{Child, ChildStdin, ChildStdout, Command};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender, SyncSender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Instant;

use bytes::Bytes;
use synod_enclave::{Confinement, spawn_confined};

use super::protocol::{FRAME_BYTES_MAX, Frame};
use crate::log;

/// A child that serves a bucket. Dropping this kills the child.
pub(super) struct Process {
    shared: Arc<Shared>,
    requests: Sender<Request>,
}

impl Process {
    /// Starts the child in the background. Calls wait for it.
    pub(super) fn start(command: Command) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let (requests, queue) = mpsc::channel();
        let supervised = Arc::clone(&shared);
        // The kernel kills the child when the thread that has started it ends, so no caller's thread may start it.
        thread::Builder::new().name("bucket".into()).spawn(move || supervise(command, queue, &supervised))?;
        Ok(Self { shared, requests })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.shared.lock().end.is_some()
    }

    /// Sends `data`, and then the frame `last`.
    pub(super) fn call(&self, data: Bytes, last: Frame) -> Call<'_> {
        let (sender, answers) = mpsc::sync_channel(WAITING_FRAMES_MAX);
        let mut state = self.shared.lock();
        state.calls_started += 1;
        let number = state.calls_started;
        if state.end.is_none() {
            state.calls.insert(number, sender);
        }
        // If the writer is gone, the child has ended, and the call reports that.
        let _ = self.requests.send(Request { call: number, data, last });
        Call { shared: &self.shared, number, answers }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.shared.end("is no longer needed");
    }
}

/// A call that waits for its answer.
pub(super) struct Call<'a> {
    shared: &'a Shared,
    number: u64,
    answers: Receiver<Frame>,
}

impl Call<'_> {
    /// The next frame of the answer. Kills a child that has sent none by `end`.
    pub(super) fn next(&self, end: Instant) -> io::Result<Frame> {
        let hung = || io::Error::new(ErrorKind::TimedOut, self.shared.end("did not answer in time"));
        let Some(remaining) = end.checked_duration_since(Instant::now()) else { return Err(hung()) };
        match self.answers.recv_timeout(remaining) {
            Ok(frame) => Ok(frame),
            Err(RecvTimeoutError::Timeout) => Err(hung()),
            Err(RecvTimeoutError::Disconnected) => Err(io::Error::other(self.shared.end("has ended"))),
        }
    }

    /// Kills a child whose answer does not fit the request.
    pub(super) fn reject(&self) -> io::Error {
        self.shared.end("has sent an invalid answer to another call");
        io::Error::other("the process for the bucket has sent an invalid answer")
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.shared.lock().calls.remove(&self.number);
    }
}

#[derive(Default)]
struct Shared(Mutex<State>);

#[derive(Default)]
struct State {
    child: Option<Child>,
    /// Why the child serves no more calls.
    end: Option<String>,
    calls: HashMap<u64, SyncSender<Frame>>,
    calls_started: u64,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Kills the child, and fails all its calls. Returns a sentence with the first reason.
    fn end(&self, reason: &str) -> String {
        let mut state = self.lock();
        if let Some(child) = &mut state.child {
            // It may have ended already.
            let _ = child.kill();
        }
        state.calls.clear();
        state.end.get_or_insert_with(|| format!("the process for the bucket {reason}")).clone()
    }
}

/// What remains to be sent of one call.
struct Request {
    call: u64,
    data: Bytes,
    last: Frame,
}

/// Starts the child, passes its answers on until it ends, and reaps it.
fn supervise(command: Command, queue: Receiver<Request>, shared: &Shared) {
    let (mut child, confinement) = match spawn_confined(command) {
        Ok(started) => started,
        Err(error) => {
            shared.end(&format!("cannot start: {error}"));
            return;
        }
    };
    warn_unless_confined(confinement);
    let input = child.stdin.take().expect("standard input is a pipe");
    let output = child.stdout.take().expect("standard output is a pipe");
    shared.lock().child = Some(child);

    // If the writer fails, it closes the child's input. The child then ends, and so does the reader.
    let writer = thread::Builder::new().name("bucket-writer".into()).spawn(move || write_requests(&queue, input));
    match writer.and_then(|_| read_answers(output, shared)) {
        Err(error) if error.kind() != ErrorKind::UnexpectedEof => shared.end(&format!("has failed: {error}")),
        _ => shared.end("has ended"),
    };
    let child = shared.lock().child.take();
    if let Some(mut child) = child {
        let _ = child.wait();
    }
}

fn warn_unless_confined(Confinement { seccomp, landlock }: Confinement) {
    if !seccomp || !landlock {
        let hint = "use a kernel with seccomp filters and Landlock, and allow the system calls seccomp and landlock_*";
        tracing::warn!(target: log::RUN, seccomp, landlock, hint, "the process for the bucket is not fully confined");
    }
}

/// Sends one frame of each waiting request in turn.
fn write_requests(queue: &Receiver<Request>, mut input: ChildStdin) -> io::Result<()> {
    let mut waiting = VecDeque::new();
    loop {
        waiting.extend(queue.try_iter());
        let Some(mut request) = waiting.pop_front().or_else(|| queue.recv().ok()) else { return Ok(()) };
        if request.data.is_empty() {
            request.last.write(request.call, &mut input)?;
        } else {
            let part = request.data.split_to(request.data.len().min(FRAME_BYTES_MAX));
            Frame::Data(part).write(request.call, &mut input)?;
            waiting.push_back(request);
        }
    }
}

fn read_answers(output: ChildStdout, shared: &Shared) -> io::Result<()> {
    let mut output = BufReader::new(output);
    while shared.lock().end.is_none() {
        let (call, frame) = Frame::read(&mut output)?;
        let caller = shared.lock().calls.get(&call).cloned();
        // The caller may have given up.
        if let Some(caller) = caller {
            let _ = caller.send(frame);
        }
    }
    Ok(())
}

/// The frames from the bucket's process that may wait for one caller. The limit stops a child that sends faster than the caller checks.
const WAITING_FRAMES_MAX: usize = 64;
