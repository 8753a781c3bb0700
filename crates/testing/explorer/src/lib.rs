//! The explorer of lifetimes: years of a network's operations, by the manual, while an application writes.
//!
//! A seed selects a [`Plan`]: how the network is founded, and a long sequence of [operations](Kind). The [`Explorer`] carries them
//! out on a [`Backend`], which is the simulator or real processes. After each operation:
//!
//! - each organisation reads all that it could read before, and nothing more, and no former key opens a session;
//! - old receipts can be fetched and verify, and no ID names two things;
//! - the network commits, and the share keys of all organisations but one restore its keys.
//!
//! Members may be refused an operation, but only with a true reason. They also try what must be refused, such as a recovery with too
//! few approvals. The explorer judges both by its own account of the [`Consortium`], and calls none of the nodes' rules.

mod application;
mod backend;
mod consortium;
mod coverage;
mod dice;
mod explorer;
mod knowledge;
mod operation;
mod plan;
mod record;
mod refusals;
mod shrink;
mod violation;

pub use application::{Application, CHAIN_ID, INSTANCE};
pub use backend::{
    Approval, Backend, Ballot, Deletion, Method, Refusal, Request, Response, Status, Stop, Subject, Survey,
};
pub use consortium::{Action, Actor, Consortium, FOUNDERS, LEASE_SECONDS, Node, RETENTION_SECONDS, Role};
pub use coverage::{Coverage, MODES, coverage_table};
pub use dice::Dice;
pub use explorer::{Explorer, Outcome};
pub use knowledge::Knowledge;
pub use operation::{Kind, Operation};
pub use plan::{Adapters, Founding, OPERATIONS, Plan, Rules};
pub use record::{Place, Record};
pub use shrink::shrink;
pub use violation::{Checked, Violation, violated};
