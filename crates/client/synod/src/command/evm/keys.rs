//! Names each key of a genesis file that the import does not follow.
//!
//! Sources: Besu's module `config`, and `params/config.go` of GoQuorum and geth.

use std::collections::{BTreeMap, BTreeSet};

use alloy_consensus::Header;
use alloy_eips::eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS;
use alloy_eips::eip7251::CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS;
use alloy_eips::eip7840::BlobParams;
use synod_evm::CODE_SIZE_MAX;

use super::authority::{Engine, Rules};
use super::dialect::Dialect::{self, Besu, Geth, GoQuorum};
use super::forks::{Fork, Forks};
use super::object::{Object, is_among};

/// What the import does with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Treatment {
    Followed,
    /// The key has steered consensus, peers, admission or private state. The public results of blocks do not depend on it.
    Unneeded,
    /// The client does not know the key, so the chain has run without it.
    Skipped,
    /// The key is listed twice.
    Repeated,
    /// The key may have changed the results of blocks, and nodes lack its rule.
    Unsupported,
}

/// The kinds of objects in a file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    File,
    Config,
    /// The section of an engine that pays a `blockReward`.
    PayingEngine,
    OtherEngine,
    Transition,
    /// A transition of an engine that pays no `blockReward`.
    OtherTransition,
}

/// The full names of a file's keys, by their treatment.
pub type Keys = BTreeMap<Treatment, BTreeSet<String>>;

/// Sorts the keys of `file`, for a chain that ends with the block `last`.
pub fn sort(file: &Object<'_>, rules: &Rules, last: &Header) -> Result<Keys, String> {
    let config = file.object("config")?;
    let sections = sections(&config, rules.dialect)?;
    let inner = sections.iter().map(|(place, section)| (*place, section));
    let mut keys = Keys::new();
    for (place, object) in [(Place::File, file), (Place::Config, &config)].into_iter().chain(inner) {
        let mut seen = BTreeSet::new();
        for (key, _) in object.entries() {
            let treatment = if !seen.insert(key.to_ascii_lowercase()) {
                Treatment::Repeated
            } else if is_unsupported(object, place, key, rules, last)? {
                Treatment::Unsupported
            } else if is_followed(place, key, rules.dialect) {
                Treatment::Followed
            } else if is_unneeded(place, key, rules.dialect) {
                Treatment::Unneeded
            } else {
                Treatment::Skipped
            };
            keys.entry(treatment).or_default().insert(object.path(key));
        }
    }
    if rules.dialect == Besu {
        // Besu takes only the transitions of the chain's own engines.
        let lists = config.object("transitions")?;
        for (engine, _) in lists.entries() {
            if !is_among(engine, "clique ibft2 qbft") || !config.has(engine) {
                keys.entry(Treatment::Skipped).or_default().insert(lists.path(engine));
            }
        }
    }
    Ok(keys)
}

/// One line for each treatment of keys that are not followed.
pub fn describe(keys: &Keys, dialect: Dialect) -> Vec<String> {
    let line = |(treatment, names): (&Treatment, &BTreeSet<String>)| {
        let names = names.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        Some(match treatment {
            Treatment::Followed => return None,
            Treatment::Unneeded => {
                format!("note: these keys change no imported result, and do not carry over: {names}")
            }
            Treatment::Skipped => format!("warning: {dialect} skips these keys, and so does the import: {names}"),
            Treatment::Repeated => format!("warning: these keys are listed twice, and the later value counts: {names}"),
            Treatment::Unsupported => {
                let names = names.replace("constantinopleBlock", "constantinopleBlock (only its EIP-1283)");
                format!(
                    "warning: Synod does not follow these keys, so the import fails if a result depends on them: {names}"
                )
            }
        })
    };
    keys.iter().filter_map(line).collect()
}

