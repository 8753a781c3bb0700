//! Parses messages of logins (EIP-4361). None may cause a panic.

#![no_main]

use libfuzzer_sys::fuzz_target;
use serde_json::json;
use synod_fuzz::seeds;
use synod_types::{ActorId, Time};
use synod_worker::{ActorFacts, ActorKind, Method, Request};

fuzz_target!(init: seeds::write(valid_inputs), |input: &[u8]| {
    let Ok(text) = str::from_utf8(input) else { return };
    let actor = ActorFacts { id: ActorId([7; 32]), kind: ActorKind::Participant };
    for message in [text, &(head() + text)] {
        let body = json!({"id": 1, "method": "synod_login", "params": [message, "0x00"]}).to_string();
        let request = Request { method: Method::Post, path: "main", query: "", body: body.as_bytes(), now: Time(0) };
        synod_evm::kit().frontend.plan(&actor, &request);
    }
});

/// A message up to its first time.
fn head() -> String {
    format!(
        "a wants you to sign in with your Ethereum account:\n0x{:040}\n\n{}\n\nURI: a\nVersion: 1\nChain ID: 1\nNonce: a\nIssued At: ",
        0,
        synod_evm::LOGIN_STATEMENT
    )
}

fn valid_inputs() -> [String; 2] {
    let rest = "1970-01-01T00:00:00Z\nExpiration Time: 1970-01-01T01:00:00.5+00:30\nNot Before: 1970-01-01T00:00:00Z\n\
                Request ID: 1\nResources:\n- https://example.invalid/";
    [head() + rest, rest.to_owned()]
}
