//! What a genesis file of Besu or GoQuorum says about fees, rewards and the size of contracts under proof of authority.

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, U256};
use secp256k1::ecdsa::{RecoverableSignature, RecoveryId};
use secp256k1::{Message, SECP256K1};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use synod_evm::CODE_SIZE_MAX;
use synod_evm::authority::{block_hash, istanbul_seal};
use synod_evm::geth::{AnyCase, Integer};

use crate::failure::Failure;

/// The rules of a chain. Under proof of work or of stake, it has no changes.
#[derive(Debug, Default)]
pub struct Rules {
    engine: Option<Engine>,
    /// Whether the client was GoQuorum.
    pub is_quorum: bool,
    /// In the order in which they apply.
    changes: Vec<Change>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Engine {
    Clique,
    Bft,
}

/// The members of `config` that [`Rules`] need.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Config {
    clique: Option<IgnoredAny>,
    ibft: Option<IgnoredAny>,
    istanbul: Option<IgnoredAny>,
    ibft2: Option<AnyCase<Change>>,
    qbft: Option<AnyCase<Change>>,
    /// A list in GoQuorum, and a list for each engine in Besu.
    transitions: Option<Box<RawValue>>,
    /// Besu's, in bytes.
    contract_size_limit: Option<Integer<u64>>,
    is_quorum: Option<bool>,
    /// GoQuorum's, in KiB.
    max_code_size: Option<Integer<u64>>,
    max_code_size_change_block: Option<Integer<u64>>,
    max_code_size_config: Option<Vec<AnyCase<Change>>>,
}

#[derive(Deserialize)]
struct ByEngine {
    ibft2: Option<Vec<AnyCase<Change>>>,
    qbft: Option<Vec<AnyCase<Change>>>,
}

/// The section of an engine, or a transition.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Change {
    #[serde(alias = "startBlock")]
    block: Option<Integer<u64>>,
    block_reward: Option<Integer<U256>>,
    /// Besu takes an empty text for the proposer.
    mining_beneficiary: Option<String>,
    /// GoQuorum's: `fixed`, or `validator` for the proposer.
    beneficiary_mode: Option<String>,
    /// GoQuorum's, in KiB.
    #[serde(alias = "size")]
    contract_size_limit: Option<Integer<u64>>,
    #[serde(skip)]
    code_bytes: Option<u64>,
}

/// After Shanghai, `block` in a transition of Besu is a time. No chain has this many blocks.
const TIME_MIN: u64 = 1_000_000_000;

/// The limit of EIP-170.
pub const CODE_SIZE_DEFAULT: u64 = 24_576;

impl TryFrom<Config> for Rules {
    type Error = String;

    fn try_from(config: Config) -> Result<Self, String> {
        let is_bft =
            config.ibft.is_some() || config.istanbul.is_some() || config.ibft2.is_some() || config.qbft.is_some();
        let engine = if is_bft { Some(Engine::Bft) } else { config.clique.map(|_| Engine::Clique) };
        let mut changes = vec![
            Change { code_bytes: config.contract_size_limit.map(|Integer(bytes)| bytes), ..Change::default() },
            Change {
                block: config.max_code_size_change_block,
                contract_size_limit: config.max_code_size,
                ..Change::default()
            },
        ];
        let transitions = config.transitions.as_deref().map_or(Ok(Vec::new()), transitions);
        let transitions = transitions.map_err(|error| format!("transitions: {error}"))?;
        let listed = config.max_code_size_config.into_iter().flatten().chain(config.ibft2).chain(config.qbft);
        changes.extend(listed.chain(transitions).map(|AnyCase(change)| change));
        changes.sort_by_key(Change::start);
        changes.iter().try_for_each(|change| change.beneficiary().map(drop))?;
        Ok(Self { engine, is_quorum: config.is_quorum.unwrap_or_default(), changes })
    }
}

fn transitions(text: &RawValue) -> serde_json::Result<Vec<AnyCase<Change>>> {
    if text.get().starts_with('[') {
        return serde_json::from_str(text.get());
    }
    let AnyCase(ByEngine { ibft2, qbft }) = serde_json::from_str(text.get())?;
    Ok(ibft2.into_iter().chain(qbft).flatten().collect())
}

impl Change {
    fn start(&self) -> u64 {
        self.block.map_or(0, |Integer(block)| block)
    }

    /// `Some(None)` if the proposer becomes the beneficiary.
    fn beneficiary(&self) -> Result<Option<Option<Address>>, String> {
        match (self.beneficiary_mode.as_deref(), self.mining_beneficiary.as_deref().map(str::trim)) {
            (Some("validator" | "validators"), _) | (_, Some("")) => Ok(Some(None)),
            (_, Some(text)) => text
                .parse()
                .map(|address| Some(Some(address)))
                .map_err(|_| format!("miningbeneficiary {text:?} is not an address")),
            (_, None) => Ok(None),
        }
    }
}

impl Rules {
    /// Whether the chain has begun with proof of authority.
    pub const fn has_authority(&self) -> bool {
        self.engine.is_some()
    }

    /// Whether this block is one of authority. A chain of Clique may have moved to proof of stake.
    pub fn is_of_authority(&self, header: &Header) -> bool {
        self.engine.is_some_and(|engine| engine == Engine::Bft || header.number == 0 || !header.difficulty.is_zero())
    }