/// The engines and the transitions that the client reads.
fn sections<'a>(config: &Object<'a>, dialect: Dialect) -> Result<Vec<(Place, Object<'a>)>, String> {
    let mut sections = Vec::new();
    let transitions = if dialect == GoQuorum { config.list("transitions")? } else { Vec::new() };
    let engines = ["ethash", "fixedDifficulty", "clique", "istanbul", "ibft", "ibft2", "qbft"];
    for engine in engines.into_iter().filter(|engine| is_followed(Place::Config, engine, dialect)) {
        let place = if is_among(engine, "ibft2 qbft") { Place::PayingEngine } else { Place::OtherEngine };
        sections.push((place, config.object(engine)?));
        if dialect == Besu {
            let inner = if place == Place::PayingEngine { Place::Transition } else { Place::OtherTransition };
            let list = config.object("transitions")?.list(engine)?;
            sections.extend(list.into_iter().map(|transition| (inner, transition)));
        }
    }
    sections.extend(transitions.into_iter().map(|transition| (Place::Transition, transition)));
    Ok(sections)
}

fn is_followed(place: Place, key: &str, dialect: Dialect) -> bool {
    let common = match place {
        Place::File => "config alloc gasLimit difficulty nonce timestamp extraData mixHash coinbase parentHash",
        Place::Config => "chainId ethash clique isQuorum",
        Place::PayingEngine => "blockReward miningBeneficiary",
        Place::Transition => "block blockReward miningBeneficiary",
        Place::OtherTransition => "block",
        Place::OtherEngine => "",
    };
    let own = match (place, dialect) {
        (Place::File, Geth) => "number gasUsed baseFeePerGas blobGasUsed excessBlobGas",
        (Place::File, Besu) => "gasTarget baseFeePerGas blobGasUsed excessBlobGas parentBeaconBlockRoot",
        (Place::File, GoQuorum) => "number gasUsed",
        (Place::Config, Besu) => {
            "ibft ibft2 qbft transitions contractSizeLimit zeroBaseFee fixedBaseFee depositContractAddress \
            withdrawalRequestContractAddress consolidationRequestContractAddress fixedDifficulty"
        }
        (Place::Config, GoQuorum) => {
            "istanbul ibft qbft transitions maxCodeSize maxCodeSizeChangeBlock maxCodeSizeConfig"
        }
        (Place::PayingEngine, Besu) => "perTxGasLimit startBlock",
        (Place::PayingEngine, GoQuorum) => "beneficiaryMode",
        (Place::Transition, Besu) => "perTxGasLimit",
        (Place::Transition, GoQuorum) => "algorithm beneficiaryMode contractSizeLimit",
        _ => "",
    };
    is_among(key, common) || is_among(key, own) || (place == Place::Config && Forks::is_key(key, dialect))
}

fn is_unneeded(place: Place, key: &str, dialect: Dialect) -> bool {
    let names = match (place, dialect) {
        (Place::File, _) => "number gasUsed slotNumber",
        (Place::Config, Geth) => {
            "eip150Hash eip155Block daoForkBlock daoForkSupport mergeNetsplitBlock terminalTotalDifficulty \
            terminalTotalDifficultyPassed depositContractAddress blobSchedule"
        }
        (Place::Config, Besu) => {
            "eip150Hash eip155Block daoForkBlock discovery checkpoint terminalTotalDifficulty terminalBlockHash \
            terminalBlockNumber blobSchedule evmStackSize ecCurve builderDepositRequestContractAddress \
            builderExitRequestContractAddress"
        }
        (Place::Config, GoQuorum) => {
            "eip150Hash eip155Block daoForkBlock daoForkSupport muirGlacierBlock txnSizeLimit qip714Block isMPS \
            privacyEnhancementsBlock privacyPrecompileBlock enableGasPriceBlock"
        }
        (_, Geth) => "period epoch",
        (_, Besu) => {
            "blockPeriodSeconds emptyBlockPeriodSeconds xEmptyBlockPeriodSeconds xBlockPeriodMilliseconds epochLength \
            requestTimeoutSeconds createEmptyBlocks fixedDifficulty ceil2Nby3Block validators validatorContractAddress \
            validatorSelectionMode gossipedHistoryLimit messageQueueLimit duplicateMessageLimit futureMessagesLimit \
            futureMessagesMaxDistance"
        }
        (_, GoQuorum) => {
            "period epoch allowedFutureBlockTime policy ceil2Nby3Block testQBFTBlock epochLength blockPeriodSeconds \
            emptyBlockPeriodSeconds requestTimeoutSeconds maxRequestTimeoutSeconds validators validatorContractAddress \
            validatorSelectionMode enhancedPermissioningEnabled privacyEnhancementsEnabled privacyPrecompileEnabled \
            gasPriceEnabled miner.gasLimit 2FPlus1Enabled transactionSizeLimit"
        }
    };
    is_among(key, names) || (place == Place::Config && is_unsupported_fork(key, dialect))
}

