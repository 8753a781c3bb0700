//! Reads and execution once the state has a horizon, whichever old entries still exist.

use alloy_primitives::{Address, B256, Bytes};
use serde_json::{Value, json};
use synod_types::Seqno;
use synod_worker::Method::{Get, Post, Put};
use synod_worker::feed::{Page, Subscriber};

use crate::common::horizon::{LOSSES, Loss, PRUNED};
use crate::common::mainnet::rlp_list;
use crate::common::wallet::{CHAIN_ID, Wallet};
use crate::common::{EVM, Network, token};

const RECIPIENT: Address = Address::repeat_byte(5);

/// A token that is deployed in block 1, and has one transfer in each of the blocks 2 and 3.
struct World {
    network: Network,
    token: Address,
    nonce: u64,
    /// The hash of the transfer in block 3.
    old_transfer: Value,
}

impl World {
    fn new() -> Self {
        Self::on(token::network(&[Wallet::new(1)]))
    }

    fn on(mut network: Network) -> Self {
        let token = token::deploy(&mut network, &Wallet::new(1));
        let mut world = Self { network, token, nonce: 1, old_transfer: Value::Null };
        world.transfer();
        world.old_transfer = world.transfer();
        world
    }

    fn sign_transfer(&mut self) -> String {
        self.nonce += 1;
        Wallet::new(1).send(self.nonce - 1, self.token, 0, token::transfer(RECIPIENT, 1))
    }

    fn transfer(&mut self) -> Value {
        let raw = self.sign_transfer();
        self.network.result("eth_sendRawTransaction", json!([raw]))
    }

    fn close_empty_blocks(&mut self) {
        loop {
            let reader = self.network.worker.reader();
            let due = reader.frontend(EVM).unwrap().due(&reader.latest().state, self.network.time);
            if due.is_empty() {
                return;
            }
            self.network.execute(due.into_iter().map(|due| due.call).collect());
        }
    }

    #[track_caller]
    fn assert_pruned(&mut self, method: &str, params: Value, first_available: u64) {
        let message = format!(
            "pruned history unavailable: the first available block is {first_available} ({first_available:#x})"
        );
        assert_eq!(self.network.error(method, params.clone()), (PRUNED, message), "{method} {params}");
    }

    fn count_logs(&mut self, filter: Value) -> usize {
        self.network.result("eth_getLogs", json!([filter])).as_array().unwrap().len()
    }

    /// The number of changes after the cursor at `position`, or the hint of the refusal.
    fn changes_after(&self, position: u64, only: &[&str]) -> Result<usize, String> {
        let reader = self.network.worker.reader();
        let snapshot = reader.latest();
        let only = only.iter().map(|&path| path.into()).collect();
        let subscriber = Subscriber { actor: self.network.actor, now: self.network.time, only };
        let mut page = Page::new(Seqno(position + 1)..=snapshot.seqno, 1_000);
        let Err(refusal) = reader.frontend(EVM).unwrap().changes(&snapshot.state, &subscriber, &mut page) else {
            return Ok(page.changes().count());
        };
        let body: Value = serde_json::from_slice(&refusal.body).unwrap();
        assert_eq!(refusal.status, 410);
        assert_eq!(body["error"]["code"], "Deleted");
        Err(body["error"]["hint"].as_str().unwrap().to_owned())
    }
}

