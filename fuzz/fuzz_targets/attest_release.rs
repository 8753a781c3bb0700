//! Verifies hostile releases: arbitrary bytes, arbitrary headers, and arbitrary payloads that the publisher signed.

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use synod_attest::{CodeId, Release};
use synod_fuzz::seeds;
use synod_pki::publisher::{CBOR, House, USAGE, payload};

static HOUSE: LazyLock<House> = LazyLock::new(|| House::new("publisher"));

fuzz_target!(init: seeds::write(valid_inputs), |bytes: &[u8]| {
    assert!(Release::verify(bytes).is_err(), "the publisher did not sign this");
    let issuer = HOUSE.issuer(USAGE);
    for content_type in [CBOR, "application/json"] {
        if let Ok(release) = Release::verify(&HOUSE.sign(issuer.clone(), content_type, bytes.to_vec())) {
            assert!(release.publisher.issuer == issuer && !release.code.is_empty());
        }
    }
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = Release::verify(&HOUSE.sign(format!("did:x509:{text}"), CBOR, Vec::new()));
    }
});

/// A release without its signature, a payload, and an issuer.
fn valid_inputs() -> [Vec<u8>; 3] {
    let code = [CodeId([1; _])];
    let issuer = HOUSE.issuer(USAGE).replace("did:x509:", "");
    [seeds::without_signature(&HOUSE.release(1, &code)), payload(1, &code), issuer.into()]
}
