//! No digest that the rival receives confirms a guess.
//!
//! Digests of hidden data differ between the two networks by design, so equality is the wrong test for them. Instead, the rival gets
//! the real encoder, and both histories as its two guesses. It executes and seals each with the product's own code. It even has the
//! network's keys, and lacks only the seed of the blocks. A digest *confirms* a guess if it differs between the networks, and the
//! rival computes the same value for one of them. Under protocol 7 no digest may do so, and all other bytes must be equal.
//!
//! The control is protocol 6, under which the same rival must recognise its network.

use std::collections::BTreeMap;

use alloy_primitives::B256;
use serde_json::{Value, json};
use synod_crypto::SIGNATURE_SIZE;

use super::abi::{Message, arguments};
use super::chain::Chain;
use super::ledger::{Protocol, receipts};
use super::market::{INVESTORS, Market, RIVAL};
use super::twins::Twins;

/// The seed with which the rival tries its guesses. The networks have another one.
const RIVALS_SEED: [u8; 32] = [0x77; 32];

/// All that the rival has fetched from one network.
#[derive(Default)]
struct Fetched {
    /// The digests, by the place at which they stand.
    digests: BTreeMap<String, B256>,
    /// All other bytes of each answer.
    rest: BTreeMap<String, Vec<u8>>,
}

pub fn check(twins: &mut Twins, market: &Market) {
    // The first and the last transaction of a block also write its randomness. Those between them write nothing that is random.
    let payments =
        INVESTORS.map(|payee| Message::new(market.cash, "transfer(address,uint256)", &arguments![payee.address(), 1]));
    for chain in &mut twins.chains {
        chain.submit_together(RIVAL, &payments);
        chain.result(RIVAL, "synod_attestEvents", &json!([]));
    }
    let mut guesses = twins.chains.each_ref().map(|chain| chain.replayed(RIVALS_SEED));
    twins.chains.iter_mut().chain(&mut guesses).for_each(|chain| chain.log_in(RIVAL));

    let mut confirming_under = |protocol| {
        let real = twins.chains.each_mut().map(|chain| fetch(chain, protocol));
        let guessed = guesses.each_mut().map(|chain| fetch(chain, protocol));
        confirming(&real, &guessed)
    };
    assert!(!confirming_under(Protocol::Six).is_empty(), "the rival must succeed without the salt");
    let leaks = confirming_under(Protocol::Seven);
    assert!(leaks.is_empty(), "these digests confirm a guess: {leaks:?}");
}

/// The places of the digests with which the rival can tell the two networks apart.
fn confirming([left, right]: &[Fetched; 2], [left_guess, right_guess]: &[Fetched; 2]) -> Vec<String> {
    assert!(left.rest.keys().eq(right.rest.keys()), "the rival gets other receipts or proofs in the two networks");
    for (name, bytes) in &left.rest {
        assert_eq!(*bytes, right.rest[name], "{name} shows a secret outside its digests");
    }
    for kind in ["receipt", "proof"] {
        let differs = |(place, digest): (&String, &B256)| place.starts_with(kind) && right.digests[place] != *digest;
        assert!(left.digests.iter().any(differs), "no {kind} covers hidden data, so this test would prove nothing");
    }
    let is_guessed = |real: &Fetched, guess: &Fetched, place: &String| real.digests[place] == guess.digests[place];
    let differing = left.digests.keys().filter(|place| left.digests[*place] != right.digests[*place]);
    differing
        .filter(|place| is_guessed(left, left_guess, place) || is_guessed(right, right_guess, place))
        .cloned()
        .collect()
}

fn fetch(chain: &mut Chain, protocol: Protocol) -> Fetched {
    let mut fetched = Fetched::default();
    for (seqno, receipt) in receipts(chain, RIVAL, protocol) {
        fetched.add_receipt(format!("receipt {seqno}"), &receipt);
    }
    for (place, hash) in chain.transactions.clone().into_iter().enumerate() {
        let answer = chain.rpc(RIVAL, "synod_getEventProof", &json!([hash]));
        fetched.add_proof(format!("proof {place}"), answer);
    }
    fetched
}

impl Fetched {
    /// The digests of a receipt are those of the write set, the claims and the Merkle path. Its signature is random, and signs only
    /// what follows from the other bytes.
    fn add_receipt(&mut self, name: String, cose: &[u8]) {
        /// How CBOR begins a string of 32 bytes.
        const DIGEST_HEAD: [u8; 2] = [0x58, 32];
        let mut unread = &cose[..cose.len() - SIGNATURE_SIZE];
        let mut rest = Vec::new();
        while let Some(byte) = unread.first() {
            if let Some(after_head) = unread.strip_prefix(&DIGEST_HEAD) {
                let (digest, after) = after_head.split_at(32);
                self.digests.insert(format!("{name}, after {} other bytes", rest.len()), B256::from_slice(digest));
                rest.extend(DIGEST_HEAD);
                unread = after;
            } else {
                rest.push(*byte);
                unread = &unread[1..];
            }
        }
        self.rest.insert(name, rest);
    }

    fn add_proof(&mut self, name: String, mut answer: Value) {
        if let Some(Value::Array(path)) = answer.pointer_mut("/result/path") {
            for (height, sibling) in path.iter_mut().enumerate() {
                self.digests
                    .insert(format!("{name}, sibling {height}"), serde_json::from_value(sibling.take()).unwrap());
            }
        }
        self.rest.insert(name, answer.to_string().into_bytes());
    }
}
