//! Verifies certificates and revocation lists that were changed without a key; `script` turns bytes into changes.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../crates/base/crypto/tests/it/script.rs"]
mod script;

fuzz_target!(|bytes: &[u8]| {
    script::play(bytes);
});
