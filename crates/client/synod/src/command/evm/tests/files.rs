//! The values and the keys of a genesis file.

use alloy_primitives::{Address, B64, B256, U256};

use super::{file, header, read};
use crate::command::evm::dialect::Dialect;
use crate::command::evm::keys::{self, Treatment};
use crate::command::evm::object::Object;

const GETH: &str = r#""ethash": {}"#;
const BESU: &str = r#""qbft": {}"#;

#[test]
fn keys_suggest_the_client() {
    let rows = [
        (r#""clique": {"period": 5}"#, Dialect::Geth),
        (r#""clique": {"blockperiodseconds": 5}"#, Dialect::Besu),
        (r#""ethash": {"fixeddifficulty": 100}"#, Dialect::Besu),
        (BESU, Dialect::Besu),
        (r#""qbft": {"policy": 0}"#, Dialect::GoQuorum),
        (r#""transitions": []"#, Dialect::GoQuorum),
        (r#""isQuorum": true, "zeroBaseFee": true"#, Dialect::GoQuorum),
    ];
    for (config, dialect) in rows {
        assert_eq!(read(config, "").unwrap().rules.dialect, dialect, "{config}");
    }
}

#[test]
fn besu_reads_numbers_in_other_bases() {
    let more = r#""nonce": "10", "difficulty": "10", "timestamp": "010", "alloc": {"HOLDER": {"nonce": "10"}}"#;
    for (config, number, timestamp) in [(GETH, 10u64, 10), (BESU, 16, 8)] {
        let genesis = read(config, more).unwrap();
        assert_eq!(genesis.accounts.by_address[&Address::with_last_byte(0xaa)].nonce, Some(number));
        assert_eq!(genesis.header.nonce, B64::from(number));
        assert_eq!(genesis.header.difficulty, U256::from(number));
        assert_eq!(genesis.header.timestamp, timestamp);
        assert!(genesis.accounts.warnings().any(|warning| warning.contains("nonce lacks 0x")));
    }
}

#[test]
fn besu_fills_addresses_and_code_with_zeros() {
    let genesis = read(BESU, r#""coinbase": "0x1", "alloc": {"0x0aa": {"code": "0x102"}}"#).unwrap();
    assert_eq!(genesis.header.beneficiary, Address::with_last_byte(1));
    assert_eq!(genesis.accounts.by_address[&Address::with_last_byte(0xaa)].code, Some([1, 2].into()));
}

#[test]
fn accounts_have_exact_balances_and_hexadecimal_storage() {
    let account = r#"{"balance": 70000000000000000000001, "comment": "treasury", "storage": {"10": "20"}}"#;
    let genesis = read(GETH, &format!(r#""alloc": {{"HOLDER": {account}}}"#)).unwrap();
    let account = &genesis.accounts.by_address[&Address::with_last_byte(0xaa)];
    assert_eq!(account.balance.to_string(), "70000000000000000000001");
    assert_eq!(account.storage, Some([(B256::with_last_byte(0x10), B256::with_last_byte(0x20))].into()));
    assert_eq!(genesis.accounts.warnings().count(), 0);
}

#[test]
fn the_later_entry_of_an_address_counts() {
    let accounts = read(GETH, r#""alloc": {"HOLDER": {"balance": 1}, "0xHOLDER": {"balance": 2}}"#).unwrap().accounts;
    assert_eq!(accounts.by_address[&Address::with_last_byte(0xaa)].balance, U256::from(2));
    assert!(accounts.warnings().any(|warning| warning.contains("listed twice in alloc")));
}

#[test]
fn block_0_has_the_fields_that_its_client_writes() {
    let base_fee = |config| read(config, r#""baseFeePerGas": "0x7""#).unwrap().header.base_fee_per_gas;
    assert_eq!([GETH, BESU, r#""isQuorum": true, "londonBlock": 0"#].map(base_fee), [None, Some(7), None]);
    let osaka = read(r#""qbft": {}, "londonBlock": 0, "osakaTime": 0"#, r#""parentBeaconBlockRoot": "0x07""#);
    let header = osaka.unwrap().header;
    assert_eq!(header.parent_beacon_block_root, Some(B256::with_last_byte(7)));
    assert!(header.withdrawals_root.is_some() && header.requests_hash.is_some());
}

#[test]
fn invalid_values_are_refused_by_name() {
    let rows = [
        (r#""chainId": null"#, "", "config.chainId is missing"),
        (r#""chainId": 7.0"#, "", "config.chainId: the number 7.0 must be whole"),
        (r#""londonBlock": 0"#, r#""baseFeePerGas": "0x10000000000000000""#, "is too large"),
        (GETH, r#""number": "0x1""#, "must be zero"),
        (GETH, r#""alloc": {"0x0aa": {}}"#, "alloc.0x0aa is not an address"),
        (BESU, r#""alloc": {"0HOLDER": {}}"#, "is not an address"),
        (BESU, r#""nonce": "1_0""#, "nonce is not a number in base 16"),
        (r#""QBFT": {"miningbeneficiary": "0x12"}"#, "", "miningBeneficiary is not an address"),
    ];
    for (config, more, reason) in rows {
        let refused = read(config, more).err().unwrap();
        assert!(refused.contains(reason), "{config} {more}: {refused}");
    }
}

#[test]
fn each_key_has_its_treatment() {
    let rows = [
        (r#""isQuorum": true, "londonBlock": 0"#, "londonBlock", Treatment::Skipped),
        (r#""isQuorum": true, "contractSizeLimit": 9"#, "contractSizeLimit", Treatment::Skipped),
        (r#""ibft": {"policy": 0, "blockReward": 1}"#, "ibft.blockReward", Treatment::Skipped),
        (r#""qbft": {"blockrewrad": 1}"#, "qbft.blockrewrad", Treatment::Skipped),
        (r#""qbft": {"pertxgaslimit": 1}"#, "qbft.pertxgaslimit", Treatment::Followed),
        (r#""transitions": {"qbft": [{"validators": []}]}"#, "transitions.qbft.validators", Treatment::Unneeded),
        (r#""qbft": {}, "transitions": {"ibft2": []}"#, "transitions.ibft2", Treatment::Skipped),
        (r#""qbft": {}, "transitions": {"qbtf": []}"#, "transitions.qbtf", Treatment::Skipped),
        (r#""transitions": {"clique": [{"blockreward": 1}]}"#, "transitions.clique.blockreward", Treatment::Skipped),
        (r#""fixeddifficulty": {}"#, "fixeddifficulty", Treatment::Followed),
        (r#""chainId": 8"#, "chainId", Treatment::Repeated),
        (r#""evmStackSize": 1024"#, "evmStackSize", Treatment::Unneeded),
        (r#""evmStackSize": 2048"#, "evmStackSize", Treatment::Unsupported),
        (r#""ecCurve": "secp256r1""#, "ecCurve", Treatment::Unsupported),
        (r#""amsterdamTime": 1009"#, "amsterdamTime", Treatment::Unsupported),
        (r#""amsterdamTime": 1010"#, "amsterdamTime", Treatment::Unneeded),
        (r#""constantinopleBlock": 0"#, "constantinopleBlock", Treatment::Followed),
        (r#""constantinopleBlock": 0, "qbft": {}"#, "constantinopleBlock", Treatment::Unsupported),
        (r#""daoForkBlock": 5, "daoForkSupport": true"#, "daoForkBlock", Treatment::Unsupported),
        (r#""blobSchedule": {"cancun": {"baseFeeUpdateFraction": 1}}"#, "blobSchedule", Treatment::Unsupported),
    ];
    for (config, key, treatment) in rows {
        let rules = read(config, "").unwrap().rules;
        let keys = keys::sort(&Object::parse(&file(config, "")).unwrap(), &rules, &header(9)).unwrap();
        assert!(keys.get(&treatment).is_some_and(|names| names.contains(&format!("config.{key}"))), "{keys:?}");
        assert_eq!(keys::describe(&keys, rules.dialect).concat().contains(key), treatment != Treatment::Followed);
    }
}
