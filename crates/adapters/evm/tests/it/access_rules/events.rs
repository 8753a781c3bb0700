//! Who reads the events of a contract with a table.

use super::*;
use crate::confidential::{allow, note};

const TAKER: u8 = 4;

/// A desk at which everyone may offer, and whose event is for these readers.
fn offering_desk(world: &mut World, readers: Value) -> Address {
    let rules = json!({"readers": [actor(READER)], "functions": {OFFER: ["everyone"]}, "events": {OFFERED: readers}});
    world.protected_desk(&rules)
}

fn holders_offer() -> Bytes {
    offer(address(HOLDER), address(TAKER))
}

#[test]
fn topics_and_data_words_name_readers() {
    let mut world = new_world();
    let desk = offering_desk(&mut world, json!(["maker", "taker"]));
    world.transact(ADMIN, desk, holders_offer());
    let [maker, taker, rival] = [HOLDER, TAKER, RIVAL].map(|number| world.log_in(number, number));
    let counts =
        [maker, taker, org(READER), auditor(), rival, org(HOLDER)].map(|client| world.count_logs(&client, desk));
    assert_eq!(counts, [1, 1, 1, 1, 0, 0]);
}

#[test]
fn the_sender_reads_only_what_the_rule_allows() {
    let mut world = new_world();
    let desk = offering_desk(&mut world, json!(["maker"]));
    let foreign = world.transact(RIVAL, desk, holders_offer());
    let own = world.transact(RIVAL, desk, offer(address(RIVAL), address(TAKER)));
    let rival = world.log_in(RIVAL, RIVAL);
    let tracer = json!({"tracer": "callTracer", "tracerConfig": {"withLog": true}});
    let count = |list: &Value| list.as_array().map_or(0, Vec::len);
    for client in [&rival, &org(RIVAL)] {
        for (hash, expected) in [(foreign, 0), (own, 1)] {
            let trace = world.result(client, "debug_traceTransaction", json!([hash, tracer]));
            assert_eq!([count(&world.receipt(client, hash)["logs"]), count(&trace["logs"])], [expected; 2]);
        }
    }
    assert_eq!(world.receipt(&rival, foreign)["logsBloom"], json!(alloy_primitives::Bloom::ZERO));

    // The latest table decides about earlier events too.
    world.protect(desk, &json!({"events": {OFFERED: ["transaction sender"]}}));
    assert_eq!([rival, org(TAKER)].map(|client| world.count_logs(&client, desk)), [2, 0]);
}

#[test]
fn a_simulation_shows_only_what_the_rule_allows() {
    let mut world = new_world();
    let rival = world.log_in(RIVAL, RIVAL);
    let tracer = json!({"tracer": "callTracer", "tracerConfig": {"withLog": true}});
    for (readers, is_shown) in [("maker", false), ("transaction sender", true), ("everyone", true)] {
        let call = json!({"to": offering_desk(&mut world, json!([readers])), "data": holders_offer()});
        let simulated = world.result(&rival, "eth_simulateV1", json!([{"blockStateCalls": [{"calls": [call]}]}]));
        let traced = world.result(&rival, "debug_traceCall", json!([call, "latest", tracer]));
        let logs = [&simulated[0]["calls"][0]["logs"][0], &traced["logs"][0]];
        assert_eq!(logs.map(Value::is_object), [is_shown; 2], "{readers}");
    }
}

#[test]
fn an_entry_needs_the_same_number_of_topics() {
    let mut world = new_world();
    let desk = world.desk();
    world.transact(ADMIN, desk, holders_offer());
    assert_eq!(world.count_logs(&org(RIVAL), desk), 1);
    for (event, expected) in [("Offered(address indexed, uint256 indexed, address)", 0), (OFFERED, 1)] {
        world.protect(desk, &json!({"events": {event: ["everyone"]}}));
        assert_eq!(world.count_logs(&org(RIVAL), desk), expected, "{event}");
    }
}

#[test]
fn a_log_without_topics_is_only_for_readers() {
    let mut world = new_world();
    let emitter = world.install("5f5fa0");
    world.protect(emitter, &json!({"readers": [actor(READER)], "functions": {"receive": ["everyone"]}}));
    world.transact(RIVAL, emitter, Bytes::new());
    assert_eq!([READER, RIVAL].map(|number| world.count_logs(&org(number), emitter)), [1, 0]);
}

#[test]
fn the_table_and_the_contracts_rule_must_agree() {
    let mut world = new_world();
    let notes = world.notes;
    world.transact(ADMIN, notes, note(1, B256::ZERO));
    for number in [READER, RIVAL] {
        world.transact(ADMIN, notes, allow(U256::ZERO, org_word(number), true));
    }
    // The table does not open `canReadEvent`, but the nodes' own call is exempt.
    world.protect(notes, &json!({"readers": [actor(READER), actor(HOLDER)]}));
    assert_eq!([READER, RIVAL, HOLDER].map(|number| world.count_logs(&org(number), notes)), [1, 0, 0]);
}

#[test]
fn the_reader_of_a_log_gets_a_blank_transaction() {
    let mut world = new_world();
    let desk = offering_desk(&mut world, json!(["taker"]));
    let hash = world.transact(HOLDER, desk, holders_offer());
    let taker = world.log_in(TAKER, TAKER);
    let blank = world.result(&taker, "eth_getTransactionByHash", json!([hash]));
    let fields = ["hash", "from", "to", "input", "gas", "nonce"].map(|field| blank[field].clone());
    assert_eq!(json!(fields), json!([hash, Address::ZERO, Address::ZERO, "0x", "0x0", "0x0"]));
    assert_eq!(world.result(&taker, "eth_getBlockByNumber", json!(["latest", true]))["transactions"], json!([blank]));
    assert_eq!(world.result(&taker, "eth_getBlockReceipts", json!(["latest"])), json!([world.receipt(&taker, hash)]));
    assert!(world.result(&taker, "debug_getRawTransaction", json!([hash])).is_null());

    assert!(world.result(&org(RIVAL), "eth_getTransactionByHash", json!([hash])).is_null());
    assert_eq!(world.result(&org(RIVAL), "eth_getBlockByNumber", json!(["latest", true]))["transactions"], json!([]));
}
