//! Companions: the parts of features that run beside a node's keys.
//!
//! Adapters run in the worker, which has no keys, no clock and no network. A feature that needs one of these has a
//! [`Companion`] on each node. It reads the committed state, decides, and asks its *driver* to act:
//!
//! ```text
//!               Event: a commit, a timeout, the result of an action
//!   companion  <----------------------------------------------------  driver  ----->  worker, node, sources, files
//!              ---------------------------------------------------->
//!               Action: query, submit, fetch
//! ```
//!
//! A companion does no I/O, and gets time and entropy as arguments. So its safety rules can be tested without a network.
//! It changes the ledger only through calls, which the network orders and checks like those of clients.
//!
//! | companion | wakes | does |
//! |---|---|---|
//! | `due` | four times a second, on the leader | submits the calls that adapters have scheduled |
//! | [`bonds`] | twice a second, while members have a rule for bonds | tells the node which bonds are deposited |
//! | [`sources`] | after a commit, and while a question is open | fetches answers, and reports them |
//!
//! These three serve every adapter. Adapters bring others, and a program lists them all as [`CompanionKit`]s.

pub mod bonds;
mod companion;
pub mod custody;
mod due;
mod kit;
mod objection;
pub mod payloads;
pub mod reports;
mod rounds;
pub mod sources;

pub use crate::companion::{Action, AnswerRefused, Attempt, Companion, Event, Facts, Fetch, OwnCall, Query, Ticket};
pub use crate::kit::{CompanionKit, Identity};
pub use crate::objection::Objection;
pub use crate::rounds::Rounds;

/// The companions that every program needs, whatever its adapters.
pub const BUILT_IN: [CompanionKit; 3] = [due::KIT, bonds::KIT, sources::KIT];
