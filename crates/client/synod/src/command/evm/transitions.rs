//! A chain's rewards, beneficiaries and limits, and how its genesis file changes them over time.
//!
//! Sources: Besu's `QbftForksSchedulesFactory` and `ProtocolScheduleBuilder`, and GoQuorum's `params/config.go`.

use alloy_consensus::Header;
use alloy_primitives::{Address, U256};
use synod_evm::geth::Integer;

use super::dialect::Dialect;
use super::forks::{Fork, Forks};
use super::object::Object;

/// The limit of EIP-170, in bytes.
pub const CODE_SIZE_DEFAULT: u64 = 24_576;

/// The values in force in one block.
pub struct Terms {
    /// In wei.
    pub reward: U256,
    /// The account that gets fees and reward in place of the proposer.
    pub beneficiary: Option<Address>,
    /// The largest contract, in bytes.
    pub code_size_max: u64,
    /// Besu's `pertxgaslimit`. Zero means no limit.
    pub transaction_gas_max: Option<u64>,
}

/// Changes of the [`Terms`]. Among those that have begun, a later entry overrides an earlier one.
#[derive(Default)]
pub struct Transitions(Vec<(Start, Change)>);

/// A change applies to the blocks that have reached both values.
#[derive(Clone, Copy, Default)]
struct Start {
    number: u64,
    timestamp: u64,
}

#[derive(Clone, Copy)]
enum Change {
    Reward(U256),
    Beneficiary(Option<Address>),
    CodeSize(u64),
    TransactionGas(Option<u64>),
}

impl Transitions {
    /// Reads `config` as `dialect` does.
    pub fn read(config: &Object<'_>, dialect: Dialect, forks: &Forks) -> Result<Self, String> {
        let mut transitions = Self::default();
        match dialect {
            Dialect::Geth => {}
            Dialect::Besu => transitions.read_besu(config, forks)?,
            Dialect::GoQuorum => transitions.read_goquorum(config)?,
        }
        Ok(transitions)
    }

    /// The terms of a block.
    pub fn at(&self, header: &Header) -> Terms {
        let mut terms = Terms {
            reward: U256::ZERO,
            beneficiary: None,
            code_size_max: CODE_SIZE_DEFAULT,
            transaction_gas_max: None,
        };
        let has_begun = |start: &Start| start.number <= header.number && start.timestamp <= header.timestamp;
        for (_, change) in self.0.iter().filter(|(start, _)| has_begun(start)) {
            match *change {
                Change::Reward(wei) => terms.reward = wei,
                Change::Beneficiary(account) => terms.beneficiary = account,
                Change::CodeSize(bytes) => terms.code_size_max = bytes,
                Change::TransactionGas(gas) => terms.transaction_gas_max = gas,
            }
        }
        terms
    }

    fn read_besu(&mut self, config: &Object<'_>, forks: &Forks) -> Result<(), String> {
        if let Some(bytes) = config.number("contractSizeLimit")?.filter(|bytes| *bytes > 0) {
            self.0.push((Start::default(), Change::CodeSize(bytes)));
        }
        let has_migrated = config.has("ibft2") || config.has("ibft");
        for engine in ["ibft2", "qbft"].into_iter().filter(|engine| config.has(engine)) {
            let section = config.object(engine)?;
            let first_block = section.number("startBlock")?.filter(|_| has_migrated).unwrap_or(0);
            let first = Start::block(first_block);
            // An engine inherits nothing from the one before it.
            let defaults = [Change::Reward(U256::ZERO), Change::Beneficiary(None), Change::TransactionGas(None)];
            self.0.extend(defaults.map(|change| (first, change)));
            self.add_besu(first, &section)?;
            for (block, transition) in by_block(config.object("transitions")?.list(engine)?)? {
                // Besu sorts `block` among the starts of the forks, and gives it the unit of the fork before it.
                let is_time = forks.start(Fork::Shanghai).is_some_and(|time| time <= block);
                let start =
                    if is_time { Start { timestamp: block, ..first } } else { Start::block(block.max(first_block)) };
                self.add_besu(start, &transition)?;
            }
        }
        Ok(())
    }

