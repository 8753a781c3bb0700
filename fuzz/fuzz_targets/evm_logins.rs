//! Parses messages of logins (EIP-4361). None may cause a panic.
//!
//! Run: `cargo +nightly fuzz run evm_logins`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use serde_json::json;
use synod_types::{ActorId, Time};
use synod_worker::{ActorFacts, ActorKind, Method, Request};

fuzz_target!(|text: &str| {
    let actor = ActorFacts { id: ActorId([7; 32]), kind: ActorKind::Participant };
    let head = format!(
        "a wants you to sign in with your Ethereum account:\n0x{:040}\n\n{}\n\nURI: a\nVersion: 1\nChain ID: 1\nNonce: a\nIssued At: ",
        0,
        synod_evm::LOGIN_STATEMENT
    );
    for message in [text, &(head + text)] {
        let body = json!({"id": 1, "method": "synod_login", "params": [message, "0x00"]}).to_string();
        let request = Request { method: Method::Post, path: "main", query: "", body: body.as_bytes(), now: Time(0) };
        synod_evm::kit().frontend.plan(&actor, &request);
    }
});
