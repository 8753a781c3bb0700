//! The governance API of client sessions: documents, and a stream of events.

pub mod query;
mod remainder;
pub mod settings;
pub mod watch;
