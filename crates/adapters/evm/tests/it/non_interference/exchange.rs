//! A rival creates a pair in the Uniswap factory of another bank. The pair works, and neither side gains power over it.

use alloy_primitives::{Address, B256};
use serde_json::{Value, json};

use super::abi::{Message, arguments};
use super::chain::{Chain, Party};
use super::market::{BUYER, ISSUER, RIVAL};
use super::twins::call_object;

#[test]
fn a_pair_in_the_factory_of_another_bank_works() {
    for (rules, are_reserves_public) in [("public factory", true), ("none", false)] {
        let mut chain = Chain::new();
        let factory = chain.deploy(ISSUER, "UniswapV2Factory", &arguments![ISSUER.address()]);
        assert_eq!(rules_of(&mut chain, factory)["isFactory"], true);
        chain.result(ISSUER, "access_setRules", &json!([factory, rules]));
        let mut tokens = [(); 2].map(|()| chain.deploy(RIVAL, "Share", &[]));
        tokens.sort();
        for token in tokens {
            chain.protect(RIVAL, token, &json!({"preset": "erc20", "readers": [RIVAL.id()]}));
        }

        let pair = create_pair(&mut chain, RIVAL, factory, tokens);
        assert_eq!(rules_of(&mut chain, pair)["manager"], pair.to_string());
        let pay_in = |token, amount: u64| Message::new(token, "mint(address,uint256)", &arguments![pair, amount]);
        for token in tokens {
            chain.send(RIVAL, pay_in(token, 1_000_000));
        }
        chain.send(RIVAL, Message::new(pair, "mint(address)", &arguments![RIVAL.address()]));
        chain.send(RIVAL, pay_in(tokens[0], 1_000));
        chain.send(
            BUYER,
            Message::new(pair, "swap(uint256,uint256,address,bytes)", &arguments![0, 900, BUYER.address(), ""]),
        );
        chain.send(RIVAL, Message::new(pair, "transfer(address,uint256)", &arguments![pair, 500_000]));
        chain.send(RIVAL, Message::new(pair, "burn(address)", &arguments![RIVAL.address()]));

        let bought = Message::new(tokens[1], "balanceOf(address)", &arguments![BUYER.address()]);
        assert!(call(&mut chain, RIVAL, &bought)["result"].as_str().unwrap().ends_with("0384"));
        let reserves = call(&mut chain, BUYER, &Message::new(pair, "getReserves()", &[]));
        assert_eq!(reserves["result"].is_string(), are_reserves_public, "{reserves}");
    }
}

/// Any other organisation could have created the same pair.
#[test]
fn the_bank_does_not_manage_a_pair_of_its_open_factory() {
    let mut chain = Chain::new();
    let factory = chain.deploy(ISSUER, "UniswapV2Factory", &arguments![ISSUER.address()]);
    let own = create_pair(&mut chain, ISSUER, factory, [1, 2].map(Address::repeat_byte));
    assert_eq!(rules_of(&mut chain, own)["manager"], ISSUER.id());
    chain.open(ISSUER, factory);
    let shared = create_pair(&mut chain, ISSUER, factory, [1, 3].map(Address::repeat_byte));
    assert_eq!(rules_of(&mut chain, shared)["manager"], shared.to_string());
}

fn create_pair(chain: &mut Chain, party: Party, factory: Address, [first, second]: [Address; 2]) -> Address {
    let receipt = chain.send(party, Message::new(factory, "createPair(address,address)", &arguments![first, second]));
    let first_word: B256 = receipt["logs"][0]["data"].as_str().unwrap()[..66].parse().unwrap();
    Address::from_word(first_word)
}

fn rules_of(chain: &mut Chain, contract: Address) -> Value {
    chain.result(BUYER, "access_getRules", &json!([contract]))
}

fn call(chain: &mut Chain, party: Party, message: &Message) -> Value {
    chain.rpc(party, "eth_call", &json!([call_object(Address::ZERO, message)]))
}
