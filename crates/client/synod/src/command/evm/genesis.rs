//! The content of `genesis.json`, as geth and Besu read it.
//!
//! Keys have any letter case. Unknown ones are skipped, even if they look misspelt: the chain has run without them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use alloy_genesis::{ChainConfig, Genesis, GenesisAccount};
use alloy_primitives::{Address, B256, U256};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use synod_evm::geth::{Account, AnyCase, Data, HexAddress, Integer, Word};

use super::authority::{self, Rules};
use crate::failure::{Failure, Hint};

/// Parses `text`, which is the content of the file at `path`.
pub fn parse(text: &[u8], path: &Path) -> Result<(Genesis, Rules), Failure> {
    let hint = "use the file with which the chain has begun; it has config.chainId, gasLimit and difficulty";
    let invalid = |reason: &str| format!("{} is not valid: {reason}", path.display());
    let file = serde_json::from_slice::<AnyCase<File>>(text).map_err(|error| {
        invalid(&synod_types::text::explain(&error.to_string(), &String::from_utf8_lossy(text), error.line()))
    });
    let AnyCase(file) = file.hint(hint)?;
    let config = serde_json::from_str::<AnyCase<Config>>(file.config.get());
    let rules = serde_json::from_str::<AnyCase<authority::Config>>(file.config.get());
    let (AnyCase(config), AnyCase(rules)) = config
        .and_then(|config| Ok((config, rules?)))
        .map_err(|error| invalid(&format!("config: {error}")))
        .hint(hint)?;
    let rules = Rules::try_from(rules).map_err(|reason| invalid(&reason)).hint(hint)?;
    if [file.number, file.gas_used].into_iter().flatten().any(|Integer(value)| value != 0) {
        return Err(Failure::new(invalid("number and gasUsed must be zero"), hint));
    }
    if let Some(repeated @ [first, ..]) = file.alloc.as_ref().map(|alloc| &alloc.repeated[..]) {
        let count = repeated.len();
        eprintln!(
            "warning: {first} is listed twice in alloc ({count} such entries in all); the later one counts, as in geth"
        );
    }
    Ok((Genesis { config: config.into(), ..file.into() }, rules))
}

/// The member `alloc`. The chain has run with the later of two entries for an address, so that counts.
#[derive(Default)]
struct Alloc {
    accounts: BTreeMap<Address, Account>,
    repeated: Vec<Address>,
}

