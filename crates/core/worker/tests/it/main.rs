//! The worker's messages, with a scripted adapter.

mod abridged;
mod added_adapters;
mod blocks;
mod common;
mod messages;
mod settings;
mod sources;
mod usage;
