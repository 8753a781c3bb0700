//! Runs tests side by side, each in a process of its own.
//!
//! Most tests with real processes wait much of the time, and may fail if they get no processor
//! when they need one. Tests that only compute have the lowest priority, and use the time that the others leave.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Sender};
use std::time::{Duration, Instant};
use std::{env, io, thread};

use rustix::process::{Pid, WaitId, WaitIdOptions, setpriority_process, waitid};
use synod_tools::debian;
use tempfile::TempDir;

use crate::catalogue::Test;
use crate::plan::{Queue, Terms};

/// What the tests of one run share: the installed tools, and a folder for outputs and for the list of skips.
pub struct Environment {
    folder: TempDir,
}

/// How a test has ended.
#[derive(Default)]
pub struct Outcome {
    pub id: String,
    /// Why it has failed.
    pub failure: Option<String>,
    pub time: Duration,
    pub processor_time: Duration,
    /// Its standard output and standard error, in the order of writing.
    pub output: String,
}

impl Environment {
    /// Installs the Debian packages that these tests need.
    pub fn prepare(tests: &[(Test, Terms)]) -> Result<Self, String> {
        let tools: BTreeSet<_> = tests.iter().flat_map(|(_, terms)| terms.tools.iter().copied()).collect();
        if !tools.is_empty() {
            debian::install(tools)?;
        }
        let folder = tempfile::tempdir().map_err(|error| format!("cannot create a temporary folder: {error}"))?;
        let environment = Self { folder };
        environment.write_refusals().map_err(|error| format!("cannot write to a temporary folder: {error}"))?;
        Ok(environment)
    }

    /// What the tests have skipped, a line each. If the caller keeps such a list too, as `.ci/run` does, this adds to it.
    pub fn collect_skips(&self) -> Result<String, String> {
        let skips = fs::read_to_string(self.skips_file()).unwrap_or_default();
        if let Some(list) = env::var_os(SKIPPED) {
            let list = File::options().create(true).append(true).open(list);
            let written = list.and_then(|mut list| list.write_all(skips.as_bytes()));
            written.map_err(|error| format!("cannot write to the file in {SKIPPED}: {error}"))?;
        }
        Ok(skips)
    }

    fn skips_file(&self) -> PathBuf {
        self.folder.path().join("skipped")
    }

    /// Writes a folder for each tool, with scripts that fail in place of its programs.
    ///
    /// A test has these folders first in its `PATH`, except those of the tools that the plan gives it. So a gap in the
    /// plan also shows on a machine that has every tool.
    fn write_refusals(&self) -> io::Result<()> {
        for file in debian::files().filter(debian::File::is_program) {
            let folder = self.folder.path().join(file.tool);
            fs::create_dir_all(&folder)?;
            let script = folder.join(file.name);
            fs::write(&script, format!("#!/bin/sh\necho '{}' >&2\nexit 127\n", file.not_in_plan()))?;
            fs::set_permissions(script, fs::Permissions::from_mode(0o755))?;
        }
        Ok(())
    }

    fn start(&self, test: &Test, terms: &Terms, output: &File) -> io::Result<Child> {
        let refused: BTreeSet<_> =
            debian::files().map(|file| file.tool).filter(|tool| !terms.tools.contains(tool)).collect();
        let refusals = refused.iter().map(|tool| self.folder.path().join(tool));
        let inherited = env::var_os("PATH").unwrap_or_default();
        let path = env::join_paths(refusals.chain(env::split_paths(&inherited))).map_err(io::Error::other)?;

        let mut command = test.command();
        command.env("PATH", path);
        command.env(debian::REFUSED_TOOLS, Vec::from_iter(refused).join(" "));
        command.env(SKIPPED, self.skips_file());
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output.try_clone()?).spawn()
    }
}

