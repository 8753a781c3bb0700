//! The node's log. Operators name its targets in `SYNOD_LOG`, so the targets are constants and do not follow the modules.

use std::collections::VecDeque;
use std::io::{self, IsTerminal, Write};
use std::sync::{Mutex, OnceLock, PoisonError};

use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Registry, reload};

/// How much of its log a node keeps for its operator: some thousand lines.
const RECENT_LOG_BYTES_MAX: usize = 1 << 20;

static RECENT: Mutex<VecDeque<u8>> = Mutex::new(VecDeque::new());
static LEVELS: OnceLock<reload::Handle<Targets, Registry>> = OnceLock::new();

/// Writes log messages to standard error, which supervisors redirect to the file `log`.
pub fn start() {
    let named = std::env::var("SYNOD_LOG").ok().and_then(|names| names.parse().ok());
    let (levels, handle) = reload::Layer::new(named.unwrap_or_else(|| Targets::new().with_default(LevelFilter::INFO)));
    LEVELS.get_or_init(|| handle);
    let to_people = io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let lines = tracing_subscriber::fmt::layer().with_ansi(to_people).with_writer(|| Output);
    // Libraries describe the requests that they parse, and the host can read the log.
    let own = Targets::new().with_target("synod", LevelFilter::TRACE);
    tracing_subscriber::registry().with(levels).with(own).with(lines).init();
}

/// Sets the level of all targets, until the process ends.
pub(crate) fn set_level(level: LevelFilter) {
    if let Some(levels) = LEVELS.get() {
        levels.reload(Targets::new().with_default(level)).expect("the log lasts as long as the process");
    }
}

/// The last lines of this process.
pub(crate) fn recent() -> Vec<u8> {
    RECENT.lock().unwrap_or_else(PoisonError::into_inner).clone().into()
}

/// Standard error, with a copy in [`RECENT`].
struct Output;

impl Write for Output {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut recent = RECENT.lock().unwrap_or_else(PoisonError::into_inner);
        recent.extend(line);
        while recent.len() > RECENT_LOG_BYTES_MAX {
            while recent.pop_front().is_some_and(|byte| byte != b'\n') {}
        }
        drop(recent);
        io::stderr().write_all(line).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The start and the end of the node.
pub const RUN: &str = "synod::command::run_node";
/// The key that a new node creates at its start.
pub const FIRST_KEY: &str = "synod::command::init";
/// The replacement of a key that this build cannot read.
pub const NEXT_KEY: &str = "synod::command::renew";
/// The arrival of the network's keys.
pub const PROVISION: &str = "synod::provision";
/// The requests for the network's keys.
pub const KEY_REQUESTS: &str = "synod::provision::requests";
/// The records that a node fetches after it has joined from a snapshot.
pub const OLDER_RECORDS: &str = "synod::provision::older_records";
/// The damaged files of the ledger, and their repair.
pub const REPAIR: &str = "synod::provision::repair";
/// The approvals of a recovery.
pub const APPROVALS: &str = "synod::provision::approvals";
/// The checks of the processor's endorsements.
pub const ENDORSEMENTS: &str = "synod::endorsements";
/// The orders of the operator for a waiting node.
pub const SETUP: &str = "synod::setup";
