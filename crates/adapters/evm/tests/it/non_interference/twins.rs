//! Asks both networks the same questions, and compares their answers.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, Bytes};
use serde_json::{Value, json};

use super::abi::Message;
use super::chain::{Chain, Party};
use super::market::{ACCOMPLICE, ISSUER, Market, RIVAL};
use super::questions::Question;
use super::random::Random;

/// The two networks.
pub struct Twins {
    pub chains: [Chain; 2],
    seed: String,
    /// The current question, for the report of a difference.
    subject: String,
    random: Random,
    /// The numbers of the blocks that have hidden trades and are no longer recent.
    old_blocks: Vec<u64>,
    /// How many answers have had a result that is not empty, by the kind of request.
    pub results: BTreeMap<String, usize>,
}

impl Twins {
    pub fn new(mut chains: [Chain; 2], old_blocks: Vec<u64>, seed: &str) -> Self {
        for chain in &mut chains {
            chain.wait(60);
            // A state is recent until some time after the next block.
            chain.submit(ISSUER, ISSUER.address().into(), Bytes::new());
            chain.wait(60);
            chain.log_in(RIVAL);
            chain.add_login(RIVAL, ACCOMPLICE);
        }
        let random = Random::new(&format!("{seed}, requests"));
        Self { chains, seed: seed.into(), subject: String::new(), random, old_blocks, results: BTreeMap::new() }
    }

    /// Asks a question in each way that changes nothing. A simulation first runs the question `before`.
    pub fn simulate(&mut self, question: &Question, before: &Question) {
        self.subject.clone_from(&question.description);
        let call = call_object(RIVAL.address(), &question.message);
        self.ask(RIVAL, "eth_call", json!([call]));
        self.ask(RIVAL, "eth_estimateGas", json!([call]));
        let trace = self.ask(RIVAL, "debug_traceCall", json!([call, "latest", call_tracer()]));

        let old_block = format!("{:#x}", self.random.pick(&self.old_blocks));
        self.ask_in_block(&call, &old_block.into(), "an old block");
        // The latest block is a minute old, so nodes check it for expired rights.
        let head = self.chains[0].result(RIVAL, "eth_blockNumber", &json!([]));
        self.ask_in_block(&call, &head, "the named head");

        // A call that runs out of gas shortly before its end shows whether both networks need the same gas.
        let mut starved = call.clone();
        let gas_used = trace["result"]["gasUsed"].as_str().map_or(30_000, quantity);
        starved["gas"] = format!("{:#x}", gas_used - self.random.below(3_000)).into();
        let as_issuer = call_object(ISSUER.address(), &question.message);
        let overrides = json!({question.message.to.to_string(): {"stateDiff": {B256::ZERO.to_string(): B256::ZERO}}});
        let as_accomplice = call_object(ACCOMPLICE.address(), &question.message);
        let (party, method, params) = self.random.pick(&[
            (RIVAL, "eth_call", json!([as_accomplice])),
            (RIVAL, "eth_estimateGas", json!([as_accomplice])),
            (RIVAL, "eth_call", json!([starved])),
            (RIVAL, "eth_call", json!([call, "latest", overrides])),
            (RIVAL, "eth_createAccessList", json!([call])),
            (RIVAL, "debug_traceCall", json!([call, "latest"])),
            (RIVAL, "debug_traceCall", json!([call, "latest", {"tracer": "prestateTracer"}])),
            (ACCOMPLICE, "eth_call", json!([as_issuer])),
            (ACCOMPLICE, "eth_call", json!([call_object(Address::ZERO, &question.message)])),
            (ACCOMPLICE, "eth_estimateGas", json!([as_issuer])),
        ]);
        self.ask(party, method, params);
        self.ask_as_issuer_by_override(&question.message);

        self.subject = format!("{}, followed by {}", before.description, question.description);
        let calls = [call_object(RIVAL.address(), &before.message), call];
        self.ask(RIVAL, "eth_simulateV1", json!([{"blockStateCalls": [{"calls": calls}]}]));
    }

    /// Calls and traces in a named block.
    fn ask_in_block(&mut self, call: &Value, block: &Value, kind: &str) {
        let answer = self.compare(RIVAL, "eth_call", |_| json!([call, block]));
        self.count(&format!("eth_call at {kind}"), &answer);
        *self.results.entry(format!("a revert at {kind}")).or_default() += usize::from(answer["error"]["code"] == 3);
        let trace = self.compare(RIVAL, "debug_traceCall", |_| json!([call, block, call_tracer()]));
        self.count(&format!("a trace at {kind}"), &trace);
    }

