//! Calls and gas estimates, with their overrides and the contracts that every chain has.

use alloy_primitives::{Address, B256, Bytes, TxKind, U256, hex, keccak256};
use serde_json::{Value, json};

use crate::common::Network;
use crate::common::token::{self, SUPPLY, input, transfer, word};
use crate::common::wallet::{self, Wallet};

#[test]
fn an_estimate_suffices_and_is_not_much_more_than_needed() {
    let (alice, bob) = (Wallet::new(1), Wallet::new(2));
    let mut network = token::network(&[alice]);
    let plain =
        json!({"from": alice.address, "to": bob.address, "value": "0x1", "nonce": "0x0", "maxFeePerGas": "0x1"});
    assert_eq!(network.result("eth_estimateGas", json!([plain, "pending"])), "0x5208");
    let contract = token::deploy(&mut network, &alice);
    let transfer = transfer(bob.address, 1);
    let call = json!({"from": alice.address, "to": contract, "data": transfer});
    let gas = network.result("eth_estimateGas", json!([call])).as_str().unwrap().parse::<U256>().unwrap().to::<u64>();

    let send = |nonce, gas_limit| {
        let tx = wallet::legacy(nonce, TxKind::Call(contract), 0, transfer.clone());
        alice.signed(alloy_consensus::TxLegacy { gas_limit, ..tx })
    };
    let hash = network.result("eth_sendRawTransaction", json!([send(1, gas)]));
    let receipt = network.result("eth_getTransactionReceipt", json!([hash]));
    assert_eq!(receipt["status"], "0x1");
    let used = receipt["gasUsed"].as_str().unwrap().parse::<U256>().unwrap().to::<u64>();
    assert!((used..used * 102 / 100).contains(&gas), "{used} used, {gas} estimated");
}

#[test]
fn an_estimate_suffices_in_a_later_second_and_block() {
    let mut network = token::network(&[]);
    let now = network.time.seconds();
    // Each contract first tests whether it runs later than in the next block at this time. It then runs the rest, or else stops.
    let [later_second, later_block] = [format!("63{now:08x}4211"), "63000000014311".to_owned()];
    let [write, revert] = ["60015f55", "5f5ffd"];
    for (is_later, rest, expected) in [
        (&later_second, write, 43_000..44_500),
        (&later_block, write, 43_000..44_500),
        (&later_second, revert, 21_000..21_500),
    ] {
        let contract = Address::repeat_byte(7);
        let code = json!({contract.to_string(): {"code": format!("0x{is_later}600b57005b{rest}")}});
        let gas = network.result("eth_estimateGas", json!([{"to": contract}, "latest", code]));
        let gas = gas.as_str().unwrap().parse::<U256>().unwrap().to::<u64>();
        assert!(expected.contains(&gas), "{is_later} {rest}: {gas}");
    }
}

#[test]
fn eth_call_accepts_state_and_block_overrides() {
    let (alice, bob) = (Wallet::new(1), Wallet::new(2));
    let mut network = token::network(&[]);
    let contract = token::deploy(&mut network, &alice);
    // balanceOf is the mapping in slot 1.
    let slot = keccak256([word(bob.address).to_be_bytes::<32>(), U256::from(1).to_be_bytes::<32>()].concat());
    let balance = json!({"to": contract, "data": input("balanceOf(address)", &[word(bob.address)])});
    let supply = json!({"to": contract, "data": input("totalSupply()", &[])});
    let word_of = |number: u64| json!(B256::from(U256::from(number)));
    let at = |account: Address, changes: Value| json!({account.to_string(): changes});
    let rows = [
        (&balance, at(contract, json!({"stateDiff": {slot.to_string(): word_of(77)}})), word_of(77)),
        (&supply, at(contract, json!({"stateDiff": {slot.to_string(): word_of(77)}})), word_of(SUPPLY)),
        (&supply, at(contract, json!({"state": {slot.to_string(): word_of(77)}})), word_of(0)),
        // PUSH1 5; PUSH0; MSTORE; PUSH1 32; PUSH0; RETURN.
        (&supply, at(contract, json!({"code": "0x60055f5260205ff3"})), word_of(5)),
    ];
    for (call, overrides, expected) in rows {
        assert_eq!(network.result("eth_call", json!([call, "latest", overrides])), expected, "{overrides}");
    }
    let paid = json!({"from": bob.address, "to": contract, "value": "0x5"});
    assert!(network.rpc("eth_call", json!([paid])).get("error").is_some());
    assert_eq!(network.result("eth_call", json!([paid, "latest", at(bob.address, json!({"balance": "0x5"}))])), "0x");
    // NUMBER TIMESTAMP as code without a contract: eth_call with `to` null returns what the code returns.
    let code = json!({"data": "0x435f5242602052 60405ff3".replace(' ', "")});
    let seen = network.result("eth_call", json!([code, "latest", {}, {"number": "0x64", "time": "0x65"}]));
    assert_eq!(seen, format!("0x{:064x}{:064x}", 100, 101));
}