    /// The hash of a block.
    pub fn hash(&self, header: &Header) -> B256 {
        if self.is_of_authority(header) { block_hash(header) } else { header.hash_slow() }
    }

    /// The largest contract in this block, in bytes, as far as nodes allow it.
    pub fn code_size_max(&self, header: &Header) -> u64 {
        let kib = |change: &Change| change.contract_size_limit.map(|Integer(kib)| kib.saturating_mul(1 << 10));
        let sizes = self.in_force(header).filter_map(|change| change.code_bytes.or(kib(change)));
        sizes.filter(|size| *size > 0).last().unwrap_or(CODE_SIZE_DEFAULT).min(CODE_SIZE_MAX)
    }

    /// The member `authority` of a block, as the adapter takes it.
    pub fn authority(&self, header: &Header) -> Result<Value, Failure> {
        if !self.is_of_authority(header) {
            return Ok(Value::Null);
        }
        let fixed = self.in_force(header).filter_map(|change| change.beneficiary().ok()?).last().flatten();
        let beneficiary = fixed.or_else(|| self.proposer(header)).ok_or_else(|| {
            let message = format!("block {} has no valid seal of its proposer", header.number);
            Failure::new(message, "check that both files belong to one chain")
        })?;
        let reward =
            self.in_force(header).filter_map(|change| change.block_reward).last().map_or(U256::ZERO, |it| it.0);
        // A chain that has moved to QBFT paid no reward before.
        let reward = if istanbul_seal(header).is_some() { U256::ZERO } else { reward };
        let code_size_max = self.code_size_max(header);
        Ok(
            json!({"beneficiary": beneficiary, "reward": reward, "codeSizeMax": code_size_max, "isQuorum": self.is_quorum}),
        )
    }

    fn in_force(&self, &Header { number, timestamp, .. }: &Header) -> impl Iterator<Item = &Change> {
        let has_begun = move |start| start <= if start < TIME_MIN { number } else { timestamp };
        self.changes.iter().filter(move |change| has_begun(change.start()))
    }

    /// Clique (EIP-225) and the first IBFT use `miner` for votes, so only the seal shows the proposer.
    fn proposer(&self, header: &Header) -> Option<Address> {
        match self.engine {
            _ if header.number == 0 => Some(header.beneficiary),
            Some(Engine::Clique) => {
                let (rest, seal) = header.extra_data.split_last_chunk::<65>()?;
                signer(Header { extra_data: rest.to_vec().into(), ..header.clone() }.hash_slow(), seal)
            }
            _ => istanbul_seal(header).map_or(Some(header.beneficiary), |(hash, seal)| signer(hash, seal)),
        }
    }
}

fn signer(hash: B256, seal: &[u8]) -> Option<Address> {
    let (parity, compact) = seal.split_last()?;
    let signature = RecoverableSignature::from_compact(compact, RecoveryId::try_from(i32::from(*parity)).ok()?).ok()?;
    let key = SECP256K1.recover_ecdsa(Message::from_digest(hash.0), &signature).ok()?;
    Some(Address::from_raw_public_key(&key.serialize_uncompressed()[1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIXED: Address = Address::with_last_byte(0xaa);
    const PROPOSER: Address = Address::with_last_byte(0xbb);

    /// Beneficiary, reward and largest contract in the block `number`, whose time is a billion more.
    fn rules_at(config: &str, number: u64) -> (Address, u64, u64) {
        let config = config.replace("FIXED", &format!("\"{FIXED}\""));
        let rules = Rules::try_from(serde_json::from_str::<AnyCase<Config>>(&config).unwrap().0).unwrap();
        let header = Header { number, timestamp: TIME_MIN + number, beneficiary: PROPOSER, ..Header::default() };
        let found = rules.authority(&header).unwrap();
        let reward: U256 = serde_json::from_value(found["reward"].clone()).unwrap();
        (
            serde_json::from_value(found["beneficiary"].clone()).unwrap(),
            reward.to(),
            found["codeSizeMax"].as_u64().unwrap(),
        )
    }

    #[test]
    fn transitions_of_besu_begin_at_a_block_or_a_time() {
        let config = r#"{"contractsizelimit": 2147483647, "qbft": {"blockreward": "0x10", "miningbeneficiary": FIXED},
            "transitions": {"qbft": [{"block": 1000000009, "blockreward": "3"}, {"block": 5, "miningbeneficiary": ""}]}}"#;
        let expected = [(FIXED, 16, CODE_SIZE_MAX), (PROPOSER, 16, CODE_SIZE_MAX), (PROPOSER, 3, CODE_SIZE_MAX)];
        assert_eq!([4, 5, 9].map(|number| rules_at(config, number)), expected);
    }

    #[test]
    fn goquorum_counts_in_kib() {
        let config = r#"{"isQuorum": true, "qbft": {"policy": 0}, "maxCodeSizeConfig": [{"block": 2, "size": 64}],
            "transitions": [{"block": 3, "contractsizelimit": 128, "miningBeneficiary": FIXED, "blockReward": 7},
                {"block": 4, "beneficiaryMode": "validators"}]}"#;
        let expected =
            [(PROPOSER, 0, 24_576), (PROPOSER, 0, 64 << 10), (FIXED, 7, 128 << 10), (PROPOSER, 7, 128 << 10)];
        assert_eq!([1, 2, 3, 4].map(|number| rules_at(config, number)), expected);
    }
}
