//! Repository checks: dependencies between crates and modules, forbidden names in the core, and the consistency of the documents.
//!
//! This crate is separate and has few dependencies, so that `cargo test -p synod-checks` is fast.
#![cfg(test)]

mod commit_rule;
mod cycles;
mod dependencies;
mod documents;
mod imports;
mod internal;
mod layout;
mod libraries;
mod limits;
mod mounts;
mod profiles;
mod protocols;
mod recorded_texts;
mod repository;
mod sizes;
mod sources;
mod tokens;
mod zones;