#[test]
fn block_overrides_have_their_newer_and_older_names() {
    let mut network = token::network(&[]);
    // COINBASE, PREVRANDAO, BASEFEE, BLOBBASEFEE, GASLIMIT and TIMESTAMP, each a word of what the code returns.
    let opcodes = [0x41, 0x44, 0x48, 0x4a, 0x45, 0x42];
    let store = |(place, opcode): (u8, &u8)| [*opcode, 0x60, place * 32, 0x52];
    let mut code: Vec<u8> = (0..).zip(&opcodes).flat_map(store).collect();
    code.extend([0x60, 192, 0x5f, 0xf3]);
    let call = json!({"data": hex::encode_prefixed(code)});
    let words: String = (1..=6).map(|word| format!("{word:064x}")).collect();
    let (coinbase, random) = (Address::with_last_byte(1), B256::with_last_byte(2));
    let newer = json!({"feeRecipient": coinbase, "prevRandao": random, "baseFeePerGas": "0x3", "blobBaseFee": "0x4",
        "gasLimit": "0x5", "time": "0x6"});
    let older = json!({"coinbase": coinbase, "random": random, "baseFee": "0x3", "blobBaseFee": "0x4",
        "gasLimit": "0x5", "timestamp": "0x6", "difficulty": "0x7"});
    for overrides in [newer, older] {
        let seen = network.result("eth_call", json!([call, "latest", {}, overrides]));
        assert_eq!(seen, format!("0x{words}"), "{overrides}");
    }
    // TIMESTAMP; PUSH1 5; JUMPI; INVALID; JUMPDEST: fails at time 0 only.
    let later = json!({"data": "0x42600557fe5b"});
    assert!(network.rpc("eth_estimateGas", json!([later, "latest", {}, {"time": "0x6"}])).get("error").is_none());
    assert!(network.rpc("eth_estimateGas", json!([later, "latest", {}, {"time": "0x0"}])).get("error").is_some());
}

#[test]
fn precompiled_contracts_may_be_moved_in_a_question() {
    let mut network = token::network(&[]);
    let (identity, to) = (Address::with_last_byte(4), Address::repeat_byte(0x77));
    let call = |to: Address| json!({"to": to, "data": "0x1234"});
    let moved = json!({identity.to_string(): {"movePrecompileToAddress": to}});
    assert_eq!(network.result("eth_call", json!([call(identity)])), "0x1234");
    assert_eq!(network.result("eth_call", json!([call(to), "latest", moved])), "0x1234");
    assert_eq!(network.result("eth_call", json!([call(identity), "latest", moved])), "0x");

    let both = json!({to.to_string(): {"state": {}, "stateDiff": {}}});
    let no_precompile = json!({to.to_string(): {"movePrecompileToAddress": identity}});
    let taken = json!({identity.to_string(): {"movePrecompileToAddress": to}, to.to_string(): {"nonce": "0x1"}});
    for (overrides, message) in [
        (both, "has both 'state' and 'stateDiff'"),
        (no_precompile, "is not a precompile"),
        (taken, "is already overridden"),
    ] {
        let error = network.rpc("eth_call", json!([call(to), "latest", overrides]))["error"].clone();
        assert!(error["message"].as_str().unwrap().ends_with(message), "{error}");
    }
}

#[test]
fn a_view_may_use_more_gas_than_a_transaction() {
    let mut network = Network::new(&json!({"instances": [{"name": "main", "chain_id": 1, "gas_limit": 100_000}]}));
    // GAS; PUSH0; MSTORE; PUSH1 32; PUSH0; RETURN.
    let code = json!({"data": "0x5a5f5260205ff3"});
    let seen = network.result("eth_call", json!([code])).as_str().unwrap().parse::<U256>().unwrap();
    assert!((U256::from(49_000_000)..U256::from(50_000_000)).contains(&seen), "{seen}");
    let expensive = json!({"data": "0x5a5f5260205ff3", "gas": "0x30d40"});
    assert!(network.rpc("eth_estimateGas", json!([expensive])).get("error").is_none());
}

