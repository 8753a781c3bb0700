//! The `synod` binary as users run it.

#![allow(clippy::unwrap_used, reason = "these are tests")]

mod cli;
mod council;
mod exit;
mod hardening;
mod identity;
mod migrate;
mod sandbox;

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}
