//! The node's log. Operators name its targets in `SYNOD_LOG`, so the targets are constants and do not follow the modules.

use std::io::IsTerminal;

use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// Writes log messages to standard error, which supervisors redirect to the file `log`.
pub fn start() {
    let named = std::env::var("SYNOD_LOG").ok().and_then(|names| names.parse().ok());
    let levels = named.unwrap_or_else(|| Targets::new().with_default(LevelFilter::INFO));
    let to_people = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let lines = tracing_subscriber::fmt::layer().with_ansi(to_people).with_writer(std::io::stderr);
    // Libraries describe the requests that they parse, and the host can read the log.
    let own = Targets::new().with_target("synod", LevelFilter::TRACE);
    tracing_subscriber::registry().with(own).with(levels).with(lines).init();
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
