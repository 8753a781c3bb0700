//! Verifies evidence of Google's VMs under TDX, changed before or after it was signed.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_attest::Tee;

#[path = "../../crates/core/attest/tests/it/clouds/script.rs"]
mod script;

fuzz_target!(|bytes: &[u8]| script::run(Tee::GcpTdx, bytes));
