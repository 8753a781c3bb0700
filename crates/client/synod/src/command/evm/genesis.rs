//! The content of `genesis.json`, as one client reads it.

use alloy_consensus::proofs::state_root_ref_unhashed;
use alloy_consensus::{EMPTY_ROOT_HASH, Header};
use alloy_eips::eip1559::INITIAL_BASE_FEE;
use alloy_eips::eip7685::EMPTY_REQUESTS_HASH;
use alloy_primitives::B256;
use synod_evm::geth::{Data, Word};

use super::accounts::Accounts;
use super::authority::Rules;
use super::dialect::Dialect;
use super::forks::Fork;
use super::object::Object;

/// The beginning and the rules of a chain.
pub struct Genesis {
    pub chain_id: u64,
    pub rules: Rules,
    pub accounts: Accounts,
    /// The header of block 0.
    pub header: Header,
}

/// What geth takes in place of a gas limit of zero (`params.GenesisGasLimit`).
const GAS_LIMIT_DEFAULT: u64 = 4_712_388;

impl Genesis {
    /// Reads `file` as `dialect` does.
    pub fn read(file: &Object<'_>, dialect: Dialect) -> Result<Self, String> {
        let config = file.object("config")?;
        let chain_id = config.number("chainId")?.ok_or_else(|| config.missing("chainId"))?;
        let rules = Rules::read(&config, dialect)?;
        let mut header = frontier_header(file, dialect)?;
        add_later_fields(&mut header, file, &rules)?;
        let accounts = Accounts::read(&file.object("alloc")?, dialect)?;
        header.state_root = state_root_ref_unhashed(&accounts.by_address);
        Ok(Self { chain_id, rules, accounts, header })
    }
}

/// The fields that all forks have, except for the state root.
fn frontier_header(file: &Object<'_>, dialect: Dialect) -> Result<Header, String> {
    let is_besu = dialect == Dialect::Besu;
    if !is_besu && (file.number("number")? > Some(0) || file.number("gasUsed")? > Some(0)) {
        return Err("number and gasUsed must be zero".into());
    }
    let gas_key = if is_besu && !file.has("gasLimit") { "gasTarget" } else { "gasLimit" };
    let gas_limit = dialect.literal(file, gas_key)?.ok_or_else(|| file.missing("gasLimit"))?;
    Ok(Header {
        parent_hash: hash(file, "parentHash")?,
        beneficiary: dialect.address(file, "coinbase")?.unwrap_or_default(),
        difficulty: dialect.quantity(file, "difficulty")?.ok_or_else(|| file.missing("difficulty"))?,
        gas_limit: if gas_limit == 0 && !is_besu { GAS_LIMIT_DEFAULT } else { gas_limit },
        timestamp: dialect.literal(file, "timestamp")?.unwrap_or(0),
        extra_data: file.get::<Data>("extraData")?.unwrap_or_default().0,
        mix_hash: hash(file, "mixHash")?,
        nonce: dialect.quantity::<u64>(file, "nonce")?.unwrap_or(0).into(),
        ..Header::default()
    })
}

/// Adds the fields from London on. A header ends before its first absent field.
fn add_later_fields(header: &mut Header, file: &Object<'_>, rules: &Rules) -> Result<(), String> {
    let dialect = rules.dialect;
    let begins_with_london = file.object("config")?.number("londonBlock") == Ok(Some(0));
    let has_base_fee = match dialect {
        Dialect::Geth => begins_with_london,
        Dialect::Besu => begins_with_london || file.has("baseFeePerGas"),
        Dialect::GoQuorum => false,
    };
    if !has_base_fee {
        return Ok(());
    }
    header.base_fee_per_gas = Some(dialect.literal(file, "baseFeePerGas")?.unwrap_or(INITIAL_BASE_FEE));
    let fork = rules.forks.at(header);
    if fork >= Fork::Shanghai {
        header.withdrawals_root = Some(EMPTY_ROOT_HASH);
    }
    if fork >= Fork::Cancun {
        header.blob_gas_used = Some(dialect.quantity(file, "blobGasUsed")?.unwrap_or(0));
        header.excess_blob_gas = Some(dialect.quantity(file, "excessBlobGas")?.unwrap_or(0));
        let root = if dialect == Dialect::Besu { hash(file, "parentBeaconBlockRoot")? } else { B256::ZERO };
        header.parent_beacon_block_root = Some(root);
    }
    if fork >= Fork::Prague {
        header.requests_hash = Some(EMPTY_REQUESTS_HASH);
    }
    Ok(())
}

fn hash(file: &Object<'_>, key: &str) -> Result<B256, String> {
    let Word(word) = file.get(key)?.unwrap_or_default();
    Ok(word.into())
}
