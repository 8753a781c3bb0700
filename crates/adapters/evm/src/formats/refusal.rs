//! Errors for refused transactions, with the messages that tools expect.
//!
//! Wallets and libraries match these messages (`nonce too low`, `insufficient funds for gas * price + value`, …), so
//! they are identical to go-ethereum's where possible.

use alloy_primitives::Address;
use revm::context::result::InvalidTransaction;

use super::group_names::{MEMBERS_MAX, PartyKey, SAME_MEMBERS_MAX};
use super::instance::Instance;
use super::jsonrpc::Mistimed;
use super::signed::{Envelope, SignedRefused};
use crate::error::{RunError, StateError};

/// The reason why a signed transaction was refused. It wrote nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TxRefused {
    /// Malformed, or with an invalid signature.
    #[error(transparent)]
    Signed(#[from] SignedRefused),
    /// The actor may not use the group or the party key.
    #[error(transparent)]
    Privacy(#[from] PrivacyRefused),
    /// The signature is valid on every chain.
    #[error("only replay-protected (EIP-155) transactions allowed over RPC")]
    Unprotected,
    /// Blob transactions are not supported.
    #[error("transaction type not supported: blob transactions (type 3) are not accepted here")]
    Blob,
    /// The fields are inconsistent (EIP-1559).
    #[error("{TIP_ABOVE_FEE}")]
    TipAboveFee,
    /// The transaction is already in the current block.
    #[error("already known")]
    AlreadyKnown,
    /// The nonce was already used, possibly by the same transaction.
    #[error("{}: next nonce {next}, tx nonce {nonce}", Mistimed::NonceTooLow)]
    NonceTooLow {
        /// The sender's next nonce.
        next: u64,
        /// The transaction's.
        nonce: u64,
    },
    /// The gas limit of an imported block is exhausted.
    #[error("gas limit reached: the block has {left} gas left, the transaction may use {asked}")]
    BlockFull {
        /// What is left.
        left: u64,
        /// What the transaction may use.
        asked: u64,
    },
    /// The logs exceed the remaining size of the block.
    #[error("the logs of the transaction take more than the block can hold")]
    LogsTooLarge,
    /// The transaction is invalid in this state.
    #[error("{0}")]
    Invalid(String),
    /// Like `Invalid`, for a cause that only revm has words for.
    #[error("{0}")]
    Unforeseen(String),
    /// An internal error of the node.
    #[error("internal error: {0}")]
    Broken(String),
}

/// Why a private transaction or a change of a group was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PrivacyRefused {
    /// The settings assign no party key to the actor.
    #[error(
        "this organisation has no party key; members assign one under \"parties\" in the settings of the adapter evm"
    )]
    NoPartyKey,
    /// The sender's key belongs to another actor, or to none.
    #[error("privateFrom is not a party key of this organisation")]
    ForeignSender,
    /// A key belongs to no actor.
    #[error("{0} is not the party key of any organisation")]
    UnknownParty(PartyKey),
    /// The group would be too large.
    #[error("a privacy group has at most {MEMBERS_MAX} members")]
    TooManyMembers,
    /// The party has created too many groups with these members.
    #[error("this party has {SAME_MEMBERS_MAX} privacy groups with these members; delete one first")]
    TooManyGroups,
    /// The group is absent, deleted or hidden.
    #[error("the privacy group does not exist, or this party is not a member")]
    NoSuchGroup,
    /// Another member has created the group, or a transaction with `privateFor`.
    #[error("only the party that has created a privacy group can delete it")]
    NotCreator,
    /// The input of the signed transaction is not the key of the payload.
    #[error("the transaction was signed for another payload, or for another privateFrom")]
    OtherPayload,
    /// The recipient is absent, public or hidden.
    #[error("the recipient is not a private contract of this party")]
    NoSuchContract,
    /// The contract belongs to other parties.
    #[error("privateFor must name the same parties as the transaction that has created the contract")]
    OtherParties,
}

impl From<StateError> for TxRefused {
    fn from(error: StateError) -> Self {
        Self::Broken(error.to_string())
    }
}