/// Whether `key` starts a fork that the client has, and Synod lacks.
fn is_unsupported_fork(key: &str, dialect: Dialect) -> bool {
    let names = match dialect {
        Geth => "bpo1Time bpo2Time bpo3Time bpo4Time bpo5Time amsterdamTime verkleTime",
        // Only older releases have EOF and the forks of Ethereum Classic.
        Besu => {
            "bpo1Time bpo2Time bpo3Time bpo4Time bpo5Time amsterdamTime futureEipsTime experimentalEipsTime \
            cancunEOFTime classicForkBlock ecip1015Block dieHardBlock gothamBlock ecip1041Block atlantisBlock \
            aghartaBlock phoenixBlock thanosBlock magnetoBlock mystiqueBlock spiralBlock"
        }
        GoQuorum => "ewasmBlock catalystBlock",
    };
    is_among(key, names)
}

/// Whether the value of `key` gives some block up to `last` a rule that nodes lack.
fn is_unsupported(object: &Object<'_>, place: Place, key: &str, rules: &Rules, last: &Header) -> Result<bool, String> {
    let name = key.to_ascii_lowercase();
    if place != Place::Config {
        return Ok(name == "miningbeneficiary" && rules.engine == Some(Engine::Raft));
    }
    if is_unsupported_fork(key, rules.dialect) {
        let reached = if name.ends_with("time") { last.timestamp } else { last.number };
        return Ok(object.number(key)?.is_some_and(|start| start <= reached));
    }
    // Blocks under proof of stake have Ethereum's own limits and contracts.
    let is_of_stake = !rules.is_of_authority(last);
    Ok(match (name.as_str(), rules.dialect) {
        ("constantinopleblock", _) => has_eip_1283(object, rules, last)?,
        ("daoforkblock", dialect) => {
            let is_enabled = dialect == Besu || object.get("daoForkSupport")? == Some(true);
            is_enabled && object.number(key)?.is_some_and(|block| (1..=last.number).contains(&block))
        }
        ("blobschedule", Geth | Besu) => has_other_blob_prices(&object.object(key)?)?,
        ("evmstacksize", Besu) => object.number(key)?.is_some_and(|size| size != 1_024),
        ("eccurve", Besu) => object.text(key).is_some_and(|curve| curve != "secp256k1"),
        ("contractsizelimit", Besu) => is_of_stake || object.number(key)? > Some(CODE_SIZE_MAX),
        ("withdrawalrequestcontractaddress", Besu) => {
            is_of_stake && Besu.address(object, key)? != Some(WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS)
        }
        ("consolidationrequestcontractaddress", Besu) => {
            is_of_stake && Besu.address(object, key)? != Some(CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS)
        }
        _ => false,
    })
}

/// Whether blocks have run under Constantinople's prices for storage, which Petersburg has withdrawn.
fn has_eip_1283(config: &Object<'_>, rules: &Rules, last: &Header) -> Result<bool, String> {
    let Some(start) = config.number("constantinopleBlock")? else { return Ok(false) };
    let end = match (config.number("petersburgBlock")?, rules.dialect) {
        (Some(block), _) => block,
        (None, Besu) => {
            config.number("constantinopleFixBlock")?.or(rules.forks.start(Fork::Istanbul)).unwrap_or(u64::MAX)
        }
        (None, Geth | GoQuorum) => start,
    };
    Ok(start < end && start <= last.number)
}

fn has_other_blob_prices(schedule: &Object<'_>) -> Result<bool, String> {
    for (fork, usual) in
        [("cancun", BlobParams::cancun()), ("prague", BlobParams::prague()), ("osaka", BlobParams::prague())]
    {
        let fraction = schedule.object(fork)?.number("baseFeeUpdateFraction")?;
        if fraction.is_some_and(|fraction| u128::from(fraction) != usual.update_fraction) {
            return Ok(true);
        }
    }
    Ok(false)
}
