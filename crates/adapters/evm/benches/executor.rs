//! Executes confidential ERC-20 transfers as a leader does, so that callgrind can count the instructions of its executor.
//!
//!     cargo bench -p synod-evm --bench executor --no-run
//!     valgrind --tool=callgrind --toggle-collect='*execute_blocks*' PROGRAM unprotected
//!     valgrind --tool=callgrind --toggle-collect='*execute_blocks*' PROGRAM protected

#![allow(clippy::unwrap_used, reason = "a failing benchmark is a failing run")]

#[path = "../tests/it/common/mod.rs"]
mod common;

use common::token::{self, transfer};
use common::wallet::{CHAIN_ID, Wallet};
use common::{EVM, Network};
use serde_json::json;
use synod_types::View;
use synod_worker::{BlockEnv, Call, Execute, Method, Plan, Speculations, ToWorker};

const BLOCKS: u64 = 10;

/// Each account sends one transfer in each block.
const ACCOUNTS: u8 = 200;

fn main() {
    let is_protected = std::env::args().any(|argument| argument == "protected");
    let instance = json!({"name": "main", "chain_id": CHAIN_ID});
    let mut network = Network::new(&json!({"policy": "confidential", "revision": 3, "instances": [instance]}));
    let issuer = Wallet::new(ACCOUNTS + 1);
    let contract = token::deploy(&mut network, &issuer);
    if is_protected {
        network.result("access_setRules", json!([contract, {"preset": "erc20", "readers": [issuer.address]}]));
    }
    let wallets: Vec<_> = (1..=ACCOUNTS).map(Wallet::new).collect();
    let funding = (1..).zip(&wallets).map(|(nonce, to)| issuer.send(nonce, contract, 0, transfer(to.address, 1_000)));
    network.execute_calls(plan(&network, funding));
    network.worker.handle(ToWorker::Commit { upto: network.worker.tip() });

    let block = |nonce| {
        let pairs = wallets.iter().zip(wallets.iter().cycle().skip(7));
        plan(&network, pairs.map(|(from, to)| from.send(nonce, contract, 0, transfer(to.address, 1))))
    };
    let blocks = (0..BLOCKS).map(block).collect();
    execute_blocks(&mut network, blocks);

    let last = json!([network.result("eth_blockNumber", json!([]))]);
    let receipts = network.result("eth_getBlockReceipts", last);
    let succeeded = receipts.as_array().unwrap().iter().filter(|receipt| receipt["status"] == "0x1").count();
    assert_eq!(succeeded, wallets.len());
    println!("executed {} transfers", BLOCKS * u64::from(ACCOUNTS));
}

fn plan(network: &Network, transactions: impl Iterator<Item = String>) -> Vec<Call> {
    let request = |raw| json!({"id": 1, "method": "eth_sendRawTransaction", "params": [raw]});
    let body = json!(transactions.map(request).collect::<Vec<_>>()).to_string();
    let Plan::Execute { calls, .. } = network.plan(Method::Post, "main", body.as_bytes()) else {
        panic!("transactions are executed")
    };
    calls.into_iter().map(|input| Call { adapter: EVM, actor: network.actor, input }).collect()
}

#[inline(never)]
fn execute_blocks(network: &mut Network, blocks: Vec<Vec<Call>>) {
    for calls in blocks {
        let first_seqno = network.worker.tip().next();
        let env = BlockEnv { view: View(1), first_seqno, time: network.time, seed: network.seed };
        network.worker.handle(ToWorker::ExecutePacked(Execute::one(env, calls), Speculations::default())).unwrap();
        network.worker.handle(ToWorker::Commit { upto: network.worker.tip() });
    }
}
