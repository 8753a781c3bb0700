//! Where Besu or GoQuorum has executed an imported block under other rules than the defaults of proof of authority.

use alloy_primitives::Address;
use alloy_rlp::{Decodable, Encodable};
use revm::context::{BlockEnv, CfgEnv};

/// The rules that one client adds to a block. Any value but the default needs revision 3.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Deviations {
    /// The result of COINBASE, if that is not the beneficiary. GoQuorum always shows the proposer.
    pub(crate) coinbase: Option<Address>,
    /// The most gas of a transaction, in place of the cap of EIP-7825.
    pub(crate) transaction_gas_max: Option<u64>,
    /// The largest init code in bytes, in place of twice the largest contract (EIP-3860).
    pub(crate) init_code_size_max: Option<u32>,
    /// The contracts for withdrawals (EIP-7002) and consolidations (EIP-7251). With them, the block makes all system calls.
    pub(crate) request_contracts: Option<[Address; 2]>,
    /// Whether blob gas costs nothing.
    pub(crate) has_free_blobs: bool,
}

impl Deviations {
    /// Whether the block follows the defaults.
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Makes the EVM follow these rules.
    pub(crate) fn apply(&self, block: &mut BlockEnv, cfg: &mut CfgEnv) {
        if let Some(coinbase) = self.coinbase {
            block.beneficiary = coinbase;
        }
        // A cap that is set already stays, because it bounds the work under early forks.
        cfg.tx_gas_limit_cap = cfg.tx_gas_limit_cap.or(self.transaction_gas_max);
        if let Some(size) = self.init_code_size_max {
            cfg.limit_contract_initcode_size = usize::try_from(size).ok();
        }
        if self.has_free_blobs
            && let Some(blob) = &mut block.blob_excess_gas_and_price
        {
            blob.blob_gasprice = 0;
        }
    }

    /// Appends the stored form: the fields in RLP, with a flag before each optional one.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        encode_optional(self.coinbase, out);
        encode_optional(self.transaction_gas_max, out);
        encode_optional(self.init_code_size_max, out);
        encode_optional(self.request_contracts.map(Vec::from), out);
        self.has_free_blobs.encode(out);
    }

    /// Reads the stored form, which is never that of the defaults.
    pub(crate) fn decode(input: &mut &[u8]) -> alloy_rlp::Result<Self> {
        let pair = |list: Vec<Address>| list.try_into().map_err(|_| alloy_rlp::Error::UnexpectedLength);
        let deviations = Self {
            coinbase: decode_optional(input)?,
            transaction_gas_max: decode_optional(input)?,
            init_code_size_max: decode_optional(input)?,
            request_contracts: decode_optional(input)?.map(pair).transpose()?,
            has_free_blobs: bool::decode(input)?,
        };
        if deviations.is_empty() {
            return Err(alloy_rlp::Error::Custom("the defaults are not stored"));
        }
        Ok(deviations)
    }
}

fn encode_optional(value: Option<impl Encodable>, out: &mut Vec<u8>) {
    value.is_some().encode(out);
    if let Some(value) = value {
        value.encode(out);
    }
}

fn decode_optional<T: Decodable>(input: &mut &[u8]) -> alloy_rlp::Result<Option<T>> {
    if bool::decode(input)? { T::decode(input).map(Some) } else { Ok(None) }
}
