//! Opens hellos and key configurations, which anyone can send. None may cause a panic.
//!
//! Run: `cargo +nightly fuzz run encapsulated_hellos`.

#![no_main]

use std::sync::LazyLock;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use synod_crypto::NodeKey;
use synod_encapsulation::{KeyConfig, KeyPair, UnsignedHello};

static NODE: LazyLock<KeyPair> = LazyLock::new(|| KeyPair::generate(&NodeKey::generate()));

fuzz_target!(|input: &[u8]| {
    let _ = (KeyConfig::verify(input), NODE.open(input));
    // Sealed, so that it reaches the code behind HPKE.
    let (signature, certificate) = input.split_at(input.len().min(64));
    let mut frame = Vec::new();
    let _ = UnsignedHello::new(NODE.public, false).seal(&[Bytes::copy_from_slice(certificate)], signature, &mut frame);
    assert!(NODE.open(&frame[4..]).is_err(), "no key has signed this random secret");
});
