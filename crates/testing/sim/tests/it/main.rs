//! Thousands of random seeds, single scenarios, single companions, and tests of the checkers.

#![allow(clippy::unwrap_used, reason = "these are tests")]

mod companions;
mod lifetimes;
mod sabotage;
mod scenarios;
mod seeds;
