//! Governance in words, for the command line and the console.
//!
//! Members decide by these texts, and proposers control parts of them. So different actions always have different texts, and no
//! text of a proposer can imitate another line.

mod access_warnings;
pub mod action;
pub mod events;
pub mod evidence;
pub mod margins;
mod printable;
pub mod proposal;
pub mod settings_diff;
pub mod succession;
