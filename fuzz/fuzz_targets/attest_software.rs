//! Verifies hostile reports of the software platform: arbitrary bytes, and arbitrary payloads that the operator signed.

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use synod_attest::{Evidence, Platform, SoftwareReport};
use synod_fuzz::seeds;
use synod_pki::operator::{evidence, roots, sign};
use synod_pki::{Holder, Organisation, platform};
use synod_types::Time;

static OPERATOR: LazyLock<(Organisation, Holder)> = LazyLock::new(|| {
    let bank = Organisation::new("bank");
    let machine = platform(&bank.treasury);
    (bank, machine)
});

fuzz_target!(init: seeds::write(valid_inputs), |bytes: &[u8]| {
    let (bank, machine) = &*OPERATOR;
    let verify = |evidence: &Evidence| evidence.verify(Time(1_768_435_200_000_000), &[9; 64], &roots(bank, None));
    let report = bytes.to_vec();
    let foreign = Evidence { platform: Platform::Software, report, endorsements: Vec::new(), release: None };
    assert!(verify(&foreign).is_err(), "the operator did not sign this");
    let signed = sign(bank, machine, SoftwareReport::CONTENT_TYPE, bytes.to_vec());
    assert_eq!(verify(&signed).is_ok(), bytes.len() == 112 && bytes[48..] == [9; 64]);
});

/// A report without its signature, and a payload.
fn valid_inputs() -> [Vec<u8>; 2] {
    let (bank, machine) = &*OPERATOR;
    [seeds::without_signature(&evidence(bank, machine).report), vec![9; 112]]
}
