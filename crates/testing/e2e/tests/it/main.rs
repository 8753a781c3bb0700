//! End-to-end tests: see the library's documentation.

#![allow(clippy::unwrap_used, reason = "these are tests")]

mod accountability;
mod attestation;
mod auditors;
mod backup;
mod bad_input;
mod client_api;
mod confidential;
mod console;
mod corporate_pki;
mod disk_space;
mod documents;
mod execution_apis;
mod faults;
mod forgetting;
mod gateway;
mod governance;
mod governance_load;
mod machines;
mod membership;
mod migration;
mod monitoring;
mod pause;
mod payloads;
mod privacy_groups;
mod probes;
mod protocols;
mod provisioning;
mod proxy;
mod readers;
mod receipts;
mod recovery;
mod refused;
mod rotation;
mod secrets;
mod share_keys;
mod snapshots;
mod soak;
mod stock_tools;
mod tampering;
mod unresponsive_nodes;
mod users_files;
mod wall;
