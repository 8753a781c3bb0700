//! Blocks, receipts and the verifier.

#![allow(clippy::unwrap_used, reason = "these are tests")]

mod blocks;
mod ccf_accepts_receipts;
mod certificates;
mod common;
mod deletion;
mod excerpts;
mod governance;
mod hostile_files;
mod receipts;
mod verifier;
