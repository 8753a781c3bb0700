//! Plans Sawtooth's executions, Corda's checks, and proofs of Bitcoin. None may cause a panic.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_bitcoin::Proof;
use synod_fuzz::adapters::{ACTOR, requests};
use synod_fuzz::seeds;
use synod_regtest::{Chain, recipient};
use synod_types::{Encode, Time};
use synod_worker::{Method, Request};

fuzz_target!(init: seeds::write(valid_inputs), |bytes: &[u8]| {
    let envelope = requests::corda_envelope(bytes);
    for (kit, path, body) in [
        (synod_sawtooth::kit(), "executions", bytes),
        (synod_corda::kit(), "uniqueness-checker", bytes),
        (synod_corda::kit(), "uniqueness-checker", &envelope),
        (synod_bitcoin::kit(), "proofs", bytes),
    ] {
        kit.frontend.plan(&ACTOR, &Request { method: Method::Post, path, query: "", body, now: Time(0) });
    }
});

fn valid_inputs() -> Vec<Vec<u8>> {
    const TIME: u32 = 1_750_000_000;
    let mut chain = Chain::new(TIME);
    chain.pay(&[(recipient(1), 1_000)]);
    chain.mine(TIME + 600, |_, _| true);
    let proofs = Proof::all_of(chain.blocks.last().expect("one was mined"), &[1]);
    let bodies = requests::writes(1).into_iter().map(|request| request.body);
    bodies.chain([requests::uniqueness_check(1)]).chain(proofs.iter().map(Proof::to_bytes)).collect()
}
