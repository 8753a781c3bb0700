//! Feeds arbitrary bytes to the decoders of governance requests, certificates, revocation lists and documents.
//!
//! Run: `cargo +nightly fuzz run governance_requests`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_attest::VendorRoots;
use synod_crypto::chain;
use synod_crypto::crl::RevocationList;
use synod_governance::document::Document;
use synod_governance::{Action, Caller, Env, Request, Role, Scope, execute};
use synod_kv::State;
use synod_types::{ActorId, Decode, Digest, Encode, Seqno, Time};

const NOW: Time = Time(1_800_000_000_000_000);

fuzz_target!(|bytes: &[u8]| {
    if let Ok(request) = Request::from_bytes(bytes) {
        assert_eq!(request.to_bytes(), bytes, "a request has one encoding");
        let env = Env {
            network: Digest::default(),
            seqno: Seqno(2),
            time: NOW,
            root: Digest::default(),
            vendors: VendorRoots::PRODUCTION,
        };
        let caller = Caller {
            actor: ActorId::default(),
            role: Role::Member,
            key: Digest::default(),
            valid_until: NOW,
            scope: Scope::Full,
        };
        assert!(execute(&State::default(), &env, &caller, &request).is_err(), "the tables hold no actors");
    }
    if let Ok(action) = Action::from_bytes(bytes) {
        assert_eq!(action.to_bytes(), bytes, "an action has one encoding");
        let _ = action.summary();
    }
    let _ = chain::check_anchor(bytes, NOW);
    if let Ok(list) = RevocationList::from_der(bytes) {
        let _ = (list.check(bytes, NOW, synod_crypto::Algorithms::All), list.count());
    }
    let _ = synod_crypto::statement::SignedStatement::read(bytes, 5);
    if let Ok(text) = std::str::from_utf8(bytes)
        && let Ok(document) = Document::parse(text)
    {
        let _ = document.genesis_writes(NOW);
    }
});