#[test]
fn reads_of_old_blocks_name_the_first_available_one() {
    for loss in LOSSES {
        let mut world = World::new();
        world.network.move_horizon(loss);
        world.transfer();
        world.transfer();
        let call = json!({"to": world.token, "data": token::transfer(RECIPIENT, 0)});
        for (method, params) in [
            ("eth_getBlockByNumber", json!(["0x3", false])),
            ("eth_getBlockByNumber", json!(["0x1", true])),
            ("eth_getHeaderByNumber", json!(["0x3"])),
            ("eth_getBlockReceipts", json!(["0x3"])),
            ("eth_getBlockTransactionCountByNumber", json!(["0x3"])),
            ("eth_getTransactionByBlockNumberAndIndex", json!(["0x3", "0x0"])),
            ("debug_getRawBlock", json!(["0x3"])),
            ("debug_traceBlockByNumber", json!(["0x3"])),
            ("eth_getBalance", json!([RECIPIENT, "0x3"])),
            ("eth_getBalance", json!([RECIPIENT, "0x0"])),
            ("eth_call", json!([call, "0x2"])),
            ("eth_feeHistory", json!([2, "0x3"])),
            ("eth_getLogs", json!([{"fromBlock": "0x0"}])),
            ("eth_getLogs", json!([{"fromBlock": "0x3", "address": world.token}])),
            ("eth_getLogs", json!([{"fromBlock": "earliest", "toBlock": "0x2"}])),
        ] {
            world.assert_pruned(method, params, 4);
        }
        let (status, code, _) = world.network.refused(Get, "main/blocks/3", b"");
        assert_eq!((status, code.as_str()), (410, "Deleted"));
        assert_eq!(world.network.refused(Get, "main/blocks/9", b"").0, 404);
        assert_eq!(world.network.result("eth_getBlockByNumber", json!(["0x9", false])), Value::Null);
    }
}

#[test]
fn an_old_hash_is_refused_while_its_index_exists() {
    for loss in LOSSES {
        let mut world = World::new();
        let transaction = world.old_transfer.clone();
        let block = world.network.result("eth_getBlockByNumber", json!(["0x2", false]))["hash"].take();
        world.network.move_horizon(loss);
        world.transfer();
        for (method, hash) in [
            ("eth_getTransactionByHash", &transaction),
            ("eth_getTransactionReceipt", &transaction),
            ("eth_getBlockByHash", &block),
        ] {
            if loss.keeps_indexes() {
                world.assert_pruned(method, json!([hash]), 4);
            } else {
                assert_eq!(world.network.result(method, json!([hash])), Value::Null);
            }
            assert_eq!(world.network.result(method, json!([B256::repeat_byte(1)])), Value::Null);
        }
    }
}

#[test]
fn earliest_is_the_first_available_block() {
    for loss in LOSSES {
        let mut world = World::new();
        world.network.move_horizon(loss);
        let hash = world.transfer();
        world.transfer();
        assert_eq!(world.network.result("eth_getBlockByNumber", json!(["earliest", false]))["number"], "0x4");
        assert_eq!(world.count_logs(json!({"fromBlock": "earliest"})), 2);
        assert_eq!(world.count_logs(json!({"fromBlock": "0x4", "address": world.token})), 2);
        assert_eq!(world.network.result("eth_getTransactionCount", json!([Wallet::new(1).address, "0x4"])), "0x4");
        assert_eq!(world.network.result("eth_feeHistory", json!([10, "latest", [50]]))["oldestBlock"], "0x4");
        world.network.result("debug_traceTransaction", json!([hash]));
    }
}

#[test]
fn capabilities_name_the_first_available_block() {
    let expected = |head: &Value, oldest_state: &str, oldest_block: &str| {
        let records = json!({"disabled": false, "oldestBlock": oldest_block});
        json!({
            "head": {"number": head["number"], "hash": head["hash"]},
            "state": {"disabled": false, "oldestBlock": oldest_state},
            "tx": records, "logs": records, "receipts": records, "blocks": records,
            "stateproofs": {"disabled": true},
        })
    };
    for loss in LOSSES {
        let mut world = World::new();
        let head = world.network.result("eth_getBlockByNumber", json!(["latest", false]));
        assert_eq!(world.network.result("eth_capabilities", json!([])), expected(&head, "0x0", "0x0"));
        world.network.move_horizon(loss);
        assert_eq!(world.network.result("eth_capabilities", json!([])), expected(&head, "0x3", "0x4"));
        world.transfer();
        let head = world.network.result("eth_getBlockByNumber", json!(["latest", false]));
        assert_eq!(world.network.result("eth_capabilities", json!([])), expected(&head, "0x4", "0x4"));
    }
}