    fn add_besu(&mut self, start: Start, section: &Object<'_>) -> Result<(), String> {
        self.add_reward(start, section)?;
        if let Some(gas) = section.number("perTxGasLimit")? {
            self.0.push((start, Change::TransactionGas(Some(gas))));
        }
        // An empty text or `null` returns the fees to the proposer.
        let key = "miningBeneficiary";
        if section.entries().any(|(given, _)| given.eq_ignore_ascii_case(key)) {
            let text = section.text(key).map(str::trim).filter(|text| !text.is_empty());
            let account = text.map(str::parse::<Address>).transpose();
            let account = account.map_err(|cause| format!("{} is not an address: {cause}", section.path(key)))?;
            self.0.push((start, Change::Beneficiary(account)));
        }
        Ok(())
    }

    fn read_goquorum(&mut self, config: &Object<'_>) -> Result<(), String> {
        let sizes = by_block(config.list("maxCodeSizeConfig")?)?;
        if sizes.is_empty() {
            let start = Start::block(config.number("maxCodeSizeChangeBlock")?.unwrap_or(0));
            self.add_code_size_kib(start, config.number("maxCodeSize")?);
        }
        for (block, entry) in sizes {
            self.add_code_size_kib(Start::block(block), entry.number("size")?);
        }
        let qbft = config.object("qbft")?;
        if qbft.text("beneficiaryMode").is_some_and(|mode| mode.eq_ignore_ascii_case("fixed")) {
            self.0.push((Start::default(), Change::Beneficiary(Some(Address::ZERO))));
        }
        self.add_goquorum(Start::default(), &qbft)?;
        for (block, transition) in by_block(config.list("transitions")?)? {
            self.add_goquorum(Start::block(block), &transition)?;
            self.add_code_size_kib(Start::block(block), transition.number("contractSizeLimit")?);
        }
        Ok(())
    }

    fn add_goquorum(&mut self, start: Start, section: &Object<'_>) -> Result<(), String> {
        self.add_reward(start, section)?;
        let account = Dialect::GoQuorum.address(section, "miningBeneficiary")?;
        match section.text("beneficiaryMode").map(str::to_ascii_lowercase).as_deref() {
            Some("validator" | "validators") => self.0.push((start, Change::Beneficiary(None))),
            Some("fixed") | None if account.is_some() => self.0.push((start, Change::Beneficiary(account))),
            Some("fixed" | "") | None => {}
            Some(_) => return Err(format!("{} is neither fixed nor validator", section.path("beneficiaryMode"))),
        }
        Ok(())
    }

    fn add_reward(&mut self, start: Start, section: &Object<'_>) -> Result<(), String> {
        if let Some(Integer(wei)) = section.get("blockReward")? {
            self.0.push((start, Change::Reward(wei)));
        }
        Ok(())
    }

    fn add_code_size_kib(&mut self, start: Start, size_kib: Option<u64>) {
        if let Some(size_kib @ 1..) = size_kib {
            self.0.push((start, Change::CodeSize(size_kib.saturating_mul(1 << 10).max(CODE_SIZE_DEFAULT))));
        }
    }
}

impl Start {
    const fn block(number: u64) -> Self {
        Self { number, timestamp: 0 }
    }
}

/// The entries of a list, sorted by their `block`.
fn by_block(entries: Vec<Object<'_>>) -> Result<Vec<(u64, Object<'_>)>, String> {
    let mut sorted = Vec::new();
    for entry in entries {
        sorted.push((entry.number("block")?.unwrap_or(0), entry));
    }
    sorted.sort_by_key(|(block, _)| *block);
    Ok(sorted)
}