    /// Gives the issuer, which is a reader of everything, code that forwards the call. Also replaces the callee with code that reads storage.
    fn ask_as_issuer_by_override(&mut self, message: &Message) {
        // It calls the address in its first word with the rest of its input, and returns whether that has succeeded, and the gas.
        const FORWARDER: &str = "0x365f5f37 5f5f 60203603 6020 5f 5f35 5a f1 5f52 5a602052 60405ff3";
        let input = Bytes::from([&message.to.into_word()[..], &message.input].concat());
        let call = call_object(RIVAL.address(), &Message { to: ISSUER.address(), input });
        let overrides = json!({ISSUER.address().to_string(): {"code": FORWARDER.replace(' ', "")}});
        let answer = self.compare(RIVAL, "eth_call", |_| json!([call, "latest", overrides]));
        self.count("eth_call with overrides", &answer);

        let read_slot = format!("0x60{:02x}545f5260205ff3", self.random.below(8));
        let overrides = json!({message.to.to_string(): {"code": read_slot}});
        self.compare(RIVAL, "eth_call", |_| json!([call_object(RIVAL.address(), message), "latest", overrides]));
    }

    /// Asks a question in a real transaction, and returns the rival's receipt.
    pub fn transact(&mut self, question: &Question) -> Value {
        self.subject = format!("a transaction with {}", question.description);
        let Message { to, input } = &question.message;
        let [hash, _] = self.chains.each_mut().map(|chain| chain.submit(RIVAL, (*to).into(), input.clone()));
        self.ask(RIVAL, "debug_traceTransaction", json!([hash, call_tracer()]));
        let receipt = self.ask(RIVAL, "eth_getTransactionReceipt", json!([hash]))["result"].take();
        if receipt["status"] == "0x1" {
            self.count("a successful transaction", &json!({"result": hash}));
        }
        receipt
    }

    /// Reads all blocks, transactions, logs and proofs, as if the rival knew the hash of every hidden transaction.
    pub fn read_records(&mut self, market: &Market) {
        self.subject = "the records".into();
        self.ask(RIVAL, "synod_attestEvents", json!([]));
        for party in [RIVAL, ACCOMPLICE] {
            self.read_logs(party, market);
            self.ask(party, "eth_feeHistory", json!([1_000, "latest", [50]]));
        }
        self.read_blocks();
        for (contract, _) in &market.protected {
            self.read_contract(*contract);
        }
    }

    /// Reads all transactions and blocks.
    pub fn read_blocks(&mut self) {
        for place in 0..self.chains[0].transactions.len() {
            self.subject = format!("transaction {place}");
            for method in ["eth_getTransactionByHash", "eth_getTransactionReceipt", "synod_getEventProof"] {
                let answer = self.compare(RIVAL, method, |chain| json!([chain.transactions[place]]));
                self.count(method, &answer);
            }
            self.compare(RIVAL, "debug_traceTransaction", |chain| json!([chain.transactions[place], call_tracer()]));
        }
        let latest = self.ask(RIVAL, "eth_blockNumber", json!([]));
        for number in 1..=quantity(latest["result"].as_str().unwrap()) {
            self.subject = format!("block {number}");
            let tag = format!("{number:#x}");
            self.ask(RIVAL, "eth_getBlockByNumber", json!([tag, true]));
            self.ask(RIVAL, "eth_getBlockReceipts", json!([tag]));
            if self.old_blocks.contains(&number) {
                let traces = self.ask(RIVAL, "debug_traceBlockByNumber", json!([tag, call_tracer()]));
                let traces = traces["result"].as_array().unwrap().iter();
                let blank_count = traces.filter(|trace| trace["result"]["from"] == json!(Address::ZERO)).count();
                *self.results.entry("a blank trace".into()).or_default() += blank_count;
                self.ask(RIVAL, "debug_getRawBlock", json!([tag]));
                self.ask(RIVAL, "debug_getRawReceipts", json!([tag]));
            }
        }
    }

    /// Reads what the node says about a contract.
    pub fn read_contract(&mut self, contract: Address) {
        self.subject = format!("the contract {contract}");
        self.ask(RIVAL, "access_getRules", json!([contract]));
        self.ask(RIVAL, "access_prepareRules", json!([contract, {"preset": "erc20"}]));
        // OpenZeppelin's ERC-20 has its total supply in this slot.
        self.ask(RIVAL, "eth_getStorageAt", json!([contract, "0x2", "latest"]));
        self.ask(RIVAL, "eth_getProof", json!([contract, ["0x2"], "latest"]));
    }

