//! Sends arbitrary peer messages to one node; `script` turns bytes into messages.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../crates/core/consensus/tests/it/hostile_peers/script.rs"]
mod script;

fuzz_target!(|bytes: &[u8]| {
    script::play(bytes);
});
