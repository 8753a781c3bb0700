//! Repository checks: dependencies between crates, forbidden names in the core, and the consistency of the documents.
//!
//! This crate is separate and has few dependencies, so that `cargo test -p synod-checks` is fast.
#![cfg(test)]

mod dependencies;
mod documents;
mod internal;
mod libraries;
mod limits;
mod repository;
mod sources;
