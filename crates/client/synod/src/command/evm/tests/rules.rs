//! The forks, rewards and limits of a block.

use alloy_consensus::Header;
use alloy_primitives::Address;
use synod_evm::CODE_SIZE_MAX;

use super::{header, read};
use crate::command::evm::authority::{Authority, Engine};
use crate::command::evm::forks::Fork;

const FIXED: Address = Address::with_last_byte(0xaa);
const PROPOSER: Address = Address::with_last_byte(0xbb);

fn authority(config: &str, number: u64) -> Authority {
    let header = Header { beneficiary: PROPOSER, ..header(number) };
    read(config, "").unwrap().rules.authority(&header).unwrap().unwrap()
}

/// Beneficiary, reward and largest contract in the block `number`.
fn terms(config: &str, number: u64) -> (Address, u64, u64) {
    let authority = authority(config, number);
    (authority.beneficiary, authority.reward.to(), authority.code_size_max)
}

#[test]
fn each_client_takes_only_the_forks_that_it_knows() {
    let rows = [
        (r#""isQuorum": true, "istanbulBlock": 0, "londonBlock": 0, "shanghaiTime": 0"#, Fork::Istanbul),
        (r#""isQuorum": true, "yoloV3Block": 0"#, Fork::Berlin),
        (r#""constantinoplefixblock": 0"#, Fork::Petersburg),
        (r#""qbft": {}, "muirglacierblock": 0"#, Fork::Istanbul),
        (r#""qbft": {}, "mergeNetSplitBlock": 0"#, Fork::Merge),
        (r#""londonBlock": 0, "mergeNetSplitBlock": 0"#, Fork::London),
    ];
    for (config, fork) in rows {
        assert_eq!(read(config, "").unwrap().rules.forks.at(&header(1)), fork, "{config}");
    }
}

#[test]
fn transitions_of_besu_begin_at_a_block_or_a_time() {
    let config = r#""shanghaiTime": 1007, "contractsizelimit": 2147483647,
        "qbft": {"blockreward": "0x10", "miningbeneficiary": "HOLDER"},
        "transitions": {"qbft": [{"block": 1009, "blockreward": "3"}, {"block": 5, "miningbeneficiary": ""}]}"#;
    let expected = [(FIXED, 16, CODE_SIZE_MAX), (PROPOSER, 16, CODE_SIZE_MAX), (PROPOSER, 3, CODE_SIZE_MAX)];
    assert_eq!([4, 8, 9].map(|number| terms(config, number)), expected);
}

#[test]
fn qbft_inherits_nothing_from_ibft() {
    let config = r#""ibft2": {"blockreward": "5", "miningbeneficiary": "HOLDER"}, "qbft": {"startBlock": 3},
        "transitions": {"ibft2": [{"block": 4, "blockreward": "6"}]}"#;
    assert_eq!([2, 4].map(|number| terms(config, number)), [(FIXED, 5, 24_576), (PROPOSER, 0, 24_576)]);
}

#[test]
fn goquorum_counts_in_kib_and_shows_the_proposer() {
    let config = r#""qbft": {"policy": 0}, "maxCodeSize": 32, "maxCodeSizeConfig": [{"block": 2, "size": 64}],
        "transitions": [{"block": 3, "contractsizelimit": 128, "miningBeneficiary": "HOLDER", "blockReward": 7},
            {"block": 4, "beneficiaryMode": "validators"}]"#;
    let expected = [(PROPOSER, 0, 24_576), (PROPOSER, 0, 64 << 10), (FIXED, 7, 128 << 10), (PROPOSER, 7, 128 << 10)];
    assert_eq!([1, 2, 3, 4].map(|number| terms(config, number)), expected);
    assert_eq!([3, 4].map(|number| authority(config, number).deviations.coinbase), [Some(PROPOSER), None]);
}

#[test]
fn a_transition_can_name_the_first_engine() {
    let genesis = read(r#""transitions": [{"block": 0, "algorithm": "qbft"}]"#, "").unwrap();
    assert_eq!(genesis.rules.engine, Some(Engine::Bft));
}

#[test]
fn raft_pays_the_rewards_of_proof_of_work() {
    let config = r#""isQuorum": true, "byzantiumBlock": 2, "constantinopleBlock": 3"#;
    assert_eq!([1, 2, 3].map(|number| terms(config, number).1), [5, 3, 2].map(|ether| ether * 10u64.pow(18)));
}

#[test]
fn fixeddifficulty_is_another_name_for_ethash() {
    for engine in ["ethash", "fixeddifficulty"] {
        let config = format!(r#""{engine}": {{}}, "berlinBlock": 0, "contractSizeLimit": 30000"#);
        assert_eq!(terms(&config, 1), (PROPOSER, 2 * 10u64.pow(18), 30_000));
    }
}

#[test]
fn system_calls_need_all_three_contracts() {
    let two = r#""qbft": {}, "pragueTime": 0,
        "withdrawalRequestContractAddress": "0xaa", "consolidationRequestContractAddress": "0xbb""#;
    assert_eq!(authority(two, 1).deviations.request_contracts, None);
    let three = format!(r#"{two}, "depositContractAddress": "0xcc""#);
    assert_eq!(authority(&three, 1).deviations.request_contracts, Some([FIXED, PROPOSER]));
}

#[test]
fn pertxgaslimit_replaces_the_cap_of_osaka() {
    let config = r#""osakaTime": 1002, "qbft": {"pertxgaslimit": 50000000},
        "transitions": {"qbft": [{"block": 1003, "pertxgaslimit": "0x0"}]}"#;
    let caps = [1, 2, 3].map(|number| authority(config, number).deviations.transaction_gas_max);
    assert_eq!(caps, [None, Some(50_000_000), Some(u64::MAX)]);
}