#[test]
fn calls_with_contradictory_fees_are_refused() {
    let mut network = token::network(&[]);
    for (fees, message) in [
        (json!({"maxFeePerGas": "0x1", "maxPriorityFeePerGas": "0x2"}), "max priority fee per gas higher"),
        (json!({"gasPrice": "0x1", "maxFeePerGas": "0x2"}), "both gasPrice and"),
    ] {
        for method in ["eth_call", "eth_estimateGas"] {
            let mut call = fees.clone();
            call["to"] = json!(Address::ZERO);
            let error = network.rpc(method, json!([call]))["error"].clone();
            assert!(error["message"].as_str().unwrap().starts_with(message), "{error}");
        }
    }
}

#[test]
fn calls_and_estimates_run_in_the_next_block() {
    let alice = Wallet::new(1);
    let mut network = token::network(&[]);
    network.result("eth_sendRawTransaction", json!([alice.send(0, Address::ZERO, 0, Bytes::new())]));
    let now = network.time.seconds();
    // NUMBER TIMESTAMP, returned by creation code.
    let code = json!({"data": "0x435f524260205260405ff3"});
    let seen = |number: u64, time: u64| format!("0x{number:064x}{time:064x}");
    for (later, tag) in [(0, "latest"), (7, "latest"), (8, "pending")] {
        network.time = synod_types::Time((now + later) * 1_000_000);
        assert_eq!(network.result("eth_call", json!([code, tag])), seen(2, now + later));
    }
    // A node whose clock is behind gives the latest block's time.
    network.time = synod_types::Time((now - 9) * 1_000_000);
    assert_eq!(network.result("eth_call", json!([code])), seen(2, now));
    // PUSH5 now + 60; TIMESTAMP; LT; PUSH1 10; JUMPI; STOP; JUMPDEST; PUSH0; PUSH0; REVERT: refused until a minute has passed.
    let locked = json!({"data": format!("0x64{:010x}4210600c57005b5f5ffd", now + 60)});
    assert!(network.rpc("eth_estimateGas", json!([locked])).get("error").is_some());
    network.time = synod_types::Time((now + 61) * 1_000_000);
    assert!(network.rpc("eth_estimateGas", json!([locked])).get("result").is_some());
}

#[test]
fn blob_proofs_are_checked_without_a_trusted_setup_to_load() {
    let mut network = token::network(&[]);
    // verify_kzg_proof_case_correct_proof_4_4 of the consensus tests.
    let commitment =
        hex!("8f59a8d2a1a625a17f3fea0fe5eb8c896db3764f3185481bc22f91b4aaffcca25f26936857bc3a7c2539ea8ec3a952b7");
    let z = hex!("73eda753299d7d483339d80809a1d80553bda402fffe5bfeffffffff00000000");
    let y = hex!("1522a4a7f34e1ea350ae07c29c96c7e79655aa926122e95fe69fcbd932ca49e9");
    let proof =
        hex!("a62ad71d14c5719385c0686f1871430475bf3a00f0aa3f7b8dd99a9abc2160744faf0070725e00b60ad9a026a15b1a8c");
    let mut versioned_hash = synod_crypto::sha256(&[&commitment]).0;
    versioned_hash[0] = 1;
    let mut call = |y: &[u8]| {
        let input = [&versioned_hash[..], &z, y, &commitment, &proof].concat();
        let to = Address::with_last_byte(10);
        network.rpc("eth_call", json!([{"to": to, "data": hex::encode_prefixed(input), "gas": "0x20000"}]))
    };
    let right = call(&y);
    assert_eq!(right["result"].as_str().unwrap().len(), 2 + 128, "{right}");
    assert!(call(&[0; 32]).get("error").is_some());
}

#[test]
fn predeploys_exist_unless_disabled() {
    let mut network = token::network(&[]);
    let expected = [
        "0x4e59b44847b379578588920cA78FbF26c0B4956C",
        "0x0000F90827F1C53a10cb7A02335B175320002935",
        "0xcA11bde05977b3631167028862bE2a173976CA11",
        "0x1820a4B7618BdE71Dce8cdc73aAB6C95905faD24",
    ];
    for address in expected {
        assert_ne!(network.result("eth_getCode", json!([address, "latest"])), "0x", "{address}");
    }
    let declined = json!({"instances": [{"name": "main", "chain_id": 1, "predeploys": false}]});
    let mut bare = Network::new(&declined);
    for address in expected {
        assert_eq!(bare.result("eth_getCode", json!([address, "latest"])), "0x", "{address}");
    }

    // aggregate3([(multicall, false, getChainId()), (multicall, true, noSuchFunction())]).
    let word_of = U256::from::<u64>;
    let call = |allow_failure: bool, selector: &[u8]| {
        let mut data = selector.to_vec();
        data.resize(32, 0);
        let head = [word(expected[2].parse().unwrap()), word_of(u64::from(allow_failure)), word_of(96), word_of(4)];
        [input_words(&head), data].concat()
    };
    let (first, second) = (call(false, &input("getChainId()", &[])), call(true, &input("noSuchFunction()", &[])));
    let head = input_words(&[word_of(32), word_of(2), word_of(64), word_of(64 + first.len() as u64)]);
    let data = [&input("aggregate3((address,bool,bytes)[])", &[])[..], &head, &first, &second].concat();
    let seen = network.result("eth_call", json!([{"to": expected[2], "data": hex::encode_prefixed(data)}]));
    let seen = hex::decode(seen.as_str().unwrap()).unwrap();
    let at = |place: usize| U256::from_be_slice(&seen[place * 32..][..32]).to::<u64>();
    // Offset and count, offsets of two results; a result is success, offset, size and bytes.
    assert_eq!([at(0), at(1), at(4), at(6), at(7)], [32, 2, 1, 32, wallet::CHAIN_ID]);
    assert_eq!([at(8), at(10)], [0, 0]);
}

