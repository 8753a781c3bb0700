//! Seeded transactions on two instances, with reverts, refusals, creations, randomness and access rules.

use std::collections::BTreeMap;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, Bytes, TxKind, U256, hex, keccak256};
use serde_json::json;
use synod_kv::{Lookup, MapName, State};
use synod_types::ActorId;
use synod_worker::{ActorFacts, ActorKind, Call, WorkerSnapshot};

use crate::common::paths::{call_head, unsigned_call};
use crate::common::token::{self, input, transfer, word};
use crate::common::wallet::{CHAIN_ID, Wallet, eip1559};
use crate::common::{EVM, Network};

/// Names and chain IDs. The maps of the second one come first in a write set.
const INSTANCES: [(&str, u64); 2] = [("main", CHAIN_ID), ("main-2", 2)];

const SENDERS: usize = 32;

/// Stores its second argument under its first one, and logs the first one and its caller.
const STORE: Address = Address::repeat_byte(0xc1);
/// Stores PREVRANDAO twice.
const RANDOM: Address = Address::repeat_byte(0xc2);
/// Emits a log from code that has the selector of `canReadEvent`.
const GUARDED: Address = Address::repeat_byte(0xc3);
/// Emits so many empty logs that a confidential note is longer than its writes.
const NOISY: Address = Address::repeat_byte(0xc4);

/// The number of the action that closes an empty block.
const CLOSE_EMPTY: u8 = 8;

/// Random numbers from a seed (SplitMix64).
pub struct Chance(u64);

impl Chance {
    pub fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) as usize % bound
    }

    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }
}

pub struct Workload {
    pub chance: Chance,
    /// It exists only on the first instance, and has access rules.
    token: Address,
    /// The next nonces within the current block.
    nonces: BTreeMap<(&'static str, Address), u64>,
}

impl Workload {
    /// Also returns the state to start from.
    pub fn new(seed: u64, policy: &str) -> (Self, WorkerSnapshot) {
        let rule = hex::encode(&keccak256("canReadEvent(address,bytes32,bytes32[],bytes32)")[..4]);
        let contracts = [
            (STORE, "0x6024356004355533600435365fa2".to_owned()),
            (RANDOM, "0x445f5544600155".to_owned()),
            (GUARDED, format!("0x63{rule}60205fa1")),
            (NOISY, format!("0x{}", "5f5fa0".repeat(400))),
        ];
        let mut alloc =
            BTreeMap::from(contracts.map(|(address, code)| (address, json!({"code": code, "balance": "0x0"}))));
        alloc.extend((0..SENDERS).map(|number| (sender(number), json!({"balance": "0x1000"}))));
        let instances = INSTANCES.map(|(name, chain_id)| json!({"name": name, "chain_id": chain_id, "alloc": alloc}));
        let mut network = Network::new(
            &json!({"policy": policy, "revision": synod_evm::REVISION, "cap_gas": true, "instances": instances}),
        );

        let issuer = Wallet::new(1);
        let token = token::deploy(&mut network, &issuer);
        network.result("access_setRules", json!([token, {"preset": "erc20", "readers": [issuer.address]}]));
        let fund = |number| {
            let transaction = eip1559(1 + number as u64, token.into(), 0, transfer(sender(number), 1_000));
            unsigned_call("main", issuer.address, transaction)
        };
        network.execute((0..SENDERS).map(fund).collect());
        (Self { chance: Chance(seed), token, nonces: BTreeMap::new() }, network.worker.snapshot())
    }

    /// A block of transfers, all of which are accepted on `state`.
    pub fn transfers(&mut self, state: &State, size: usize) -> Vec<Call> {
        self.nonces.clear();
        let token = self.token;
        (0..size).map(|to| self.call(state, eip1559(0, token.into(), 0, transfer(sender(to), 1)))).collect()
    }

    pub fn mixed_block(&mut self, state: &State, size: usize) -> Vec<Call> {
        self.nonces.clear();
        let mut calls: Vec<Call> = Vec::new();
        for place in 0..size {
            calls.push(match self.chance.below(50) {
                0 if place > 0 => calls[self.chance.below(place)].clone(),
                1 => {
                    let (instance, _) = self.chance.pick(&INSTANCES);
                    self.of_any_actor(call_head(instance, CLOSE_EMPTY).finish().into())
                }
                _ => {
                    let transaction = self.transaction();
                    self.call(state, transaction)
                }
            });
        }
        calls
    }

    fn transaction(&mut self) -> TxEip1559 {
        let other = sender(self.chance.below(2 * SENDERS));
        let amount = self.chance.pick(&[0, 1, 300, 5_000]);
        let slot = U256::from(self.chance.below(40));
        let (to, value, data) = match self.chance.below(200) {
            0 => (NOISY.into(), 0, Bytes::new()),
            1 => (TxKind::Create, 0, token::creation_code()),
            // The contract destroys itself.
            2..6 => (TxKind::Create, 1, hex!("60015f5533ff").into()),
            6..16 => (RANDOM.into(), 0, Bytes::new()),
            16..26 => (GUARDED.into(), 0, Bytes::new()),
            // Where access rules hold, only the account itself may ask.
            26..40 => (self.token.into(), 0, input("balanceOf(address)", &[word(other)])),
            40..55 => (self.token.into(), 0, input("approve(address,uint256)", &[word(other), U256::from(amount)])),
            55..70 => (other.into(), amount, Bytes::new()),
            70..110 => (STORE.into(), 0, input("store(uint256,uint256)", &[slot, U256::from(amount)])),
            _ => (self.token.into(), 0, transfer(other, amount)),
        };
        let transaction = eip1559(0, to, value, data);
        match self.chance.below(30) {
            0 => TxEip1559 { gas_limit: 25_000, ..transaction },
            1 => TxEip1559 { gas_limit: 100_000_000, ..transaction },
            _ => transaction,
        }
    }

    /// Gives `transaction` an instance, a sender and a nonce.
    fn call(&mut self, state: &State, transaction: TxEip1559) -> Call {
        let (instance, chain_id) = INSTANCES[usize::from(self.chance.below(4) == 0)];
        let from = sender(self.chance.below(SENDERS));
        let nonce = self.nonces.entry((instance, from)).or_insert_with(|| stored_nonce(state, instance, from));
        let input = unsigned_call(instance, from, TxEip1559 { chain_id, nonce: *nonce, ..transaction });
        *nonce += 1;
        self.of_any_actor(input)
    }

    fn of_any_actor(&mut self, input: bytes::Bytes) -> Call {
        let actor = ActorFacts { id: ActorId([self.chance.pick(&[7, 8, 9]); 32]), kind: ActorKind::Participant };
        Call { adapter: EVM, actor, input }
    }
}

fn sender(number: usize) -> Address {
    Address::repeat_byte(1 + number as u8)
}

fn stored_nonce(state: &State, instance: &str, address: Address) -> u64 {
    let accounts = MapName::new(&format!("evm.{instance}.accounts_")).unwrap();
    let record = state.get(&accounts, address.as_slice()).unwrap().as_slice();
    U256::from_be_slice(&record[2..][..usize::from(record[0])]).to()
}