/// Runs all tests, and passes each outcome to `report` as soon as it is known.
pub fn run_all(tests: &[(Test, Terms)], environment: &Environment, report: impl FnMut(Outcome)) {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let (sender, outcomes) = mpsc::channel();
    let run_queue = |queue, threads, sender: &Sender<Outcome>| {
        let mut chosen: Vec<_> = tests.iter().filter(|(_, terms)| terms.queue == queue).collect();
        chosen.sort_by_key(|(_, terms)| !terms.starts_early);
        run_side_by_side(&chosen, threads, environment, sender);
    };
    thread::scope(|scope| {
        let second_sender = sender.clone();
        scope.spawn(move || run_queue(Queue::Computing, cores, &second_sender));
        scope.spawn(move || {
            run_queue(Queue::Alone, 1, &sender);
            run_queue(Queue::Waiting, waiting_tests_max(cores), &sender);
        });
        outcomes.into_iter().for_each(report);
    });
}

/// Starts the tests in their order, `threads` at a time.
fn run_side_by_side(tests: &[&(Test, Terms)], threads: usize, environment: &Environment, sender: &Sender<Outcome>) {
    let next = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some((test, terms)) = tests.get(next.fetch_add(1, Ordering::Relaxed)) {
                    sender.send(run(test, terms, environment)).expect("the receiver outlives the threads");
                }
            });
        }
    });
}

/// How many tests that wait run at once. A network of three nodes keeps less than half a core busy, on average.
fn waiting_tests_max(cores: usize) -> usize {
    (2 * cores).min(16)
}

fn run(test: &Test, terms: &Terms, environment: &Environment) -> Outcome {
    try_run(test, terms, environment).unwrap_or_else(|error| Outcome {
        id: test.id(),
        failure: Some(format!("cannot run it: {error}")),
        ..Outcome::default()
    })
}

fn try_run(test: &Test, terms: &Terms, environment: &Environment) -> io::Result<Outcome> {
    if terms.queue == Queue::Computing {
        // On Linux, the priority belongs to the calling thread, and its children inherit it.
        setpriority_process(None, LOWEST_PRIORITY)?;
    }
    // A pipe would stay open as long as any process that the test has left behind.
    let output = tempfile::NamedTempFile::new_in(environment.folder.path())?;
    let start = Instant::now();
    let mut child = environment.start(test, terms, output.as_file())?;
    let limit = time_max(test, terms);
    let is_hung = !wait_for_end(&child, limit)?;
    let processor_time = processor_time_of(&child).unwrap_or_default();
    if is_hung {
        child.kill()?;
    }
    let failure = match child.wait()? {
        _ if is_hung => Some(format!("still running after {} minutes", limit.as_secs() / 60)),
        status if status.success() => None,
        status => Some(status.to_string()),
    };
    let output = String::from_utf8_lossy(&fs::read(output.path())?).into_owned();
    Ok(Outcome { id: test.id(), failure, time: start.elapsed(), processor_time, output })
}

/// When a test counts as hung.
fn time_max(test: &Test, terms: &Terms) -> Duration {
    match terms.queue {
        _ if test.is_ignored => Duration::MAX,
        // With the lowest priority, it may wait for all other tests.
        Queue::Computing => Duration::from_hours(3),
        Queue::Waiting | Queue::Alone => Duration::from_mins(20),
    }
}

/// Returns whether `child` has ended within `limit`. It remains a zombie, whose times can still be read.
fn wait_for_end(child: &Child, limit: Duration) -> io::Result<bool> {
    let start = Instant::now();
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    while waitid(WaitId::Pid(Pid::from_child(child)), options)?.is_none() {
        if start.elapsed() > limit {
            return Ok(false);
        }
        // Most tests take a few milliseconds, and some take minutes.
        thread::sleep((start.elapsed() / 8).clamp(Duration::from_millis(1), Duration::from_millis(100)));
    }
    Ok(true)
}

/// The processor time of `child`, and of the processes that it has waited for. `None` on a system without `/proc`.
fn processor_time_of(child: &Child) -> Option<Duration> {
    // proc_pid_stat(5): the name in parentheses is field 2, and fields 14 to 17 count hundredths of a second.
    let stat = fs::read_to_string(format!("/proc/{}/stat", child.id())).ok()?;
    let (_, after_name) = stat.rsplit_once(')')?;
    let hundredths: u64 = after_name.split_whitespace().skip(11).take(4).flat_map(str::parse::<u64>).sum();
    Some(Duration::from_millis(10 * hundredths))
}

/// The variable that names the file in which tests note what they skip.
const SKIPPED: &str = "SYNOD_SKIPPED";

/// The highest nice value.
const LOWEST_PRIORITY: i32 = 19;
