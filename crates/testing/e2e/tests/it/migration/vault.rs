//! A vault with a reserve and a minted deposit, on a chain of regtest.

use std::sync::{Arc, Mutex};

use bitcoin::Block;
use bitcoin::consensus::encode::{deserialize_hex, serialize_hex};
use serde_json::{Value, json};
use synod_e2e::{Sandbox, wait_until};
use synod_regtest::{Chain, recipient};

use super::network::{read_notes, write_notes};
use crate::custody::{Custody, now};
use crate::stock_tools::account;

pub fn record(sandbox: Sandbox) -> Sandbox {
    let began = now();
    let chain = Chain::new(began);
    let initial_blocks = chain.blocks.len();
    let custody = Custody { sandbox, chain: Arc::new(Mutex::new(chain)) };
    let token = custody.deploy_token();
    let _relay = custody.start_relay();
    custody.fund_vault();
    let address = custody.bitcoin(&["address", &account(&custody.sandbox, 0).address])["address"].clone();
    deposit(&custody, &token, &address);

    let blocks: Vec<_> = custody.chain.lock().unwrap().blocks[initial_blocks..].iter().map(serialize_hex).collect();
    let notes = json!({"token": token, "address": address, "began": began, "blocks": blocks});
    write_notes(&custody.sandbox, "vault", &notes);
    custody.sandbox
}

/// The old shares sign a withdrawal, and sweep a new deposit to the old address. The chain verifies their signatures.
pub fn check(sandbox: Sandbox) -> Custody {
    let notes = read_notes(&sandbox, "vault");
    let token = notes["token"].as_str().unwrap();
    let custody = Custody { sandbox, chain: Arc::new(Mutex::new(restore_chain(&notes))) };
    assert_eq!(custody.balance(token), CREDIT);
    assert_eq!(custody.bitcoin(&["deposits"])["deposits"][0]["status"], "minted");
    let _relay = custody.start_relay();
    // The recorded estimate of fees no longer counts.
    wait_until("the relay estimates fees", || (custody.bitcoin(&["status"])["fee_rate"] == FEE_RATE).then_some(()));

    let recipient = recipient(1);
    custody.send(&[token, "withdraw(bytes,uint64,uint64)", &recipient.to_hex_string(), "2000000", "1000"]).succeeded();
    custody.confirm();
    // A vault that was idle for a day pays itself first.
    if custody.paid_to(&recipient).is_empty() {
        custody.confirm();
    }
    assert_eq!(custody.paid_to(&recipient), [2_000_000 - FEE_RATE * WITHDRAWAL_VBYTES]);
    assert_eq!(custody.balance(token), CREDIT - 2_000_000);

    deposit(&custody, token, &notes["address"]);
    assert_eq!(custody.bitcoin(&["status"])["keys"].as_array().unwrap().len(), 1, "only the recorded key has signed");
    custody
}

/// They do the same after members have raised the protocol. From protocol 6 on, the old key is announced.
pub fn check_after_upgrade(custody: Custody) -> Sandbox {
    let notes = read_notes(&custody.sandbox, "vault");
    let token = notes["token"].as_str().unwrap();
    custody.wait_for("vault", "/vault_address");
    let _relay = custody.start_relay();
    let recipient = recipient(2);
    custody.send(&[token, "withdraw(bytes,uint64,uint64)", &recipient.to_hex_string(), "2000000", "1000"]).succeeded();
    custody.confirm();
    assert_eq!(custody.paid_to(&recipient), [2_000_000 - FEE_RATE * WITHDRAWAL_VBYTES]);
    deposit(&custody, token, &notes["address"]);
    assert_eq!(custody.bitcoin(&["status"])["keys"][0]["announced"], true);
    custody.sandbox
}

/// Pays to the deposit address of the first account, and waits for the mint.
fn deposit(custody: &Custody, token: &str, address: &Value) {
    let expected = custody.balance(token) + CREDIT;
    custody.pay(address, DEPOSIT);
    custody.mine(2);
    custody.confirm();
    wait_until("the deposit is minted", || (custody.balance(token) == expected).then_some(()));
}

/// Mines the recorded blocks again. The first blocks of a chain depend only on its time.
fn restore_chain(notes: &Value) -> Chain {
    let mut chain = Chain::new(notes["began"].as_u64().unwrap().try_into().unwrap());
    for block in notes["blocks"].as_array().unwrap() {
        let block: Block = deserialize_hex(block.as_str().unwrap()).unwrap();
        // The miner takes the newest transaction first.
        for transaction in block.txdata[1..].iter().rev() {
            let is_from_vault = transaction.input[0].witness[0].len() == SCHNORR_SIGNATURE_SIZE;
            if is_from_vault {
                chain.broadcast(transaction.clone());
            } else {
                let output = &transaction.output[0];
                chain.pay(&[(output.script_pubkey.clone(), output.value.to_sat())]);
            }
        }
        chain.mine(block.header.time, |_, _| true);
        assert_eq!(chain.blocks.last(), Some(&block), "`Chain` must still mine the blocks that releases have seen");
    }
    chain
}

/// In satoshis.
const DEPOSIT: u64 = 5_000_000;

/// What a deposit mints.
const CREDIT: u64 = DEPOSIT - FEE_RATE * DEPOSIT_VBYTES;

/// The estimate of the tests' bitcoind, in satoshis for each virtual byte.
const FEE_RATE: u64 = 5;

/// The sizes for which users pay.
const DEPOSIT_VBYTES: u64 = 169;
const WITHDRAWAL_VBYTES: u64 = 142;

const SCHNORR_SIGNATURE_SIZE: usize = 64;
