//! Instances: the chains within the adapter, and their rules.

use revm::primitives::hardfork::SpecId;
use serde::Deserialize;
use synod_types::codec::DecodeReason;
use synod_types::{ActorId, Decode, DecodeError, Decoder, Encode, Encoder, encode_fields};

use super::fork::Forks;

/// The longest name of an instance: the names of its maps stay within 64 characters.
pub(crate) const NAME_SIZE_MAX: usize = 32;

/// Whether `name` may name an instance: lower-case letters, digits and hyphens.
pub fn is_name(name: &str) -> bool {
    let allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    (1..=NAME_SIZE_MAX).contains(&name.len()) && name.bytes().all(allowed)
}

/// One chain within the adapter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Instance {
    pub(crate) chain_id: u64,
    pub(crate) forks: Forks,
    pub(crate) limits: Limits,
    pub(crate) kind: Kind,
    /// The last imported block of a live instance that [continues](crate::import::continuation) an import.
    pub(crate) imported: Option<u64>,
}

/// The source of an instance's blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A block for each block of the ledger that holds a transaction; gas is free.
    Live {
        /// How many empty blocks follow the last transaction.
        empty_blocks: u8,
        /// What actors may read.
        policy: Policy,
    },
    /// Imported from another chain, fees and all, by the actor who created it.
    Historic {
        /// The only actor who may import.
        importer: ActorId,
        /// Whether the import is over: from then on the instance is only read.
        complete: bool,
    },
}

/// What actors may read of each other's data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Policy {
    /// Their own transactions, and what contracts allow.
    #[default]
    Confidential,
    /// Everything, as on a public chain.
    Transparent,
}

/// The limits of transactions and blocks in a live instance: policy, where Ethereum has protocol rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// The most gas of one transaction, call or estimate.
    pub(crate) gas_limit: u64,
    /// The gas limit in block headers. The ledger limits blocks; if a block uses more gas, its header contains the
    /// higher value.
    pub(crate) block_gas_limit: u64,
    /// The largest contract, in bytes. Init code may be twice as large (EIP-3860).
    pub(crate) code_size_max: u64,
}

/// The maximum contract size that a network may allow. The first call of a contract analyses its code.
pub const CODE_SIZE_MAX: u64 = 512 << 10;

impl Limits {
    /// The defaults. `gas_limit`: what a large deployment takes, several times over, and about 0.1 s of
    /// computation. `block_gas_limit`: the largest integer that JavaScript holds exactly. `code_size_max`: EIP-170.
    pub(crate) const DEFAULT: Self =
        Self { gas_limit: 30_000_000, block_gas_limit: 0x1f_ffff_ffff_ffff, code_size_max: 24_576 };
}

impl Instance {
    /// Whether blocks of this instance open and close with those of the ledger.
    pub(crate) const fn is_live(&self) -> bool {
        matches!(self.kind, Kind::Live { .. })
    }

    /// Whether the block `number` is live, and not imported.
    pub(crate) fn is_live_at(&self, number: u64) -> bool {
        self.is_live() && self.imported.is_none_or(|last| number > last)
    }

    /// Whether reads are restricted. Historic instances contain public chains.
    pub(crate) const fn is_confidential(&self) -> bool {
        matches!(self.kind, Kind::Live { policy: Policy::Confidential, .. })
    }

    /// The rules in force in a block.
    pub(crate) fn fork_at(&self, number: u64, timestamp: u64) -> SpecId {
        self.forks.at(number, timestamp)
    }
}

/// The version of this record's form, and of the forms in all maps of the instance.
const FORMAT: u8 = 2;

encode_fields! { Limits { gas_limit, block_gas_limit, code_size_max } }

impl Encode for Instance {
    fn encode(&self, out: &mut Encoder) {
        FORMAT.encode(out);
        self.chain_id.encode(out);
        self.forks.encode(out);
        self.limits.encode(out);
        match self.kind {
            Kind::Live { empty_blocks, policy } => {
                match policy {
                    Policy::Transparent => 2u8.encode(out),
                    Policy::Confidential => 3u8.encode(out),
                }
                empty_blocks.encode(out);
            }
            Kind::Historic { importer, complete } => {
                1u8.encode(out);
                importer.encode(out);
                complete.encode(out);
            }
        }
        self.imported.encode(out);
    }
}

impl Decode for Instance {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let refused = input.reading("instance").error(DecodeReason::ValueNotAllowed);
        input.constant(FORMAT)?;
        let chain_id = u64::decode(input)?;
        let forks = Forks::decode(input)?;
        let limits = Limits::decode(input)?;
        let kind = match u8::decode(input)? {
            1 => Kind::Historic { importer: ActorId::decode(input)?, complete: bool::decode(input)? },
            2 => Kind::Live { empty_blocks: u8::decode(input)?, policy: Policy::Transparent },
            3 => Kind::Live { empty_blocks: u8::decode(input)?, policy: Policy::Confidential },
            _ => return Err(refused),
        };
        Ok(Self { chain_id, forks, limits, kind, imported: Option::decode(input)? })
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::hex;

    use super::*;

    #[test]
    fn an_instance_reads_back_as_written() {
        let kind = Kind::Live { empty_blocks: 3, policy: Policy::Transparent };
        let live = Instance {
            chain_id: 7,
            forks: Forks::always(SpecId::PRAGUE),
            limits: Limits::DEFAULT,
            kind,
            imported: None,
        };
        let historic = Instance {
            forks: Forks::mainnet(),
            kind: Kind::Historic { importer: ActorId([9; 32]), complete: true },
            ..live.clone()
        };
        let vector =
            "020700000000000000010000000000000000000000000c80c3c90100000000ffffffffffff1f000060000000000000020300";
        assert_eq!(hex::encode(live.to_bytes()), vector);
        let confidential =
            Instance { kind: Kind::Live { empty_blocks: 3, policy: Policy::Confidential }, ..live.clone() };
        assert_eq!(hex::encode(confidential.to_bytes()), vector.replace("0203", "0303"));
        for instance in [live, confidential, historic] {
            let mut encoding = instance.to_bytes();
            assert_eq!(Instance::from_bytes(&encoding), Ok(instance));
            encoding[0] = FORMAT + 1;
            assert!(Instance::from_bytes(&encoding).is_err(), "a later form is not guessed at");
        }
    }

    #[test]
    fn names_are_short_and_plain() {
        for name in ["main", "block-4330482", &"a".repeat(32)] {
            assert!(is_name(name), "{name}");
        }
        for name in ["", "Main", "a.b", "a/b", "a b", "ä", &"a".repeat(33)] {
            assert!(!is_name(name), "{name}");
        }
    }
}
