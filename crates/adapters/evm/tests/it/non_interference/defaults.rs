//! Non-interference on a network where no option and no rule has been set: with tokens, vesting contracts, a message and a payload.

use alloy_primitives::{Address, B256, Bytes, keccak256};
use serde_json::{Value, json};
use synod_types::AdapterId;
use synod_worker::Method;

use super::abi::{Argument, Message, arguments, artifact, encode};
use super::chain::{Chain, LOG, PAYLOADS};
use super::entry_point::CREATE2_PROXY;
use super::market::{ACCOMPLICE, BUYER, ISSUER, PARTNER, RIVAL};
use super::questions::{Question, multicall};
use super::random::Random;
use super::twins::{Twins, call_object};

/// What both networks have, at the same addresses.
struct Contracts {
    /// The issuer manages the first one. The second has a fixed address, so no organisation manages it.
    tokens: [Address; 2],
    /// Each holds the token at the same place, and has the same kind of manager.
    vestings: [Address; 2],
    /// The deployment of a third vesting contract, which has not happened. Its address holds the second token.
    deployment: Message,
    undeployed: Address,
    prober: Address,
    rule_prober: Address,
    payload: String,
}

#[test]
fn a_network_without_options_hides_everything() {
    let mut chains = [Chain::with_defaults(), Chain::with_defaults()];
    let [contracts, _] = [0, 1].map(|side| write_history(&mut chains[side], side));
    let old_blocks = (1..=chains[0].transactions.len() as u64).collect();
    let mut twins = Twins::new(chains, old_blocks, "defaults");
    assert_owners_see_differences(&mut twins, &contracts);

    let questions = contracts.questions();
    for (question, before) in questions.iter().zip(questions.iter().cycle().skip(1)) {
        twins.simulate(question, before);
    }
    let deployment = Question { description: "the deployment".into(), message: contracts.deployment.clone() };
    for question in contracts.routes(vesting_calls(contracts.undeployed, contracts.tokens[1])) {
        twins.simulate(&question, &deployment);
    }
    twins.transact(&contracts.deployment_and_view());
    for question in &questions {
        twins.transact(question);
    }

    for contract in [contracts.tokens, contracts.vestings].concat() {
        twins.ask(RIVAL, "eth_getLogs", json!([{"fromBlock": "0x0", "address": contract}]));
        twins.read_contract(contract);
    }
    twins.ask(RIVAL, "eth_getLogs", json!([{"fromBlock": "0x0"}]));
    twins.read_blocks();
    twins.read_feed();
    read_message_and_payload(&mut twins, &contracts);
    // Equal answers would prove nothing if the node refused all requests.
    for kind in [
        "eth_call",
        "eth_call at the named head",
        "a trace at an old block",
        "eth_simulateV1",
        "a successful transaction",
    ] {
        assert!(twins.results[kind] >= 20, "too few results of {kind}: {:?}", twins.results);
    }
}

/// The same accounts send the same number of transactions on both sides. Some amounts are zero on one side.
fn write_history(chain: &mut Chain, side: usize) -> Contracts {
    let mut secrets = Random::new(&format!("defaults, side {side}"));
    let terms = |start: u64| arguments![PARTNER.address(), start, 1];
    let tokens = [chain.deploy(ISSUER, "Share", &[]), deploy_at_fixed_address(chain, "Share", &[])];
    let vestings =
        [chain.deploy(ISSUER, "VestingWallet", &terms(0)), deploy_at_fixed_address(chain, "VestingWallet", &terms(0))];
    let (deployment, undeployed) = at_fixed_address("VestingWallet", &terms(1));
    for (token, vesting) in tokens.into_iter().zip(vestings) {
        for (place, holder) in [PARTNER.address(), BUYER.address(), vesting, undeployed].into_iter().enumerate() {
            let amount = if place % 2 == side { 0 } else { 1 + secrets.below(100_000) };
            chain.send(ISSUER, mint(token, holder, amount));
        }
        chain.send(ISSUER, Message::new(vesting, "release(address)", &arguments![token]));
        chain.send(ISSUER, mint(token, vesting, 1 + secrets.below(100_000)));
    }

    let secret = format!("the price is {}", secrets.below(100_000));
    assert_eq!(chain.request(ISSUER, LOG, Method::Put, "7", &secret).0, 200);
    let content = json!({"digest": format!("{:x}", keccak256(&secret)), "size": 9 + side, "holders": [PARTNER.id()]});
    let (status, record) = chain.request(ISSUER, PAYLOADS, Method::Post, "", &content.to_string());
    assert_eq!(status, 200, "{record}");
    let payload = serde_json::from_str::<Value>(&record).unwrap()["id"].to_string().replace('"', "");

    let prober = chain.deploy_public(RIVAL, "Prober", &[]);
    let rule_prober = chain.deploy(RIVAL, "RuleProber", &[]);
    Contracts { tokens, vestings, deployment, undeployed, prober, rule_prober, payload }
}

