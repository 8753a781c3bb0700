//! Runs tests side by side, each in a process of its own.
//!
//! There are two queues. Most tests with real processes wait much of the time, and may fail if they get no processor
//! when they need one. Tests that only compute have the lowest priority, and use the time that the others leave.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};
use std::{env, io, iter, thread};

use synod_tools::debian;
use tempfile::TempDir;

use crate::catalogue::Test;
use crate::plan::Terms;

/// What the tests of one run share: the installed tools, and a folder for outputs and for the list of skips.
pub struct Environment {
    folder: TempDir,
}

/// How a test has ended.
pub struct Outcome {
    pub id: String,
    /// Why it has failed.
    pub failure: Option<String>,
    pub time: Duration,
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
pub fn run_all(tests: &[(Test, Terms)], environment: &Environment, mut report: impl FnMut(Outcome)) {
    let mut ordered: Vec<_> = tests.iter().collect();
    ordered.sort_by_key(|(_, terms)| !terms.starts_early);
    let (computing, waiting): (VecDeque<_>, VecDeque<_>) =
        ordered.into_iter().partition(|(test, terms)| terms.only_computes && !test.is_ignored);
    let computing = Mutex::new(computing);
    let waiting = Mutex::new(waiting);

    let cores = thread::available_parallelism().map_or(1, usize::from);
    // Ignored tests boot machines or run for hours, and expect no other load.
    let waiting_threads = if tests.iter().any(|(test, _)| test.is_ignored) { 1 } else { waiting_tests_max(cores) };
    let queues = iter::repeat_n(&computing, cores).chain(iter::repeat_n(&waiting, waiting_threads));

    let (sender, outcomes) = mpsc::channel();
    thread::scope(|scope| {
        for queue in queues {
            let sender = sender.clone();
            scope.spawn(move || {
                let next = || queue.lock().expect("no thread panics with the lock").pop_front();
                while let Some((test, terms)) = next() {
                    sender.send(run(test, terms, environment)).expect("the receiver outlives the threads");
                }
            });
        }
        drop(sender);
        outcomes.into_iter().for_each(&mut report);
    });
}

/// How many tests that wait run at once. A network of three nodes keeps less than half a core busy, on average.
fn waiting_tests_max(cores: usize) -> usize {
    (2 * cores).min(16)
}

fn run(test: &Test, terms: &Terms, environment: &Environment) -> Outcome {
    let start = Instant::now();
    let (failure, output) = match run_to_end(test, terms, environment) {
        Ok(ended) => ended,
        Err(error) => (Some(format!("cannot run it: {error}")), String::new()),
    };
    Outcome { id: test.id(), failure, time: start.elapsed(), output }
}

/// Returns why the test has failed, if it has, and its output.
fn run_to_end(test: &Test, terms: &Terms, environment: &Environment) -> io::Result<(Option<String>, String)> {
    if terms.only_computes {
        // On Linux, the priority belongs to the calling thread, and its children inherit it.
        rustix::process::setpriority_process(None, LOWEST_PRIORITY)?;
    }
    // A pipe would stay open as long as any process that the test has left behind.
    let output = tempfile::NamedTempFile::new_in(environment.folder.path())?;
    let mut child = environment.start(test, terms, output.as_file())?;
    let start = Instant::now();
    let failure = loop {
        match child.try_wait()? {
            Some(status) if status.success() => break None,
            Some(status) => break Some(status.to_string()),
            None if start.elapsed() > TEST_TIME_MAX && !test.is_ignored => {
                child.kill()?;
                child.wait()?;
                break Some(format!("still running after {} minutes", TEST_TIME_MAX.as_secs() / 60));
            }
            // Most tests take a few milliseconds, and some take minutes.
            None => thread::sleep((start.elapsed() / 8).clamp(Duration::from_millis(1), Duration::from_millis(100))),
        }
    };
    Ok((failure, String::from_utf8_lossy(&fs::read(output.path())?).into_owned()))
}

/// The variable that names the file in which tests note what they skip.
const SKIPPED: &str = "SYNOD_SKIPPED";

/// The highest nice value.
const LOWEST_PRIORITY: i32 = 19;

/// When a test counts as hung. A test with the lowest priority may wait for nearly all others, on a slow machine.
const TEST_TIME_MAX: Duration = Duration::from_secs(40 * 60);