#[test]
fn block_zero_stays() {
    // The state keeps the hashes of 256 blocks. Before revision 4, block 0 needs its hash.
    for (loss, revision, transfers) in LOSSES.into_iter().flat_map(|loss| [(loss, 3, 0), (loss, 4, 260)]) {
        let alloc = json!({Wallet::new(1).address.to_string(): {"balance": "0xde0b6b3a7640000"}});
        let instance = json!({"name": "main", "chain_id": CHAIN_ID, "alloc": alloc});
        let mut world = World::on(Network::new(&json!({"instances": [instance], "revision": revision})));
        (0..transfers).for_each(|_| drop(world.transfer()));
        let genesis = world.network.result("eth_getBlockByNumber", json!(["0x0", true]));
        let config = world.network.result("eth_config", json!([]));
        world.network.move_horizon(loss);
        assert_eq!(world.network.result("eth_getBlockByNumber", json!(["0x0", true])), genesis);
        assert_eq!(world.network.result("eth_getBlockByHash", json!([genesis["hash"], true])), genesis);
        assert_eq!(world.network.result("eth_config", json!([])), config);
    }
}

#[test]
fn an_instance_that_was_unused_has_lost_nothing() {
    for loss in LOSSES {
        let mut network = token::network(&[Wallet::new(1)]);
        network.move_horizon(loss);
        let token = token::deploy(&mut network, &Wallet::new(1));
        let mut world = World { network, token, nonce: 1, old_transfer: Value::Null };
        world.transfer();
        let count = world.count_logs(json!({"fromBlock": "0x0"}));
        assert!(count > 0);
        assert_eq!(world.changes_after(0, &[]), Ok(count));
    }
}

#[test]
fn wallets_can_use_an_idle_instance() {
    for loss in LOSSES {
        let mut world = World::new();
        let head = world.network.result("eth_getBlockByNumber", json!(["latest", false]));
        world.network.move_horizon(loss);

        for id in [json!("latest"), json!("0x3"), head["hash"].clone()] {
            let stand_in = world.network.result("eth_getBlockByNumber", json!([id, false]));
            for field in ["number", "hash", "parentHash", "timestamp", "gasLimit", "baseFeePerGas"] {
                assert_eq!(stand_in[field], head[field], "{field}");
            }
        }
        let call = json!({"from": Wallet::new(1).address, "to": world.token, "data": token::transfer(RECIPIENT, 1)});
        for (method, params) in [
            ("eth_getBlockByNumber", json!(["pending", false])),
            ("eth_call", json!([call, "0x3"])),
            ("eth_estimateGas", json!([call])),
            ("eth_fillTransaction", json!([call])),
            ("eth_simulateV1", json!([{"blockStateCalls": [{"calls": [call]}]}])),
            ("eth_gasPrice", json!([])),
            ("eth_baseFee", json!([])),
            ("eth_blobBaseFee", json!([])),
            ("eth_feeHistory", json!([10, "latest", [50]])),
        ] {
            world.network.result(method, params);
        }

        // The stand-in must not make the transfer in the head look absent.
        world.assert_pruned("eth_getBlockByNumber", json!(["latest", true]), 4);
        world.assert_pruned("eth_getBlockReceipts", json!(["latest"]), 4);
        world.assert_pruned("eth_getLogs", json!([{}]), 4);
        assert_eq!(world.count_logs(json!({"fromBlock": "earliest"})), 0);

        world.transfer();
        assert_eq!(world.network.result("eth_getBlockByNumber", json!(["latest", true]))["parentHash"], head["hash"]);
        assert_eq!(token::balance(&mut world.network, world.token, RECIPIENT), 3);
    }
}

#[test]
fn an_empty_head_has_no_logs_to_lose() {
    for loss in LOSSES {
        let mut world = World::new();
        world.close_empty_blocks();
        world.network.move_horizon(loss);
        assert_eq!(world.count_logs(json!({"fromBlock": "latest", "toBlock": "latest"})), 0);
        world.assert_pruned("eth_getLogs", json!([{"fromBlock": "0x3"}]), 12);
    }
}

#[test]
fn execution_does_not_depend_on_old_entries() {
    let outcomes = LOSSES.map(|loss| {
        let mut world = World::new();
        let old_hash = world.network.result("eth_getBlockByNumber", json!(["0x2", false]))["hash"].take();
        world.network.move_horizon(loss);
        // Returns `BLOCKHASH(2)`.
        assert_eq!(world.network.result("eth_call", json!([{"data": "0x6002405f5260205ff3"}])), old_hash);
        let repeated = Wallet::new(1).send(2, world.token, 0, token::transfer(RECIPIENT, 1));
        let refusal = world.network.error("eth_sendRawTransaction", json!([repeated]));
        world.transfer();
        (refusal, world.network.executed.unwrap().outcomes[0].write_set.clone())
    });
    assert!(outcomes.iter().all(|outcome| *outcome == outcomes[0]));
}