impl Contracts {
    fn questions(&self) -> Vec<Question> {
        let mut calls = Vec::new();
        for (token, vesting) in self.tokens.into_iter().zip(self.vestings) {
            let victim = PARTNER.address();
            calls.extend([
                Message::new(token, "totalSupply()", &[]),
                Message::new(token, "balanceOf(address)", &arguments![victim]),
                Message::new(token, "balanceOf(address)", &arguments![vesting]),
                Message::new(token, "transfer(address,uint256)", &arguments![BUYER.address(), 0]),
                Message::new(token, "transferFrom(address,address,uint256)", &arguments![victim, RIVAL.address(), 1]),
            ]);
            calls.extend(vesting_calls(vesting, token));
        }
        self.routes(calls)
    }

    /// Each call directly, through the rival's contracts, and through Multicall3.
    fn routes(&self, calls: Vec<Message>) -> Vec<Question> {
        let mut questions = Vec::new();
        for call in calls {
            let target_and_input = arguments![call.to, call.input.clone()];
            for (route, message) in [
                ("directly", call.clone()),
                ("by a call", Message::new(self.prober, "probe(address,bytes)", &target_and_input)),
                ("by a static call", Message::new(self.prober, "peek(address,bytes)", &target_and_input)),
                ("in a batch", multicall([call.clone(), call.clone()])),
                ("by a rule", Message::new(self.rule_prober, "store(address,bytes)", &target_and_input)),
            ] {
                questions.push(Question { description: format!("{call:?} {route}"), message });
            }
        }
        questions
    }

    /// Deploys the funded vesting contract, and asks it in the same transaction.
    fn deployment_and_view(&self) -> Question {
        let view = Message::new(self.undeployed, "releasable(address)", &arguments![self.tokens[1]]);
        let both = arguments![self.deployment.to, self.deployment.input.clone(), view.to, view.input];
        let message = Message::new(self.prober, "probeAfter(address,bytes,address,bytes)", &both);
        Question { description: "a view after the deployment".into(), message }
    }
}

fn vesting_calls(vesting: Address, token: Address) -> Vec<Message> {
    vec![
        Message::new(vesting, "releasable(address)", &arguments![token]),
        Message::new(vesting, "vestedAmount(address,uint64)", &arguments![token, u64::MAX]),
        Message::new(vesting, "release(address)", &arguments![token]),
        Message::new(vesting, "released(address)", &arguments![token]),
    ]
}

/// Equal answers would prove nothing if the networks were equal.
fn assert_owners_see_differences(twins: &mut Twins, contracts: &Contracts) {
    let releasable = Message::new(contracts.vestings[0], "releasable(address)", &arguments![contracts.tokens[0]]);
    assert!(twins.differ_for(ISSUER, "eth_call", &json!([call_object(Address::ZERO, &releasable)])));
    twins.chains.iter_mut().for_each(|chain| chain.log_in(PARTNER));
    let balance = Message::new(contracts.tokens[1], "balanceOf(address)", &arguments![PARTNER.address()]);
    assert!(twins.differ_for(PARTNER, "eth_call", &json!([call_object(PARTNER.address(), &balance)])));
    for (reader, adapter, path) in [(ISSUER, LOG, "7"), (PARTNER, PAYLOADS, &contracts.payload)] {
        let [left, right] = twins.chains.each_mut().map(|chain| chain.request(reader, adapter, Method::Get, path, ""));
        assert!(left.0 == 200 && left != right, "{left:?}");
    }
}

fn read_message_and_payload(twins: &mut Twins, contracts: &Contracts) {
    let of_author = format!("7?author={}", ISSUER.id());
    let requests: [(AdapterId, Method, &str); 7] = [
        (LOG, Method::Get, "7"),
        (LOG, Method::Get, &of_author),
        (LOG, Method::Get, "shared/7"),
        (LOG, Method::Delete, "7"),
        (PAYLOADS, Method::Get, ""),
        (PAYLOADS, Method::Get, &contracts.payload),
        (PAYLOADS, Method::Delete, &contracts.payload),
    ];
    for party in [RIVAL, ACCOMPLICE] {
        for (adapter, method, path) in requests {
            let [left, right] = twins.chains.each_mut().map(|chain| chain.request(party, adapter, method, path, ""));
            assert_eq!(left, right, "{method:?} {path} shows a secret");
        }
    }
}

fn mint(token: Address, to: Address, amount: u64) -> Message {
    Message::new(token, "mint(address,uint256)", &arguments![to, amount])
}

fn deploy_at_fixed_address(chain: &mut Chain, name: &str, arguments: &[Argument]) -> Address {
    let (deployment, contract) = at_fixed_address(name, arguments);
    chain.send(ISSUER, deployment);
    contract
}

/// The call of the CREATE2 proxy, and the address of the new contract.
pub fn at_fixed_address(name: &str, arguments: &[Argument]) -> (Message, Address) {
    let code = [&artifact(name).bytecode[..], &encode(arguments)].concat();
    let input = Bytes::from([&B256::ZERO[..], &code].concat());
    (Message { to: CREATE2_PROXY, input }, CREATE2_PROXY.create2_from_code(B256::ZERO, code))
}
