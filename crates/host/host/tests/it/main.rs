//! The host with real sockets and files; the test acts as the enclave.
#![allow(clippy::unwrap_used, reason = "these are tests")]

mod connection_limits;
mod connections;
mod disk;
mod volumes;
mod world;