fn input_words(words: &[U256]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_be_bytes::<32>()).collect()
}

#[test]
fn contracts_can_read_earlier_block_hashes() {
    let alice = Wallet::new(1);
    let mut network = token::network(&[]);
    for nonce in 0..3 {
        network.result("eth_sendRawTransaction", json!([alice.send(nonce, Address::ZERO, 0, Bytes::new())]));
    }
    for number in 0..3u64 {
        let block = network.result("eth_getBlockByNumber", json!([format!("{number:#x}"), false]));
        let history =
            json!({"to": "0x0000F90827F1C53a10cb7A02335B175320002935", "data": B256::from(U256::from(number))});
        assert_eq!(network.result("eth_call", json!([history])), block["hash"], "block {number}");
        // PUSH1 number; BLOCKHASH; PUSH0; MSTORE; PUSH1 32; PUSH0; RETURN.
        let opcode = json!({"data": format!("0x60{number:02x}405f5260205ff3")});
        assert_eq!(network.result("eth_call", json!([opcode])), block["hash"], "block {number}");
    }
}

#[test]
fn calls_with_authorizations_match_the_transaction() {
    let (alice, bob) = (Wallet::new(1), Wallet::new(2));
    let mut network = token::network(&[alice]);
    let contract = token::deploy(&mut network, &alice);
    let signed = bob.authorize(contract, 0);
    let object = |parity: Value| {
        let mut object = json!({
            "chainId": format!("{:#x}", signed.chain_id), "address": signed.address, "nonce": "0x0",
            "r": format!("{:#x}", signed.r()), "s": format!("{:#x}", signed.s()),
        });
        object.as_object_mut().unwrap().extend(parity.as_object().unwrap().clone());
        object
    };
    let parity = u64::from(signed.y_parity());
    let is_even = json!({"yParity": format!("{parity:#x}")});

    // Bob's account answers as the token does, if he authorized it.
    let name = token::input("totalSupply()", &[]);
    let call =
        |list: Value| json!([{"from": alice.address, "to": bob.address, "data": name, "authorizationList": list}]);
    assert_eq!(network.result("eth_call", call(json!([]))), "0x");
    for given in [&is_even, &json!({"v": format!("{:#x}", 27 + parity)})] {
        let answer = network.result("eth_call", call(json!([object(given.clone())])));
        assert_eq!(answer.as_str().unwrap().len(), 66, "{given}");
    }
    // An invalid signature authorizes nothing.
    assert_eq!(network.result("eth_call", call(json!([object(json!({"yParity": "0x5"}))]))), "0x");

    let plain = json!([{"from": alice.address, "to": bob.address, "authorizationList": [object(is_even.clone())]}]);
    let gas = network.result("eth_estimateGas", plain).as_str().unwrap().parse::<U256>().unwrap().to::<u64>();
    assert!(gas > 46_000, "{gas}");
    let tx = wallet::eip7702(1, bob.address, vec![signed.clone()], Bytes::new());
    let raw = alice.signed(alloy_consensus::TxEip7702 { gas_limit: gas, ..tx });
    let hash = network.result("eth_sendRawTransaction", json!([raw]));
    assert_eq!(network.result("eth_getTransactionReceipt", json!([hash]))["type"], "0x4");

    let many = vec![object(is_even); 1_201];
    let (code, message) = network.error("eth_estimateGas", json!([{"to": bob.address, "authorizationList": many}]));
    assert_eq!((code, message.as_str()), (-32_000, "intrinsic gas too low: have 30000000, want at least 30025000"));
}
