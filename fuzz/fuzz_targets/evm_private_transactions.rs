//! Decodes private transactions. None may cause a panic.
//!
//! Run: `cargo +nightly fuzz run evm_private_transactions`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use serde_json::json;
use synod_types::{ActorId, Time};
use synod_worker::{ActorFacts, ActorKind, Method, Request};

fuzz_target!(|raw: &[u8]| {
    let actor = ActorFacts { id: ActorId([7; 32]), kind: ActorKind::Participant };
    let digits: String = raw.iter().map(|byte| format!("{byte:02x}")).collect();
    let options = json!({"privateFor": [], "privateFrom": format!("{}=", "A".repeat(43)), "payload": "0x"});
    let request = |method| json!({"id": 1, "method": method, "params": [format!("0x{digits}"), options]});
    let body = json!(["eea_sendRawTransaction", "eth_sendRawPrivateTransaction"].map(request)).to_string();
    let request = Request { method: Method::Post, path: "main", query: "", body: body.as_bytes(), now: Time(0) };
    synod_evm::kit().frontend.plan(&actor, &request);
});
