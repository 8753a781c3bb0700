//! Verifies ledgers that were tampered with; `script` turns bytes into ledgers.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../crates/core/ledger/tests/it/common/mod.rs"]
mod common;
#[path = "../../crates/core/ledger/tests/it/hostile_files/script.rs"]
mod script;

fuzz_target!(|bytes: &[u8]| {
    script::play(bytes);
});
