//! The change feed has the logs of `eth_getLogs`.

use super::*;

fn feed(world: &mut World, number: u8, only: &[&str], count_max: u32) -> Vec<Value> {
    world.network.actor = org(number).actor;
    world.network.feed(only, count_max).iter().map(|event| event["log"].clone()).collect()
}

#[test]
fn each_organisation_gets_what_it_can_search() {
    let mut world = World::new();
    let (notes, proxy) = (world.notes, world.proxy());
    world.send(ADMIN, notes, allow(U256::ONE, org_word(3), true));
    for _ in 0..3 {
        let sign = |(number, to)| (number, world.sign(number, to, 0, note(0b111, B256::ZERO)));
        let transactions = [(1, notes), (2, proxy), (2, notes)].map(sign);
        world.block(transactions.into());
    }
    for (number, count) in [(1, 9), (2, 18), (3, 6), (4, 0)] {
        let all = world.result(&org(number), "eth_getLogs", json!([{"fromBlock": "0x0"}]));
        let named = world.result(&org(number), "eth_getLogs", json!([{"fromBlock": "0x0", "address": proxy}]));
        assert_eq!(all.as_array().unwrap().len(), count);
        for count_max in [1, 4, 1_000] {
            assert_eq!(json!(feed(&mut world, number, &[], count_max)), all);
            assert_eq!(json!(feed(&mut world, number, &[&format!("evm/main/{proxy}")], count_max)), named);
        }
    }
}

#[test]
fn expensive_rules_of_others_leave_no_gap() {
    let mut world = World::new();
    let (notes, expensive) = (world.notes, world.proxy());
    world.send(ADMIN, notes, allow(U256::ZERO, org_word(3), true));
    world.send(ADMIN, expensive, input("setFault(uint8)", &[U256::from(5)]));
    // Their rules take more gas than one read has.
    let sign = |number| (1, world.sign(1, if number % 100 == 0 { notes } else { expensive }, 0, note(255, B256::ZERO)));
    let transactions = (0..=400).map(sign).collect();
    world.block(transactions);
    assert_eq!(feed(&mut world, 3, &[], 1_000).len(), 5);
}