    fn read_logs(&mut self, party: Party, market: &Market) {
        // One search of all blocks could exceed the limit of work, and equal errors would prove nothing.
        let contracts = market.protected.iter().map(|(contract, _)| *contract);
        for contract in contracts.chain([market.prober, market.rival_safe.address, market.rule_prober]) {
            let answer = self.ask(party, "eth_getLogs", json!([{"fromBlock": "0x0", "address": contract}]));
            assert!(answer["result"].is_array(), "{answer}");
        }
        self.ask(party, "eth_getLogs", json!([{"fromBlock": "0x0"}]));
        let transfer = alloy_primitives::keccak256("Transfer(address,address,uint256)");
        for account in market.victims().into_iter().chain([party.address()]).map(|account| account.into_word()) {
            for topics in [json!([transfer, account]), json!([transfer, null, account])] {
                let filter = json!({"fromBlock": "0x0", "address": [market.asset, market.cash], "topics": topics});
                let answer = self.ask(party, "eth_getLogs", json!([filter]));
                assert!(answer["result"].is_array(), "{answer}");
            }
        }
        for victim in market.victims().into_iter().map(|victim| victim.into_word()) {
            self.ask(party, "eth_getLogs", json!([{"fromBlock": "0x0", "topics": [null, victim]}]));
            self.ask(party, "eth_getLogs", json!([{"fromBlock": "0x0", "topics": [null, null, victim]}]));
        }
    }

    /// Reads the whole change feed, in small and in large pages. The ends of pages are what cursors contain.
    pub fn read_feed(&mut self) {
        for (party, count_max) in [(RIVAL, 7), (RIVAL, 1_000), (ACCOMPLICE, 1_000)] {
            let [left, right] = self.chains.each_ref().map(|chain| chain.feed(party, count_max));
            if let Some(difference) = first_difference(&json!(left), &json!(right)) {
                panic!("{}: the feed of {party:?} shows a secret\npages{difference}", self.seed);
            }
            let changes = left.iter().flat_map(|page| page["changes"].as_array().unwrap());
            *self.results.entry("a change in the feed".into()).or_default() += changes.count();
        }
    }

    /// Whether `reader` gets different answers from the two networks.
    pub fn differ_for(&mut self, reader: Party, method: &str, params: &Value) -> bool {
        let [left, right] = self.chains.each_mut().map(|chain| chain.rpc(reader, method, params));
        left != right
    }

    /// Asserts that both networks give the same answer, and counts it.
    pub fn ask(&mut self, party: Party, method: &str, params: Value) -> Value {
        let answer = self.compare(party, method, |_| params.clone());
        self.count(method, &answer);
        answer
    }

    /// Asserts that both networks give the same answer, and returns it.
    fn compare(&mut self, party: Party, method: &str, params: impl Fn(&Chain) -> Value) -> Value {
        let [left, right] = self.chains.each_mut().map(|chain| {
            let mut answer = chain.rpc(party, method, &params(chain));
            if method == "synod_getEventProof" {
                blank_siblings(&mut answer);
            }
            answer
        });
        if let Some(difference) = first_difference(&left, &right) {
            let request = params(&self.chains[0]);
            panic!(
                "{}: {method} shows a secret in {}\nanswer{difference}\nrequest: {request}",
                self.seed, self.subject
            );
        }
        left
    }

    fn count(&mut self, kind: &str, answer: &Value) {
        let has_result = !answer["result"].is_null() && answer["result"] != json!([]);
        *self.results.entry(kind.into()).or_default() += usize::from(has_result);
    }
}

/// The siblings in a proof are salted hashes of hidden events. Their number must still be the same. [`super::digests`] checks the salts.
fn blank_siblings(answer: &mut Value) {
    if let Some(Value::Array(path)) = answer.pointer_mut("/result/path") {
        path.fill(Value::Null);
    }
}

/// The path to the first place at which two values differ, and what they have there.
fn first_difference(left: &Value, right: &Value) -> Option<String> {
    match (left, right) {
        _ if left == right => None,
        (Value::Object(left), Value::Object(right)) if left.keys().eq(right.keys()) => {
            left.iter().find_map(|(key, value)| Some(format!(".{key}{}", first_difference(value, &right[key])?)))
        }
        (Value::Array(left), Value::Array(right)) if left.len() == right.len() => (0..left.len())
            .find_map(|index| Some(format!("[{index}]{}", first_difference(&left[index], &right[index])?))),
        _ => Some(format!(" is {left} in one network, and {right} in the other")),
    }
}

pub fn call_object(from: Address, message: &Message) -> Value {
    json!({"from": from, "to": message.to, "data": message.input})
}

fn call_tracer() -> Value {
    json!({"tracer": "callTracer", "tracerConfig": {"withLog": true}})
}

pub fn quantity(text: &str) -> u64 {
    u64::from_str_radix(text.trim_start_matches("0x"), 16).unwrap()
}
