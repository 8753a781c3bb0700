//! The public interface of governance: signed requests in, tables and events out.

#![expect(clippy::unwrap_used, reason = "a test ends where something is missing")]

mod accountability;
mod actions;
mod attestation;
mod cost;
mod document;
mod identity;
mod model;
mod pause;
mod protocol;
mod recovery;
mod refusals;
mod renewal;
mod robustness;
mod room;
mod rules;
mod story;
mod views;
mod world;
