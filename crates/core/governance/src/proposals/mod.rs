//! Proposals: submission, ballots, standing rules and decisions.

pub mod ballot;
pub mod decide;
pub mod facts;
mod operators;
pub mod outdated;
pub mod powers;
pub mod propose;
pub mod replaced_settings;
pub mod rules;
pub mod standing;
pub mod succession;
pub mod tally;
