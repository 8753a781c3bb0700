//! Imports blocks and runs transactions and reads with extreme values; `script` turns bytes into requests.

#![no_main]
#![allow(clippy::unwrap_used, reason = "a failing helper is a finding")]

use libfuzzer_sys::fuzz_target;

#[path = "../../crates/adapters/evm/tests/it/common/mod.rs"]
mod common;
#[path = "../../crates/adapters/evm/tests/it/hostile_imports/script.rs"]
mod script;

fuzz_target!(|bytes: &[u8]| {
    script::play(bytes);
});
