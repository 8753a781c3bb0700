//! The clients that read genesis files: how to tell their files apart, and how each one reads numbers and addresses.
//!
//! Sources: Besu's `GenesisReader`, `GenesisConfig` and `GenesisState`, and GoQuorum's `params/config.go`.

use std::fmt;

use alloy_primitives::{Address, U256};
use synod_evm::geth::Integer;

use super::object::{Object, is_among};

/// The client that has run a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    Geth,
    Besu,
    GoQuorum,
}

/// Keys of `config` or of an engine that only Besu reads.
const BESU_MARKS: &str = "ibft2 zeroBaseFee fixedBaseFee contractSizeLimit constantinopleFixBlock evmStackSize ecCurve \
    discovery checkpoint withdrawalRequestContractAddress consolidationRequestContractAddress \
    fixedDifficulty createEmptyBlocks perTxGasLimit startBlock";

/// Keys of `config` or of an engine that only GoQuorum reads.
const GOQUORUM_MARKS: &str = "istanbul txnSizeLimit maxCodeSize maxCodeSizeConfig qip714Block isMPS enableGasPriceBlock \
    privacyEnhancementsBlock privacyPrecompileBlock policy beneficiaryMode";

impl Dialect {
    /// The clients that may have run a file with this `config`, the most likely one first. The list is never empty.
    pub fn candidates(config: &Object<'_>) -> Result<Vec<Self>, String> {
        let clique = config.object("clique")?;
        let sections = [config, &clique, &config.object("qbft")?, &config.object("ibft")?, &config.object("ethash")?];
        let has_mark = |marks| sections.iter().any(|section| section.entries().any(|(key, _)| is_among(key, marks)));
        let transitions = config.text("transitions").unwrap_or_default();
        let suggests_besu = has_mark(BESU_MARKS) || transitions.starts_with('{') || clique.has("blockPeriodSeconds");
        let suggests_goquorum = has_mark(GOQUORUM_MARKS) || transitions.starts_with('[');

        // Besu could join a network of GoQuorum, and skips that client's keys.
        if config.get("isQuorum")? == Some(true) || (suggests_goquorum && !suggests_besu) {
            return Ok(vec![Self::GoQuorum, Self::Besu]);
        }
        let mut candidates = if ["ibft", "ibft2", "qbft"].iter().any(|engine| config.has(engine)) {
            vec![Self::Besu]
        } else if suggests_besu {
            vec![Self::Besu, Self::Geth]
        } else {
            vec![Self::Geth, Self::Besu]
        };
        // GoQuorum needs no key of its own, but its files must name the forks from the first one on.
        if suggests_goquorum || (!suggests_besu && config.has("homesteadBlock")) {
            candidates.push(Self::GoQuorum);
        }
        Ok(candidates)
    }

    /// A nonce, a difficulty or an amount of blob gas. Besu takes it for hexadecimal even without `0x`.
    pub fn quantity<T: TryFrom<U256>>(self, object: &Object<'_>, key: &str) -> Result<Option<T>, String> {
        match object.text(key) {
            Some(text) if self == Self::Besu => in_radix(without_prefix(text), 16, &object.path(key)).map(Some),
            _ => Ok(object.get(key)?.map(|Integer(number)| number)),
        }
    }

    /// A gas limit, a timestamp or a base fee. Besu takes it for octal after a leading zero, as Java does.
    pub fn literal(self, object: &Object<'_>, key: &str) -> Result<Option<u64>, String> {
        match object.text(key) {
            Some(text) if self == Self::Besu && text.starts_with('0') && without_prefix(text) == text => {
                in_radix(text, 8, &object.path(key)).map(Some)
            }
            _ => object.number(key),
        }
    }

    /// The address in `text`. Besu fills a short one with zeros on the left.
    pub fn parse_address(self, text: &str) -> Option<Address> {
        let digits = without_prefix(text);
        if self == Self::Besu { format!("{digits:0>40}").parse().ok() } else { digits.parse().ok() }
    }

    /// The address under `key`.
    pub fn address(self, object: &Object<'_>, key: &str) -> Result<Option<Address>, String> {
        let invalid = || format!("{} is not an address", object.path(key));
        object.text(key).map(|text| self.parse_address(text).ok_or_else(invalid)).transpose()
    }
}

impl fmt::Display for Dialect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Geth => "geth",
            Self::Besu => "Besu",
            Self::GoQuorum => "GoQuorum",
        })
    }
}

/// `text` without a leading `0x`.
pub fn without_prefix(text: &str) -> &str {
    text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")).unwrap_or(text)
}

fn in_radix<T: TryFrom<U256>>(digits: &str, radix: u32, path: &str) -> Result<T, String> {
    if !digits.chars().all(|digit| digit.is_digit(radix)) {
        return Err(format!("{path} is not a number in base {radix}"));
    }
    let number = U256::from_str_radix(digits, radix.into()).ok();
    number.and_then(|number| T::try_from(number).ok()).ok_or_else(|| format!("{path} is too large"))
}