#[test]
fn the_feed_refuses_a_cursor_before_the_horizon() {
    for loss in LOSSES {
        let mut world = World::new();
        let last_deleted = world.network.move_horizon(loss).0 - 1;
        assert_eq!(world.changes_after(last_deleted, &[]), Ok(0), "an idle subscriber continues");
        world.transfer();
        for position in [0, last_deleted - 1] {
            let hint = world.changes_after(position, &[]).unwrap_err();
            assert!(hint.contains(&format!("with {last_deleted};")), "{hint}");
            assert_eq!(world.changes_after(position, &["log"]), Ok(0));
        }
        assert_eq!(world.changes_after(last_deleted, &[]), Ok(1));
    }
}

#[test]
fn a_horizon_within_a_block_removes_the_whole_block() {
    let mut world = World::new();
    let first_seqno = world.network.worker.tip().next();
    let request = |raw| json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]});
    let batch = json!([request(world.sign_transfer()), request(world.sign_transfer())]);
    world.network.post(&batch.to_string());
    world.network.set_horizon(first_seqno.next(), Loss::Nothing);
    world.transfer();

    world.assert_pruned("eth_getBlockReceipts", json!(["0x4"]), 5);
    assert!(world.changes_after(first_seqno.0, &[]).is_err());
    assert_eq!(world.changes_after(first_seqno.0 + 1, &[]), Ok(1));
}

fn begin_import() -> Network {
    let mut network = Network::empty();
    let alloc = json!({Wallet::new(1).address.to_string(): {"balance": "0xffffffffffffffffffff"}});
    network.ok(Put, "main", json!({"chain_id": CHAIN_ID, "fork": "london", "alloc": alloc}).to_string().as_bytes());
    network
}

fn open_block(network: &mut Network, number: u64) {
    let header = json!({"number": number, "timestamp": number, "gasLimit": 30_000_000, "baseFeePerGas": 0, "miner": Address::ZERO});
    network.ok(Post, "main/blocks", header.to_string().as_bytes());
}

fn imported_transfer(nonce: u64) -> Vec<u8> {
    let raw: Bytes = Wallet::new(1).send(nonce, RECIPIENT, 1, Bytes::new()).parse().unwrap();
    rlp_list(&[raw.to_vec()])
}

#[test]
fn an_import_continues_after_a_pause_between_blocks() {
    for loss in LOSSES {
        let mut network = begin_import();
        open_block(&mut network, 7);
        network.ok(Post, "main/transactions", &imported_transfer(0));
        network.ok(Post, "main/blocks/close", b"");
        network.move_horizon(loss);
        assert_eq!(network.result("eth_getBalance", json!([RECIPIENT])), "0x1");
        assert_eq!(network.result("eth_call", json!([{"to": RECIPIENT}])), "0x");
        assert_eq!(network.error("eth_getBlockByNumber", json!(["latest", false])).0, PRUNED);

        for number in [20, 30] {
            open_block(&mut network, number);
            network.ok(Post, "main/blocks/close", b"");
        }
        assert_eq!(network.result("eth_getBlockByNumber", json!(["earliest", false]))["number"], "0x14");
        assert_eq!(network.result("eth_getBlockByNumber", json!(["0x15", false])), Value::Null);
    }
}

#[test]
fn an_import_that_paused_within_a_block_is_refused() {
    for loss in LOSSES {
        let mut network = begin_import();
        open_block(&mut network, 7);
        network.ok(Post, "main/transactions", &imported_transfer(0));
        network.move_horizon(loss);
        for (path, body) in [("main/transactions", imported_transfer(1)), ("main/blocks/close", Vec::new())] {
            let (status, code, _) = network.refused(Post, path, &body);
            assert_eq!((status, code.as_str()), (410, "Deleted"));
        }
    }
}
