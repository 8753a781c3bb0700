//! Plans Sawtooth's executions, Corda's checks, and proofs of Bitcoin. None may cause a panic.
//!
//! Run: `cargo +nightly fuzz run protocol_requests`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_types::{ActorId, Digest, Time};
use synod_worker::{ActorFacts, ActorKind, Method, Request};

fuzz_target!(|bytes: &[u8]| {
    let actor = ActorFacts { id: ActorId([7; 32]), kind: ActorKind::Participant };
    let schema = Digest::from_hex("6ee34fa9f74c29313cd07a3bc2349b5f3e7b6c0f69fd160c9243b11b9fe32cd1").unwrap();
    let envelope = [&b"corda\x01\0\0"[..], &schema.0, bytes].concat();
    for (kit, path, body) in [
        (synod_sawtooth::kit(), "executions", bytes),
        (synod_corda::kit(), "uniqueness-checker", &envelope),
        (synod_bitcoin::kit(), "proofs", bytes),
    ] {
        kit.frontend.plan(&actor, &Request { method: Method::Post, path, query: "", body, now: Time(0) });
    }
});
