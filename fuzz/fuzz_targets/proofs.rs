//! Feeds arbitrary bytes to the decoder and the verifier of proofs of misbehaviour.
//!
//! Run: `cargo +nightly fuzz run proofs`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_crypto::ServiceKey;
use synod_misbehaviour::Proof;
use synod_types::{Decode, Encode};

fuzz_target!(|bytes: &[u8]| {
    if let Ok(proof) = Proof::from_bytes(bytes) {
        assert_eq!(proof.to_bytes(), bytes, "a proof has one encoding");
        let _ = (proof.verify_evidence(), proof.digest());
        assert!(proof.verify(ServiceKey::from_seed(&[1; 32]).verifying_key()).is_err(), "this service has signed nothing");
    }
});
