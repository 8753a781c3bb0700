//! Decodes private transactions. None may cause a panic.

#![no_main]

use alloy_primitives::{Address, Bytes, U256};
use alloy_rlp::Encodable;
use libfuzzer_sys::fuzz_target;
use serde_json::json;
use synod_fuzz::seeds;
use synod_types::{ActorId, Time};
use synod_worker::{ActorFacts, ActorKind, Method, Request};

fuzz_target!(init: seeds::write(valid_inputs), |raw: &[u8]| {
    let actor = ActorFacts { id: ActorId([7; 32]), kind: ActorKind::Participant };
    let digits: String = raw.iter().map(|byte| format!("{byte:02x}")).collect();
    let options = json!({"privateFor": [], "privateFrom": format!("{}=", "A".repeat(43)), "payload": "0x"});
    let request = |method| json!({"id": 1, "method": method, "params": [format!("0x{digits}"), options]});
    let body = json!(["eea_sendRawTransaction", "eth_sendRawPrivateTransaction"].map(request)).to_string();
    let request = Request { method: Method::Post, path: "main", query: "", body: body.as_bytes(), now: Time(0) };
    synod_evm::kit().frontend.plan(&actor, &request);
});

/// Besu's transactions for parties and for a group, and GoQuorum's. Any valid signature recovers some sender.
fn valid_inputs() -> [Vec<u8>; 3] {
    let signature = synod_fuzz::common::wallet::Wallet::new(1).sign([1; 32].into());
    let to = Address::repeat_byte(1);
    let transaction = |input: Bytes, v: u64, privacy: &[&dyn Encodable]| {
        let fields: [&dyn Encodable; 9] =
            [&0u8, &0u8, &100_000u64, &to, &U256::ZERO, &input, &v, &signature.r(), &signature.s()];
        let mut encoded = Vec::new();
        alloy_rlp::encode_list::<_, dyn Encodable>(&[&fields[..], privacy].concat(), &mut encoded);
        encoded
    };
    let party = [1u8; 32];
    [
        transaction(Bytes::new(), 2 * 1337 + 35, &[&party, &vec![party], &"restricted"]),
        transaction(Bytes::new(), 2 * 1337 + 35, &[&party, &party, &"restricted"]),
        transaction([1; 64].into(), 37, &[]),
    ]
}
