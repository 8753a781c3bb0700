//! Feeds arbitrary bytes to the reader of chunk files; `script` turns bytes into files.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../crates/base/types/tests/it/script.rs"]
mod script;

fuzz_target!(|bytes: &[u8]| {
    script::play(bytes);
});
