//! Verifies hostile quotes of TDX and SGX: arbitrary bytes, quotes changed before or after signing, and changed collateral.

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use synod_attest::{Evidence, Platform};
use synod_fuzz::seeds;
use synod_pki::machine::Machine;
use synod_types::Time;

static MACHINE: LazyLock<(Machine, [Evidence; 2])> = LazyLock::new(|| {
    let machine = Machine::default();
    let quotes = [Platform::Tdx, Platform::Sgx].map(|platform| machine.quote(platform, "UpToDate", |_| ()));
    (machine, quotes)
});

fuzz_target!(init: seeds::write(valid_inputs), |bytes: &[u8]| {
    let (machine, quotes) = &*MACHINE;
    let verify = |evidence: &Evidence| evidence.verify(Time(1_768_435_200_000_000), &[9; 64], &machine.roots());
    for quote in quotes {
        let foreign = Evidence { report: bytes.to_vec(), ..quote.clone() };
        assert!(verify(&foreign).is_err(), "the machine did not sign this");
        let _ = verify(&Evidence { endorsements: vec![bytes.to_vec()], ..quote.clone() });

        let sound = verify(quote).expect("the unchanged quote is valid");
        let mut changed = quote.clone();
        change(bytes, &mut changed.report);
        assert!(verify(&changed).is_ok_and(|claims| claims == sound) || verify(&changed).is_err());
        let mut changed = quote.clone();
        change(bytes, &mut changed.endorsements[0]);
        if let Ok(claims) = verify(&changed) {
            assert_eq!((claims.code, claims.tcb_status), (sound.code, sound.tcb_status));
        }
        let _ = verify(&machine.quote(quote.platform, "UpToDate", |report| change(bytes, report)));
    }
});

/// Each three bytes select a place and its new value.
fn change(bytes: &[u8], target: &mut [u8]) {
    for change in bytes.chunks_exact(3) {
        let at = usize::from(u16::from_le_bytes([change[0], change[1]])) % target.len();
        target[at] = change[2];
    }
}

/// The collateral, and quotes without their signatures.
fn valid_inputs() -> Vec<Vec<u8>> {
    // The signature follows the header, the report of TDX or of SGX, and a length.
    const SIGNATURE_AT: [usize; 2] = [48 + 584 + 4, 48 + 384 + 4];
    let mut inputs = Vec::new();
    for (mut quote, at) in MACHINE.1.clone().into_iter().zip(SIGNATURE_AT) {
        quote.report[at..at + 64].fill(0);
        inputs.push(quote.report);
        inputs.extend(quote.endorsements);
    }
    inputs
}