impl TxRefused {
    /// Converts an EVM error that prevented the execution.
    pub(crate) fn from_run(error: RunError, instance: &Instance, sender: Address, tx: &Facts) -> Self {
        match error {
            RunError::Transaction(InvalidTransaction::NonceTooLow { tx: nonce, state: next }) => {
                Self::NonceTooLow { next, nonce }
            }
            RunError::Transaction(invalid) => match describe(&invalid, instance, sender, tx) {
                Some(message) => Self::Invalid(message),
                None => Self::Unforeseen(invalid.to_string()),
            },
            other => Self::Broken(other.to_string()),
        }
    }
}

/// go-ethereum's message for a priority fee above the maximum fee.
pub(crate) const TIP_ABOVE_FEE: &str = "max priority fee per gas higher than max fee per gas";

/// The fields of a transaction that messages may contain.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Facts {
    pub(crate) gas_limit: u64,
    pub(crate) chain_id: Option<u64>,
    pub(crate) input_size: usize,
}

impl Facts {
    /// Those of a signed transaction.
    pub(crate) fn of(envelope: &Envelope) -> Self {
        use alloy_consensus::Transaction as _;
        Self { gas_limit: envelope.gas_limit(), chain_id: envelope.chain_id(), input_size: envelope.input().len() }
    }
}

/// go-ethereum's messages for invalid transactions (core/error.go, core/txpool/errors.go). `None` for other causes.
pub(crate) fn describe(
    invalid: &InvalidTransaction,
    instance: &Instance,
    sender: Address,
    tx: &Facts,
) -> Option<String> {
    use InvalidTransaction as I;
    let message = match invalid {
        I::NonceTooHigh { tx, state } => {
            format!("{}: address {sender}, tx: {tx} state: {state}", Mistimed::NonceTooHigh)
        }
        I::NonceOverflowInTransaction => format!("nonce has max value: address {sender}"),
        // The submitter of a signed transaction need not be the owner of the account.
        I::LackOfFundForMaxFee { fee, .. } if instance.is_confidential() => {
            format!("insufficient funds for gas * price + value: address {sender} want {fee}")
        }
        I::LackOfFundForMaxFee { fee, balance } => {
            format!("insufficient funds for gas * price + value: address {sender} have {balance} want {fee}")
        }
        I::OverflowPaymentInTransaction => {
            format!("insufficient funds for gas * price + value: address {sender} required balance exceeds 256 bits")
        }
        I::CallGasCostMoreThanGasLimit { initial_gas, gas_limit } => {
            format!("intrinsic gas too low: have {gas_limit}, want {initial_gas}")
        }
        I::GasFloorMoreThanGasLimit { gas_floor, gas_limit } => {
            format!("intrinsic gas too low: have {gas_limit}, want {gas_floor} (floor for data, EIP-7623)")
        }
        I::CallerGasLimitMoreThanBlock => format!("exceeds block gas limit: {} requested", tx.gas_limit),
        I::TxGasLimitGreaterThanCap { gas_limit, cap } => {
            // Tools know one or the other phrase.
            format!(
                "exceeds block gas limit: intrinsic gas too high: {gas_limit} requested, but a transaction may use at most {cap}"
            )
        }
        I::CreateInitCodeSizeLimit => {
            let limit = instance.limits.code_size_max.saturating_mul(2);
            format!("max initcode size exceeded: code size {} limit {limit}", tx.input_size)
        }
        I::RejectCallerWithCode => format!("sender not an eoa: address {sender}"),
        I::InvalidChainId | I::MissingChainId => {
            let have = tx.chain_id.map_or_else(|| "none".into(), |id| id.to_string());
            format!("invalid chain id for signer: have {have} want {}", instance.chain_id)
        }
        I::PriorityFeeGreaterThanMaxFee => TIP_ABOVE_FEE.into(),
        I::GasPriceLessThanBasefee => "max fee per gas less than block base fee".into(),
        I::Eip2930NotSupported | I::Eip1559NotSupported | I::Eip4844NotSupported | I::Eip7702NotSupported => {
            "transaction type not supported".into()
        }
        I::AuthorizationListNotSupported => "authorization list not supported".into(),
        I::EmptyAuthorizationList => "empty authorization list".into(),
        _ => return None,
    };
    Some(message)
}