impl<'de> Deserialize<'de> for Alloc {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Alloc {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("accounts by address")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut map: M) -> Result<Self, M::Error> {
        while let Some((HexAddress(address), account)) = map.next_entry()? {
            self.repeated.extend(self.accounts.insert(address, account).map(|_| address));
        }
        Ok(self)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct File {
    /// Has a [`Config`] and an [`authority::Config`].
    config: Box<RawValue>,
    gas_limit: Integer<u64>,
    difficulty: Integer<U256>,
    alloc: Option<Alloc>,
    nonce: Option<Integer<u64>>,
    timestamp: Option<Integer<u64>>,
    extra_data: Option<Data>,
    mix_hash: Option<Word>,
    coinbase: Option<HexAddress>,
    parent_hash: Option<Word>,
    number: Option<Integer<u64>>,
    gas_used: Option<Integer<u64>>,
    base_fee_per_gas: Option<Integer<u64>>,
    excess_blob_gas: Option<Integer<u64>>,
    blob_gas_used: Option<Integer<u64>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    chain_id: Integer<u64>,
    homestead_block: Option<Integer<u64>>,
    eip150_block: Option<Integer<u64>>,
    eip158_block: Option<Integer<u64>>,
    byzantium_block: Option<Integer<u64>>,
    constantinople_block: Option<Integer<u64>>,
    petersburg_block: Option<Integer<u64>>,
    /// Besu's older name for Petersburg.
    constantinople_fix_block: Option<Integer<u64>>,
    istanbul_block: Option<Integer<u64>>,
    muir_glacier_block: Option<Integer<u64>>,
    berlin_block: Option<Integer<u64>>,
    london_block: Option<Integer<u64>>,
    arrow_glacier_block: Option<Integer<u64>>,
    gray_glacier_block: Option<Integer<u64>>,
    shanghai_time: Option<Integer<u64>>,
    cancun_time: Option<Integer<u64>>,
    prague_time: Option<Integer<u64>>,
    osaka_time: Option<Integer<u64>>,
}

/// What geth takes in place of a gas limit of zero (`params.GenesisGasLimit`).
const GAS_LIMIT_DEFAULT: u64 = 4_712_388;

impl From<File> for Genesis {
    fn from(file: File) -> Self {
        let Alloc { accounts, .. } = file.alloc.unwrap_or_default();
        Self {
            gas_limit: if file.gas_limit.0 == 0 { GAS_LIMIT_DEFAULT } else { file.gas_limit.0 },
            difficulty: file.difficulty.0,
            alloc: accounts.into_iter().map(|(address, fields)| (address, account(fields))).collect(),
            nonce: value(file.nonce).unwrap_or_default(),
            timestamp: value(file.timestamp).unwrap_or_default(),
            extra_data: file.extra_data.unwrap_or_default().0,
            mix_hash: B256::from(file.mix_hash.unwrap_or_default().0),
            coinbase: file.coinbase.unwrap_or_default().0,
            parent_hash: file.parent_hash.map(|Word(hash)| B256::from(hash)),
            base_fee_per_gas: value(file.base_fee_per_gas).map(u128::from),
            excess_blob_gas: value(file.excess_blob_gas),
            blob_gas_used: value(file.blob_gas_used),
            ..Self::default()
        }
    }
}

/// Besu's files may name only the last of several forks with the same rules for transactions.
impl From<Config> for ChainConfig {
    fn from(config: Config) -> Self {
        let petersburg = config.petersburg_block.or(config.constantinople_fix_block);
        Self {
            chain_id: config.chain_id.0,
            homestead_block: value(config.homestead_block),
            eip150_block: value(config.eip150_block),
            eip158_block: value(config.eip158_block),
            byzantium_block: value(config.byzantium_block),
            constantinople_block: value(config.constantinople_block.or(petersburg)),
            istanbul_block: value(config.istanbul_block.or(config.muir_glacier_block)),
            berlin_block: value(config.berlin_block),
            london_block: value(config.london_block.or(config.arrow_glacier_block).or(config.gray_glacier_block)),
            shanghai_time: value(config.shanghai_time),
            cancun_time: value(config.cancun_time),
            prague_time: value(config.prague_time),
            osaka_time: value(config.osaka_time),
            ..Self::default()
        }
    }
}

fn value(given: Option<Integer<u64>>) -> Option<u64> {
    given.map(|Integer(value)| value)
}

fn account(Account { balance, nonce, code, storage, .. }: Account) -> GenesisAccount {
    let storage = storage.into_iter().map(|(slot, word)| (B256::from(slot), B256::from(word))).collect();
    GenesisAccount { balance, nonce: Some(nonce), code: Some(code), storage: Some(storage), ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOLDER: &str = "00000000000000000000000000000000000000aa";

    /// A file with these members of `config`, and further members after the required ones.
    fn read(config: &str, more: &str) -> Result<Genesis, String> {
        let text = format!(r#"{{"Config": {{{config}}}, "gaslimit": "8000000", "difficulty": "0x1"{more}}}"#);
        parse(text.as_bytes(), Path::new("genesis.json"))
            .map(|(genesis, _)| genesis)
            .map_err(|failure| failure.to_string())
    }

    #[test]
    fn keys_have_any_letter_case() {
        let config = r#""chainID": 7102, "constantinoplefixblock": 3, "EIP150Block": 2, "ethash": {}"#;
        let Genesis { config, gas_limit, mix_hash, .. } = read(config, r#", "mixhash": "0x07""#).unwrap();
        assert_eq!((config.chain_id, config.eip150_block, config.constantinople_block), (7102, Some(2), Some(3)));
        assert_eq!((gas_limit, mix_hash), (8_000_000, B256::with_last_byte(7)));
    }

    #[test]
    fn accounts_have_exact_balances_and_hexadecimal_storage() {
        let account = r#"{"balance": 70000000000000000000001, "comment": "treasury", "storage": {"10": "20"}}"#;
        let genesis = read(r#""chainId": 7"#, &format!(r#", "alloc": {{"{HOLDER}": {account}}}"#)).unwrap();
        let account = &genesis.alloc[&Address::with_last_byte(0xaa)];
        assert_eq!(account.balance.to_string(), "70000000000000000000001");
        assert_eq!(account.storage, Some([(B256::with_last_byte(0x10), B256::with_last_byte(0x20))].into()));
    }

    #[test]
    fn the_later_entry_of_an_address_counts() {
        let twice = format!(r#"{{"{HOLDER}": {{"balance": 1}}, "0x{}": {{"balance": 2}}}}"#, HOLDER.to_uppercase());
        let Alloc { accounts, repeated } = serde_json::from_str(&twice).unwrap();
        assert_eq!(repeated, [Address::with_last_byte(0xaa)]);
        assert_eq!(accounts[&repeated[0]].balance, U256::from(2));
    }

    #[test]
    fn doubtful_files_are_refused() {
        let rows = [
            ("", "", "missing field `chainId`"),
            (r#""chain_id": 7"#, r#", "chainId": 7"#, "missing field `chainId`"),
            (r#""chainId": 7, "chainID": 8"#, "", "duplicate field `chainId`"),
            (r#""chainId": 7.0"#, "", "must be whole"),
            (r#""chainId": 7"#, r#", "baseFeePerGas": "0x10000000000000000""#, "is too large"),
            (r#""chainId": 7"#, r#", "number": "0x1""#, "must be zero"),
            (r#""chainId": 7, "QBFT": {"miningbeneficiary": "0x12"}"#, "", "is not an address"),
        ];
        for (config, more, reason) in rows {
            let refused = read(config, more).unwrap_err();
            assert!(refused.contains(reason), "{config}{more}: {refused}");
        }
    }
}
